# SPDX-License-Identifier: Apache-2.0
"""Materialized views get a transaction's rows as they get those of an INSERT: the same parts, byte for byte.

Each test inserts directly, looks at the parts of all tables, empties them, and does the same in a transaction.
"""
import hashlib
import pathlib
import re
import time

import pytest
from fixtures import sqlite as store_name
import servers
import versions
import view_battery
from clickhouse_http import ask
from rest import Client, until
from tables import Engine, literal, quoted
from tool import Tool


SOURCE = "d Date, k UInt32, v Int64, s String, a Array(Int32)"
PARTED = "ENGINE = MergeTree PARTITION BY toYYYYMM(d) ORDER BY k"
SUMS = "k UInt32, n UInt64", "ENGINE = SummingMergeTree ORDER BY k"
ROWS = "".join(
    f"2024-{1 + i % 3:02d}-{1 + i % 28:02d}\t{i % 17}\t{i * 7919 % 101}\ts{i % 5}\t[{i % 3},{i % 4}]\n" for i in range(300)
).encode()
# Not what makes the rows of a part: its own names, and hashes over files that bear them.
NOT_DATA = ("uuid.txt", "metadata_version.txt", "checksums.txt", "invalidated_system_columns.txt")


def parts(engine, databases):
    """Of each table with rows: its parts, as partition, rows and a hash over the data files."""
    found = {}
    names = ", ".join(map(literal, databases))
    for database, table, partition, rows, path in engine.rows(
        "SELECT database, table, partition, rows, path FROM system.parts "
        f"WHERE active AND rows > 0 AND database IN ({names}) FORMAT TSVRaw"
    ):
        digest = hashlib.sha256()
        for file in sorted(pathlib.Path(path).iterdir()):
            if file.is_file() and file.name not in NOT_DATA:
                digest.update(file.name.encode() + b"\0" + file.read_bytes())
        found.setdefault((database, table), []).append((partition, int(rows), digest.hexdigest()[:12]))
    return {table: sorted(of_table) for table, of_table in found.items()}


@pytest.fixture
def same_parts(engine, client, xid):
    """same_parts(inserts, databases): the INSERTs, each a statement and a body, make the same parts directly and in a
    transaction. Returns them."""

    def check(inserts, databases=(engine.database,), **settings):
        engine.query("SYSTEM STOP MERGES")  # of the tables that there are now
        before = parts(engine, databases)
        for statement, body in inserts:
            engine.query(statement, body=body, settings=settings)
        direct = parts(engine, databases)
        changed = [table for table in direct if direct[table] != before.get(table)]
        assert changed
        for database, table in changed:
            engine.query(f"TRUNCATE TABLE {quoted(database)}.{quoted(table)}")
        emptied = parts(engine, databases)
        client.begin(xid).ok(201)
        for statement, body in inserts:
            client.write(xid, statement, body, **settings).ok()
        assert parts(engine, databases) == emptied
        client.prepare(xid).ok()
        client.commit(xid).ok()
        staged = parts(engine, databases)
        kept = {table: [part for part in direct[table] if part not in before.get(table, [])] for table in changed}
        assert [table for table in kept if staged.get(table) != kept[table]] == []
        return {table: staged[database, table] for database, table in changed}

    yield check
    engine.query("SYSTEM START MERGES")


# ---- SELECTs ----


