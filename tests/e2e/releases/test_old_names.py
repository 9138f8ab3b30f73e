# SPDX-License-Identifier: Apache-2.0
"""Names that a release offered still work: settings, fields, headers, metrics, the tool's options."""
import subprocess

import pytest

import servers
from clickhouse_http import ask
from rest import Client
from tool import Tool

COLUMNS = "n UInt64"
DEFINITION = "ENGINE = MergeTree ORDER BY n"
SETTINGS = {
    "passthrough": ("proxy", "reads"),
    "passthrough_connections_max": ("proxy_connections_max", "7"),
    "gathers_max": ("batches_max", "5"),
    "gather_age_ms": ("batch_age_ms", "1234"),
    "gather_idle_ms": ("batch_idle_ms", "234"),
    "gather_body_bytes_max": ("batch_body_bytes_max", "4567"),
}


def check_config(*words):
    return subprocess.run(
        [servers.BUILD / "chxad", "--node", "n1", "--check-config", *words], capture_output=True, text=True, check=False
    )


@pytest.mark.parametrize("source", ["file", "flags"])
def test_settings(source, tmp_path):
    given = {old: value for old, (_, value) in SETTINGS.items()}
    given |= {"entry_bytes_max": "4096", "wait_ms_max": "0", "wait_ms_default": "0"}
    file = tmp_path / "chxad.conf"
    file.write_text("\ufeff" + "".join(f"{key} = {value}\n" for key, value in given.items()), encoding="utf-8")
    flags = [word for key, value in given.items() for word in (f"--{key.replace('_', '-')}", value)]
    done = check_config(*(["--config", file] if source == "file" else flags))
    assert done.returncode == 0, done.stderr
    for old, (new, value) in SETTINGS.items():
        assert f"\n{new} = {value} " in done.stdout
        assert f"{old} is now called {new}" in done.stderr
    assert "entry_bytes_max has no effect" in done.stderr


def test_wrong_settings(tmp_path):
    file = tmp_path / "chxad.conf"
    file.write_text("proxy = all\npassthrough = none\ngathers_max = 0\n")
    done = check_config("--config", file)
    assert done.returncode == 2
    assert "proxy is set twice" in done.stderr
    assert 'gathers_max = "0": must be a whole number from 1' in done.stderr


def test_gather(engine, start_node, table, xid):
    node = start_node(engine, "sqlite", gather_idle_ms=20000)
    client = Client(node.url)
    statement = f"INSERT INTO {table} FORMAT TSV"
    meta = {"batch": 1, "open": [{"batched": 2}]}
    assert client.begin(xid, gather=True, sink="s", epoch=1, meta=meta).ok(201)["gather"] is True
    assert client.write(xid, statement, b"1\n").ok()["gathered"] is True
    reply = ask(node.url, query=statement, chxa_txn=xid, body=b"2\n").ok()
    assert reply.headers["X-Chxa-Gathered"] == reply.headers["X-Chxa-Batched"] == "true"
    shown = Tool(node.url).json("show", xid)["transactions"][0]
    for record in (client.get(xid), client.list()["transactions"][0], client.sink("s")["open"][0], shown):
        assert (record["gather"], record["batch"], record["meta"]) == (True, True, meta)

    def metrics():
        text = client.request("GET", "/metrics").ok().body.decode()
        return dict(line.removeprefix("chxa_").rsplit(" ", 1) for line in text.splitlines() if line[0] != "#")

    now = metrics()
    assert (now["gathered_writes_total"], now["gathers"]) == ("2", "1")
    client.prepare(xid).ok()
    now = metrics()
    assert now["held_parts"] == now["staged_parts"] == "1"
    assert now["held_bytes"] == now["staged_bytes"] != "0"
    client.commit(xid).ok()
    assert engine.count(table) == 2

    assert client.begin("plain", gather=False, batch=False).ok(201)["gather"] is False
    for wrong in ({"gather": True, "batch": False}, {"gather": "yes"}, {"gathered": True}):
        assert client.begin("wrong", **wrong).status == 400


def test_recover_without_a_sink_lists_what_is_prepared(node, client, table):
    tool = Tool(node.url)
    client.prepared("a", table, b"1\n", sink="s", epoch=1)
    client.prepared("b", table, b"2\n")
    client.written("c", table, b"3\n")
    for words, expected in {
        (): "ab",
        ("--in-doubt", "--owner", "n1", "--table", table.replace("`", "")): "ab",
        ("--sink", "s"): "a",
        ("--limit", "1"): "a",
        ("--blocked",): "",
        ("--owner", "n2"): "",
        ("--older-than", "1h"): "",
        ("--age", "1h"): "",
    }.items():
        assert [record["xid"] for record in tool.json("recover", *words)["transactions"]] == list(expected), words
    assert tool("recover", "-q").out == "a\nb\n"
    assert tool("list", "--age", "0", "-q").out == "a\nb\nc\n"
    assert "takes no filter" in tool("recover", "s", "--age", "1h", "--force", exit=2).err
    assert client.get("a")["state"] == "Prepared"
    assert "--age" not in tool("help", "list").out


def test_resolve_retry(engine, start_node, table):
    node = start_node(engine, "sqlite", commit_retry_ms=3600000)
    client, tool = Client(node.url), Tool(node.url)
    client.prepared("a", table, b"1\n")
    tool("resolve", "a", "--retry", exit=5)  # it must not decide
    engine.server.query(f"DETACH TABLE {table}")
    tool("commit", "a", exit=3)
    engine.server.query(f"ATTACH TABLE {table}")
    result = tool.json("resolve", "a", "--retry")["results"][0]
    assert (result["action"], result["state"]) == ("retry", "Committed")
    assert engine.count(table) == 1
    tool("resolve", "a", "--retry", "--convert", exit=2)
