# SPDX-License-Identifier: Apache-2.0
"""A real worker with the JMX exporter, and with the rules of the plugin's archive. promtool judges what it exports."""

import json
import re
import urllib.request

import pytest

import servers
from blocked_commits import Blockade
from conftest import JAVA, resolve, run
from connect_driver import BY_N, DEAD_LETTERS
from connect_worker import DistributedWorker, sink
from rest import until

pytestmark = [pytest.mark.slow, pytest.mark.parametrize("engine_name", ["25.8"])]


class ExportingWorker(DistributedWorker):
    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.exporter = f"127.0.0.1:{servers.free_port()}"
        (self.monitoring,) = self.plugins.glob("*/etc")

    def command(self):
        java, *words = super().command()
        agent = resolve("jmx_exporter.xml", "jmx-exporter")
        return [java, f"-javaagent:{agent}={self.exporter}:{self.monitoring / 'jmx-exporter.yml'}", *words]

    def scrape(self):
        """The values by their series."""
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(f"http://{self.exporter}/metrics", timeout=100) as answer:
            return dict(re.findall(r"(?m)^(chxa_\S+) (\S+)$", answer.read().decode()))

    def value(self, name):
        return sum(float(value) for key, value in self.scrape().items() if key.startswith(f"chxa_connect_{name}{{"))

    def expect_alerts(self, scrapes, *names):
        """Those that fire at the end, if a minute lies between the scrapes."""
        series = [{"series": key, "values": " ".join(one[key] for one in scrapes)} for key in scrapes[0]]
        check = {
            "expr": 'count by (alertname) (ALERTS{alertstate="firing"})',
            "eval_time": f"{len(scrapes) - 1}m",
            "exp_samples": [{"labels": f'{{alertname="{name}"}}', "value": 1} for name in names],
        }
        test = {"interval": "1m", "input_series": series, "promql_expr_test": [check]}
        path = self.folder / "alerts.test.json"
        path.write_text(json.dumps({"rule_files": [str(self.monitoring / "alerts.yml")], "tests": [test]}))
        run(["promtool", "test", "rules", path])


@pytest.fixture
def worker(home, broker, jars):
    worker = ExportingWorker(home / "worker", broker, jars["connect"], f"watched-{home.name}").start()
    yield worker
    worker.stop()


def test_a_list_of_beans(engine, node, feed, worker):
    """The exporter reads its file again when that has changed."""
    rules = worker.monitoring / "jmx-exporter.yml"
    shipped = rules.read_text()
    ours = re.search(r'add ("\S+") to it', shipped)[1]
    assert f"add `{ours}` to it" in (JAVA / "connect" / "README.md").read_text()
    engine.make("t", "n Int64", BY_N)
    feed(f"listed{engine.database}", [{"n": 0}])
    worker.create("listed", {**sink(node, engine, f"listed{engine.database}"), "table": "t"})
    until(lambda: worker.value("inserted_records_total") == 1, worker.log_tail, 200, 0.3)
    for key in "includeObjectNames", "whitelistObjectNames":
        rules.write_text(f'{key}: ["kafka.connect:*"]\n{shipped}')
        until(lambda: not worker.scrape(), worker.scrape, 200, 0.3)
        rules.write_text(f'{key}: ["kafka.connect:*", {ours}]\n{shipped}')
        until(lambda: worker.value("inserted_records_total") == 1, worker.log_tail, 200, 0.3)


def test_alerts(engine, node, feed, worker):
    table, topic = engine.make("t", "n Int64", BY_N), f"watched{engine.database}"
    blockade = Blockade(engine, node)
    letters = {**DEAD_LETTERS, "errors.deadletterqueue.topic.replication.factor": 1}

    def await_value(name, least):
        until(lambda: worker.value(name) >= least, worker.log_tail, 200, 0.3)

    def watch():
        return [worker.scrape() for _ in range(8)]

    feed(topic, [{"n": 0}])
    worker.create("watched", {**sink(node, engine, topic), "table": "t", **letters})
    await_value("inserted_records_total", 1)
    healthy = watch()
    attributes = re.findall(r" get\w+\(", (JAVA / "connect/src/main/java/chxa/connect/TaskMXBean.java").read_text())
    assert len(healthy[0]) == len(attributes)
    assert all('connector="watched"' in key and 'task="0"' in key for key in healthy[0])
    worker.expect_alerts(healthy)

    blockade.begin()
    feed(topic, [{"n": 1}])
    await_value("blocked_partitions", 1)
    worker.expect_alerts(watch(), "ChxaConnectBlocked")
    blockade.end()
    until(lambda: engine.count(table) == 2 and worker.value("stalled_partitions") == 0, worker.log_tail, 200, 0.3)

    # Each attempt reads the record again, and fails. The partition is stalled all the while.
    engine.server.kill()
    try:
        feed(topic, [{"n": 2}])
        await_value("stalled_partitions", 1)
        retries, stalled = worker.value("retries_total"), []
        until(lambda: stalled.extend(watch()) or worker.value("retries_total") > retries + 3, worker.log_tail, 200, 0.3)
    finally:
        engine.server.spawn()
        engine.server.wait_up()
    assert {value for one in stalled for key, value in one.items() if "stalled" in key} == {"1.0"}
    worker.expect_alerts(stalled, "ChxaConnectStalled")

    feed(topic, [{"n": "bad"}])
    await_value("failed_records_total", 1)
    until(lambda: engine.count(table) == 3 and worker.value("stalled_partitions") == 0, worker.log_tail, 200, 0.3)
    worker.expect_alerts(healthy + watch(), "ChxaConnectDropsRecords")
    assert [task["state"] for task in worker.tasks("watched")] == ["RUNNING"]
