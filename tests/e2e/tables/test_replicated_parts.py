# SPDX-License-Identifier: Apache-2.0
"""What a commit leaves in a replicated table is what was written: whatever ALTERs the table has seen, however equal the rows.

ClickHouse looks at two things in a part that it is given: which ALTERs the part has seen, and whether one with the same
content came before (server/staging/part_mark.h).
"""
import pytest
import servers
from rest import Client
from tables import Engine

COLUMNS = "part UInt8, key UInt32, b Int32, c Int32"
WIDE = ", min_bytes_for_wide_part = 0, min_rows_for_wide_part = 0"

ALTERS = {
    "none": (),
    "swapped": ("RENAME COLUMN b TO x", "RENAME COLUMN c TO b", "RENAME COLUMN x TO c"),
    "renamed": ("RENAME COLUMN b TO x", "RENAME COLUMN c TO b"),
    "dropped and added": ("DROP COLUMN b", "ADD COLUMN b Int32"),
    "cleared": ("CLEAR COLUMN b IN PARTITION 1",),
}


def restart(server):
    """At the same address."""
    server.stop()
    server.spawn()
    server.wait_up()


def make(engine, xid, settings=""):
    path = f"/tables/{xid.replace(':', '-')}"
    return engine.make(
        "t",
        COLUMNS,
        f"ENGINE = ReplicatedMergeTree('{path}', '{{replica}}') PARTITION BY part ORDER BY key "
        f"SETTINGS index_granularity = 8192{settings}",
    )


def alter(engine, table, command):
    settings = {"replication_alter_partitions_sync" if engine.is_old else "alter_sync": "2"}
    if not engine.is_old:
        settings["mutations_sync"] = "2"
    engine.query(f"ALTER TABLE {table} {command}", settings=settings)


def insert(table, columns):
    return f"INSERT INTO {table} ({', '.join(columns)}) FORMAT TabSeparated"


def transaction(client, xid, statement, bodies, **fields):
    client.begin(xid, **fields).ok((200, 201))
    for body in bodies:
        client.write(xid, statement, body).ok()
    client.prepare(xid).ok()
    assert client.commit(xid).ok()["state"] == "Committed"


def check(engine, table):
    """CHECK TABLE finds no part with a file too many, or changed."""
    if not engine.is_old:
        assert {row[1] for row in engine.rows(f"CHECK TABLE {table}", settings={"check_query_single_value_result": 0})} == {"1"}


@pytest.mark.parametrize("settings", ("", WIDE), ids=("compact", "wide"))
@pytest.mark.parametrize("alters", ALTERS)
@pytest.mark.sample(1)
def test_altered_before_the_write(engine, client, xid, alters, settings):
    """Old ALTERs are none of the new rows' business; not when they are merged either."""
    if engine.is_old and (settings or "RENAME" in "".join(ALTERS[alters])):
        pytest.skip("18.16 has neither compact parts nor RENAME COLUMN")
    table = make(engine, xid, settings)
    engine.query(f"INSERT INTO {table} VALUES (1, 1, 1, 1)")  # an ALTER is remembered for partitions that are there
    for command in ALTERS[alters]:
        alter(engine, table, command)
    columns = [row[0] for row in engine.rows(f"DESCRIBE TABLE {table}")]
    transaction(client, xid, insert(table, columns), [b"1\t2\t7\t8\n"])
    written = f"SELECT {', '.join(columns)} FROM {table} WHERE key = 2"
    assert engine.query(written) == "1\t2\t7\t8\n"
    check(engine, table)
    engine.query(f"OPTIMIZE TABLE {table} FINAL")
    assert engine.query(written) == "1\t2\t7\t8\n"


def test_equal_rows(engine, client, xid):
    """Equal rows of two writes, and of two transactions, are all kept: ClickHouse must not take them for repeats."""
    table = make(engine, xid)
    row = b"1\t2\t7\t8\n"
    statement = insert(table, ("part", "key", "b", "c"))
    transaction(client, f"{xid}:1", statement, [row, row])
    transaction(client, f"{xid}:2", statement, [row])
    transaction(client, f"{xid}:3", statement, [row], batch=True)
    assert engine.query(f"SELECT * FROM {table}") == row.decode() * 4
    check(engine, table)
    engine.query(f"OPTIMIZE TABLE {table} FINAL")
    assert engine.query(f"SELECT * FROM {table}") == row.decode() * 4


