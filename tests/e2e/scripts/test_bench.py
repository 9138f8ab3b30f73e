# SPDX-License-Identifier: Apache-2.0
"""The benchmark runs, both sides of every comparison, on loads too small to mean anything; its page is what was measured."""
import json
import re
import shutil
import subprocess

import pytest

import servers

BENCH = servers.ROOT / "tests" / "bench" / "run"


@pytest.mark.big
@pytest.mark.memory
@pytest.mark.slow
def test_every_comparison(tmp_path):
    done = subprocess.run([BENCH, "--smoke", "--no-build", "--out", tmp_path], check=False, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    result = json.loads((tmp_path / "result.json").read_text())
    names = subprocess.run([BENCH, "--names"], check=True, capture_output=True, text=True).stdout.split()
    assert {cell["case"].split("-")[0] for cell in result["cells"]} == set(names)
    for cell in result["cells"]:
        # A figure without another side may be nothing: what a transaction takes when there are few, say.
        assert cell["theirs"] is None or min(cell["ours"] + cell["theirs"]) > 0, cell


def test_page_holds_what_was_measured(tmp_path):
    docs = servers.ROOT / "deploy" / "docs"
    page = tmp_path / "measurements.md"
    shutil.copy(docs / "measurements.md", page)
    subprocess.run([BENCH, "--from", docs / "plots" / "result.json", "--page", page], check=True, capture_output=True)
    assert page.read_text() == (docs / "measurements.md").read_text()
    for plot in re.findall(r"\]\((plots/.*?)\)", page.read_text()):
        assert (docs / plot).exists(), plot


def test_leading_figures_are_in_the_sections_that_they_name():
    text = (servers.ROOT / "deploy" / "docs" / "measurements.md").read_text()
    sections = {re.sub(r"[^\w ]", "", part.partition("\n")[0]).lower().replace(" ", "-"): part for part in text.split("\n## ")}
    rows = re.findall(r"^\| \[.*\]\(#(.*?)\)(.*)", sections["the-figures-that-decide"], re.M)
    assert rows
    for anchor, cells in rows:
        figures = re.findall(r"\| (\d+\.\d+) ", cells)
        assert figures, cells
        for figure in figures:
            assert f"| {figure} (" in sections[anchor], (anchor, figure)
