# SPDX-License-Identifier: Apache-2.0
"""Every ALTER, before and after each step of a transaction.

The rows that a commit makes visible must read like those of a plain INSERT at the time of the commit, then and after every
merge; or they are refused with the reason, and none is visible. One chxad and one database serve all ALTERs of an engine.
"""
import itertools
import json

import pytest
import servers
import versions
from rest import Client, until
from tables import Engine, literal
from meddling_proxy import Proxy

COLUMNS = (
    "a UInt32, b UInt32, c UInt32, day Date DEFAULT '2020-01-01', d UInt32 DEFAULT a * 10, m UInt32 MATERIALIZED a * 3"
)
# What each write sends, by name; x is b's later name. One of c is what rows() asks for.
VALUES = {"b": (7, 9), "x": (7, 9), "c": (8, 10)}


class Alter:
    """statements: in order, `{}` is the table, what begins with a column's command is an ALTER.

    reason: what is said when rows are staged already; "" when they are taken. converts: an operator may have them written
    again, and they read like those of an INSERT. columns: after it, the client writes these.
    """

    def __init__(self, *statements, reason="", converts=False, is_new=False, columns="a b c", ttl="", waits=False):
        self.statements = [s if "{}" in s else f"ALTER TABLE {{}} {s}" for s in statements]
        self.reason = reason
        self.converts = converts
        self.is_new = is_new
        self.columns = columns.split()
        self.ttl = ttl
        self.waits = waits


def new(*statements, **options):
    return Alter(*statements, is_new=True, **options)


STOP = "SYSTEM STOP MERGES {}"
DROP_ADD = ("DROP COLUMN b", "ADD COLUMN b UInt32 AFTER a")
ADDED_AGAIN = "b was dropped and added again"
ALTERS = {
    "rename": new("RENAME COLUMN b TO x", reason="b was renamed to x", columns="a x c"),
    "rename, unfinished": new(STOP, "RENAME COLUMN b TO x", reason="b was renamed to x", columns="a x c", waits=True),
    "swap names": new(
        "RENAME COLUMN b TO x", "RENAME COLUMN c TO b", "RENAME COLUMN x TO c", reason="b was renamed to c"
    ),
    "drop": Alter("DROP COLUMN b", reason="column b is gone", columns="a c"),
    "drop and add": Alter(*DROP_ADD, reason=ADDED_AGAIN, converts=True),
    "drop and add, unfinished": new(STOP, *DROP_ADD, reason=ADDED_AGAIN, converts=True, waits=True),
    "drop and add another type": Alter("DROP COLUMN b", "ADD COLUMN b String AFTER a", reason="b was UInt32 and is String"),
    "clear": Alter("CLEAR COLUMN b IN PARTITION tuple()"),
    "clear, unfinished": new(STOP, "CLEAR COLUMN b", waits=True),
    "type": Alter("MODIFY COLUMN b UInt64", reason="b was UInt32 and is UInt64", converts=True),
    "type and back": Alter("MODIFY COLUMN b UInt64", "MODIFY COLUMN b UInt32"),
    "default": Alter("MODIFY COLUMN d UInt32 DEFAULT a * 20", reason="column d was"),
    "materialized": Alter("MODIFY COLUMN m UInt32 MATERIALIZED a * 4", reason="column m was", converts=True),
    "codec": new("MODIFY COLUMN b CODEC(ZSTD)"),
    "add": Alter("ADD COLUMN e UInt32 DEFAULT b + 1"),
    "longer sorting key": Alter("ADD COLUMN e UInt32, MODIFY ORDER BY (a, e)"),
    "update": Alter("UPDATE b = 100 WHERE 1"),
    "update, unfinished": Alter(STOP, "UPDATE b = 100 WHERE 1", waits=True),
    "delete": Alter("DELETE WHERE a > 0"),
    "delete, unfinished": Alter(STOP, "DELETE WHERE a > 0", waits=True),
    "lightweight delete": new("DELETE FROM {} WHERE a > 0"),
    "lightweight delete, unfinished": new(STOP, "DELETE FROM {} WHERE a > 0", waits=True),
    "lightweight update": new("UPDATE {} SET b = 100 WHERE 1"),
    "ttl": new("MODIFY TTL day + INTERVAL 1 DAY", reason="the TTL was", converts=True),
    # Rows that had a day to live when they were written, and are to stay now.
    "longer ttl": new(
        "MODIFY TTL day + INTERVAL 90 YEAR", reason="the TTL was", converts=True, ttl="TTL day + INTERVAL 1 DAY"
    ),
    "column ttl": new("MODIFY COLUMN b UInt32 TTL day + INTERVAL 1 DAY", reason="column b was", converts=True),
    "index": new("ADD INDEX j c TYPE minmax GRANULARITY 1"),
    "index of the same name": new(
        "DROP INDEX i", "ADD INDEX i c TYPE minmax GRANULARITY 1", reason="the INDEX i was", converts=True
    ),
    "projection": new("ADD PROJECTION p (SELECT b, sum(c) GROUP BY b)"),
    "drop partition": Alter("DROP PARTITION tuple()"),
}  # fmt: skip

