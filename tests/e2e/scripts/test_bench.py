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
    assert {cell["case"].split("-")[0] for cell in result["cells"]} == {name.split("-")[0] for name in names}
    for cell in result["cells"]:
        # A figure without another side may be nothing: what a transaction takes when there are few, say.
        assert cell["theirs"] is None or min(cell["ours"] + cell["theirs"]) > 0, cell


@pytest.mark.slow
def test_page_holds_what_was_measured(tmp_path):
    docs = servers.ROOT / "deploy" / "docs"
    page = tmp_path / "measurements.md"
    page.write_text(re.sub(r"(<!-- bench: \w+ -->\n).*?(<!-- bench end)", r"\1\2", (docs / page.name).read_text(), flags=re.S))
    command = [BENCH, "--from", docs / "measured" / "result.json", "--page", page, "--out", tmp_path / "out"]
    subprocess.run(command, check=True, capture_output=True)
    for name in (page.name, "measured/other.txt"):
        assert (tmp_path / name).read_text() == (docs / name).read_text()


@pytest.mark.slow
def test_page_holds_the_speeds_on_public_tables(tmp_path):
    docs = servers.ROOT / "deploy" / "docs"
    page = tmp_path / "measurements.md"
    page.write_text(re.sub(r"(<!-- public -->\n).*?(<!-- public end)", r"\1\2", (docs / page.name).read_text(), flags=re.S))
    command = [BENCH, "--from", docs / "measured" / "public.json", "--page", page, "--out", tmp_path / "out"]
    subprocess.run(command, check=True, capture_output=True)
    for name in (page.name, "measured/public.txt"):
        assert (tmp_path / name).read_text() == (docs / name).read_text()


@pytest.mark.slow
@pytest.mark.parametrize("suite", ["flink", "slow-flink", "connect", "spark"])
def test_page_holds_what_the_connectors_measured(tmp_path, suite):
    docs = servers.ROOT / "deploy" / "docs"
    page, text = tmp_path / "measurements.md", (docs / "measurements.md").read_text()
    page.write_text(re.sub(rf"(<!-- connectors: {suite}\S* -->\n).*?(<!-- connectors end)", r"\1\2", text, flags=re.S))
    shutil.copytree(docs / "measured", tmp_path / "measured")
    subprocess.run([BENCH.parent / "connectors" / "run", suite, "--rounds", "0", "--page", page], check=True)
    assert page.read_text() == text


def test_page_takes_only_one_machine(tmp_path):
    docs = servers.ROOT / "deploy" / "docs"
    result = json.loads((docs / "measured" / "result.json").read_text())
    result["machines"].append({**result["machines"][0], "model": "another"})
    (tmp_path / "two.json").write_text(json.dumps(result))
    page = shutil.copy(docs / "measurements.md", tmp_path)
    command = [BENCH, "--from", tmp_path / "two.json", "--page", page, "--out", tmp_path / "out"]
    done = subprocess.run(command, check=False, capture_output=True, text=True)
    assert done.returncode == 1 and "one machine" in done.stderr, done.stderr