def test_fetched(lab, start_node, engine_name, xid):
    """Another replica gets the part with all that makes it what it is, and finds it good."""
    first, second = engines = [Engine(lab.clickhouse(engine_name, replica), "dbfetched") for replica in ("r1", "r2")]
    try:
        for engine in engines:
            engine.clean_staged()
            engine.create()
            table = make(engine, xid)
        first.query(f"INSERT INTO {table} VALUES (1, 1, 1, 1)")
        for command in ALTERS["dropped and added"]:
            alter(first, table, command)
        row = b"1\t2\t7\t8\n"
        client = Client(start_node(first, "sqlite").url)
        transaction(client, xid, insert(table, ("part", "key", "b", "c")), [row, row])
        second.query(f"SYSTEM SYNC REPLICA {table}")
        written = f"SELECT part, key, b, c FROM {table} WHERE key = 2"
        marks = {}
        for engine in engines:
            assert engine.query(written) == row.decode() * 2
            check(engine, table)
            files = engine.paths("t")[0].glob("1_*/minmax_chxa-id.idx")
            marks[engine] = {path.parent.name: path.read_text() for path in files}
        assert marks[first] == marks[second]
        assert len(set(marks[first].values())) == (0 if first.is_old else 2)
        second.query(f"OPTIMIZE TABLE {table} FINAL")
        first.query(f"SYSTEM SYNC REPLICA {table}")
        assert first.query(written) == second.query(written) == row.decode() * 2
    finally:
        for engine in engines:
            engine.drop()


def test_converted(engine, client, xid):
    """Rows that no longer fit are read through a plain table of the old structure, which knows nothing of the ALTERs before."""
    table = make(engine, xid)
    engine.query(f"INSERT INTO {table} VALUES (1, 1, 1, 1)")
    for command in ALTERS["dropped and added"]:
        alter(engine, table, command)
    client.prepared(xid, insert(table, ("part", "key", "b", "c")), b"1\t2\t7\t8\n")
    alter(engine, table, "MODIFY COLUMN b String")
    client.commit(xid).fails("BLOCKED")
    client.request("POST", client.path(xid, "resolve"), b'{"action": "convert"}').ok()
    assert engine.query(f"SELECT b, c FROM {table} WHERE key = 2") == "7\t8\n"
    check(engine, table)
    engine.clean_staged()


@pytest.mark.slow
def test_not_read_from_zookeeper_yet(folder, start_node, xid):
    """ClickHouse was started without its ZooKeeper: it does not know which ALTERs a table has seen, but the commit does."""
    zookeeper = servers.ZooKeeper(folder / "zookeeper-away").start()
    server = servers.ClickHouse26(folder / "ch26-away", zookeeper).start()
    try:
        engine = Engine(server, "away")
        engine.create()
        table = make(engine, xid)
        engine.query(f"INSERT INTO {table} VALUES (1, 1, 1, 1)")
        for command in ALTERS["dropped and added"]:
            alter(engine, table, command)
        client = Client(start_node(engine, "sqlite").url)
        statement = insert(table, ("part", "key", "b", "c"))
        client.written(f"{xid}:before", statement, b"1\t2\t7\t8\n")
        client.prepare(f"{xid}:before").ok()
        zookeeper.stop()
        restart(server)
        client.begin(f"{xid}:away").ok(201)
        client.write(f"{xid}:away", statement, b"1\t3\t7\t8\n").ok()
        client.prepare(f"{xid}:away", wait_ms=30000).fails("CLICKHOUSE_UNAVAILABLE")  # it could not promise a commit
        client.commit(f"{xid}:away", wait_ms=2000).ok(202)
        restart(zookeeper)
        restart(server)
        for name in ("before", "away"):
            client.commit(f"{xid}:{name}").ok()
        assert engine.query(f"SELECT key, b, c FROM {table} WHERE key > 1 ORDER BY key") == "2\t7\t8\n3\t7\t8\n"
    finally:
        server.stop()
        zookeeper.stop()
