# SPDX-License-Identifier: Apache-2.0
"""PUT /v1/branches/{xid}/parts: the receiving end of a stream of parts, which this file builds by itself.

The parts are real ones, staged at n1. Damage to single bytes is in tests/unit/staging/test_part_stream.c.
"""

import hashlib
import json
import re
import struct

import pytest

from rest import until

pytestmark = pytest.mark.parametrize("engine_name", ["25.8"])

UNLISTED = re.compile(r"(checksums|columns|columns_substreams|default_compression_codec|metadata_version)\.txt")


@pytest.fixture
def pair(start_shards):
    cluster = start_shards(1, 2, each={1: {"parts_per_transaction_max": 20}})
    cluster.make("t", "k UInt64, s String", "PARTITION BY k % 2 ORDER BY k", engine="ReplicatedMergeTree")
    cluster.make("other", "k UInt64", cluster="last")
    return cluster


def begin_taker(pair, root="root"):
    """An Initialized record at n2 that takes parts, and the start of its write ids."""
    pair.client.written(root, pair.table("other"), b"1\n")
    xid = pair.client.get(root).ok()["branches"][0]["xid"]
    return xid, f"share.{xid.split('.')[1]}."


def folder_of(pair, place, xid):
    return pair.engines[place].roots()[0] / "chxa" / f"t-{xid}"


def entries_of(folder):
    lines = re.findall(r"^write (.*) ;$", (folder / "journal").read_text(), re.M)
    return [entry for line in lines for entry in json.loads(line)]


def files_of(folder):
    """The contents of the parts' files, in the order of the parts."""
    entries = [entry for entry in entries_of(folder) if entry["table"] == "t_local"]
    tops = [folder / str(part["number"]) for entry in entries for part in entry["parts"]]
    return [{path.relative_to(top): path.read_bytes() for path in top.rglob("*") if path.is_file()} for top in tops]


def frame(kind, name, length):
    return struct.pack("<cBQ", kind, len(name), length) + name.encode()


def stream_of(pair, xid, **changes):
    """The parts of a transaction at n1. changes: other values for the head."""
    folder = folder_of(pair, 0, xid)
    entries = entries_of(folder)
    parts = [part for entry in entries for part in entry["parts"]]
    ask = pair.servers[0].value
    where = f"WHERE database = '{pair.database}' AND table = 't_local'"
    head = {
        "database": pair.database,
        "table": "t_local",
        "path": ask(f"SELECT zookeeper_path FROM system.replicas {where}"),
        "own_path": ask(f"SELECT replica_path FROM system.replicas {where}"),
        "metadata_version": int(ask(f"SELECT metadata_version FROM system.tables {where}")),
        "schemas": [entry["schema"] for entry in entries if "schema" in entry],
        "quorum": 0,
        "parts": len(parts),
        "rows": sum(part["rows"] for part in parts),
        "bytes": sum(part["bytes"] for part in parts),
    }
    text = json.dumps(head | changes).encode()
    pieces = [(b"chxa parts 1\n" + frame(b"H", "", len(text)) + text, True)]
    for part in parts:
        told = struct.pack("<QQI", part["rows"], part["bytes"], part["disk"]) + part["checksum"].encode()
        pieces.append((frame(b"P", part["name"], len(told)) + told, True))
        top = folder / str(part["number"])
        for each in (top, *top.glob("*.proj")):
            if each != top:
                pieces.append((frame(b"D", each.name, 0), True))
            for path in sorted(each.iterdir(), key=lambda path: path.name != "checksums.txt"):
                if path.is_file():
                    pieces.append((frame(b"F", path.name, path.stat().st_size), True))
                    pieces.append((path.read_bytes(), UNLISTED.fullmatch(path.name)))
    seal = hashlib.sha256(b"".join(piece for piece, is_sealed in pieces if is_sealed)).hexdigest()
    return b"".join(piece for piece, _ in pieces) + frame(b"E", "", len(seal)) + seal.encode()


def send(client, xid, write_id, stream):
    return client.request("PUT", f"/v1/branches/{xid}/parts?write_id={write_id}", stream)


def to_branch(client, xid, verb, **body):
    return client.request("POST", f"/v1/branches/{xid}/{verb}", json.dumps(body).encode() if body else None)


def write_rows(pair, xid, n):
    select = f"SELECT number, toString(cityHash64(number)) FROM numbers({n})"
    pair.client.write(xid, f"INSERT INTO {pair.table('t_local')} (k, s) {select}").ok()


def alter(pair, change):
    pair.servers[0].query(f"ALTER TABLE {pair.table('t_local')} {change} SETTINGS alter_sync = 2")


