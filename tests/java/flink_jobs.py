# SPDX-License-Identifier: Apache-2.0
"""Runs Flink's jobs."""

import subprocess

from conftest import JVM, NEWEST, OPENS
from rest import Client


class Jobs:
    """Runs tests/java/flink/Job.java against one table, again and again."""

    def __init__(self, flink, classes, engine, nodes, folder):
        self.flink = flink
        self.classes = classes
        self.engine = engine
        self.nodes = nodes
        self.folder = folder
        self.table = engine.table("t")

    def start(self, version=NEWEST, **properties):
        given = {
            "url": ",".join(node.url for node in self.nodes),
            "table": f"{self.engine.database}.t",
            "folder": self.folder.as_uri(),
            "org.slf4j.simpleLogger.defaultLogLevel": "warn",
            "org.slf4j.simpleLogger.log.chxa": "info",
            **properties,
        }
        command = [*JVM, *(f"-D{key}={value}" for key, value in given.items() if value is not None)]
        command += [*OPENS, "-cp", f"{self.classes}:{self.flink(version)}", "Job"]
        return subprocess.Popen(
            command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
        )

    def run(self, expected=0, **properties):
        """To its end, which is a halt if 137 is expected. Returns what it printed."""
        job = self.start(**properties)
        output, _ = job.communicate()
        told = [line for line in output.splitlines() if not line.startswith("\t")]
        assert job.returncode == expected, "\n".join(told[-40:])
        return output

    def newest_checkpoint(self):
        found = max(self.folder.glob("*/chk-*/_metadata"), key=lambda path: path.stat().st_mtime)
        return found.parent

    def check(self, rows):
        """Every number once, nowhere anything open."""
        seen = self.engine.rows(f"SELECT count(), uniqExact(n), sum(n), uniqExact(s) FROM {self.table}")
        assert seen == [[str(rows), str(rows), str(rows * (rows - 1) // 2), str(rows)]]
        for node in self.nodes:
            assert Client(node.url).list(unfinished=1).ok()["transactions"] == []
        assert self.engine.staged() == []


UPDATES = {"sink.version-column": "version", "sink.deleted-column": "deleted"}


def succeed(sql, *statements, **how):
    status, output = sql(statements, **how)
    assert status == 0, output[-6000:]
    return output


def refuse(sql, text, *statements, **how):
    status, output = sql(statements, **how)
    assert status == 1 and text in output, output[-6000:]
    assert "Job execution failed" not in output, "the job was submitted"
