# SPDX-License-Identifier: Apache-2.0
"""How fast the Flink sink is, beside flink-connector-jdbc, which writes at least once. On a quiet machine:

CHXA_RATE_ROUNDS=5 tests/run java-full -- -k flink_rate
"""
import os
import resource
import statistics
from pathlib import Path

import pytest
from conftest import JVM, OLDEST, OPENS, compile_programs, run

ROUNDS = int(os.environ.get("CHXA_RATE_ROUNDS", "0"))
ROWS = 3_000_000


@pytest.mark.skipif(not ROUNDS, reason="a measurement: set CHXA_RATE_ROUNDS")
@pytest.mark.slow
def test_flink_rate(engine, node, jars, flink, capsys):
    classpath = compile_programs("rate", f"{jars['flink']}:{flink(OLDEST)}")
    table = engine.make("t", "n Int64, s String", "ENGINE = MergeTree ORDER BY n")

    def cpu_seconds():
        """Of the jobs that have ended, and of both servers."""
        ticks = sum(int(field) for server in (node, engine.server)
                    for field in Path(f"/proc/{server.process.pid}/stat").read_text().rsplit(")", 1)[1].split()[11:13])
        return sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) + ticks / os.sysconf("SC_CLK_TCK")

    def rate(sink, url):
        """Rows a second, and the CPU seconds that they took."""
        engine.query(f"TRUNCATE TABLE {table}")
        before = cpu_seconds()
        output = run([*JVM[:3], *OPENS, "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", classpath, "Rate", sink, url, engine.database, ROWS])
        spent = round(cpu_seconds() - before, 1)
        assert engine.rows(f"SELECT count(), uniqExact(n) FROM {table}") == [[str(ROWS)] * 2]
        return int(output.split("rows per second: ")[1].split()[0]), spent

    sides = {"chxa": node.url, "jdbc": engine.server.url}
    rounds = []
    for number in range(ROUNDS):
        order = sorted(sides, reverse=number % 2 == 1)
        rates = {sink: rate(sink, sides[sink]) for sink in order}
        rounds.append(rates["chxa"][0] / rates["jdbc"][0])
        with capsys.disabled():
            print(f"\nround {number + 1}: rows a second and CPU seconds {rates}, ratio {rounds[-1]:.2f}")
    with capsys.disabled():
        print(f"median {statistics.median(rounds):.2f}")
    assert statistics.median(rounds) >= 1.5
