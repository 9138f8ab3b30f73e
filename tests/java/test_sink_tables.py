# SPDX-License-Identifier: Apache-2.0
"""Connect and Flink beside views, replicas that lag, and tables that are replaced under a running sink."""

import pytest

from conftest import options
from connect_driver import DEAD_LETTERS, Connect
from flink_jobs import UPDATES, succeed
from tenants import BOSS

pytestmark = pytest.mark.parametrize("engine_name", ["25.8"])

BY_N = "ENGINE = MergeTree ORDER BY n"
CHANGES = "n Int64, s String, version UInt64, deleted UInt8"
REPLACING = "ReplacingMergeTree(version, deleted)"
DEBEZIUM = {"sink.envelope": "debezium"}
BY_RAND = "CREATE OR REPLACE TABLE {db}.t AS {db}.t_local ENGINE = Distributed(all, {db}, t_local, rand())"
BY_BOTH = f"CREATE OR REPLACE TABLE {{db}}.t_local ({CHANGES}) ENGINE = {REPLACING} ORDER BY (n, s)"


@pytest.fixture
def connect_to(jars):
    """connect_to(database), once in a test. Ask for it after the nodes, so that the tasks stop before them."""
    made = []

    def make(database):
        made.append(Connect(jars["connect"], database))
        return made[0]

    yield make
    made[0].send("reset")


def update(lsn, **row):
    return {"op": "u", "after": row, "source": {"lsn": lsn}, "test.key": {"n": row["n"]}}


def insert(lsn, **row):
    return {**update(lsn, **row), "op": "c"}


def job_with_change(engine, node, change, fields, values, **more):
    """Three rows; the statement runs before the second. A batch job has no checkpoints, so nothing is prepared then."""
    change = change.replace("{db}", engine.database)
    return [
        f"CREATE TABLE t ({fields}) {options(engine, node, 't', **more)}",
        "CREATE TEMPORARY SYSTEM FUNCTION change AS 'Alter'",
        f"INSERT INTO t SELECT change(n, 2, '{engine.server.url}/?user=admin', '{change}'), {values} "
        "FROM (VALUES (1), (2), (3)) AS s (n)",
    ]


@pytest.mark.slow
def test_null_table_with_a_view(engine, node, connect_to, sql):
    source, target = engine.make("t", "n Int64", "ENGINE = Null"), engine.make("twice", "n Int64", BY_N)
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('v')} TO {target} AS SELECT n * 2 AS n FROM {source}")
    assert connect_to(engine.database).load(node, [{"n": 1}]) == {}
    succeed(sql, f"CREATE TABLE t (n BIGINT NOT NULL) {options(engine, node, 't')}", "INSERT INTO t VALUES (2)")
    assert engine.query(f"SELECT n FROM {target} ORDER BY n") == "2\n4\n"


@pytest.mark.slow
def test_view_that_lacks_its_joined_table(engine, node, connect_to):
    source, target, joined = (engine.make(name, "n Int64", BY_N) for name in ("t", "target", "joined"))
    select = f"SELECT t.n AS n FROM {source} LEFT JOIN {joined} ON t.n = joined.n"
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('v')} TO {target} AS {select}")
    engine.query(f"DROP TABLE {joined}")
    connect = connect_to(engine.database)
    connect.append([{"n": 1}])
    failure = connect.start(node, DEAD_LETTERS).failure()
    assert "CLICKHOUSE_REJECTED: Code: 60" in failure and f"{engine.database}.joined" in failure
    assert not connect.dead()


@pytest.mark.slow
def test_table_that_a_policy_hides(start_shards, connect_to):
    """It does not count as missing, for its records would be skipped."""
    shards = start_shards(1, 1, users=BOSS)
    engine = shards.engines[0]
    table = engine.make("t", "n Int64", BY_N)
    hide = "CREATE ROW POLICY OR REPLACE blind ON system.tables USING 0 AS RESTRICTIVE TO blind"
    for statement in ("CREATE USER OR REPLACE blind", f"GRANT INSERT ON {table} TO blind", hide):
        engine.query(statement, settings={"user": "boss"})
    connect = connect_to(shards.database)
    connect.append([{"n": 1}])
    task = connect.start(shards.nodes, {"username": "blind", "suppressTableExistenceException": "true"})
    assert "exists, but system.tables does not show it" in task.failure()