def test_parts_arrive_as_they_are_and_remember_each_structure(pair):
    owner, member = pair.clients
    table = pair.table("t_local")
    view = f"{pair.table('v')} ENGINE = MergeTree ORDER BY k AS SELECT k FROM {table}"
    pair.servers[1].query(f"CREATE MATERIALIZED VIEW {view}")
    pair.servers[1].query(f"ALTER TABLE {table} MODIFY SETTING max_file_name_length = 100")  # of this replica alone
    alter(pair, "ADD PROJECTION p (SELECT s, count() GROUP BY s)")
    owner.begin("x").ok(201)
    write_rows(pair, "x", 60_000)
    alter(pair, "ADD COLUMN second UInt8")
    write_rows(pair, "x", 3)
    alter(pair, "ADD COLUMN unused UInt8")
    xid, prefix = begin_taker(pair)

    answer = send(member, xid, prefix + "a", stream_of(pair, "x", quorum=2)).ok()
    assert (answer["parts"], answer["rows"]) == (4, 60_003)
    assert files_of(folder_of(pair, 1, xid)) == files_of(folder_of(pair, 0, "x"))
    assert {entry.get("quorum") for entry in entries_of(folder_of(pair, 1, xid)) if entry["table"] == "t_local"} == {2}
    send(member, xid, prefix + "a", b"").fails("WRITE_ID_REUSED")

    pair.nodes[1].stop()
    pair.nodes[1].spawn()
    pair.nodes[1].wait_up()
    member = type(member)(pair.nodes[1].url)
    record = to_branch(member, xid, "prepare", keep=prefix + "a").ok()
    assert (record["state"], record["parts"], record["rows"]) == ("Prepared", 4, 60_003)
    send(member, xid, prefix + "b", b"").fails("WRONG_STATE")
    assert set(record["tables"]) == {f"{pair.database}.t_local", f"{pair.database}.other_local"}  # no view has run
    alter(pair, "DROP COLUMN unused")
    to_branch(member, xid, "check").ok()
    alter(pair, "DROP COLUMN second")
    assert "the column second is gone" in to_branch(member, xid, "check").error["message"]


def test_a_refused_stream_leaves_nothing(pair):
    owner, member = pair.clients
    owner.begin("x").ok(201)
    write_rows(pair, "x", 30_000)
    xid, prefix = begin_taker(pair)
    folder = folder_of(pair, 1, xid)
    before = sorted(folder.iterdir()), entries_of(folder)
    whole = stream_of(pair, "x")
    middle = whole.index(b"data.bin") + 1000
    own_path = pair.servers[1].value(f"SELECT replica_path FROM system.replicas WHERE database = '{pair.database}'")
    schema = entries_of(folder_of(pair, 0, "x"))[0]["schema"]
    for stream, code, words in (
        (stream_of(pair, "x", table="none"), "TARGET_UNSUPPORTED", "does not exist"),
        (stream_of(pair, "x", table="other_local"), "TARGET_UNSUPPORTED", "not a replicated table"),
        (stream_of(pair, "x", table="t"), "TARGET_UNSUPPORTED", "not a replicated table"),
        (stream_of(pair, "x", path="/else"), "TARGET_UNSUPPORTED", "the sender's is default:/else"),
        (stream_of(pair, "x", zookeeper="far"), "TARGET_UNSUPPORTED", "the sender's is far:"),
        (stream_of(pair, "x", own_path=own_path), "TARGET_UNSUPPORTED", "own replica"),
        (stream_of(pair, "x", metadata_version=1), "MEMBER_UNAVAILABLE", "metadata version 0 of 1"),
        (stream_of(pair, "x", schemas=[schema, schema.replace("UInt64", "Int64")]), "SCHEMA_CHANGED", "column k"),
        (stream_of(pair, "x", schemas=["nonsense"]), "SCHEMA_CHANGED", "cannot be read"),
        (stream_of(pair, "x", parts=20), "TOO_MANY_PARTS", "parts_per_transaction_max"),
        (stream_of(pair, "x", rows="many"), "INVALID_REQUEST", "malformed"),
        (b"1\ta\n", "INVALID_REQUEST", "not a stream of parts"),
        (b"", "BODY_TRUNCATED", "cut short"),
        (whole[:100], "BODY_TRUNCATED", "cut short"),
        (whole[:-1], "BODY_TRUNCATED", "cut short"),
        (whole[:middle] + bytes([whole[middle] ^ 1]) + whole[middle + 1 :], "PARTS_LOST", "data.bin has another hash"),
        (whole.replace(b"columns.txt", b"../../x.txt"), "INVALID_REQUEST", "plain file"),
        (whole.replace(b"columns format", b"Columns format"), "INVALID_REQUEST", "seal"),
    ):
        assert words in send(member, xid, prefix + "a", stream).fails(code).error["message"]
        assert (sorted(folder.iterdir()), entries_of(folder)) == before, words

    send(member, xid, "a", whole).fails("INVALID_REQUEST")
    send(member, xid, "", whole).fails("INVALID_REQUEST")
    send(member, "none", prefix + "a", whole).fails("TXN_NOT_FOUND")
    send(owner, xid, prefix + "a", whole).fails("NOT_OWNER")
    send(owner, "root", prefix + "a", whole).fails("WRONG_STATE")

    def stall():
        connection = member.connect()
        connection.putrequest("PUT", f"/v1/branches/{xid}/parts?write_id={prefix}a")
        connection.putheader("Content-Length", len(whole))
        connection.endheaders(whole[:-1])
        until(lambda: sorted(folder.iterdir()) != before[0], "a part to be staged")
        return connection

    stall().close()
    until(lambda: sorted(folder.iterdir()) == before[0], "half a stream to be removed")
    until(lambda: send(member, xid, prefix + "a", b"").code == "BODY_TRUNCATED", "its write to end")
    stalled = stall()
    owner.rollback("root").ok()
    assert b"WRONG_STATE" in stalled.getresponse().read()
    until(lambda: not folder.exists(), "the branch to be rolled back")
