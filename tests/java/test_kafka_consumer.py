# SPDX-License-Identifier: Apache-2.0
"""client/examples/consume_kafka.py. It stands here because this tier has the broker."""

import contextlib
import importlib
import subprocess

import pytest

import servers
from clients import PACKAGE, projects_python, virtual_environment
from rest import until
from tapping import Tap

ROWS = 600


class Killer(Tap):
    """Kills the consumer at its second commit: before the node gets that, or before its response arrives."""

    process, fatal_way, n_commits = None, None, 0

    def passed(self, way, data, source, to):
        self.n_commits += way == "up" and b"/commit" in data
        if self.n_commits >= 2 and way == self.fatal_way:
            self.process.kill()
            return False
        return super().passed(way, data, source, to)


@pytest.mark.parametrize("engine_name,store_name", [("25.8", "sqlite")])
def test_each_message_is_stored_once_through_kills(engine, node, broker, monkeypatch):
    python = virtual_environment("kafka", projects_python()) / "bin" / "python"
    monkeypatch.syspath_prepend(next(virtual_environment("kafka").glob("lib/*/site-packages")))
    producer = importlib.import_module("confluent_kafka").Producer({"bootstrap.servers": broker.address})
    table = engine.make("t", "n UInt32", f"ENGINE = ReplicatedMergeTree('/kafka/{engine.database}', 'r1') ORDER BY n")
    command = [python, "-B", servers.ROOT / "client/examples/consume_kafka.py", broker.address, "consumed"]

    for run, way in enumerate(("up", "down", None)):
        for n in range(run * ROWS, (run + 1) * ROWS):
            producer.produce("consumed", f'{{"n": {n}}}', partition=n % 3)
        assert producer.flush(300) == 0
        with contextlib.closing(Killer(node)) as killer:
            own = {**servers.ENVIRONMENT, "CHXA": killer.url, "PYTHONPATH": str(PACKAGE)}
            killer.fatal_way, killer.process = way, subprocess.Popen([*command, f"{engine.database}.t"], env=own)
            try:
                if way:
                    assert killer.process.wait(300) == -9
                else:
                    until(lambda: engine.value(f"SELECT uniqExact(n) FROM {table}") == str(3 * ROWS), seconds=300)
            finally:
                killer.process.kill()
                killer.process.wait()
    assert engine.count(table) == 3 * ROWS