# 18.16 lists no DROP COLUMN, and these could hide one.
UNPROVEN = ("drop and add", "type", "type and back", "default", "materialized", "add", "longer sorting key")

ASYNC = {"alter_sync": 0, "mutations_sync": 0, "lightweight_deletes_sync": 0}
SYNC = {name: 1 for name in ASYNC}
_numbers = itertools.count(1)


class Place:
    """An engine, a kind of table, and the chxad beside it."""

    def __init__(self, engine, kind, client):
        self.engine, self.kind, self.client = engine, kind, client
        self.query = engine.query

    def make(self, name, alter):
        """With a row, so that there is something for the ALTER to change."""
        engine = self.kind
        if engine.startswith("Replicated"):
            engine += f"('/{self.engine.database}/{name}', 'r1')"
        columns, settings = COLUMNS, ""
        if not self.engine.is_old:
            columns += ", INDEX i d TYPE minmax GRANULARITY 1"
            settings = "SETTINGS index_granularity = 1, enable_block_number_column = 1, enable_block_offset_column = 1"
        table = self.engine.make(name, columns, f"ENGINE = {engine} ORDER BY a {alter.ttl} {settings}")
        self.query(f"INSERT INTO {table} (a, b, c) VALUES (1, 1, 2)")
        return table

    def alter(self, alter, table):
        settings = {}
        if not self.engine.is_old:
            settings = {**(ASYNC if alter.waits else SYNC), "enable_lightweight_update": 1}
        for statement in alter.statements:
            self.query(statement.format(table), settings=settings)
        if self.engine.is_old and not alter.waits:
            self.wait_for_mutations(table)
        elif not self.engine.is_old and alter.waits and self.kind.startswith("Replicated"):
            # Until the replica has read the ALTER, ClickHouse applies it to what is inserted behind it, too.
            self.query(f"SYSTEM SYNC REPLICA {table} PULL")
            self.wait_for("replication_queue", table, "type = 'ALTER_METADATA'")

    def wait_for_mutations(self, table):
        self.wait_for("mutations", table, "NOT is_done")

    def wait_for(self, what, table, which):
        """Until system.<what> has none of these."""
        where = f"database = {literal(self.engine.database)} AND table = {literal(table.split('`')[-2])} AND {which}"
        until(lambda: self.engine.value(f"SELECT count() FROM system.{what} WHERE {where}") == "0")

    def rows(self, table):
        """All of it, and what a SELECT finds that may use an index."""
        text = self.query(f"SELECT 'all', *, m FROM {table} UNION ALL SELECT 'c = 8', *, m FROM {table} WHERE c = 8")
        return sorted(text.splitlines())


@pytest.fixture(scope="module", params=servers.KINDS)
def engine_name(request):
    return request.param


@pytest.fixture(scope="module", params=["MergeTree", "ReplicatedMergeTree"])
def place(request, lab, folder, engine_name):
    version, kind = engine_name, request.param
    engine = Engine(lab.clickhouse(version), f"dbalters_{kind}")
    engine.clean_staged()
    engine.create()
    home = folder / f"alters-{version}-{kind}"
    node = servers.Chxad(home, "n1", f"sqlite:{home}/chxa.db", engine.server, {"fsync": "false", "auto_convert": "false"})
    node.start()
    yield Place(engine, kind, Client(node.url))
    assert node.stop() == 0, node.log_tail(40)
    engine.clean_staged()
    engine.drop()


