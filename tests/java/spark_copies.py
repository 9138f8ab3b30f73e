# SPDX-License-Identifier: Apache-2.0
"""The tier spark: a job with copies loses the owner of its transaction."""

import contextlib
from concurrent.futures import ThreadPoolExecutor

import pytest

from request_wire import Wire
from rest import until
from spark_faults import waiting_for
from spark_fixtures import fails, spark  # noqa: F401
from spark_session import numbers, troubled
from takeover import FAULTS, engine_name, pair  # noqa: F401

pytestmark = pytest.mark.only_in("spark")


def save(rows, table, urls):
    options = {"url": ",".join(urls), "table": table, "name": "day", "copies": 2, "copies-min": 1}
    rows.write.format("chxa").mode("append").options(**options).save()


@pytest.mark.parametrize("forward", [True])
def test_after_the_prepare(spark, pair, forward):  # noqa: F811
    """A wire before each node holds the commit back."""
    table = pair.make("n Int64, s String")
    with contextlib.ExitStack() as stack:
        pool = stack.enter_context(ThreadPoolExecutor())
        wires = [Wire(machine.node) for machine in pair.machines]
        for wire in wires:
            wire.hold = ("up", "/commit", 0)
        job = pool.submit(save, numbers(spark, 100), table, [wire.url for wire in wires])
        until(lambda: job.done() or any(wire.is_holding for wire in wires), seconds=200)
        for wire in wires:
            wire.hold = None
        owner = pair.machines.named(pair.only("Prepared")["owner"])
        wires.pop(owner.place).close()
        stack.callback(wires[0].close)
        pair.fail("lost", owner.node.node)
        job.result()
    pair.has_once(100)


@pytest.mark.parametrize("fault", FAULTS)
def test_before_the_prepare(spark, pair, fault, tmp_path):  # noqa: F811
    table = pair.make("n Int64, s String")
    with ThreadPoolExecutor() as pool:
        job = pool.submit(save, troubled(spark, 100, 2, waiting_for(tmp_path / "go")), table, pair.urls)
        try:
            until((tmp_path / "go.waiting").exists, seconds=200)
            record = pair.only("Initialized")
            until(lambda: pair.machines.named(record["owner"]).client.get(record["xid"])["rows"])  # or it would move
            pair.fail(fault, record["owner"])
        finally:
            (tmp_path / "go").touch()
        with fails("WRONG_STATE"):
            job.result()
    for _ in range(2):
        save(numbers(spark, 100), table, pair.urls)
        pair.has_once(100)