def make_battery(engine, battery):
    statements = [
        f"CREATE TABLE {{D}}.src ({SOURCE}) {PARTED}",
        "CREATE TABLE {D}.dim (k UInt32, name String) ENGINE = MergeTree ORDER BY k",
        "CREATE TABLE {D}.keys (k UInt32) ENGINE = MergeTree ORDER BY k",
        "CREATE TABLE {D}.jt (k UInt32, name String) ENGINE = Join(ANY, LEFT, k)",
        "INSERT INTO {D}.dim SELECT toUInt32(number), concat('n', toString(number)) FROM system.numbers LIMIT 10",
        "INSERT INTO {D}.keys SELECT k FROM {D}.dim WHERE k % 2 = 1",
        "INSERT INTO {D}.jt SELECT k, name FROM {D}.dim",
    ]
    if not engine.is_old:
        statements += [
            "CREATE TABLE {D}.prices (k UInt32, name String, v Int64) ENGINE = MergeTree ORDER BY (k, v)",
            "INSERT INTO {D}.prices SELECT number % 17, toString(number), number * 10 FROM numbers(40)",
            "CREATE DICTIONARY {D}.dd (k UInt64, name String) PRIMARY KEY k "
            f"SOURCE(CLICKHOUSE(DB '{engine.database}' TABLE 'dim')) LAYOUT(HASHED()) LIFETIME(0)",
        ]
    targets = {}  # of each definition one table: all this takes time
    for name, (target, select) in battery.items():
        if target not in targets:
            targets[target] = f"to {name}"
            statements.append(f"CREATE TABLE {{D}}.{quoted(targets[target])} {target}")
        statements.append(f"CREATE MATERIALIZED VIEW {{D}}.{quoted(name)} TO {{D}}.{quoted(targets[target])} AS {select}")
    for statement in statements:
        engine.query(statement.replace("{S}", "{D}.src").replace("{D}", engine.database))
    return set(targets.values())


@pytest.mark.versions
def test_battery(engine, same_parts):
    """Some seventy SELECTs at once."""
    battery = dict(view_battery.BOTH, **({} if engine.is_old else view_battery.NEW))
    if not engine.is_old and versions.numbers(engine.server.version) < (25, 8):  # it has no UNION in such a view
        battery = {name: case for name, case in battery.items() if " UNION " not in case[1]}
    targets = make_battery(engine, battery)
    insert = f"INSERT INTO {engine.table('src')} FORMAT TSV"
    found = same_parts([(insert, ROWS), (insert, ROWS[ROWS.index(b"\n", 5000) + 1 :])], database="default")
    assert found.keys() == {"src"} | targets


@pytest.mark.parametrize("rest", ["WHERE v IN (SELECT max(v) FROM {S})", "ANY LEFT JOIN (SELECT k, v AS w FROM {S}) USING k"])
def test_a_second_look_at_the_source(only_18, engine, client, xid, rest):
    """18.16 shows the whole table there."""
    source = engine.make("src", SOURCE, PARTED)
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('twice')} ENGINE = MergeTree ORDER BY k AS "
                 f"SELECT k, v FROM {source} {rest.format(S=source)}")  # fmt: skip
    client.begin(xid).ok(201)
    answer = client.write(xid, f"INSERT INTO {source} FORMAT TSV", ROWS).fails("TARGET_HAS_VIEWS")
    for word in (f"{engine.database}.twice", "more than once", "views=skip"):
        assert word in answer.error["message"]


# ---- graphs ----


def view(engine, name, source, target, select="k, count() AS n", rest="GROUP BY k"):
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table(name)} TO {target} AS SELECT {select} FROM {source} {rest}")


@pytest.mark.versions
def test_chains(engine, same_parts):
    """A view's rows go on: by the view's name or its target, as the server has it. The other kind is there, too."""
    source = engine.make("src", SOURCE, PARTED)
    first, second, third, fourth = (engine.make(f"t{i}", *SUMS) for i in (1, 2, 3, 4))
    view(engine, "v1", source, first)
    view(engine, "by name", engine.table("v1"), second)
    view(engine, "by target", first, third)
    view(engine, "further", second if not engine.is_old else engine.table("by name"), fourth)
    found = same_parts([(f"INSERT INTO {source} FORMAT TSV", ROWS)])
    assert found.keys() == ({"src", "t1", "t2", "t4"} if engine.is_old else {"src", "t1", "t3"})


@pytest.mark.versions
def test_several_into_one(engine, same_parts):
    """Three views, one target; and one that has its own."""
    source = engine.make("src", SOURCE, PARTED)
    target = engine.make("sums", *SUMS)
    for name in ("a", "b", "c"):
        view(engine, name, source, target)
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('own')} ENGINE = SummingMergeTree ORDER BY k AS "
                 f"SELECT k, count() AS n FROM {source} GROUP BY k")  # fmt: skip
    found = same_parts([(f"INSERT INTO {source} FORMAT TSV", ROWS), (f"INSERT INTO {source} FORMAT TSV", ROWS)])
    assert len(found) == 3 and len(found["sums"]) == 6