class Write:
    """A transaction with two rows, and the same two for the table that is written directly."""

    def __init__(self, place, number, table, direct, columns):
        self.place, self.direct = place, direct
        self.xid = f"alter:{next(_numbers)}"
        self.statement = f"INSERT INTO {{}} ({', '.join(columns)}) FORMAT TabSeparated"
        values = {**VALUES, "a": (number * 10, number * 10 + 1)}
        self.body = "".join("\t".join(str(values[name][row]) for name in columns) + "\n" for row in (0, 1)).encode()
        place.client.written(self.xid, self.statement.format(table), self.body)

    def prepare(self, reason=""):
        """True when that is done."""
        return self.judge(self.place.client.prepare(self.xid), reason)

    def commit(self, reason=""):
        if self.judge(self.place.client.commit(self.xid), reason):
            self.place.query(self.statement.format(self.direct), body=self.body)

    def convert(self):
        target = self.place.client.path(self.xid, "resolve")
        body = json.dumps({"action": "convert", "reason": "altered for good"}).encode()
        assert self.judge(self.place.client.request("POST", target, body), "")
        self.place.query(self.statement.format(self.direct), body=self.body)

    def judge(self, answer, reason):
        if reason:
            assert answer.code in ("SCHEMA_CHANGED", "BLOCKED"), answer
            assert reason in answer.error["message"], answer
        else:
            answer.ok()
        return not reason


@pytest.mark.parametrize("name", ALTERS)
@pytest.mark.sample(2)
def test_alter(place, name):
    alter = ALTERS[name]
    if alter.is_new and place.engine.is_old:
        pytest.skip(f"{place.engine.name} has no such ALTER")
    if name == "drop and add, unfinished" and not place.engine.is_old and place.kind == "ReplicatedMergeTree":
        pytest.skip("a replica reads the second ALTER when it is through with the first")
    reason = "written anew" if place.engine.is_old and name in UNPROVEN else alter.reason
    number = next(_numbers)
    both = table, direct = [place.make(f"{kind}{number}", alter) for kind in ("t", "direct")]
    committed, prepared, written = (Write(place, i, table, direct, ["a", "b", "c"]) for i in (1, 2, 3))
    committed.prepare()
    committed.commit()
    prepared.prepare()
    for each in both:
        place.alter(alter, each)
    if written.prepare(reason):
        written.commit()
    prepared.commit(reason)
    if alter.converts or (reason and not alter.reason):
        prepared.convert()
    begun = Write(place, 4, table, direct, alter.columns)
    begun.prepare()
    begun.commit()
    if "ttl" not in name:  # when that is done is up to ClickHouse
        assert place.rows(table) == place.rows(direct)
    if alter.waits:
        for each in both:
            place.query(f"SYSTEM START MERGES {each}")
            place.query(f"INSERT INTO {each} (a) VALUES (50)")  # 18.16 wakes up for that, or after 10 s
            place.wait_for_mutations(each)
        assert place.rows(table) == place.rows(direct)
    for each in both:
        place.query(f"OPTIMIZE TABLE {each} FINAL")
    assert place.rows(table) == place.rows(direct)


SWAP = ALTERS["swap names"].statements


@pytest.mark.parametrize("kind", ["MergeTree", "ReplicatedMergeTree"])
@pytest.mark.parametrize("alters", [SWAP[:1], SWAP], ids=["rename", "swap names"])
@pytest.mark.both_pairs
@pytest.mark.sample(1)
def test_altered_within_the_attach(engine, start_node, xid, kind, alters):
    """The ALTER overtakes the ATTACH on its way to ClickHouse. A replica of 26.2 applies it to the part; elsewhere the outcome
    says that somebody has to look."""
    if engine.is_old:
        pytest.skip("18.16 has no RENAME COLUMN")
    replica = kind.startswith("Replicated")
    arguments = f"('/tables/{xid}', 'r1')" if replica else ""
    table = engine.make("t", "a UInt8, b UInt8, c UInt8", f"ENGINE = {kind}{arguments} ORDER BY a")
    engine.query(f"INSERT INTO {table} VALUES (1, 1, 1)")

    def alter():
        for each in alters:
            engine.query(each.format(table), settings=SYNC)

    proxy = Proxy(engine.server.http_port, b"ATTACH PART", alter)
    client = Client(start_node(engine, "sqlite", clickhouse=proxy.url).url)
    client.prepared(xid, table, b"2\t7\t8\n")
    client.commit(xid).ok()
    proxy.close()
    record = client.get(xid).ok()
    reason = record["reason"]
    if not replica or versions.numbers(engine.server.version) < (26, 2):
        assert "while the rows were being attached" in reason
        assert record["heuristic"] == "hazard"
        return
    assert reason is None
    if alters is not SWAP:
        engine.query(f"ALTER TABLE {table} RENAME COLUMN x TO b", settings=SYNC)
    want = [["2", "7", "8"]]  # where they stand: a column that is renamed stays there
    assert engine.rows(f"SELECT * FROM {table} WHERE a = 2") == want
    engine.query(f"OPTIMIZE TABLE {table} FINAL")
    assert engine.rows(f"SELECT * FROM {table} WHERE a = 2") == want
