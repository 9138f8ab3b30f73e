# SPDX-License-Identifier: Apache-2.0
"""With zookeeper_auth_file, what chxad keeps in ZooKeeper is open to chxad alone."""
import re
import subprocess

import pytest
import servers
import versions
from rest import Client, until
from tables import literal

ROWS = b"1\n2\n3\n"


@pytest.fixture
def auth(tmp_path):
    def write(text):
        path = tmp_path / f"auth-{text.replace(':', '-')}"
        path.write_text(text + "\n")
        path.chmod(0o600)
        return path

    return write


def commit(node, engine, table, xid):
    client = Client(node.url)
    client.written(xid, table, ROWS)
    client.commit(xid).ok()


def readable(engine, path, tries=5):
    """Whether a client without our password may list the folder: ClickHouse is one."""
    try:
        return len(engine.rows(f"SELECT name FROM system.zookeeper WHERE path = {literal(path)}")) > 0
    except servers.ClickHouseError as error:
        if "Session expired" in str(error) and tries:  # ClickHouse's own session: that is no answer
            return readable(engine, path, tries - 1)
        assert "auth" in str(error).lower(), error
        return False


@pytest.mark.parametrize("engine_name", ["18.16", "25.8"])
def test_closed_to_others(engine, start_node, auth, xid, tmp_path):
    table = engine.make("t", "n UInt64", "ENGINE = MergeTree ORDER BY n")
    node = start_node(engine, "zookeeper", zookeeper_auth_file=auth("chxa:secret"))
    commit(node, engine, table, xid)
    root = node.store.split("/", 1)[1]
    for folder in ("", "/main", "/main/txns", "/main/nodes", "/main/epochs", "/main/open", "/main/sinks"):
        assert not readable(engine, f"/{root}{folder}"), folder
    assert "secret" not in node.log_path.read_text()

    # The same password after a restart; another one is refused, and /readyz says so.
    node.stop()
    node.start()
    assert Client(node.url).get(xid).ok()["state"] == "Committed"
    node.stop()
    stranger = servers.Chxad(tmp_path / "stranger", "n2", node.store, engine.server, {"zookeeper_auth_file": auth("chxa:wrong")})
    stranger.address = f"127.0.0.1:{servers.free_port()}"
    stranger.spawn()
    try:
        until(lambda: "ZooKeeper refuses" in stranger.log_path.read_text(), stranger.log_tail)
        assert Client(stranger.url).request("GET", "/readyz").fails("NOT_READY")
    finally:
        stranger.stop()
    node.start()


@pytest.mark.parametrize("engine_name", ["18.16", "25.8"])
@pytest.mark.slow
def test_a_tree_that_was_open(lab, engine, start_node, auth, xid):
    """As deploy/docs/security.md closes it: by ZooKeeper's own command."""
    versions.skip_if_binary("ZooKeeper, for zkCli.sh")
    table = engine.make("t", "n UInt64", "ENGINE = MergeTree ORDER BY n")
    node = start_node(engine, "zookeeper")
    commit(node, engine, table, xid)
    root = "/" + node.store.split("/", 1)[1]
    assert readable(engine, root)
    node.stop()
    node.options["zookeeper_auth_file"] = auth("chxa:secret")
    node.start()
    assert Client(node.url).get(xid).ok()["state"] == "Committed"
    commit(node, engine, table, f"{xid}-2")
    (example,) = re.findall(r"```text\n(addauth [^`]*)", (servers.ROOT / "deploy/docs/security.md").read_text())
    commands = example.replace("/chxa", root).replace("user:password", "chxa:secret") + "quit\n"
    subprocess.run(["/usr/share/zookeeper/bin/zkCli.sh", "-server", lab.zookeeper.address], input=commands.encode(),
                   check=True, capture_output=True, timeout=60)
    assert not readable(engine, root) and not readable(engine, f"{root}/main/txns")
    commit(node, engine, table, f"{xid}-3")
    assert engine.count(table) == 9