@pytest.mark.versions
def test_null_tables(engine, client, same_parts, xid):
    """A table that keeps nothing, and hands its rows to views; also in the middle."""
    source = engine.make("src", SOURCE, "ENGINE = Null")
    middle = engine.make("middle", "k UInt32, n UInt64", "ENGINE = Null")
    client.begin(f"{xid}-early").ok(201)
    refused = client.write(f"{xid}-early", f"INSERT INTO {source} FORMAT TSV", ROWS).fails("TARGET_UNSUPPORTED")
    assert refused.error["message"].endswith("and it has none")
    client.rollback(f"{xid}-early").ok()
    view(engine, "raw", source, engine.make("kept", SOURCE, PARTED), "*", "")
    view(engine, "on", source, middle)
    view(engine, "last", engine.table("on") if engine.is_old else middle, engine.make("sums", *SUMS), "k, n", "")
    found = same_parts([(f"INSERT INTO {source} FORMAT TSV", ROWS)])
    assert found.keys() == {"kept", "sums"}
    writes = client.get(xid).ok()["writes"]
    assert [(write["table"], write["view"], write["rows"]) for write in writes] == [
        ("src", None, 0),
        ("kept", f"{engine.database}.raw", 300),
        ("sums", f"{engine.database}.last", 17),
    ]


@pytest.mark.versions
def test_several_databases(engine, same_parts):
    """Equal table names in each, and odd ones."""
    others = [Engine(engine.server, f"{engine.database} {name}") for name in ("o`ther", "1 ünïcödé")]
    for other in others:
        other.create()
    try:
        first, second = others
        source = first.make("t", SOURCE, PARTED)
        view(second, "t to t", source, engine.make("t", *SUMS))
        view(engine, "t.t", source, second.make("t", SOURCE, PARTED), "*", "")
        view(first, "back", second.table("t") if not engine.is_old else engine.table("t.t"), first.make("sums", *SUMS))
        found = same_parts([(f"INSERT INTO {source} FORMAT TSV", ROWS)], [e.database for e in (engine, first, second)])
        assert found.keys() == {"t", "sums"}
    finally:
        for other in others:
            other.drop()


# ---- what goes wrong ----


def sums_of(engine, source, name="v", **more):
    target = engine.make(f"{name} sums", *SUMS)
    view(engine, name, source, target, **more)
    return target


@pytest.mark.versions
def test_a_row_that_a_view_cannot_take(engine, client, xid):
    """The write fails whole, whatever the client says of such errors; the transaction goes on."""
    source = engine.make("src", "k Int64", "ENGINE = MergeTree ORDER BY k")
    good = sums_of(engine, source, select="toUInt32(k) AS k, count() AS n")
    sums_of(engine, source, "strict", select="toUInt32(k) AS k, toUInt64(throwIf(k = 13) + 1) AS n", rest="")
    ignoring = {} if engine.is_old else {"materialized_views_ignore_errors": 1}
    client.begin(xid).ok(201)
    insert = f"INSERT INTO {source} FORMAT TSV"
    client.write(xid, insert, b"1\n2\n", "first").ok()
    answer = client.write(xid, insert, b"12\n13\n", "second", **ignoring).fails("CLICKHOUSE_REJECTED")
    assert "strict" in answer.error["message"]
    if not engine.is_old:
        ignoring = f"INSERT INTO {source} SETTINGS materialized_views_ignore_errors = 1 FORMAT TSV"
        client.write(xid, ignoring, b"12\n13\n").fails("CLICKHOUSE_REJECTED")
    client.write(xid, insert, b"3\n", "third").ok()
    client.commit(xid).ok()
    assert engine.query(f"SELECT k FROM {source} ORDER BY k") == "1\n2\n3\n"
    assert engine.query(f"SELECT k, sum(n) FROM {good} GROUP BY k ORDER BY k") == "1\t1\n2\t1\n3\t1\n"
    assert engine.staged() == []


