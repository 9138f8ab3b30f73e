# SPDX-License-Identifier: Apache-2.0
"""A transaction with `compact` on one node: one part for each partition, with the rows of direct INSERTs."""

import collections
import concurrent.futures
import threading

import pytest

from clickhouse_http import ask
from days import COLUMNS, LAYOUT, begin, deleter, held, insert, make, old, rows
from replicas import INSERT, TwoReplicas
from rest import Client, until
from servers import ROOT
from sql_session import Session

KINDS = ("MergeTree", "ReplicatedMergeTree")
NO_MERGES = "max_bytes_to_merge_at_max_space_in_pool = 1, max_bytes_to_merge_at_min_space_in_pool = 1"


def parts_of(client, xid):
    """{(table, partition id): [rows of each part]}, as the record has them."""
    found = collections.defaultdict(list)
    for write in client.get(xid).ok()["writes"]:
        for part in write["parts"]:
            found[write["table"], part["partition_id"]].append(part["rows"])
    return found


def written(client, table, bodies, **fields):
    xid = begin(client, compact=True, **fields)
    for number, body in enumerate(bodies):
        client.write(xid, insert(table), body, f"w{number}").ok()
    return xid


def assert_clean(engine, client):
    until(lambda: not engine.staged(), engine.staged)
    assert client.request("GET", "/v1/fsck").ok()["findings"] == []


@pytest.mark.slow
@pytest.mark.all_engines
def test_each_partition_gets_one_part(engine, client):
    table, copy = make(engine, "t", days=(1,)), make(engine, "copy", "ReplicatedMergeTree", days=(1,))
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('v')} TO {copy} AS SELECT * FROM {table}")
    xid = written(client, table, (rows(1, 1, 2), rows(1, 1, 3), rows(1, 4), rows(1, 1, 2)))
    client.write(xid, insert(copy), rows(1, 3), "direct").ok()
    answer = client.prepare(xid, writes=["w0", "w1", "w3", "direct"]).ok()
    assert (answer["compact"], answer["rows"], answer["parts"]) == (True, 21, 6)
    assert parts_of(client, xid) == {
        **{(name, day): [n] for name in ("t", "copy") for day, n in (("1", 9), ("2", 6))},
        ("t", "3"): [3],
        ("copy", "3"): [6],
    }
    assert len(engine.staged_parts()) == 6
    assert client.write(xid, insert(table), rows(1, 1, 2), "w0").ok()["rows"] == 6
    assert held(engine, table) == old(1)
    client.commit(xid).ok()
    assert held(engine, table) == {**old(1), (1, 1): 9, (2, 1): 6, (3, 1): 3}
    assert held(engine, copy) == {**old(1), (1, 1): 9, (2, 1): 6, (3, 1): 6}
    assert_clean(engine, client)


def test_it_is_turned_on_only_at_the_begin(engine, client):
    table = make(engine, "t", days=(1,))
    for wrong in (1, "true", None):
        client.begin("wrong", compact=wrong).fails("INVALID_REQUEST")
    xid = begin(client, compact=False)
    client.begin(xid, compact=True).fails("WRONG_STATE")
    client.write(xid, insert(table), rows(1, 1), headers={"X-Chxa-Compact": "1"}).fails("INVALID_REQUEST")
    for _ in range(2):
        client.write(xid, insert(table), rows(1, 1)).ok()
    assert "compact" not in client.commit(xid).ok().json
    assert parts_of(client, xid) == {("t", "1"): [3, 3]}
    xid = begin(client, compact=True)
    assert client.begin(xid).ok()["compact"] is True
    client.commit(xid).ok()


@pytest.mark.slow
@pytest.mark.parametrize("kind", KINDS)
def test_a_reader_sees_a_partition_appear_in_one_step(engine, client, kind):
    """Without `compact`, the same reader sees most of these commits in pieces."""
    tables = [make(engine, "t", kind, days=(1, 2))]
    if kind == "ReplicatedMergeTree":
        path = f"/days/{engine.name}/{engine.database}/t"
        tables.append(engine.make("there", COLUMNS, f"ENGINE = {kind}('{path}', 'r2') {LAYOUT}"))
    seen, stop = set(), threading.Event()

    def poll():
        while not stop.is_set():
            for table in tables:
                seen.update((table, day, run, n) for (day, run), n in held(engine, table).items() if run)

    def whole(run):
        return {(table, day, run, 12) for table in tables for day in (1, 2)}

    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        reader = pool.submit(poll)
        try:
            for run in range(1, 5):
                client.commit(written(client, tables[0], [rows(run, 1, 2, n=1)] * 12)).ok()  # equal rows are kept
                until(lambda run=run: whole(run) <= seen or reader.done())
        finally:
            stop.set()
        reader.result()
    assert seen == set().union(*map(whole, range(1, 5)))