@pytest.mark.slow
def test_default_of_a_nested_field(engine, node, connect_to):
    late = "`d.late` Array(Int32) DEFAULT arrayMap(v -> v + 1, d.x)"
    table = engine.make("t", f"n Int64, d Nested(x Int32), {late}", BY_N)
    records = [{"n": 1, "d": [{"x": 3}]}, {"n": 2, "d": [{"x": 3, "late": 7}]}, {"n": 3, "d": []}]
    assert connect_to(engine.database).load(node, records) == {}
    assert engine.query(f"SELECT d.late FROM {table} ORDER BY n") == "[4]\n[7]\n[]\n"


@pytest.mark.slow
def test_version_of_the_engine_beside_the_usual_one(engine, node, connect_to):
    table = engine.make("t", f"{CHANGES}, _version UInt64", f"ENGINE = {REPLACING} ORDER BY n")
    events = [update(9, n=1, s="new"), update(5, n=1, s="sent again")]
    assert connect_to(engine.database).load(node, events, DEBEZIUM) == {}
    assert engine.value(f"SELECT s, version, _version FROM {table} FINAL") == "new\t9\t9"


@pytest.mark.slow
def test_version_of_the_source_that_starts_as_null(engine, node, connect_to):
    table = engine.make("t", CHANGES, f"ENGINE = {REPLACING} ORDER BY n")
    events = [update(70, n=1, s="old", version=None), update(71, n=1, s="new", version=1)]
    assert connect_to(engine.database).load(node, events, DEBEZIUM) == {}
    assert engine.value(f"SELECT s FROM {table} FINAL") == "new"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("column", "arguments", "zero"),
    [("DateTime", "at, is_deleted", None), ("DateTime", "at", "1970-01-01T00:00:00Z"), ("UInt32", "at, is_deleted", 0)],
)
def test_delete_without_the_version_of_its_row(engine, node, connect_to, column, arguments, zero):
    """It would lose against its row. A whole row whose version is still empty is deleted."""
    columns = f"n Int64, s String, at {column}, is_deleted UInt8"
    table = engine.make("t", columns, f"ENGINE = ReplacingMergeTree({arguments}) ORDER BY n")
    rows = [{"n": 1, "s": "a", "at": 1718000000}, {"n": 2, "s": "a", "at": zero}, {"n": 3, "s": "", "at": 1718000000}]
    deletes = [{**update(2, **row), "op": "d", "before": row} for row in ({"n": 1, "s": "", "at": zero}, *rows[1:])]
    dead = connect_to(engine.database).load(node, [update(1, **row) for row in rows] + deletes, DEBEZIUM)
    assert list(dead) == [3] and "the delete lacks at, which is the version" in dead[3]
    assert engine.query(f"SELECT n FROM {table} FINAL WHERE NOT is_deleted") == "1\n"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("clauses", "step"),  # of the position in the log: PostgreSQL's is a count of bytes
    [("ORDER BY (at, n)", 0), ("ORDER BY (month, n)", 1), ("ORDER BY (toYYYYMM(at), n) PARTITION BY toDate(at)", 24)],
)
def test_update_that_changes_the_sorting_key(engine, node, connect_to, clauses, step):
    """Rows 1 and 2 move, row 2 also back. Row 3 stays within its month. Debezium sends events again."""
    columns = f"{CHANGES}, at DateTime, month UInt32 MATERIALIZED toYYYYMM(at)"
    table = engine.make("t", columns, f"ENGINE = {REPLACING} {clauses}")
    now, events = {}, []
    for n, day in [(1, "01-09"), (2, "01-09"), (3, "01-09"), (1, "02-09"), (2, "02-09"), (2, "01-09"), (3, "01-02")]:
        row = {"n": n, "s": day, "at": f"2024-{day} 00:00:00"}
        events.append({**(update if n in now else insert)(len(events) * step + 1, **row), "before": now.get(n)})
        now[n] = row
    assert connect_to(engine.database).load(node, events + (events[4:5] if step else events[4:]), DEBEZIUM) == {}
    assert engine.query(f"SELECT n, s FROM {table} FINAL ORDER BY n") == "1\t02-09\n2\t01-09\n3\t01-02\n"