def test_a_view_that_takes_too_long(engine, start_node, xid):
    """The INSERT goes on in ClickHouse when chxad has given it up. Its rows are in no other write."""
    source = engine.make("src", "k UInt32", "ENGINE = MergeTree ORDER BY k")
    sums = sums_of(engine, source, rest="WHERE sleepEachRow(0.1) = 0 GROUP BY k")
    client = Client(start_node(engine, "sqlite", clickhouse_timeout_ms=2000).url)
    insert = f"INSERT INTO {source} FORMAT TSV"
    client.begin(xid).ok(201)
    client.write(xid, insert, b"7\n" * 28, "a").fails("CLICKHOUSE_UNAVAILABLE")
    until(lambda: client.write(xid, insert, b"8\n", "a").code is None)  # a busy machine may miss the time, too
    until(lambda: engine.value("SELECT count() FROM system.processes WHERE query LIKE 'INSERT%'") == "0")
    until(lambda: client.write(xid, insert, b"8\n", "b").code is None)
    client.commit(xid).ok()
    assert engine.query(f"SELECT k FROM {source}") == "8\n8\n"
    assert engine.value(f"SELECT any(k), sum(n) FROM {sums}") == "8\t2"


CHANGES = {
    "made": ["CREATE MATERIALIZED VIEW {d}.more ENGINE = MergeTree ORDER BY k AS SELECT k FROM {d}.src"],
    "made further on": ["CREATE MATERIALIZED VIEW {d}.more ENGINE = MergeTree ORDER BY k AS SELECT k FROM {from}"],
    "dropped": ["DROP TABLE {d}.v"],
    "made anew": ["DROP TABLE {d}.v", "CREATE MATERIALIZED VIEW {d}.v TO {d}.`v sums` AS SELECT k, count() AS n FROM {d}.src GROUP BY k"],
    "altered": ["ALTER TABLE {d}.v MODIFY QUERY SELECT k, count() * 2 AS n FROM {d}.src GROUP BY k"],
}


@pytest.mark.parametrize("restarted", [False, True])
@pytest.mark.parametrize("change", CHANGES)
@pytest.mark.sample(1)
def test_views_change_before_prepare(engine, node, client, xid, change, restarted):
    """The rows are not what the views would make of them now."""
    if engine.is_old and change == "altered":
        pytest.skip("18.16 has no such ALTER")
    source = engine.make("src", SOURCE, PARTED)
    sums_of(engine, source)
    client.written(xid, source, ROWS)
    if restarted:
        node.kill()
        node.start()
    if change == "made anew" and engine.is_old:
        time.sleep(1.1)  # its file's time is all there is to see, in whole seconds
    for statement in CHANGES[change]:
        fires = "v" if engine.is_old else "`v sums`"
        engine.query(statement.replace("{from}", f"{{d}}.{fires}").replace("{d}", engine.database))
    client = Client(node.url)
    for answer in (client.prepare(xid), client.commit(xid)):
        assert "materialized view" in answer.fails("SCHEMA_CHANGED").error["message"]
    client.rollback(xid).ok()
    # The next transaction takes them as they are.
    client.written(f"{xid}.next", source, ROWS)
    client.commit(f"{xid}.next").ok()
    assert engine.count(source) == 300


@pytest.mark.versions
def test_views_change_after_prepare(engine, client, xid):
    """The new view gets the rows, and the dropped one's table keeps its own."""
    source = engine.make("src", SOURCE, PARTED)
    sums = sums_of(engine, source)
    client.prepared(xid, source, ROWS)
    engine.query(f"DROP TABLE {engine.table('v')}")
    later = sums_of(engine, source, "later")
    client.commit(xid).ok()
    assert [engine.value(f"SELECT sum(n) FROM {table}") for table in (later, sums)] == ["300", "300"]