OLD, NEW = "'2000-01-01'", "'2100-01-01'"
SIGNED = "k UInt8, v UInt8, s Int8"
# columns, engine, the rows in the table, the writes
ENGINES = {
    "replacing": ("k UInt8, v UInt8", "ReplacingMergeTree", "(1,1)", [f"(1,{v})" for v in (5, 9, *range(20, 30), 2)]),
    "ties": ("k UInt8, v UInt8, n UInt8", "ReplacingMergeTree(v)", "(1,3,0)", ["(1,3,1),(2,2,1)", "(1,3,2),(2,1,2)"]),
    "deleted": ("k UInt8, v UInt8, d UInt8", "ReplacingMergeTree(v, d)", "(1,1,0),(2,1,0)", ["(1,2,0)", "(1,3,1)"]),
    "updated": (SIGNED, "CollapsingMergeTree(s)", "(1,1,1)", ["(1,1,-1),(1,2,1)", "(1,2,-1),(1,3,1)"]),
    "gone": (SIGNED, "CollapsingMergeTree(s)", "(1,1,1)", ["(1,1,-1),(1,2,1)", "(1,2,-1)"]),
    "cancelled": (SIGNED, "CollapsingMergeTree(s)", "(2,1,1)", ["(1,2,1)", "(1,2,-1)"]),
    "versioned": (SIGNED, "VersionedCollapsingMergeTree(s, v)", "(1,1,1)", ["(1,2,1)", "(1,1,-1)"]),
    "zero": ("k UInt8, v Int8", "SummingMergeTree", "(1,1)", ["(1,2)", "(1,-2)"]),
    "last": ("k UInt8, v SimpleAggregateFunction(anyLast, UInt8)", "AggregatingMergeTree", "(1,1)", ["(1,7)", "(1,3)"]),
    "expired": ("k UInt8, t Date", "MergeTree TTL t", f"(1,{NEW})", [f"(2,{OLD})", f"(3,{NEW})"]),
    "expired_last": ("k UInt8, t Date", "ReplacingMergeTree TTL t", f"(1,{NEW})", [f"(1,{OLD})", f"(3,{NEW})"]),
    "column": ("k UInt8, t Date, v UInt8 TTL t", "MergeTree", f"(1,{NEW},1)", [f"(2,{OLD},2)", f"(3,{OLD},3)"]),
    "projection": ("k UInt8, PROJECTION p (SELECT k, count() GROUP BY k)", "MergeTree", "(1)", ["(2)", "(2)"]),
}


@pytest.mark.slow
@pytest.mark.usefixtures("only_26")
def test_engines_end_as_after_direct_inserts(engine, client):
    xid, pairs = begin(client, compact=True), {}
    for name, (columns, kind, before, writes) in ENGINES.items():
        definition = f"ENGINE = {kind} ORDER BY k SETTINGS {NO_MERGES}, max_number_of_merges_with_ttl_in_pool = 0"
        ours, theirs = pairs[name] = [engine.make(f"{name}_{side}", columns, definition) for side in ("a", "b")]
        engine.query(f"INSERT INTO {ours} VALUES {before}")
        for values in (before, *writes):
            engine.query(f"INSERT INTO {theirs} VALUES {values}")
        for values in writes:
            client.write(xid, f"INSERT INTO {ours} FORMAT Values", values.encode()).ok()
    client.commit(xid).ok()
    merged = parts_of(client, xid)
    assert {name: len(merged[f"{name}_a", "all"]) for name in ENGINES} == {
        name: int(name not in ("cancelled", "zero")) for name in ENGINES
    }
    for name, tables in pairs.items():
        final = "" if ENGINES[name][1].startswith("MergeTree") else "FINAL"
        ours, theirs = (engine.rows(f"SELECT * FROM {table} {final} ORDER BY ALL") for table in tables)
        assert ours == theirs, name
        for table in tables:
            engine.query(f"OPTIMIZE TABLE {table} FINAL")
        ours, theirs = (engine.rows(f"SELECT * FROM {table} ORDER BY ALL") for table in tables)
        assert ours == theirs, name
    assert_clean(engine, client)