@pytest.mark.slow
def test_old_row_that_cannot_be_deleted(engine, node, connect_to):
    engine.make("t", "n Int64, s String", "ENGINE = ReplacingMergeTree ORDER BY (s, n)")
    connect = connect_to(engine.database)
    connect.append([{**update(2, n=1, s="new"), "before": {"n": 1, "s": "old"}}])
    assert "cannot store the delete of the old row" in connect.start(node, DEBEZIUM).failure()


@pytest.mark.slow
@pytest.mark.parametrize("key", [{}, {"test.key": None}], ids=["keyed", "keyless"])
def test_table_with_a_column_behind_the_primary_key(engine, node, connect_to, key):
    """Without the mark of a delete in its engine, it is a history."""
    columns = "n Int64, s String, _version UInt64, is_deleted UInt8"
    table = engine.make("t", columns, "ENGINE = ReplacingMergeTree ORDER BY (n, s)")
    events = [{**update(1, n=1, s="a"), **key}, {**update(2, n=1, s="b"), "before": {"n": 1, "s": "a"}, **key}]
    assert connect_to(engine.database).load(node, events, DEBEZIUM) == {}
    assert engine.query(f"SELECT s FROM {table} FINAL ORDER BY s") == "a\nb\n"


@pytest.mark.slow
def test_table_that_keeps_every_version(engine, node, connect_to):
    table = engine.make("t", CHANGES, f"ENGINE = {REPLACING} ORDER BY (n, version)")
    events = [update(1, n=1, version=1), {**update(2, n=1, version=2), "before": {"n": 1, "version": 1}}]
    events.append({"op": "d", "before": {"n": 1}, "source": {"lsn": 3}})
    assert connect_to(engine.database).load(node, events, DEBEZIUM) == {}
    assert engine.query(f"SELECT version FROM {table} FINAL ORDER BY version") == "1\n2\n"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("more", "clauses", "empty", "cause"),
    [
        ("", "ORDER BY (at, n)", 0, "ORDER BY"),
        (" DEFAULT now()", "ORDER BY (at, n)", None, "ORDER BY"),
        (", day Date MATERIALIZED at", "ORDER BY (day, n)", None, "ORDER BY"),
        (", day Date DEFAULT at", "ORDER BY (day, n)", 0, "ORDER BY"),
        ("", "ORDER BY n TTL at + INTERVAL 50 YEAR", None, "TTL"),
        ("", "ORDER BY n TTL at + INTERVAL 1 YEAR RECOMPRESS CODEC(ZSTD)", None, None),
    ],
)
def test_delete_with_only_the_primary_key(engine, node, connect_to, more, clauses, empty, cause):
    """It is refused where it would miss its row, or expire before it. A delete with the whole row works."""
    table = engine.make("t", f"{CHANGES}, at DateTime{more}", f"ENGINE = {REPLACING} {clauses}")
    rows = [{"n": n, "s": "a", "at": 1718000000} for n in (1, 2)]
    deletes = [
        {"op": "d", "before": row, "source": {"lsn": 2}, "test.key": {"n": row["n"]}}
        for row in ({"n": 1, "s": "", "at": empty}, rows[1])
    ]
    dead = connect_to(engine.database).load(node, [insert(1, **row) for row in rows] + deletes, DEBEZIUM)
    assert list(dead) == ([2] if cause else [])
    assert not cause or f"the delete lacks at, on which the table's {cause} depends" in dead[2]
    assert engine.query(f"SELECT n FROM {table} FINAL") == ("1\n" if cause else "")


