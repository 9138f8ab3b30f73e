# SPDX-License-Identifier: Apache-2.0
"""A real Prometheus, with deploy/prometheus.yml, scrapes a node: each panel of deploy/dashboard.json has something to show."""
import json
import shutil
import subprocess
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


def firing(folder, pages, wanted):
    """Checks which alerts fire after these pages of a node, each of which is scraped for 20 minutes."""
    values = [dict(line.rsplit(" ", 1) for line in page.splitlines() if not line.startswith("#")) for page in pages]
    series = [
        {"series": name, "values": " ".join(page.get(name, "_") for page in values for _ in range(20))}
        for name in set().union(*values)
    ]
    samples = [{"labels": f'{{alertname="{name}"}}', "value": 1} for name in wanted]
    check = {"expr": "count by (alertname) (ALERTS)", "eval_time": f"{20 * len(pages) - 18}m", "exp_samples": samples}
    test = {"interval": "1m", "input_series": series, "promql_expr_test": [check]}
    (folder / "test.yml").write_text(json.dumps({"rule_files": [str(ROOT / "deploy" / "alerts.yml")], "tests": [test]}))
    done = subprocess.run(["promtool", "test", "rules", folder / "test.yml"], capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr


def test_alerts_are_silent_until_the_first_lost_part(tmp_path, engine, client, xid):
    table = engine.make("t", "n UInt64", "ENGINE = MergeTree ORDER BY n")
    healthy = client.request("GET", "/metrics").ok().body.decode()
    assert client.metrics("tls_certificate_expires_seconds|native_connections") == []
    firing(tmp_path, [healthy, healthy], [])
    client.written(xid, table, b"1\n")
    [staged] = [folder for root in engine.roots() for folder in root.glob("chxa/t-*/[0-9]*")]
    shutil.rmtree(staged)
    client.prepare(xid).fails("PARTS_LOST")
    firing(tmp_path, [healthy, client.request("GET", "/metrics").ok().body.decode()], ["ChxaPartsLost"])


def expressions(panel):
    for target in panel["targets"]:
        yield target["expr"].replace("$__rate_interval", "30s").replace("$instance", ".*")
