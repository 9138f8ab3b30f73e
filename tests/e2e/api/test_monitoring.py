# SPDX-License-Identifier: Apache-2.0
"""A real Prometheus, with deploy/prometheus.yml, scrapes a node: each panel of deploy/dashboard.json has something to show."""
import json
import time
import urllib.parse
import urllib.request

from fixtures import sqlite as store_name
import servers
from servers import ROOT


class Prometheus(servers.Server):
    name = "prometheus"

    def __init__(self, folder, target):
        super().__init__(folder)
        scrape = (ROOT / "deploy" / "prometheus.yml").read_text()
        assert "127.0.0.1:8124" in scrape
        (self.folder / "prometheus.yml").write_text("global: {scrape_interval: 1s}\n" + scrape.replace("127.0.0.1:8124", target))
        (self.folder / "alerts.yml").write_text((ROOT / "deploy" / "alerts.yml").read_text())

    def choose_ports(self):
        self.url = f"http://127.0.0.1:{servers.free_port()}"

    def command(self):
        return ["prometheus", "--config.file=prometheus.yml", "--storage.tsdb.path=data",
                f"--web.listen-address={self.url.removeprefix('http://')}"]

    def is_up(self):
        try:
            return urllib.request.urlopen(f"{self.url}/-/ready", timeout=5).status == 200
        except OSError:
            return False

    def query(self, expression):
        with urllib.request.urlopen(f"{self.url}/api/v1/query?" + urllib.parse.urlencode({"query": expression})) as answer:
            return json.load(answer)["data"]["result"]


def test_every_panel_shows_something(folder, engine, node, client, only_26):
    table = engine.make("t", "n UInt64", "ENGINE = MergeTree ORDER BY n")
    prometheus = Prometheus(folder / "prometheus", node.address).start()
    panels = json.loads((ROOT / "deploy" / "dashboard.json").read_text())["panels"]
    empty = panels
    try:
        deadline = time.monotonic() + 60
        while empty:
            assert time.monotonic() < deadline, [panel["title"] for panel in empty]
            xid = f"monitored:{time.monotonic_ns()}"
            client.written(xid, table, b"1\n")
            client.commit(xid).ok()
            client.prepare(xid).fails("WRONG_STATE")
            time.sleep(0.5)
            empty = [panel for panel in empty if not all(map(prometheus.query, expressions(panel)))]
        assert prometheus.query('up{job="chxad"} == 1')
        assert [alert for alert in prometheus.query("ALERTS")] == []
    finally:
        prometheus.stop()


def expressions(panel):
    for target in panel["targets"]:
        yield target["expr"].replace("$__rate_interval", "30s").replace("$instance", ".*")
