# SPDX-License-Identifier: Apache-2.0
"""Runs the commands of install.md against a ClickHouse with passwords. tests/package has real apt and systemd."""

import os
import re
import shlex
import subprocess

import pytest

import servers
from manual_pages import blocks
from native_clients import client_command
from sql_session import Session
from tool import Tool

ADMIN = {"user": "default", "password": "the admin password"}
BEFORE = (
    "CREATE DATABASE shop",
    "CREATE TABLE shop.orders (id UInt8, day Date) ENGINE = ReplicatedMergeTree('/install/{home}', 'r') ORDER BY id",
    "INSERT INTO shop.orders VALUES (1, '2026-12-24'), (2, '2026-12-25')",
    "CREATE USER ann IDENTIFIED BY 'her password'",
    "GRANT SELECT, INSERT, ALTER DELETE ON shop.* TO ann",
    "CREATE USER bob",
    "GRANT SELECT ON *.* TO bob",
    "CREATE ROW POLICY few ON shop.orders USING id = 1 TO bob",
)


@pytest.fixture
def server(lab, home):
    """Has only the users of the page, and `default` has a password."""
    made = servers.KINDS["25.8"](home / "clickhouse", lab.zookeeper)
    made.start()
    try:
        (made.folder / "users.xml").write_text(
            "<clickhouse><profiles><default/></profiles><users><default><password>the admin password</password>"
            "<access_management>1</access_management></default></users></clickhouse>"
        )
        made.query("SYSTEM RELOAD USERS")
        for statement in BEFORE:
            made.query(statement.format(home=home.name), settings=ADMIN)
        yield made
    finally:
        made.stop()


def test_six_commands_lead_to_a_delete_and_an_insert(server, home, start_node):
    install, check = blocks("install.md", "sh")[:2]
    packages, *configure, start, load = re.split(r"\n(?! )", install.strip())
    assert len(configure) <= 3 and "apt install" in packages and "systemctl" in start
    client = shlex.join(map(str, client_command(server.tcp_port, "default")))

    def run(command, url=""):
        command = command.replace("sudo ", "").replace("-g clickhouse", f"-g {os.getgid()}")
        command = command.replace("/etc/chxa", f"{home}/etc").replace("clickhouse-client", client)
        environment = {**Tool(url).environment, "PATH": f"{servers.BUILD}:/usr/bin:/bin", "HOME": str(home)}
        words = ["bash", "-eo", "pipefail", "-c", command]
        done = subprocess.run(words, env=environment, cwd=home, input="", capture_output=True, text=True, check=False)
        assert done.returncode == 0, done
        return done.stdout

    def ids():
        return server.query("SELECT id FROM shop.orders ORDER BY id", settings=ADMIN).split()

    for command in configure * 2:  # as after a mistake in a later one
        run(command)
    assert "clickhouse_user = chxa" in run("chxad --config /etc/chxa/chxad.conf --check-config")
    node = start_node(server, "sqlite", config=home / "etc/chxad.conf")
    (home / "orders.csv").write_text("id,day\n3,2026-12-25\n")
    run(load, node.url)
    assert ids() == ["1", "3"]

    report = run(check, node.url)
    assert re.search(r"^ok +shop.orders +writable$", report, re.M), report
    assert not re.search(r"^warning +(?!disk| )|GRANT", report, re.M), report
    Session(node, user="ann", password="her password").run(
        "BEGIN",
        "DELETE FROM shop.orders WHERE id IN (SELECT min(id) FROM shop.orders)",
        "INSERT INTO shop.orders SELECT 4, today()",
        "COMMIT",
    )
    assert ids() == ["3", "4"]
    node.stop()