@pytest.mark.usefixtures("only_26")
def test_harmless_alters(engine, client, xid):
    """Columns are added to the source and to the target between two writes."""
    source = engine.make("src", SOURCE, PARTED)
    sums = sums_of(engine, source)
    client.begin(xid).ok(201)
    insert = f"INSERT INTO {source} (d, k, v, s, a) FORMAT TSV"
    client.write(xid, insert, ROWS).ok()
    engine.query(f"ALTER TABLE {source} ADD COLUMN more String DEFAULT 'm'")
    client.write(xid, insert, ROWS).ok()
    engine.query(f"ALTER TABLE {sums} ADD COLUMN more String DEFAULT 'm'")
    answer = client.write(xid, insert, ROWS)
    client.commit(xid).ok()
    rows = 600 if engine.is_old else 900
    assert engine.count(source) == rows and engine.value(f"SELECT sum(n), any(more) FROM {sums}") == f"{rows}\tm"
    if engine.is_old:  # its views must fill every column of their target, for an INSERT as well
        assert "Expected column more" in answer.fails("CLICKHOUSE_REJECTED").error["message"]
        with pytest.raises(servers.ClickHouseError, match="Expected column more"):
            engine.server.query(insert, ROWS)


@pytest.mark.both_pairs
def test_a_view_whose_target_was_dropped(only_26, engine, client, xid):
    source, sums = engine.make("src", SOURCE, PARTED), engine.make("sums", *SUMS)
    view(engine, "v", source, sums)
    engine.query(f"DROP TABLE {sums}")
    client.begin(xid).ok(201)
    message = client.write(xid, f"INSERT INTO {source} FORMAT TSV", ROWS).fails("TARGET_HAS_VIEWS").error["message"]
    assert f"{engine.database}.sums does not exist" in message
    assert "Create or attach that table, drop the view" in message


# ---- ways to write ----


def by_rest(node, client, xid, insert, rows):
    client.write(xid, insert, rows).ok()


def by_clickhouse_client(node, client, xid, insert, rows):
    ask(node.url, query=insert, body=rows, headers={"X-Chxa-Transaction": xid}).ok()


def by_statement(node, client, xid, insert, rows):
    """INSERT … SELECT."""
    select = "SELECT toDate('2024-01-01') AS d, toUInt32(number % 17) AS k, toInt64(1) AS v, 's' AS s, [toInt32(1)] AS a"
    client.write(xid, f"{insert.removesuffix(' FORMAT TSV')} {select} FROM numbers(300)").ok()


def in_pieces(node, client, xid, insert, rows):
    """Each answered before its INSERT has ended, when the transaction batches."""
    lines = rows.splitlines(keepends=True)
    for at in range(0, len(lines), 30):
        client.write(xid, insert, b"".join(lines[at : at + 30])).ok()


WAYS = [by_rest, by_clickhouse_client, by_statement, in_pieces]


@pytest.mark.parametrize("batch", [False, True])
@pytest.mark.parametrize("way", WAYS, ids=lambda way: way.__name__)
@pytest.mark.sample(1)
def test_ways_to_write(engine, node, client, xid, way, batch):
    source = engine.make("src", SOURCE, PARTED)
    sums = sums_of(engine, source)
    client.begin(xid, batch=batch).ok(201)
    way(node, client, xid, f"INSERT INTO {source} FORMAT TSV", ROWS)
    client.commit(xid).ok()
    by_key = f"SELECT k, toUInt64(count()) FROM {source} GROUP BY k ORDER BY k"
    assert engine.query(f"SELECT k, sum(n) FROM {sums} GROUP BY k ORDER BY k") == engine.query(by_key)
    assert engine.count(source) == 300


def test_tool(engine, node, tmp_path):
    """chxa load feeds views, or not; chxa show says which rows went where."""
    source = engine.make("src", SOURCE, PARTED)
    sums = sums_of(engine, source)
    tool = Tool(node.url)
    (tmp_path / "rows.tsv").write_bytes(ROWS)
    load = ("load", "--table", f"{engine.database}.src", tmp_path / "rows.tsv")
    assert "300 rows" in tool(*load, "--txn", "with").out
    assert "300 rows" in tool(*load, "--txn", "without", "--views-skip").out
    assert "committed" in tool(*load, "--txn", "with").out  # again: it knows its own
    assert engine.count(source) == 600 and engine.value(f"SELECT sum(n) FROM {sums}") == "300"
    shown = tool("show", "with").out
    assert re.search(r"rows +300 in 1 write, 4 parts", shown), shown
    assert re.search(rf"by {engine.database}\.v +{engine.database}\.v sums +17 ", shown), shown
    assert f"by {engine.database}" not in tool("show", "without").out
    assert [write["view"] for write in tool.json("show", "with")["transactions"][0]["writes"]] == [None, f"{engine.database}.v"]


