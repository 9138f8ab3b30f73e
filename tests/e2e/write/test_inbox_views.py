# SPDX-License-Identifier: Apache-2.0
"""An INSERT … SELECT feeds its table's views itself. It stores what a direct one does, and lends its user nothing."""

import random
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from types import SimpleNamespace

import pytest

import servers
from callers import PLAIN, insert, refused
from inbox_users import KEEPER, engine, inboxes, statements  # noqa: F401
from jobs import Job, StatementError
from recorder import Recorder
from rest import until
from tables import Engine

pytestmark = pytest.mark.usefixtures("only_26")
only_25 = pytest.mark.parametrize("engine_name", ["25.8"])

ADDS_NO_DEFINER = "ignore_empty_sql_security_in_create_view_query"
COLUMNS = "k UInt32, s LowCardinality(String) DEFAULT 'none', v Int64 DEFAULT k * 2, m UInt32 MATERIALIZED k + 1"
ENGINES = ("MergeTree{} PARTITION BY k % 2 ORDER BY k", "MergeTree{} ORDER BY tuple()", "SummingMergeTree{} ORDER BY k")
VIEWS = (
    "SELECT k % 5 AS k, sum(v) AS n FROM {t} GROUP BY k",
    "SELECT {name}.k AS k, {t}.m AS n FROM {t} WHERE s != '1'",
    "SELECT a.k, b.n FROM {t} AS a INNER JOIN {rates} AS b ON a.k = b.k",
    "SELECT k, length(s) AS n FROM (SELECT * FROM {t}) WHERE k IN (SELECT k FROM {rates})",
    "WITH firsts AS (SELECT * FROM {t} ORDER BY k LIMIT 3) SELECT k, v AS n FROM firsts",
    "SELECT min(k) AS k, count() AS n FROM {t}",  # a row for each block
)
SELECTS = (
    "SELECT number, toString(number % 3), {n} - number FROM numbers({n})",
    "(k) SELECT number % 7 FROM numbers({n})",
    "(v, k) SELECT NULL, number FROM numbers({n})",
    "(k) SELECT number FROM numbers({n}) SETTINGS max_block_size = 40",
    "(k) SELECT k FROM {rates} WHERE k < {n} ORDER BY k",
    "(k) SELECT {n} WHERE 0",
)


@pytest.fixture
def recorder(engine) -> Iterator[Recorder]:
    recorder = Recorder(engine.server.http_port)
    yield recorder
    recorder.close()


@pytest.fixture
def node(engine, recorder, start_node):
    native = {"native_listen": "127.0.0.1:0", "clickhouse_native": f"127.0.0.1:{engine.server.tcp_port}"}
    return start_node(SimpleNamespace(url=recorder.url, account=engine.server.account), "sqlite", **native)


def took_detour(recorder: Recorder) -> bool:
    """True if chxad has read rows from an inbox since the last call."""
    return any("WHERE _part = " in statement for statement in recorder.take())


def rows(engine, *tables: str) -> list[str]:
    return [engine.query(f"SELECT * FROM {table} ORDER BY ALL") for table in tables]


def with_view(engine, name: str, select: str = VIEWS[0], clause: str = "", definition: str = PLAIN) -> tuple[str, str]:
    table, sums = engine.make(name, COLUMNS, definition), engine.make(f"{name}_sums", "k UInt32, n Int64", PLAIN)
    view = engine.table(f"{name}_view")
    engine.query(f"CREATE MATERIALIZED VIEW {view} TO {sums} {clause} AS {select.format(t=table)}")
    return table, sums


def draw_tables(engine, draw: random.Random, name: str, rates: str) -> list[str]:
    def definition(table: str) -> str:
        if draw.random() < 0.4:
            return "ENGINE = Replicated" + draw.choice(ENGINES).format(f"('/{engine.database}/{table}', 'r')")
        return "ENGINE = " + draw.choice(ENGINES).format("")

    tables = [engine.make(name, COLUMNS, definition(name))]
    for number, view in enumerate(draw.sample(VIEWS, 2)):
        tables.append(engine.make(f"{name}_{number}", "k UInt32, n Int64", definition(f"{name}_{number}")))
        select = view.format(t=tables[0], name=name, rates=rates)
        engine.query(f"CREATE MATERIALIZED VIEW {engine.table(f'{name}_view{number}')} TO {tables[-1]} AS {select}")
    for table in tables:
        engine.query(f"SYSTEM STOP MERGES {table}")
    return tables