@pytest.mark.slow
@pytest.mark.versions(since="25.8")
def test_a_merged_part_keeps_its_ttl_and_gets_the_tables_block_number(engine, client):
    settings = f"{NO_MERGES}, enable_block_number_column = 1, enable_block_offset_column = 1"
    table = engine.make("t", "k UInt8, t Date", f"ENGINE = MergeTree ORDER BY k TTL t SETTINGS {settings}")
    engine.query(f"INSERT INTO {table} VALUES (1, {NEW})")
    client.commit(written(client, table, (b"2\t2099-01-01\n", b"3\t2098-01-01\n"))).ok()
    assert engine.value(f"SELECT uniqExact(_block_number, _block_offset) FROM {table}") == "3"
    years = "SELECT toYear(delete_ttl_info_min, 'UTC'), toYear(delete_ttl_info_max, 'UTC') FROM system.parts"
    assert engine.rows(f"{years} WHERE database = '{engine.database}' AND rows = 2") == [["2098", "2099"]]


@pytest.mark.slow
@pytest.mark.usefixtures("only_26")
def test_an_overwrite_empties_a_partition_whose_rows_cancel(engine, node):
    client = deleter(node.url)
    table = engine.make("t", "day UInt8, k UInt8, s Int8", f"ENGINE = CollapsingMergeTree(s) {LAYOUT}")
    engine.query(f"INSERT INTO {table} VALUES (1, 0, 1), (2, 0, 1), (3, 0, 1)")
    xid = written(client, table, (b"1\t1\t1\n2\t1\t1\n", b"1\t1\t-1\n2\t2\t1\n"))
    client.write(xid, insert(table), overwrite="written").ok()
    client.commit(xid).ok()
    assert engine.rows(f"SELECT day, k FROM {table} ORDER BY ALL") == [["2", "1"], ["2", "2"], ["3", "0"]]


@pytest.mark.slow
@pytest.mark.parametrize("begun_with,written_with", [({"quorum": 2}, {}), ({}, {"insert_quorum": 2})])
def test_a_quorum_waits_for_the_merged_parts(engine, client, begun_with, written_with):
    """Only the first write asks for the quorum, and the merge leaves it no part."""
    pair, xid = TwoReplicas(engine), begin(client, compact=True, **begun_with)
    client.write(xid, INSERT.format(pair.here), b"2024-01-01,1\n", **written_with).ok()
    client.write(xid, INSERT.format(pair.here), b"2024-01-02,2\n2024-02-01,3\n").ok()
    pair.holds_up(client, xid, rows=3)
    parts = engine.rows(f"SELECT groupArray(k) FROM {pair.there} GROUP BY _part ORDER BY _part")
    assert parts == [["[1,2]"], ["[3]"]]
    assert_clean(engine, client)


@pytest.mark.slow
def test_many_parts_and_batches(engine, store_name, start_node):
    client = Client(start_node(engine, store_name, parts_per_partition_max=3, attach_parts_max=2).url)
    table = make(engine, "t", "ReplacingMergeTree", days=(1,))
    for batch in (False, True):
        xid = begin(client, compact=True, batch=batch)
        for run in range(1, 8):  # another statement is another batch
            statement = insert(table) if run % 2 else f"INSERT INTO {table} (day, run, k) FORMAT TabSeparated"
            client.write(xid, statement, rows(run + 10 * batch, 1)).ok()
        client.commit(xid).ok()
        assert parts_of(client, xid) == {("t", "1"): [3]}
        assert held(engine, f"{table} FINAL") == {(1, 7 + 10 * batch): 3}


