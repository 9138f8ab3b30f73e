# SPDX-License-Identifier: Apache-2.0
"""Drives the real clients' programs for small inserts, for the tests and the benchmark.

A program reads orders, one a line: URL, table, xid or "-", variant, writes, rows of each. It inserts
the rows (0, "name 0"), (1, "name 1") … into the columns n and s, and prints "done".
"""
import subprocess

from clients import java_client, node_client, python_client

COLUMNS = "n UInt64, s String"
# name: (installs it, command, variants: the first is the client's own default)
PROGRAMS = {
    "clickhouse-connect": (python_client, ["venv/bin/python", "small_inserts.py"], ["default", "clear", "zstd"]),
    "@clickhouse/client": (node_client, ["node", "small_inserts.mjs"], ["default", "gzip", "names"]),
    "client-v2": (
        java_client,
        ["java", "-cp", "target/classes:target/dependency/*", "SmallInserts"],
        ["default", "blocks", "frames"],
    ),
}


class ClientFailed(Exception):
    """The program has ended; its error is on standard error."""


class Inserter:
    def __init__(self, name):
        self.name = name
        self.install, self.command, self.variants = PROGRAMS[name]
        self.process = None

    def start(self):
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
        self.process = subprocess.Popen(self.command, cwd=self.install(), text=True, **pipes)
        return self

    def stop(self):
        self.process.kill()
        self.process.communicate()

    def insert(self, url, table, xid, writes, rows, variant="default"):
        print(url, table, xid or "-", variant, writes, rows, file=self.process.stdin, flush=True)
        if self.process.stdout.readline() != "done\n":
            raise ClientFailed(self.name)