@pytest.mark.parametrize("seed", range(12))
@pytest.mark.sample(2)
def test_as_direct_statements(engine, node, recorder, seed: int) -> None:
    rates = engine.make("rates", "k UInt32, n Int64", PLAIN)
    engine.query(f"INSERT INTO {rates} SELECT number * 2, number FROM numbers(50)")
    stored = []
    for name, server in ("direct", None), ("staged", node):
        draw = random.Random(seed)
        tables = draw_tables(engine, draw, name, rates)
        selects = [select.format(n=draw.randrange(1, 200), rates=rates) for select in draw.sample(SELECTS, 4)]
        inserts = [f"INSERT INTO {tables[0]} {select}" for select in selects]
        beside = f"INSERT INTO {tables[0]} (k) SELECT 1000"
        # There, a part does not show all rows that were sent, so chxad cannot be sure of a repeat.
        is_unsure = engine.server.version == "25.8" and "ReplicatedSumming" in engine.query(f"SHOW CREATE {tables[0]}")
        for compared in tables, tables[:1]:  # where ClickHouse drops a repeat, it may feed the views again
            if server is None:
                for statement in *inserts, beside:
                    insert("direct", engine, None, statement, user="twin").ok()
            else:
                job = Job(server, ("http", "native")[seed % 2], engine.database).run("BEGIN", *inserts)
                insert("direct", engine, None, beside, user="twin").ok()
                if is_unsure and compared != tables:
                    job.fails("COMMIT", "looks like a repeat").close()
                else:
                    job.run("COMMIT").close()
            stored.append(rows(engine, *compared))
    assert stored[2:] == stored[:2]
    assert not took_detour(recorder)


@pytest.mark.slow
@pytest.mark.both_pairs
@pytest.mark.parametrize("port", ["http", "native"])
@pytest.mark.sample(1)
def test_without_select_on_the_own_database(engine, node, recorder, port: str) -> None:
    """ann takes the detour, and her rows are known as a repeat of those that took none."""
    stored = []
    for name in "direct", "staged":
        replicated = f"ENGINE = ReplicatedMergeTree('/{engine.database}/{name}', 'r') ORDER BY k"
        tables = with_view(engine, name, definition=replicated)
        for user, n in ("twin", 9), ("ann", 9), ("ann", 5):
            statement = f"INSERT INTO {tables[0]} (k) SELECT number FROM numbers({n}) ORDER BY ALL"
            if name == "direct":
                insert("direct", engine, None, statement, user=user).ok()
            else:
                Job(node, port, engine.database, user).run("BEGIN", statement, "COMMIT").close()
                assert took_detour(recorder) == (user == "ann")
        stored.append(rows(engine, tables[0]))
    assert stored[0] == stored[1]


@only_25
@pytest.mark.slow
def test_the_progress_of_a_denied_attempt_does_not_count(engine, node, recorder) -> None:
    """The part takes a while, so the native port hears of written rows before the view is denied."""
    table, sums = with_view(engine, "t", definition="ENGINE = MergeTree ORDER BY SHA512(repeat(toString(k), 50))")
    statement = f"INSERT INTO {table} (k) SELECT number FROM numbers(200000) SETTINGS interactive_delay = 1000"
    Job(node, "native", engine.database, "ann").run("BEGIN", statement, "COMMIT").close()
    assert took_detour(recorder)
    assert engine.rows(f"SELECT count(), sum(v) = (SELECT sum(n) FROM {sums}) FROM {table}") == [["200000", "1"]]


@pytest.mark.slow
@pytest.mark.both_pairs
def test_a_view_gets_the_blocks_of_a_direct_statement(engine, node, recorder) -> None:
    stored = []
    for way in "direct", "writes":
        table, blocks = with_view(engine, way, VIEWS[-1])
        insert(way, engine, node, f"INSERT INTO {table} (k) SELECT number FROM numbers(2200000)", user="twin").ok()
        stored.append((engine.fingerprint(table), rows(engine, blocks)))
    assert stored[0] == stored[1]
    assert engine.count(blocks) > 1
    assert not took_detour(recorder)


