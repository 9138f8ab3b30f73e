# SPDX-License-Identifier: Apache-2.0
"""A distributed worker of Kafka Connect, with the sink installed from its plugin archive."""

import json
import urllib.error
import urllib.request
import zipfile

from conftest import JavaServer, resolve
from rest import until


class DistributedWorker(JavaServer):
    """Workers with the same group are one cluster."""

    name = "connect"
    start_seconds = 240

    def __init__(self, folder, broker, jar, group):
        super().__init__(folder, resolve("connect.xml", "connect"))
        self.plugins = self.folder / "plugins"
        with zipfile.ZipFile(jar.with_suffix(".zip")) as archive:
            archive.extractall(self.plugins)
        properties = {
            "bootstrap.servers": broker.address,
            "group.id": group,
            "listeners": f"http://127.0.0.1:{self.port}",
            "plugin.path": self.plugins,
            "plugin.discovery": "service_load",
            "key.converter": "org.apache.kafka.connect.json.JsonConverter",
            "value.converter": "org.apache.kafka.connect.json.JsonConverter",
            "offset.storage.partitions": 1,
            "status.storage.partitions": 1,
            "offset.flush.interval.ms": 5000,
            # The tasks and partitions of a killed worker are free soon.
            "scheduled.rebalance.max.delay.ms": 0,
            "session.timeout.ms": 10_000,
            "rebalance.timeout.ms": 20_000,
            "consumer.session.timeout.ms": 10_000,
            "consumer.max.poll.interval.ms": 30_000,
        }
        for kind in ("config", "offset", "status"):
            properties |= {f"{kind}.storage.topic": f"{group}-{kind}", f"{kind}.storage.replication.factor": 1}
        self.properties = self.folder / "worker.properties"
        self.properties.write_text("".join(f"{key}={value}\n" for key, value in properties.items()))

    def command(self):
        return self.java("org.apache.kafka.connect.cli.ConnectDistributed", self.properties)

    def is_up(self):
        try:
            return self.rest("GET", "/health")[0] == 200
        except OSError:
            return False

    def rest(self, method, path, body=None):
        """The status and the answer."""
        data = None if body is None else json.dumps(body).encode()
        headers = {"Content-Type": "application/json"}
        request = urllib.request.Request(f"http://127.0.0.1:{self.port}{path}", data, headers, method=method)
        try:
            with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=100) as answer:
                return answer.status, json.loads(answer.read() or "null")
        except urllib.error.HTTPError as error:
            return error.code, error.read().decode()

    def ok(self, method, path, body=None):
        status, answer = self.rest(method, path, body)
        assert status < 300, answer
        return answer

    def create(self, name, config):
        config = {key: str(value) for key, value in config.items()}
        self.ok("POST", "/connectors", {"name": name, "config": config})

    def tasks(self, name):
        status, answer = self.rest("GET", f"/connectors/{name}/status")
        return answer["tasks"] if status == 200 else []

    def await_task(self, name, state):
        """Returns the status of its first task."""
        return until(lambda: [t for t in self.tasks(name) if t["state"] == state], self.log_tail, 100, 0.2)[0]


def sink(node, engine, topic):
    return {
        "connector.class": "chxa.connect.ChxaSinkConnector",
        "chxa.url": node.url,
        "database": engine.database,
        "topics": topic,
        "key.converter": "org.apache.kafka.connect.storage.StringConverter",
        "value.converter": "org.apache.kafka.connect.json.JsonConverter",
        "value.converter.schemas.enable": "false",
        "sink.commit.interval.ms": 1000,
    }
