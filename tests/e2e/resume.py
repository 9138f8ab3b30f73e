# SPDX-License-Identifier: Apache-2.0
"""A pytest plugin that lets a long tier continue where it was interrupted.

With --continue-from FILE, each test that passes gets a line in that file, with the revision, and the next run leaves
it out. A run that ends with nothing left to do moves the file to FILE.done, so the one after it starts anew.
"""
import collections
import pathlib
import subprocess

import pytest


def pytest_addoption(parser):
    parser.addoption("--continue-from", type=pathlib.Path, metavar="FILE", help="the list of tests that have passed")


def pytest_configure(config):
    if path := config.getoption("continue_from"):
        config.pluginmanager.register(Progress(path, is_worker=hasattr(config, "workerinput")))


def revision():
    command = ["git", "describe", "--always", "--dirty"]
    done = subprocess.run(command, cwd=pathlib.Path(__file__).parent, capture_output=True, text=True, check=False)
    return done.stdout.strip() or "unknown"


class Progress:
    def __init__(self, path, is_worker):
        self.path, self.is_worker = path, is_worker
        self.revision = revision()
        lines = path.read_text().splitlines() if path.exists() else []
        self.before = {test: at for at, _, test in (line.partition(" ") for line in lines)}
        self.clean = set()  # the tests whose call has passed, until their teardown

    @pytest.hookimpl(trylast=True)
    def pytest_collection_modifyitems(self, config, items):
        config.hook.pytest_deselected(items=[item for item in items if item.nodeid in self.before])
        items[:] = [item for item in items if item.nodeid not in self.before]

    def pytest_runtest_logreport(self, report):
        if self.is_worker or not report.passed:
            return
        if report.when == "call":
            self.clean.add(report.nodeid)
        elif report.when == "teardown" and report.nodeid in self.clean:
            with self.path.open("a") as file:
                print(self.revision, report.nodeid, file=file)

    def pytest_terminal_summary(self, terminalreporter):
        for at, count in collections.Counter(self.before.values()).items():
            terminalreporter.write_line(f"left out: {count} tests that passed at {at}; {self.path} lists them")

    def pytest_sessionfinish(self, session, exitstatus):
        if self.is_worker or session.config.getoption("keyword") or not self.path.exists():
            return
        if exitstatus in (pytest.ExitCode.OK, pytest.ExitCode.NO_TESTS_COLLECTED):
            session.exitstatus = pytest.ExitCode.OK
            self.path.replace(f"{self.path}.done")