@only_25
@pytest.mark.slow
def test_views_that_take_the_detour(engine, node, recorder) -> None:
    sources = [
        with_view(engine, "named", "SELECT k, length(_table) AS n FROM {t}"),
        with_view(engine, "defined", clause="DEFINER = CURRENT_USER SQL SECURITY DEFINER"),
        with_view(engine, "chained"),
    ]
    last = engine.make("last", "k UInt32, n Int64", PLAIN)
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('next')} TO {last} AS SELECT * FROM {sources[-1][1]}")
    for table, sums in sources:
        statement = f"INSERT INTO {table} (k) SELECT 3"
        for way in "direct", "writes":
            insert(way, engine, node, statement, user="twin").ok()
        assert took_detour(recorder)
        assert engine.query(f"SELECT count(), uniqExact(*) FROM {sums}").split() == ["2", "1"]


@pytest.mark.both_pairs
@pytest.mark.slow
def test_a_view_that_fails_fails_the_statement(engine, node) -> None:
    table, sums = with_view(engine, "t", "SELECT k, throwIf(k = 3, 'three') AS n FROM {t}")
    statement = f"INSERT INTO {table} (k) SELECT 3 SETTINGS materialized_views_ignore_errors = 1"
    for port in "http", "native":
        Job(node, port, engine.database).run("BEGIN").fails(statement, "three").close()
    assert rows(engine, table, sums) == ["", ""]


# ---- what the user can reach ----


def make_una(engine, *grants: str) -> None:
    engine.query("CREATE USER OR REPLACE una", settings=KEEPER)
    for grant in *grants, "SELECT, INSERT ON chxa_s_by_una.*":
        engine.query(f"GRANT {grant} TO una", settings=KEEPER)


def as_una(engine, statement: str, **settings):
    return insert("direct", engine, None, statement, user="una", **settings)


@only_25
def test_the_inbox_lends_nothing(engine, node, recorder) -> None:
    rates, hidden = (engine.make(name, "k UInt32, n Int64", PLAIN) for name in ("rates", "hidden"))
    engine.query(f"INSERT INTO {rates} VALUES (1, 10), (2, 20), (3, 30)")
    table, sums = with_view(engine, "t", VIEWS[2].replace("{rates}", rates))
    make_una(engine, f"SELECT, INSERT ON {table}", f"SELECT ON {rates}")

    def write(way: str = "writes"):
        return insert(way, engine, node, f"INSERT INTO {table} (k) SELECT number FROM numbers(4)", user="una")

    def check(detour: bool) -> None:
        stored = []
        for way in "direct", "writes":
            write(way).ok()
            stored.append(rows(engine, sums))
            engine.query(f"TRUNCATE TABLE {sums}")
        assert stored[0] == stored[1]
        assert took_detour(recorder) == detour

    check(detour=False)
    ours = "SELECT concat(database, '.', name) FROM system.tables WHERE database LIKE 'chxa\\_s\\_%'"
    (inbox,) = as_una(engine, ours).ok().body.decode().split()
    closed = engine.query(f"{ours} AND name IN ('t_sums', 't_view')").split()
    assert len(closed) == 2
    for copy in closed:
        for statement in f"SELECT * FROM {copy}", f"SHOW CREATE {copy}", f"INSERT INTO {copy} SELECT 1, 1":
            refused(as_una(engine, statement), "ACCESS_DENIED")
    # The view runs a filter with her rights.
    filters = f"{{'{inbox}': 'k IN (SELECT k FROM {hidden})'}}"
    refused(as_una(engine, f"INSERT INTO {inbox} (k) SELECT 1", additional_table_filters=filters), "ACCESS_DENIED")

    # Her own rows in the idle inbox do not count.
    as_una(engine, f"INSERT INTO {inbox} (k) SELECT 1").ok()
    check(detour=False)

    policies = f"a ON {rates}", f"b ON {table}"
    try:
        engine.query(f"CREATE ROW POLICY {policies[0]} USING k != 1 TO una", settings=KEEPER)
        check(detour=False)
        engine.query(f"CREATE ROW POLICY {policies[1]} USING k != 2 TO una", settings=KEEPER)
        check(detour=True)
    finally:
        engine.query(f"DROP ROW POLICY IF EXISTS {', '.join(policies)}", settings=KEEPER)

    check(detour=False)
    fed = engine.query(f"{ours} AND notEmpty(dependencies_table) AND database = 'chxa_s_by_una'").split()
    engine.query(f"REVOKE SELECT ON {rates} FROM una", settings=KEEPER)
    refused(as_una(engine, f"INSERT INTO {fed[-1]} (k) SELECT 1"), "ACCESS_DENIED")
    refused(write(), "rates")
    assert rows(engine, sums) == [""]