@pytest.mark.slow
@pytest.mark.usefixtures("only_26")
def test_after_a_prepare_that_failed_behind_the_merge(engine, store_name, start_node):
    """The transaction goes on, also after a restart. But a merged write can no longer be left out."""
    node = start_node(engine, store_name)
    client = Client(node.url)
    table, other = make(engine, "t", "ReplacingMergeTree", days=(1,)), make(engine, "other", days=(1,))
    xid = written(client, table, (rows(1, 1) + rows(1, 2, first=5), rows(2, 1, n=2)))
    client.write(xid, insert(other), rows(1, 1), "other").ok()
    engine.query(f"RENAME TABLE {other} TO {engine.table('away')}")
    client.prepare(xid).fails("SCHEMA_CHANGED")
    engine.query(f"RENAME TABLE {engine.table('away')} TO {other}")
    node.stop()
    client = Client(start_node(engine, store_name).url)
    assert parts_of(client, xid) == {("t", "1"): [3], ("t", "2"): [3], ("other", "1"): [3]}
    assert client.request("GET", "/v1/fsck").ok()["findings"] == []
    assert "has merged write w1" in client.prepare(xid, writes=["w0", "other"]).fails("PARTS_LOST").error["message"]
    client.write(xid, insert(table), rows(3, 1, n=1) + rows(3, 2, n=1, first=5), "late").ok()
    client.commit(xid).ok()
    assert held(engine, f"{table} FINAL") == {(1, 3): 1, (1, 2): 1, (1, 1): 1, (2, 3): 1, (2, 1): 2}
    assert_clean(engine, client)


@pytest.mark.slow
@pytest.mark.usefixtures("only_26")
def test_a_column_that_only_the_merge_has_written(engine, client):
    """The merged part has a column that no write has seen, so a change of that column needs a conversion."""
    table = make(engine, "t", days=(1,))
    xid = written(client, table, (rows(1, 1, 2), rows(1, 1)))
    engine.query(f"ALTER TABLE {table} ADD COLUMN more UInt8 DEFAULT 7")
    client.prepare(xid).ok()
    engine.query(f"ALTER TABLE {table} MODIFY COLUMN more UInt32 DEFAULT 7")
    client.commit(xid).ok()
    assert client.get(f"{xid}:converted").ok()["compact"] is True
    assert held(engine, f"{table} WHERE more = 7") == {**old(1), (1, 1): 6, (2, 1): 3}


@pytest.mark.slow
@pytest.mark.usefixtures("only_26")
def test_a_merge_that_fails_and_one_that_a_rollback_ends(engine, client):
    def carriers():
        return engine.value("SELECT count() FROM system.merges WHERE database = 'chxa'")

    index = "INDEX i throwIf(v > 100) TYPE minmax"
    table = engine.make("t", f"k UInt8, v UInt8, {index}", "ENGINE = SummingMergeTree ORDER BY k")
    xid = written(client, table, [b"1\t60\n"] * 2)
    assert "cannot compact the rows" in client.prepare(xid).fails("CLICKHOUSE_REJECTED").error["message"]
    assert (client.get(xid)["state"], parts_of(client, xid)) == ("Initialized", {("t", "all"): [1, 1]})
    client.rollback(xid).ok()

    index = "INDEX i arraySum(range(k % 2 + 3000000)) TYPE minmax"  # for each block of the merge
    slow = engine.make("slow", COLUMNS, f"ENGINE = MergeTree {LAYOUT} SETTINGS merge_max_block_size = 1")
    xid = written(client, slow, [rows(1, 1, n=5000)] * 2)
    engine.query(f"ALTER TABLE {slow} ADD {index}")
    client.commit(xid, wait_ms=0).ok(202)
    until(lambda: "merging 2 parts" in (client.get(xid)["reason"] or "") and carriers() == "1", lambda: client.get(xid))
    assert client.rollback(xid).ok()["state"] == "Aborted"
    assert (carriers(), engine.count(slow)) == ("0", 0)
    assert_clean(engine, client)


@pytest.mark.slow
@pytest.mark.parametrize("engine_name,store_name", [("25.8", "sqlite")])
def test_an_index_or_a_projection_between_the_writes(engine, client):
    table = make(engine, "t", days=(1,))

    def around(addition):
        xid = written(client, table, [rows(1, 1)])
        engine.query(f"ALTER TABLE {table} ADD {addition}")
        client.write(xid, insert(table), rows(1, 1)).ok()
        return xid

    client.commit(around("INDEX i run TYPE minmax")).ok()
    xid = around("PROJECTION p (SELECT k, count() GROUP BY k)")
    assert "a projection was added" in client.commit(xid).fails("SCHEMA_CHANGED").error["message"]
    client.rollback(xid).ok()
    assert held(engine, table) == {**old(1), (1, 1): 6}


