# SPDX-License-Identifier: Apache-2.0
"""Releases before 0.4.0 stored no causes. Today's chxad finds them in the reasons."""

import json
import shutil

import pytest

import old_data
import released
from old_data import begun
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

    old.stop()
    reader = node_of(Engine(lab.clickhouse("18.16"), engine.database), "n2").run()
    wanted = {"hazard_reports": ["table_altered"], "bereft": ["parts_gone"], "late": ["timed_out"], "unwanted": []}
    assert causes(reader) == wanted

    client = old.run()
    assert causes(client) == wanted
    told = Tool(old.url)("show", "hazard_reports").out
    assert "--convert" in told and "look in its tables" not in told
