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
def nodes(start_shards):
    started = start_shards(1, 2, each={1: {"parts_per_transaction_max": 20}})
    started.make("t", "k UInt64, s String", "PARTITION BY k % 2 ORDER BY k", engine="ReplicatedMergeTree")
    started.make("other", "k UInt64", cluster="last")
    return started


def begin_copy(nodes):
    """An Initialized copy at n2, and the start of its write ids. Only a branch's id shows the holder's token."""
    nodes.client.written("root", nodes.table("other"), b"1\n")
    token = nodes.client.get("root").ok()["branches"][0]["xid"].split(".")[1]
    xid, body = f"copy.{token}.n1.1", {"parent": "root", "parent_owner": "n1", "copy_of": "root"}
    nodes.clients[1].request("PUT", f"/v1/branches/{xid}", json.dumps(body).encode()).ok(201)
    return xid, f"share.{token}."


def folder_of(nodes, place, xid):
    return nodes.engines[place].roots()[0] / "chxa" / f"t-{xid}"


def entries_of(folder):
    lines = re.findall(r"^write (.*) ;$", (folder / "journal").read_text(), re.M)
    return [entry for line in lines for entry in json.loads(line)]


def files_of(folder):
    """The contents of the parts' files, in the order of the parts."""
    tops = [folder / str(part["number"]) for entry in entries_of(folder) for part in entry["parts"]]
    return [{path.relative_to(top): path.read_bytes() for path in top.rglob("*") if path.is_file()} for top in tops]


def frame(kind, name, length):
    return struct.pack("<cBQ", kind, len(name), length) + name.encode()


def stream_of(nodes, xid, **changes):
    """The parts of a transaction at n1. changes: other values for the head."""
    folder = folder_of(nodes, 0, xid)
    entries = entries_of(folder)
    parts = [part for entry in entries for part in entry["parts"]]
    ask = nodes.servers[0].value
    where = f"WHERE database = '{nodes.database}' AND table = 't_local'"
    head = {
        "database": nodes.database,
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


def write_rows(nodes, xid, n):
    select = f"SELECT number, toString(cityHash64(number)) FROM numbers({n})"
    nodes.client.write(xid, f"INSERT INTO {nodes.table('t_local')} (k, s) {select}").ok()


def alter(nodes, change):
    nodes.servers[0].query(f"ALTER TABLE {nodes.table('t_local')} {change} SETTINGS alter_sync = 2")


def test_parts_arrive_as_they_are_and_remember_each_structure(nodes):
    owner, member = nodes.clients
    table = nodes.table("t_local")
    view = f"{nodes.table('v')} ENGINE = MergeTree ORDER BY k AS SELECT k FROM {table}"
    nodes.servers[1].query(f"CREATE MATERIALIZED VIEW {view}")
    nodes.servers[1].query(f"ALTER TABLE {table} MODIFY SETTING max_file_name_length = 100")  # of this replica alone
    alter(nodes, "ADD PROJECTION p (SELECT s, count() GROUP BY s)")
    owner.begin("x").ok(201)
    write_rows(nodes, "x", 60_000)
    alter(nodes, "ADD COLUMN second UInt8")
    write_rows(nodes, "x", 3)
    alter(nodes, "ADD COLUMN unused UInt8")
    xid, prefix = begin_copy(nodes)

    answer = send(member, xid, prefix + "a", stream_of(nodes, "x", quorum=2)).ok()
    assert (answer["parts"], answer["rows"]) == (4, 60_003)
    assert files_of(folder_of(nodes, 1, xid)) == files_of(folder_of(nodes, 0, "x"))
    assert {entry.get("quorum") for entry in entries_of(folder_of(nodes, 1, xid))} == {2}
    send(member, xid, prefix + "a", b"").fails("WRITE_ID_REUSED")

    nodes.nodes[1].stop()
    nodes.nodes[1].spawn()
    nodes.nodes[1].wait_up()
    member = type(member)(nodes.nodes[1].url)
    record = to_branch(member, xid, "prepare", keep=prefix + "a").ok()
    assert (record["state"], record["parts"], record["rows"]) == ("Prepared", 4, 60_003)
    send(member, xid, prefix + "b", b"").fails("WRONG_STATE")
    assert record["tables"] == [f"{nodes.database}.t_local"]  # no view has run
    data = next(folder_of(nodes, 1, xid).glob("*/p.proj/data.bin"))
    sound = data.read_bytes()
    data.write_bytes(bytes(len(sound)))
    assert "damaged" in to_branch(member, xid, "check").fails("PARTS_LOST").error["message"]
    data.write_bytes(sound)
    alter(nodes, "DROP COLUMN unused")
    to_branch(member, xid, "check").ok()
    alter(nodes, "DROP COLUMN second")
    assert "the column second is gone" in to_branch(member, xid, "check").error["message"]


@pytest.mark.slow
def test_a_refused_stream_leaves_nothing(nodes):
    owner, member = nodes.clients
    owner.begin("x").ok(201)
    write_rows(nodes, "x", 30_000)
    xid, prefix = begin_copy(nodes)
    folder = folder_of(nodes, 1, xid)
    whole = stream_of(nodes, "x")
    send(member, xid, prefix + "first", whole).ok()
    before = sorted(folder.iterdir()), entries_of(folder)
    middle = whole.index(b"data.bin") + 1000
    own_path = nodes.servers[1].value(f"SELECT replica_path FROM system.replicas WHERE database = '{nodes.database}'")
    schema = entries_of(folder_of(nodes, 0, "x"))[0]["schema"]
    for stream, code, words in (
        (stream_of(nodes, "x", table="none"), "TARGET_UNSUPPORTED", "does not exist"),
        (stream_of(nodes, "x", table="other_local"), "TARGET_UNSUPPORTED", "not a replicated table"),
        (stream_of(nodes, "x", table="t"), "TARGET_UNSUPPORTED", "not a replicated table"),
        (stream_of(nodes, "x", path="/else"), "TARGET_UNSUPPORTED", "the sender's is default:/else"),
        (stream_of(nodes, "x", zookeeper="far"), "TARGET_UNSUPPORTED", "the sender's is far:"),
        (stream_of(nodes, "x", own_path=own_path), "TARGET_UNSUPPORTED", "own replica"),
        (stream_of(nodes, "x", metadata_version=1), "MEMBER_UNAVAILABLE", "metadata version 0 of 1"),
        (stream_of(nodes, "x", schemas=[schema, schema.replace("UInt64", "Int64")]), "SCHEMA_CHANGED", "column k"),
        (stream_of(nodes, "x", schemas=["nonsense"]), "SCHEMA_CHANGED", "cannot be read"),
        (stream_of(nodes, "x", parts=20), "TOO_MANY_PARTS", "parts_per_transaction_max"),
        (stream_of(nodes, "x", rows="many"), "INVALID_REQUEST", "malformed"),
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
    for client, other in ((owner, "root"), (member, owner.get("root")["branches"][0]["xid"])):
        assert "not a copy" in send(client, other, prefix + "a", whole).fails("WRONG_STATE").error["message"]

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
    until(lambda: not folder.exists(), "the copy to be rolled back")