@pytest.mark.both_pairs
@pytest.mark.parametrize("definition", [PLAIN, "ENGINE = Null"], ids=["MergeTree", "Null"])
@pytest.mark.sample(1)
def test_another_statement_adds_no_rows(engine, node, definition: str) -> None:
    """The view's table combines rows, so their count does not show the other statement."""
    table = engine.make("t", "k UInt32, n Int64", definition)
    sums = engine.make("sums", "k UInt32, n Int64", "ENGINE = SummingMergeTree ORDER BY k")
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('view')} TO {sums} AS SELECT * FROM {table}")
    statement = f"INSERT INTO {table} SELECT 1 + sleep(2), 1 FROM numbers(10)"
    with ThreadPoolExecutor() as pool:
        write = pool.submit(insert, "writes", engine, node, statement, user="twin")
        until(lambda: statements(engine), "the statement does not run")
        inbox = ".".join(inboxes(engine)[0].split())
        other = insert("direct", engine, None, f"INSERT INTO {inbox} SELECT 7, 1000", user="twin")
    assert (other.status == 200) != (write.result().status == 200)
    assert rows(engine, sums) == ["" if other.status == 200 else "1\t10\n"]


@only_25
@pytest.mark.slow
def test_a_user_who_was_created_again(engine, node) -> None:
    table, sums = with_view(engine, "t")
    for _ in range(2):
        make_una(engine, f"SELECT, INSERT ON {table}")
        insert("writes", engine, node, f"INSERT INTO {table} (k) SELECT 1", user="una").ok()
    assert rows(engine, sums) == ["1\t2\n" * 2]


@only_25
@pytest.mark.slow
def test_a_server_that_adds_definers(lab, engine_name, home, start_node) -> None:
    """A copy of an older view would run as chxad's account, so it must not exist even for a moment."""
    server = servers.clickhouse(engine_name, home / "clickhouse", lab.zookeeper)
    engine = Engine(server.start(), "dbown")
    try:
        engine.create()
        table, sums = with_view(engine, "t")
        server.stop()
        server.settings = f"<{ADDS_NO_DEFINER}>0</{ADDS_NO_DEFINER}>"
        recorder = Recorder(server.start().http_port)
        node = start_node(SimpleNamespace(url=recorder.url, account=server.account), "sqlite")
        insert("writes", engine, node, f"INSERT INTO {table} (k) SELECT 1").ok()
        views = [statement for statement in recorder.take() if statement.startswith("CREATE MATERIALIZED VIEW")]
        assert views
        assert not any("chxa_s_by" in view for view in views)
        assert rows(engine, sums) == ["1\t2\n"]
        node.stop()
        recorder.close()
    finally:
        server.stop()


@only_25
@pytest.mark.slow
def test_a_start_does_not_wait_for_her_statement(engine, node) -> None:
    table, sums = with_view(engine, "t")
    endless = f"INSERT INTO {table} (k) SELECT sleepEachRow(0.1) FROM numbers(9000) SETTINGS max_block_size = 1"

    def run() -> None:
        with suppress(OSError, StatementError):
            Job(node, "http", engine.database).run("BEGIN", endless)

    client = threading.Thread(target=run)
    client.start()
    until(lambda: statements(engine), "the statement does not run")
    node.kill()
    client.join()
    try:
        node.start()
        Job(node, "http", engine.database).run("BEGIN", f"INSERT INTO {table} (k) SELECT 1", "COMMIT")
    finally:
        engine.query("KILL QUERY WHERE query_id LIKE 'chxa:write:%' SYNC")
    assert rows(engine, sums) == ["1\t2\n"]
    assert len(inboxes(engine)) == 1
