# SPDX-License-Identifier: Apache-2.0
"""The levels of tests/run and the passes that they keep, in a small project whose tiers only say that they ran."""

import os
import shutil
import subprocess

import pytest

from rest import until
from servers import ROOT

TABLE = """
install -       1 tests   -        -
build   -       1 compile all      -
quick   short   1 quick   programs server
e2e     full    1 e2e     programs server,manual
java    release 1 e2e     programs server,java
fault   long    1 e2e     programs server
soak    long    1 e2e     programs server
"""
TIERS = """
work() {
    echo "$1${CHXA_QUICK:+-$CHXA_QUICK}" >> "$build/ran"
    count_here 2 0 0
    [[ ! -e $build/$1.sh ]] || source "$build/$1.sh"
}
tier_install() { true; }
tier_build() { true; }
tier_files() { work "$CHXA_FILES $CHXA_TARGETS"; }
""" + "".join(f"tier_{tier}() {{ work {tier}; }}\n" for tier in ("quick", "e2e", "java", "fault", "soak"))
RELEASE = ["quick", "e2e-without", "java"]


class Project:
    def __init__(self, root):
        self.root = root
        self.environment = {"PATH": os.environ["PATH"], "CHXA_TIERS_AT_ONCE": "1"}
        self.write("tests/tiers.txt", TABLE)
        self.write("tests/lib/tiers.sh", TIERS)
        self.write("server/a.c", "first")
        for path in ".gitignore", "tests/run", "tests/lib/counts.sh", "tests/lib/passes.py":
            shutil.copy(ROOT / path, root / path)

    def write(self, path, text):
        (self.root / path).parent.mkdir(parents=True, exist_ok=True)
        (self.root / path).write_text(text)

    def let(self, tier, command):
        self.write(f"build-tests/{tier}.sh", command)

    def commit(self):
        git = "git -c user.name=test -c user.email=test@example.com"
        command = f"git init -q && git add . && {git} commit -qm next --allow-empty"
        subprocess.run(command, shell=True, cwd=self.root, env=self.environment, check=True)

    def start(self, *words, **variables):
        self.write("build-tests/ran", "")
        environment = {**self.environment, **variables}
        return subprocess.Popen([self.root / "tests/run", *words], env=environment, stdout=subprocess.PIPE, text=True)

    def ran(self):
        return (self.root / "build-tests/ran").read_text().split()

    def run(self, *words, code=0, **variables):
        """Returns the tiers that ran."""
        process = self.start(*words, **variables)
        self.said = process.communicate()[0].splitlines()
        assert process.returncode == code, self.said
        return self.ran()

    def status(self, tier):
        self.run("status")
        return next(line.split(None, 2)[2] for line in self.said if line.split()[1:2] == [tier])


@pytest.fixture
def project(tmp_path):
    return Project(tmp_path)


def test_the_help_fits_on_a_screen(project):
    project.run("--help")
    assert len(project.said) < 24 and max(map(len, project.said)) < 80


def test_a_file_gets_only_its_own_program_built(project):
    project.write("tests/unit/base/test_a.c", "")
    assert project.run("tests/unit/base/test_a.c") == ["tests/unit/base/test_a.c", "unit_base_test_a"]


def test_the_commands_of_ci_always_run_their_tests(project):
    project.run("full")
    assert project.run() == ["quick"] and project.said[-1] == "2 passed, 0 failed, 0 skipped"
    assert project.run("rest") == ["e2e-without"] and project.said[-1] == "2 passed, 0 failed, 0 skipped"
    assert project.run("full") == [] and project.said[-1] == "0 passed, 0 failed, 0 skipped"
    assert project.run("full", "e2e") == ["e2e-without"]
    assert project.run("full", "--again") == ["quick", "e2e-without"]


@pytest.mark.slow
def test_a_change_ends_only_the_passes_that_it_can_touch(project):
    assert project.run("release") == RELEASE
    touched = {"CHANGELOG.md": [], "deploy/docs/sql.md": ["e2e-without"], "client/java/A.java": ["java"]}
    for path, tiers in touched.items():
        project.write(path, "new")
        assert project.run("release") == tiers
    project.commit()
    project.run("status", "release")
    for path in "server/a.c", "deploy/docs/security.md", "unknown/file":
        project.write(path, "new")
        project.run("status", "release", code=1)
        assert project.status("quick").startswith("passed on other code")
        project.run("quick")


def test_status(project):
    project.commit()
    assert project.status("e2e") == "never passed"
    assert project.run("e2e") == ["e2e"]
    project.write("server/a.c", "second")
    project.commit()
    project.commit()
    assert project.status("e2e").startswith("passed 2 commits ago")
    project.write("server/a.c", "first")
    assert project.status("e2e").startswith("passed on this code")
    project.let("e2e", "false")
    project.run("e2e", code=1)
    assert project.said[-1] == "2 passed, 1 failed, 0 skipped" and project.status("e2e") == "FAILED on this code"
    assert "e2e-without" in project.run("full", code=1)


@pytest.mark.parametrize(
    ("words", "variables"), [(["--", "-k", "one"], {}), ([], {"CHXA_SEEDS": "7"}), (["1"], {})], ids=["k", "seeds", "1"]
)
def test_a_partial_run_is_no_pass(project, words, variables):
    assert project.run("soak", *words, **variables) == ["soak"]
    assert project.status("soak") == "never passed"


def test_a_level_continues_after_an_interruption(project):
    project.let("e2e", "sleep 50")
    process = project.start("release")
    until(lambda: len(project.ran()) == 2, "the second tier")
    process.terminate()
    process.communicate()
    assert project.status("e2e") == "never passed"
    project.let("e2e", "true")
    assert project.run("release") == RELEASE[1:]


def test_a_pass_on_mixed_code_is_of_neither(project):
    project.let("e2e", "echo second > server/a.c")
    project.run("e2e")
    assert project.status("e2e").startswith("passed on other code")
    project.let("fault", 'touch "$logs/fault.passed"; false')
    project.run("fault", code=1)
    project.write("server/a.c", "first")
    project.let("fault", 'test -e "$logs/fault.passed"')
    project.run("fault")
    assert project.status("e2e").startswith("passed on other code")
    assert project.status("fault").startswith("passed on other code")
    project.let("fault", 'test ! -e "$logs/fault.passed"')
    project.run("fault")
    assert project.status("fault").startswith("passed on this code")


def test_the_oldest_long_pass_is_renewed_first(project):
    project.run("soak")
    assert project.run("long") == ["fault"]
    project.write("server/a.c", "second")
    assert project.run("long") == ["soak", "fault"]
