# SPDX-License-Identifier: Apache-2.0
"""The releases stored no causes. Today's chxad and tool find them in the reasons."""

import json
import shutil

import pytest

import old_data
import released
import stored
from old_data import PlainClient, begun
from rest import until
from tables import Engine
from tool import Tool

ALTER = "ALTER TABLE {} MODIFY COLUMN hazard_class FixedString(9)"
COLUMNS = "k UInt32, hazard_class String"


def causes(client):
    return {xid: record["causes"] for xid, record in old_data.listed(client).items()}


def time_out(client, xid):
    client.begin(xid, timeout_ms=1).ok(201)
    until(lambda: client.get(xid)["state"] == "Aborted")


@pytest.mark.parametrize(("engine_name", "store_name"), [("26.12", "zookeeper")])
@pytest.mark.parametrize("revision", released.REVISIONS)
def test_records_of_a_release(revision, engine, lab, node_of):
    """A second node reads them, so no new try of a commit has stored a cause."""
    old = node_of(engine)
    client = old.run(revision)
    for xid in ("hazard_reports", "bereft"):
        engine.make(xid, COLUMNS, old_data.PLAIN)
        begun(client, engine, xid, [(xid, [1])])
        client.prepare(xid).ok()
    engine.query(ALTER.format(engine.table("hazard_reports")))
    for part in (engine.roots()[0] / "chxa" / "t-bereft").glob("*/checksums.txt"):
        shutil.rmtree(part.parent)
    for xid in ("hazard_reports", "bereft"):
        client.commit(xid).fails("BLOCKED")
    time_out(client, "late")
    client.begin("unwanted").ok(201)
    client.request("POST", client.path("unwanted", "rollback"), json.dumps({"reason": "idle time-out"}).encode()).ok()

    told = Tool(old.url)("show", "hazard_reports").out
    assert "--convert" in told and "look in its tables" not in told
    reader = node_of(Engine(lab.clickhouse("18.16"), engine.database), "n2").run()
    wanted = {"hazard_reports": ["table_altered"], "bereft": ["parts_gone"], "late": ["timed_out"], "unwanted": []}
    assert causes(reader) == wanted

    time_out(reader, "beside")
    assert "time-out" in client.get("beside").ok()["reason"]
    assert causes(old.run()) == {**wanted, "beside": ["timed_out"]}
    old_data.wait_upgraded(reader)
    until(lambda: len({node["version"] for node in reader.request("GET", "/v1/nodes").ok()["nodes"]}) == 1)
    time_out(reader, "after")
    with stored.opened(old.store) as tree:
        record = stored.record(tree, "after")
    assert (record["format"], record["causes"]) == (5, ["timed_out"])


@pytest.mark.parametrize(("engine_name", "store_name"), [("26.12", "zookeeper")])
def test_a_root_takes_the_cause_from_an_older_branch(engine_name, store_name, start_shards):
    shards = start_shards()
    member = shards.nodes[1]
    member.stop()
    member.__class__ = released.kind("78173cc")
    member.start()
    client, insert = shards.client, f"INSERT INTO {shards.make('hazard_reports', COLUMNS)} FORMAT TSV"
    client.begin("x").ok(201)
    until(lambda: client.write("x", insert, b"1\ta\n2\tb\n").code != "MEMBER_UNAVAILABLE")
    client.prepare("x").ok()
    shards.engines[1].query(ALTER.format(shards.table("hazard_reports_local")))
    error = client.commit("x").fails("BLOCKED").error
    assert error["causes"] == ["table_altered"] and "nothing of it is visible" in error["message"]
    assert PlainClient(member.url).get("x").ok()["blocked"]
    Tool(member.url)("resolve", "x", "--convert")
    assert shards.counts("hazard_reports_local") == [1, 1]
