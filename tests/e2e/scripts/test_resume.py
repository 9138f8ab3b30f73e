# SPDX-License-Identifier: Apache-2.0
"""The plugin that continues an interrupted tier."""
import os
import pathlib
import subprocess
import sys

TESTS = """
import os, pytest

@pytest.fixture
def tidy():
    yield
    assert os.path.exists("mended")

def ran(name):
    with open("ran", "a") as file:
        print(name, file=file)

def test_good(): ran("good")
def test_untidy(tidy): ran("untidy")
def test_bad(): ran("bad"); assert os.path.exists("mended")
"""


def test_only_what_has_not_passed_runs_again(tmp_path):
    (tmp_path / "test_some.py").write_text(TESTS)

    def run():
        (tmp_path / "ran").write_text("")
        command = [sys.executable, "-B", "-m", "pytest", "-p", "resume", "--continue-from=passed"]
        here = str(pathlib.Path(__file__).parents[1] / "fixtures")
        environment = {**os.environ, "PYTHONPATH": here, "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
        code = subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True, check=False).returncode
        return code, (tmp_path / "ran").read_text().split()

    assert run() == (1, ["good", "untidy", "bad"])
    (tmp_path / "mended").touch()
    assert run() == (0, ["untidy", "bad"])
    assert run() == (0, [])
    failures = [line for line in (tmp_path / "passed.failures").read_text().splitlines() if line.startswith("FAILED")]
    assert [line.partition("::")[2] for line in failures] == ["test_untidy", "test_bad"]
