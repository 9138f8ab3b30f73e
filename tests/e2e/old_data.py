# SPDX-License-Identifier: Apache-2.0
"""What a released revision leaves behind, in every state, and what today's chxad must make of it.

The tier `upgrade` leaves it with that revision's chxad; test_old_data.py loads it from tests/upgrade/fixtures.
"""

import stored
from rest import Answer, Client, until

PLAIN = "ENGINE = MergeTree PARTITION BY k % 2 ORDER BY k"
COLUMNS = "k UInt32, s String DEFAULT 'none'"
LONG_XID = "long-" + "x" * 240


class PlainClient(Client):
    """For a released revision, whose answers today's schema need not describe."""

    def request(self, method, target, body=None, headers=None):
        connection = self.connect()
        try:
            connection.request(method, target, body=body, headers=headers or {})
            response = connection.getresponse()
            return Answer(response.status, response.headers, response.read())
        finally:
            connection.close()


def make_tables(engine, replicated=True):
    """Table r is replicated unless told otherwise."""
    path = f"/tables/{engine.server.folder.name}/{engine.database}/r"
    engine.make("t", COLUMNS, PLAIN)
    engine.make(
        "r", COLUMNS, PLAIN.replace("MergeTree", f"ReplicatedMergeTree('{path}', 'a')") if replicated else PLAIN
    )


def write(client, engine, xid, table, keys, write_id):
    """Through the default database, which the two revisions hash differently."""
    body = "".join(f"{key}\tv\n" for key in keys).encode()
    return client.write(xid, f"INSERT INTO {table} FORMAT TabSeparated", body, write_id, database=engine.database)


def keys(engine, table):
    return [int(key) for (key,) in engine.rows(f"SELECT k FROM {engine.table(table)} ORDER BY k")]


def listed(client, **filters):
    """{xid: record} of all pages: a busy ZooKeeper ends one early."""
    page = client.list(**filters).ok()
    more = listed(client, **{**filters, "page": page["next"]}) if page["next"] else {}
    return {record["xid"]: record for record in page["transactions"]} | more


def begun(client, engine, xid, writes, **fields):
    client.begin(xid, **fields).ok(201)
    for number, (table, rows) in enumerate(writes):
        write(client, engine, xid, table, rows, f"w{number}").ok()


def leave(client, engine, revision):
    """Of the rows, only key 1 is committed, into table t. Rolled back: 2."""
    begun(client, engine, "job:1", [("t", [1])], sink="job", epoch=7)
    client.prepare("job:1", meta={"offset": 1}).ok()
    client.commit("job:1").ok()
    begun(client, engine, "aborted", [("t", [2])])
    client.rollback("aborted").ok()
    begun(client, engine, "prepared", [("t", [3, 4, 5]), ("r", [3]), ("r", [3])], meta={"who": "é"})
    client.prepare("prepared").ok()
    begun(client, engine, "unwanted", [("t", [6])])
    client.prepare("unwanted").ok()
    begun(client, engine, LONG_XID, [("r", [7])])
    client.prepare(LONG_XID).ok()
    for number in (2, 3):
        begun(client, engine, f"job:{number}", [("t", [10 + number])], sink="job", epoch=7)
        client.prepare(f"job:{number}", meta={"offset": number}).ok()
    begun(client, engine, "job:4", [("t", [14])], sink="job", epoch=7)
    begun(client, engine, "open", [("t", [20]), ("r", [21])])
    begun(client, engine, "empty", [])
    begun(client, engine, "no-rows", [("t", [])])
    begun(client, engine, "batched", [("t", [30])], **{"gather" if revision == "8f42924" else "batch": True})


def check_finished(client, engine):
    record = client.get("job:1").ok()
    assert (record["state"], record["rows"], record["parts"], record["meta"]) == ("Committed", 1, 1, {"offset": 1})
    assert [(entry["write_id"], entry["part_count"]) for entry in record["writes"]] == [("w0", 1)]
    assert client.commit("job:1").ok()["replay"]
    assert write(client, engine, "job:1", "t", [1], "w0").ok()["replay"]
    write(client, engine, "job:1", "t", [99], "w0").fails("WRITE_ID_REUSED")
    client.commit("aborted").fails("WRONG_STATE")


def check_prepared(client):
    record = listed(client, state="Prepared")["prepared"]
    assert (record["rows"], record["parts"], record["meta"]) == (5, 4, {"who": "é"})
    # The scratch tables of the killed process are dropped in the background.
    until(lambda: client.request("GET", "/v1/fsck").ok()["findings"] == [], lambda: client.request("GET", "/v1/fsck"))
    for xid in ("prepared", LONG_XID):
        record = client.commit(xid).ok()
        assert (record["state"], record["heuristic"]) == ("Committed", None)
    client.rollback("unwanted").ok()


def check_sink(client):
    sink = client.sink("job").ok()
    assert (sink["epoch"], sink["checkpoint"]["meta"]) == (7, {"offset": 1})
    assert sorted(record["xid"] for record in sink["open"]) == ["job:2", "job:3", "job:4"]
    client.begin("job:0", sink="job", epoch=6).fails("FENCED")
    client.commit("job:3").ok()  # out of order: the checkpoint must not go back
    recovered = client.recover("job", 8, ["job:2", "job:3"]).ok()
    assert recovered["complete"]
    assert recovered["checkpoint"]["meta"] == {"offset": 3}
    assert client.get("job:4").ok()["state"] == "Aborted"


def check_open(client, engine):
    assert write(client, engine, "open", "t", [20], "w0").ok()["replay"]
    write(client, engine, "open", "r", [22], "w1").fails("WRITE_ID_REUSED")
    assert write(client, engine, "open", "t", [23], "w2").ok()["seq"] == 3
    write(client, engine, "empty", "t", [24], "w0").ok()
    for xid, rows in (("open", 3), ("empty", 1), ("no-rows", 0)):
        assert client.commit(xid).ok()["rows"] == rows
    client.commit("batched").fails("ROLLBACK_ONLY")  # as after any restart
    client.rollback("batched").ok()


def wait_upgraded(client):
    until(lambda: b"\nchxa_store_upgraded 1\n" in client.request("GET", "/metrics").body, "the store is upgraded")


def check(node, engine, was_killed=False):
    """Ends all that `leave` left, through today's chxad. After a kill, old znodes may stay until their record goes."""
    client = Client(node.url)
    check_finished(client, engine)
    check_prepared(client)
    wait_upgraded(client)
    check_finished(client, engine)
    check_sink(client)
    check_open(client, engine)
    assert keys(engine, "t") == [1, 3, 4, 5, 12, 13, 20, 23, 24]
    assert keys(engine, "r") == [3, 3, 7, 21]
    until(lambda: engine.staged() == [], engine.staged)
    assert engine.detached("t") == engine.detached("r") == []
    with stored.opened(node.store) as store:
        xids = listed(client)
        assert len(xids) == 12
        assert {stored.record(store, xid)["format"] for xid in xids} <= {3, 4}
        for xid in xids if was_killed else ():
            client.forget(xid).ok()
        until(lambda: store.old_writes() == 0, store.dump)