@pytest.mark.slow
def test_change_events_after_the_table_was_replaced(shards, connect_to):
    shards.make("t", CHANGES, "ORDER BY n", "n", engine=REPLACING)
    connect = connect_to(shards.database)
    connect.append([update(1, n=1, s="old")])
    task = connect.start(shards.nodes, DEBEZIUM)
    task.finish()
    shards.query_all(BY_BOTH)
    connect.append([insert(2, n=1, s="new")])
    task.finish()
    shards.query_all(BY_RAND)
    connect.append([insert(3, n=1, s="new")])
    assert "is sharded by rand(), which does not follow" in task.failure()
    assert shards.query_all("SELECT s, version FROM {db}.t_local") == ["", "new\t2"]


@pytest.mark.slow
def test_delete_after_the_key_has_changed(engine, node, connect_to):
    table = engine.make("t", CHANGES, f"ENGINE = {REPLACING} ORDER BY n")
    connect = connect_to(engine.database)
    connect.append([update(1, n=1, s="old")])
    task = connect.start(node, DEBEZIUM)
    task.finish()
    engine.query(f"CREATE OR REPLACE TABLE {table} ({CHANGES}) ENGINE = {REPLACING} ORDER BY (n, s)")
    connect.append([{"op": "d", "before": {"n": 1}, "source": {"lsn": 2}, "test.key": {"n": 1}}])
    assert "the delete lacks s" in task.failure()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("change", "cause"), [(BY_RAND, "is sharded by rand()"), (BY_BOTH, "depends on [s]")], ids=["route", "key"]
)
def test_updates_after_the_table_was_replaced(shards, sql, change, cause):
    shards.make("t", CHANGES, "ORDER BY n", "n", engine=REPLACING)
    fields = "n BIGINT NOT NULL, s STRING NOT NULL, PRIMARY KEY (n) NOT ENFORCED"
    job = job_with_change(shards.engines[0], shards.nodes[0], change, fields, "'a'", **UPDATES)
    status, output = sql(job, mode="batch")
    assert status == 1 and cause in output, output[-6000:]
    assert shards.counts("t_local") == [0, 0]


@pytest.fixture
def lagging(start_shards):
    """Two replicas of t. The first has not carried out the ALTER that adds a column and a value of the Enum."""
    shards = start_shards(1, 2)
    path = f"/lagging/{shards.home.name}"
    replicated = f"ENGINE = ReplicatedMergeTree('{path}', '{{replica}}') ORDER BY n"
    shards.query_all(f"CREATE TABLE {{db}}.t (n Int64, e Enum8('a' = 1)) {replicated}")
    shards.engines[0].query(f"SYSTEM STOP REPLICATION QUEUES {shards.table('t')}")
    change = "ADD COLUMN late Int8, MODIFY COLUMN e Enum8('a' = 1, 'b' = 2)"
    shards.engines[1].query(f"ALTER TABLE {shards.table('t')} {change}")
    return shards


@pytest.mark.slow
@pytest.mark.parametrize(
    ("unknown", "record", "row"),
    [("skip", {"late": 7}, "a\t7"), ("fail", {"late": 7}, "a\t7"), ("fail", {"e": "b"}, "b\t0")],
    ids=["dropped field", "unknown field", "refused value"],
)
def test_records_for_a_replica_that_lags(lagging, connect_to, unknown, record, row):
    chosen = {"sink.write.mode": "first", "sink.unknown.fields": unknown}
    assert connect_to(lagging.database).load(lagging.nodes, [{"n": 1, **record}], chosen) == {}
    assert lagging.engines[1].value(f"SELECT e, late FROM {lagging.table('t')}") == row


@pytest.mark.slow
def test_rows_for_a_replica_that_lags(lagging, sql):
    """They are not skipped. The job restarts until it gets to another replica, or this one has caught up."""
    chosen = {"url": ",".join(node.url for node in lagging.nodes), "sink.write-mode": "first", "sink.bad-rows": "skip"}
    given = options(lagging.engines[0], lagging.nodes[0], "t", **chosen)
    table = f"CREATE TABLE t (n BIGINT NOT NULL, e STRING NOT NULL) {given}"
    status, output = sql([table, "INSERT INTO t VALUES (1, 'b')"])
    assert status == 1 and "SCHEMA_CHANGED: the column e" in output, output[-6000:]
