# SPDX-License-Identifier: Apache-2.0
"""The recipes of deploy/docs/tools.md, and a server to run them on."""

import re
import subprocess

import pytest

import servers
import versions
from callers import user
from clients import virtual_environment
from native_clients import port_of
from proxies import Relay
from rest import split_url
from tables import Engine

PAGE = (servers.ROOT / "deploy" / "docs" / "tools.md").read_text()
NO_TELEMETRY = {
    "DO_NOT_TRACK": "1",
    "DBT_SEND_ANONYMOUS_USAGE_STATS": "false",
    "DBT_VERSION_CHECK": "false",
    "RUNTIME__DLTHUB_TELEMETRY": "false",
}
GRANTS = (
    "SELECT, INSERT, CREATE, DROP, ALTER, TRUNCATE ON db*.*",
    "SELECT, INSERT, ALTER DELETE ON chxa_s_by_ann.*",
    "CREATE TEMPORARY TABLE ON *.*",
    "SELECT ON system.*",
    "SELECT ON INFORMATION_SCHEMA.*",
    "TABLE ENGINE ON *",
)
# With these, a failed direct INSERT of a few thousand rows leaves some behind, as one of millions does by default.
SMALL_BLOCKS = {
    "max_block_size": 100,
    "max_insert_block_size": 100,
    "min_insert_block_size_rows": 100,
    "input_format_parquet_max_block_size": 100,
    "max_threads": 1,
}


def environment():
    return virtual_environment("tools")


def run(command, folder, succeeds=True, **variables):
    variables = {"HOME": str(folder), "PATH": "/usr/bin:/bin", "LC_ALL": "C.UTF-8", **NO_TELEMETRY, **variables}
    done = subprocess.run(command, cwd=folder, env=variables, capture_output=True, text=True, timeout=500, check=False)
    said = done.stdout + done.stderr
    assert (done.returncode == 0) == succeeds, said[-3000:]
    return said


class Kitchen:
    """ClickHouse with the user ann, and chxad with its native port."""

    def __init__(self, engine, node):
        self.engine, self.node = engine, node
        self.http, self.native = split_url(node.url)[1], port_of(node)

    def adapt(self, text, port=None):
        """Puts in the test's ports and database. port: in place of chxad's."""
        ours = {
            "8124": port or self.http,
            "9001": port or self.native,
            "9000": self.engine.server.tcp_port,
            "shop": self.engine.database,
        }
        return re.sub(rf"\b({'|'.join(ours)})\b", lambda found: str(ours[found[0]]), text)

    def recipe(self, heading, language, port=None):
        blocks = re.findall(r"(?ms)^```(\w*)\n(.*?)^```$", PAGE.split(f"\n## {heading}")[1].split("\n## ")[0])
        return self.adapt(dict(blocks)[language], port)

    def column(self, table, name="id"):
        return [int(n) for n in self.engine.query(f"SELECT {name} FROM {self.engine.table(table)} ORDER BY 1").split()]


class LosingRelay(Relay):
    """Cuts the connection in place of the answer to the first request with this text."""

    def __init__(self, port, text):
        self.text, self.doomed, self.has_lost = text, None, False
        super().__init__(("127.0.0.1", port))
        self.port = split_url(self.url)[1]

    def passed(self, way, data, source, to):
        if way == "up" and self.doomed is None and self.text in data:
            self.doomed = source
        if to is self.doomed:
            self.has_lost = True
            return False
        return super().passed(way, data, source, to)


@pytest.fixture
def start_kitchen(lab, home, start_node):
    """start_kitchen(*keys): chxad gets the page's lines for these keys."""

    def make():
        server = servers.clickhouse(versions.WHOLE, lab.folder / "recipes", lab.zookeeper, ordinary=True)
        server.users = user("ann", GRANTS)
        server.has_extras = False  # the tools' own queries may list every database
        with_own, profile = server.with_own, "<profiles><default>"
        blocks = "".join(f"<{name}>{value}</{name}>" for name, value in SMALL_BLOCKS.items())
        server.with_own = lambda text: with_own(text).replace(profile, profile + blocks)
        return server

    def start(*keys, **options):
        options |= {key: re.search(rf"(?m)^{key} = (.*)", PAGE)[1] for key in keys}
        options |= {"native_listen": "127.0.0.1:0", "clickhouse_native": f"127.0.0.1:{engine.server.tcp_port}"}
        return Kitchen(engine, start_node(engine, "sqlite", **options))

    engine = Engine(lab._once("recipes", make), home.name.replace("home-", "db"))
    engine.clean_staged()
    engine.create()
    yield start
    engine.drop()
