# SPDX-License-Identifier: Apache-2.0
"""The Connect sink as an operator meets it: installed from its archive, and managed through the worker's REST API."""

import pytest

from conftest import JVM, compile_programs, run
from connect_worker import DistributedWorker, sink
from rest import until

pytestmark = [pytest.mark.slow, pytest.mark.big]


@pytest.fixture
def worker(home, broker, jars):
    worker = DistributedWorker(home / "worker", broker, jars["connect"], f"operated-{home.name}").start()
    yield worker
    worker.stop()


def test_operator(engine, node, broker, feed, jars, worker):
    plugin = next(one for one in worker.ok("GET", "/connector-plugins") if one["class"].startswith("chxa."))
    assert jars["connect"].stem.endswith(plugin["version"])
    table, topic = engine.make("t", "n Int64, u UUID", "ENGINE = MergeTree ORDER BY n"), f"operated{engine.database}"
    shop = f"shop{engine.database}"  # it names the consumer group, whose offsets outlive a test
    config = {**sink(node, engine, topic), "table": "t"}
    for name, wrong, message in (("a b", {}, "1-100 characters"), ("a", {"ssl_socket_sni": "x"}, "chxa.url")):
        status, answer = worker.rest("PUT", f"/connectors/{name.replace(' ', '%20')}/config", {**config, **wrong})
        assert (status, message in answer) == (400, True), answer

    def stop():
        worker.ok("PUT", f"/connectors/{shop}/stop")
        until(lambda: not worker.tasks(shop), worker.log_tail, 60)

    def await_rows(numbers):
        until(lambda: engine.count(table) >= len(numbers), worker.log_tail, 100)
        assert [int(n) for (n,) in engine.rows(f"SELECT n FROM {table} ORDER BY n")] == numbers

    # A record that ClickHouse refuses ends the task, and is skipped by hand.
    feed(topic, [{"n": n, "u": "no uuid" if n == 20 else None} for n in range(40)])
    worker.create(shop, config)
    trace = worker.await_task(shop, "FAILED")["trace"]
    offset, _, partition = trace.split("the record at offset ")[1].split(":")[0].split()
    stop()
    place = {"kafka_topic": topic, "kafka_partition": int(partition.rsplit("-", 1)[1])}
    offsets = [{"partition": place, "offset": {"kafka_offset": int(offset) + 1}}]
    worker.ok("PATCH", f"/connectors/{shop}/offsets", {"offsets": offsets})
    worker.ok("PUT", f"/connectors/{shop}/resume")
    await_rows([n for n in range(40) if n != 20])

    # A topic that was created again, with more records than before.
    stop()
    run([*JVM, "-cp", compile_programs("connect", worker.classpath), "DeleteTopic", broker.address, topic])
    feed(topic, [{"n": n} for n in range(40, 200)])
    worker.ok("PUT", f"/connectors/{shop}/resume")
    assert "The topic was probably created again" in worker.await_task(shop, "FAILED")["trace"]
    stop()
    worker.ok("DELETE", f"/connectors/{shop}/offsets")
    worker.ok("PUT", f"/connectors/{shop}/resume")
    await_rows([n for n in range(200) if n != 20])