@pytest.mark.slow
def test_replicated(lab, start_node, engine_name, xid):
    """Source and target are replicated, on two replicas; the view is on both, and fires where the rows are written."""
    replicas = [Engine(lab.clickhouse(engine_name, name), "dbreplicatedviews") for name in ("r1", "r2")]
    path = f"/tables/{xid.replace(':', '-')}"
    try:
        for replica in replicas:
            replica.clean_staged()
            replica.create()
            source = replica.make("src", SOURCE, f"ENGINE = ReplicatedMergeTree('{path}/src', '{{replica}}') PARTITION BY d ORDER BY k")
            sums = replica.make("sums", SUMS[0], f"ENGINE = ReplicatedSummingMergeTree('{path}/sums', '{{replica}}') ORDER BY k")
            view(replica, "v", source, sums)
        client = Client(start_node(replicas[0], "sqlite").url)
        client.begin(xid).ok(201)
        for _ in range(3):  # the same rows, of which an INSERT would drop the second and third
            client.write(xid, f"INSERT INTO {source} FORMAT TSV", ROWS).ok()
        client.prepare(xid).ok()
        client.commit(xid).ok()
        for replica in replicas:
            for table in (source, sums):
                replica.query(f"SYSTEM SYNC REPLICA {table}")
            assert replica.count(source) == 900
            assert replica.value(f"SELECT sum(n), uniqExact(k) FROM {sums}") == "900\t17"
            assert replica.detached("src") == replica.detached("sums") == []
    finally:
        for replica in replicas:
            replica.drop()


@pytest.mark.versions
def test_what_a_crash_leaves(engine, node, client, xid):
    """Mirrors of a chxad that was killed go when it starts again; so does the folder that 18.16 leaves of a database. What was
    written is still there, also of a table that has no disk."""
    source = engine.make("src", SOURCE, "ENGINE = Null")
    sums = sums_of(engine, source)

    def mirrors():
        named = [row[0] for row in engine.rows("SELECT name FROM system.databases") if row[0].startswith("chxa_s_")]
        named += [path.name for path in engine.roots()[0].glob("*data/chxa_s_*")]
        return [name for name in named if not name.startswith("chxa_s_by_")]  # the database of a user's inboxes stays

    client.written(xid, source, ROWS)
    assert mirrors()
    if engine.is_old:
        folder = engine.roots()[0] / "data" / "chxa_s_0123456789abcdef_1" / "src"
        folder.mkdir(parents=True)
        (folder / "file").write_text("x")
    node.kill()
    node.start()
    assert mirrors() == []
    client = Client(node.url)
    client.prepare(xid).ok()
    assert client.request("GET", "/v1/fsck").ok()["findings"] == []
    client.commit(xid).ok()
    assert engine.value(f"SELECT sum(n) FROM {sums}") == "300"
    node.stop()
    assert mirrors() == []


def test_a_source_without_rows_may_go(engine, client, xid):
    """Prepared, and then a table is dropped that keeps nothing of the transaction: the commit does not wait for it."""
    source = engine.make("src", SOURCE, "ENGINE = Null")
    sums = sums_of(engine, source)
    client.prepared(xid, source, ROWS)
    engine.query(f"DROP TABLE {source}")
    client.commit(xid).ok()
    assert engine.value(f"SELECT sum(n) FROM {sums}") == "300"


def test_a_conversion_needs_no_source_without_rows(engine, client, xid):
    """The same, when a view's target was altered and the rows must be converted."""
    source = engine.make("src", SOURCE, "ENGINE = Null")
    sums = sums_of(engine, source)
    client.prepared(xid, source, ROWS)
    engine.query(f"ALTER TABLE {sums} MODIFY COLUMN n Int64")
    engine.query(f"DROP TABLE {source}")
    client.commit(xid).fails("BLOCKED")
    client.request("POST", client.path(xid, "resolve"), b'{"action": "convert", "reason": "altered"}').ok()
    assert engine.value(f"SELECT sum(n) FROM {sums}") == "300"
