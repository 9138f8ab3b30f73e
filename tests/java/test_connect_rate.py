# SPDX-License-Identifier: Apache-2.0
"""How fast the Connect sink is, beside a plain consumer that inserts 500 records at a time. On a quiet machine:

CHXA_RATE_ROUNDS=5 tests/run java-full -- -k connect_rate

Both JVMs live through all rounds, and the first round only warms them up.
"""

import os
import statistics
import subprocess
import time

import pytest

from conftest import compile_programs
from connect_worker import DistributedWorker, sink
from rest import until

ROUNDS = int(os.environ.get("CHXA_RATE_ROUNDS", "0"))
ROWS = int(os.environ.get("CHXA_RATE_ROWS", "2000000"))


class FastWorker(DistributedWorker):
    def java(self, *words):
        """With the optimizing compiler, which the other tests have no time for."""
        return [word for word in super().java(*words) if word != "-XX:TieredStopAtLevel=1"]


@pytest.mark.slow
@pytest.mark.big
@pytest.mark.skipif(not ROUNDS, reason="a measurement: set CHXA_RATE_ROUNDS")
def test_connect_rate(engine, node, broker, feed, jars, home, capsys):
    table = engine.make("rate", "n Int64, s String, price Decimal(12, 2), at DateTime", "ENGINE = MergeTree ORDER BY n")
    feed("rate", ({"n": n, "s": f"event {n}", "price": n / 100, "at": 1718000000 + n} for n in range(ROWS)))
    worker = FastWorker(home / "worker", broker, jars["connect"], "rate").start()
    worker.classpath = compile_programs("connect_rate", worker.classpath)
    command = worker.java("PlainConsumer", broker.address, "rate", str(ROWS), engine.server.url, table)
    consumer = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def plain(_):
        print(file=consumer.stdin, flush=True)
        return float(consumer.stdout.readline())

    def chxa(name):
        """From the creation of a connector until its last row is visible."""
        start = time.monotonic()
        worker.create(name, sink(node, engine, "rate"))
        until(lambda: engine.count(table) >= ROWS, worker.log_tail, 300, 0.1)
        seconds = time.monotonic() - start
        worker.ok("DELETE", f"/connectors/{name}")
        return seconds

    ratios = []
    try:
        for number in range(ROUNDS + 1):
            rates = {}
            for side in (chxa, plain) if number % 2 else (plain, chxa):
                engine.query(f"TRUNCATE TABLE {table}")
                rates[side.__name__] = round(ROWS / side(f"round{number}"))
                assert engine.rows(f"SELECT count(), uniqExact(n) FROM {table}") == [[str(ROWS)] * 2]
            ratios.append(rates["chxa"] / rates["plain"])
            with capsys.disabled():
                print(f"\nround {number}: records per second {rates}, ratio {ratios[-1]:.2f}")
    finally:
        consumer.communicate()
        worker.stop()
    with capsys.disabled():
        print(f"median ratio without round 0: {statistics.median(ratios[1:]):.2f}")
    assert statistics.median(ratios[1:]) >= 1