@pytest.mark.slow
@pytest.mark.usefixtures("only_18")
def test_the_old_syntax_is_refused(engine, client):
    table = engine.make("t", "d Date, k UInt8", "ENGINE = MergeTree(d, k, 8192)")
    client.write(begin(client, compact=True), insert(table), b"2024-01-01\t1\n").fails("TARGET_UNSUPPORTED")


@pytest.mark.slow
@pytest.mark.usefixtures("only_26")
def test_the_recipe_of_the_manual_for_all_tables_at_once(engine, node):
    script = (ROOT / "deploy" / "docs" / "visibility.md").read_text().split("```sql")[2].split("```")[0]
    *statements, publishing, listing, reading, _ = (statement.strip() for statement in script.split(";"))
    for statement in statements[:3]:
        engine.query(statement.replace("TABLE ", f"TABLE {engine.database}."))
    session = Session(node, database=engine.database)
    for before, seen in ((statements[3:], b"0\t0\n"), ([publishing], b"1\t1240\n")):
        listed = session.run(*before, listing).body.decode().strip()
        assert session.send(reading, param_listed=listed).ok().body == seen


def test_sessions_in_sql(engine, node, client):
    table, session = make(engine, "t", days=(1,)), Session(node)
    for statement, parameters, sizes in (
        ("BEGIN TRANSACTION SETTINGS chxa_compact = 1", {}, [2]),
        (f"begin '{engine.database}' settings chxa_compact=true;", {}, [2]),
        ("BEGIN TRANSACTION", {"chxa_compact": 1}, [2]),
        ("BEGIN SETTINGS chxa_compact = 0", {}, [1, 1]),
    ):
        xid = session.send(statement, **parameters).ok().headers["X-Chxa-Transaction"]
        for _ in range(2):
            session.send(f"INSERT INTO {table} VALUES (1, 1, 1)", **parameters).ok()
        session.run("COMMIT")
        assert parts_of(client, xid) == {("t", "1"): sizes}
    for wrong in ("chxa_compact = 2", "chxa_compact", "max_threads = 1", "chxa_compact = 1, max_threads = 1", ""):
        assert session.send(f"BEGIN SETTINGS {wrong}").status >= 400
        session.run("ROLLBACK")
    for clause, parameters, words in (
        ("", {"chxa_compact": 1}, b"BEGIN TRANSACTION SETTINGS chxa_compact = 1"),
        ("SETTINGS chxa_compact = 1", {}, b"BEGIN TRANSACTION SETTINGS chxa_compact = 1"),
        ("SETTINGS chxa_compact = 2", {}, b"must be 0 or 1"),
        ("SETTINGS chxa_compact = 1, chxa_compact = 0", {}, b"given twice"),
    ):
        assert words in session.begin().send(f"INSERT INTO {table} {clause} VALUES (1, 1, 1)", **parameters).body
        session.run("ROLLBACK")
    for value in ("1", "yes"):  # no transaction
        assert session.send(f"INSERT INTO {table} VALUES (1, 1, 1)", chxa_compact=value).status == 400
    assert held(engine, table) == {**old(1), (1, 1): 8}


@pytest.mark.slow
@pytest.mark.usefixtures("only_26")
def test_an_implicit_transaction(engine, store_name, start_node):
    node, table = start_node(engine, store_name, implicit_transactions="true"), make(engine, "t", days=(1,))
    copy = make(engine, "copy", days=(1,))
    for name in ("v", "w"):
        engine.query(f"CREATE MATERIALIZED VIEW {engine.table(name)} TO {copy} AS SELECT * FROM {table}")
    for headers, clause, sizes in (
        ({}, "", [3, 3]),
        ({"X-Chxa-Compact": "1"}, "", [6]),
        ({}, "SETTINGS chxa_compact = true", [6]),
        ({}, "SETTINGS chxa_compact = 0", [3, 3]),
    ):
        reply = ask(node.url, body=rows(1, 1), headers=headers, query=insert(f"{table} {clause}")).ok()
        assert parts_of(Client(node.url), reply.headers["X-Chxa-Transaction"])["copy", "1"] == sizes
