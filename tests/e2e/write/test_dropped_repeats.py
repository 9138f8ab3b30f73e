# SPDX-License-Identifier: Apache-2.0
"""A job without an id goes on past an INSERT that an earlier one has stored: that is dropped, and the rest commits."""

import re
import uuid

import pytest

from callers import new_name
from inbox_users import engine  # noqa: F401
from jobs import Job
from native_clients import start_native  # noqa: F401
from rest import Client, at_once, until
from sql_session import keys
from tool import Tool

PLAIN = "ENGINE = MergeTree ORDER BY k"
WINDOW = f"{PLAIN} SETTINGS non_replicated_deduplication_window = 1000"
REPLICATED = "ENGINE = ReplicatedMergeTree('/dropped/{database}/{table}', 'r') ORDER BY k"
EAGER = "old_parts_lifetime = 0, cleanup_delay_period = 1, max_cleanup_delay_period = 1"
REPEAT = "looks like a repeat"
VIEWS_TOO = "deduplicate_blocks_in_dependent_materialized_views"
TWIN = {"X-ClickHouse-User": "twin"}

kinds = pytest.mark.parametrize("definition", [REPLICATED, WINDOW], ids=["replicated", "window"])


@pytest.fixture
def node(start_native):  # noqa: F811
    return start_native()


def stage(client, *writes, **options):
    """Each write is a table and a key. Its write id is its place."""
    xid = f"chxa-unnamed:{uuid.uuid4()}"
    client.begin(xid, **options).ok(201)
    for place, (table, key) in enumerate(writes):
        client.write(xid, f"INSERT INTO {table} FORMAT TSV", b"%d\n" % key, write_id=str(place)).ok()
    return xid


def insert(table, key):
    return f"INSERT INTO {table} (k) VALUES ({key})"


@pytest.mark.both_pairs
@pytest.mark.parametrize("port", ["http", "native"])
def test_the_other_writes_commit(engine, node, port):  # noqa: F811
    facts, marks, seen = (engine.make(name, "k UInt32", REPLICATED) for name in ("facts", "marks", "seen"))
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('view')} TO {seen} AS SELECT k FROM {marks}")
    job = Job(node, port, engine.database)
    for key in 1, 2, 2:
        job.run("BEGIN").run(f"INSERT INTO {facts} VALUES", rows=[(key,)])
        job.run(f"INSERT INTO {marks} VALUES", rows=[(7,)]).run("COMMIT")
    assert [keys(engine, table) for table in (facts, marks, seen)] == [[1, 2], [7], [7]]


def test_the_response_says_what_was_dropped(engine, node):  # noqa: F811
    client, table = Client(node.url, headers=TWIN), engine.make("t", "k UInt32", REPLICATED)
    first = stage(client, (table, 1))
    assert "repeats" not in client.commit(first).ok().json
    said = {"count": 1, "writes": [{"write_id": "1", "table": f"{engine.database}.t", "earlier": first}]}
    second = stage(client, (table, 2), (table, 1))
    for answer in client.prepare(second), client.prepare(second), client.commit(second), client.get(second):
        assert (answer.ok()["repeats"], answer.ok()["rows"]) == (said, 1)
    assert client.write(second, f"INSERT INTO {table} FORMAT TSV", b"1\n", write_id="1").ok()["replay"]
    job = Job(node, "http", engine.database).run("BEGIN", insert(table, 1), insert(table, 2))
    assert job.session.send("COMMIT").ok().headers["X-Chxa-Repeats"] == "2"
    assert keys(engine, table) == [1, 2]


@pytest.mark.slow
@pytest.mark.both_pairs
def test_a_job_that_may_remove_what_it_has_copied_is_refused(engine, node):  # noqa: F811
    archive, inbox = engine.make("archive", "k UInt32", REPLICATED), engine.make("inbox", "k UInt32", PLAIN)
    job, clear = Job(node, "http", engine.database), f"DELETE FROM {inbox} WHERE k = 1"
    copy = f"INSERT INTO {archive} SELECT k FROM {inbox} ORDER BY ALL"
    engine.query(insert(inbox, 1))
    job.run("BEGIN", copy, clear, "COMMIT")
    engine.query(insert(inbox, 1))
    job.run("BEGIN", copy, clear).fails("COMMIT", REPEAT, "REPEATED", "removes rows")
    job.run("BEGIN", copy, clear, insert(inbox, 2)).fails("COMMIT", REPEAT, "removes rows")
    job.run("BEGIN", insert(archive, 5), "COMMIT", "BEGIN", insert(archive, 5), clear).fails("COMMIT", "removes rows")
    job.run("BEGIN", clear, insert(inbox, 1), insert(archive, 5), "COMMIT")  # a reload, with its mark
    assert (keys(engine, archive), keys(engine, inbox)) == ([1, 5], [1])


def test_the_same_after_a_direct_insert(engine, node):  # noqa: F811
    archive, inbox = engine.make("archive", "k UInt32", REPLICATED), engine.make("inbox", "k UInt32", PLAIN)
    token, job = {"insert_deduplication_token": "a"}, Job(node, "http", engine.database)
    for table in archive, inbox:
        engine.query(insert(table, 1), settings=token | {"async_insert": 0})
    job.run("BEGIN").run(insert(archive, 1), **token).run(f"DELETE FROM {inbox} WHERE k = 1")
    job.fails("COMMIT", REPEAT, "removes rows")
    job.run("BEGIN").run(insert(archive, 1), **token).run(insert(inbox, 2))
    assert job.session.send("COMMIT").ok().headers["X-Chxa-Repeats"] == "1"
    assert (keys(engine, archive), keys(engine, inbox)) == ([1], [1, 2])


def test_a_repeat_keeps_its_overwrite(engine, node):  # noqa: F811
    table, job = engine.make("t", "k UInt32", REPLICATED), Job(node, "http", engine.database)
    engine.query(insert(table, 9))
    job.run("BEGIN", insert(table, 1)).fails(insert(table, 1), REPEAT, chxa_overwrite="written")
    job.run("BEGIN").run(insert(table, 1), insert(table, 1), chxa_overwrite="written").run("COMMIT")
    assert keys(engine, table) == [1]


@pytest.mark.slow
@pytest.mark.parametrize("loses", ["table", "view"])
def test_a_reload_needs_the_repeat_of_a_direct_insert(engine, node, loses):  # noqa: F811
    table, seen = engine.make("t", "k UInt32", REPLICATED), engine.make("seen", "k UInt32", PLAIN)
    job = Job(node, "http", engine.database, deduplicate_blocks_in_dependent_materialized_views=0)
    token = {"insert_deduplication_token": "a"}
    if loses == "view":
        engine.query(f"CREATE MATERIALIZED VIEW {engine.table('view')} TO {seen} AS SELECT k FROM {table}")
    engine.query(insert(table, 1), settings=token | {"async_insert": 0})
    if loses == "view":
        job.run("BEGIN", f"DELETE FROM {seen} WHERE k < 9", insert(table, 2)).fails(insert(table, 1), REPEAT, **token)
    else:
        job.run("BEGIN").run(insert(table, 1), **token).run(insert(table, 2), chxa_overwrite="written")
        job.fails("COMMIT", REPEAT, "removes rows")
    assert keys(engine, table) == [1]


@pytest.mark.slow
@pytest.mark.both_pairs
def test_views_that_do_not_deduplicate_must_have_the_rows_too(engine, node):  # noqa: F811
    """A direct repeat would fill them."""
    table, seen, later = (engine.make(name, "k UInt32", REPLICATED) for name in ("t", "seen", "later"))
    job = Job(node, "http", engine.database, deduplicate_blocks_in_dependent_materialized_views=0)
    create = "CREATE MATERIALIZED VIEW {} TO {} AS SELECT k FROM " + table
    engine.query(create.format(engine.table("view"), seen))
    for _ in range(2):
        engine.query(f"TRUNCATE TABLE {table}")
        job.run(*["BEGIN", insert(table, 1), "COMMIT"] * 2)
    assert (keys(engine, table), keys(engine, seen)) == ([1], [1, 1])
    engine.query(f"TRUNCATE TABLE {seen}")
    job.run("BEGIN", insert(table, 1)).fails("COMMIT", REPEAT, "in its views")
    job.run("BEGIN", insert(table, 2), "COMMIT")
    engine.query(create.format(engine.table("second"), later))
    job.run("BEGIN", insert(table, 2)).fails("COMMIT", REPEAT, "its views other ones")


def add_view(engine, source, definition):
    """Returns the view's table."""
    table = engine.make(new_name(), "k UInt32", definition)
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table(new_name())} TO {table} AS SELECT k FROM {source}")
    return table


@pytest.mark.sample(2)
@pytest.mark.both_pairs
@pytest.mark.parametrize(
    "runs", [([1], [2, 3, 1]), ([1], [2, 1]), ([1, 2], [1, 2, 3]), ([1, 2], [3, 1, 2]), ([1, 2], [2, 1])], ids=str
)
def test_its_own_inserts_move_the_window(engine, node, runs):  # noqa: F811
    staged, direct = (engine.make(name, "k UInt32", WINDOW.replace("1000", "2")) for name in ("staged", "direct"))
    job, plainly = (Job(one, "http", engine.database, async_insert=0) for one in (node, engine.server))
    for run in runs:
        job.run("BEGIN", *(insert(staged, key) for key in run), "COMMIT")
        plainly.run(*(insert(direct, key) for key in run))
    assert keys(engine, staged) == keys(engine, direct)


@pytest.mark.slow
@pytest.mark.both_pairs
def test_a_repeat_that_its_own_inserts_may_have_pushed_out_is_refused(engine, node):  # noqa: F811
    """Of a direct INSERT, and of one with two blocks. ClickHouse stores both."""
    definition = WINDOW.replace("1000", "2").replace("ORDER BY", "PARTITION BY k ORDER BY")
    table, token = engine.make("t", "k UInt32", definition), {"insert_deduplication_token": "a"}
    job, plainly = (Job(one, "http", engine.database, async_insert=0) for one in (node, engine.server))
    plainly.run(insert(table, 1), **token)
    job.run("BEGIN", insert(table, 2)).run(insert(table, 1), **token).run("ROLLBACK")
    job.run("BEGIN", insert(table, 2), insert(table, 3)).fails(insert(table, 1), REPEAT, **token)
    plainly.run(insert(table, 2), insert(table, 3)).run(insert(table, 1), **token)
    assert keys(engine, table) == [1, 1, 2, 3]
    job.run("BEGIN", insert(table, "4), (5"), "COMMIT")
    job.run("BEGIN", insert(table, 6), insert(table, "4), (5")).fails("COMMIT", REPEAT, "window")


@pytest.mark.both_pairs
def test_a_new_view_does_not_miss_the_repeat_of_a_direct_insert(engine, node):  # noqa: F811
    table = engine.make("t", "k UInt32", REPLICATED)
    settings = {VIEWS_TOO: 0, "async_insert": 0, "insert_deduplication_token": "a"}
    job, plainly = (Job(one, "http", engine.database, **settings) for one in (node, engine.server))
    plainly.run(insert(table, 1))
    seen = add_view(engine, table, PLAIN)
    job.run("BEGIN").fails(insert(table, 1), REPEAT, "its views")
    plainly.run(insert(table, 1))
    assert (keys(engine, table), keys(engine, seen)) == ([1], [1])


@pytest.mark.slow
@pytest.mark.both_pairs
def test_a_view_that_would_store_the_repeat_counts_in_any_order(engine, node):  # noqa: F811
    settings = {VIEWS_TOO: 1, "async_insert": 0}
    job, plainly = (Job(one, "http", engine.database, **settings) for one in (node, engine.server))
    for order in (REPLICATED, PLAIN), (PLAIN, REPLICATED):
        source, tables = engine.make(new_name(), "k UInt32", "ENGINE = Null"), {}
        for place, definition in enumerate(order):
            table = tables[definition] = engine.make(f"t{place}_{new_name()}", "k UInt32", definition)
            view = engine.table(f"v{place}_{new_name()}")
            engine.query(f"CREATE MATERIALIZED VIEW {view} TO {table} AS SELECT k FROM {source}")
        job.run("BEGIN", insert(source, 1), "COMMIT", "BEGIN", insert(source, 1)).fails("COMMIT", REPEAT, "only a view")
        plainly.run(insert(source, 2), insert(source, 2))
        assert (keys(engine, tables[REPLICATED]), keys(engine, tables[PLAIN])) == ([1, 2], [1, 2, 2])


@pytest.mark.slow
@pytest.mark.both_pairs
@pytest.mark.parametrize("removal", ["DELETE FROM {} WHERE k < 9", "TRUNCATE TABLE {}"])
def test_a_reload_through_a_null_table(engine, node, removal):  # noqa: F811
    """Directly, each run needs a token of its own, because a DELETE leaves the ids."""
    sources = [engine.make(name, "k UInt32", "ENGINE = Null") for name in ("staged", "direct")]
    staged, direct = (add_view(engine, source, REPLICATED) for source in sources)
    settings = {VIEWS_TOO: 1, "async_insert": 0}
    job, plainly = (Job(one, "http", engine.database, **settings) for one in (node, engine.server))
    for run in "ab":
        job.run("BEGIN", removal.format(staged), insert(sources[0], 1), "COMMIT")
        engine.query(removal.format(direct))
        plainly.run(insert(sources[1], 1), insert_deduplication_token=run)
        assert keys(engine, staged) == keys(engine, direct) == [1]


def test_a_lenient_load_skips_the_repeat_of_a_direct_insert(engine, node, home):  # noqa: F811
    table, file = engine.make("t", "k UInt32", REPLICATED), home / "a.csv"
    file.write_text("k\n1\n")
    for _ in range(2):
        engine.query(insert(table, 1), settings={"insert_deduplication_token": "a", "async_insert": 0})
    settings = "--setting", "insert_deduplication_token=a", "--setting", "input_format_allow_errors_num=5"
    done = Tool(node.url)("load", "-t", f"{engine.database}.t", *settings, file)
    assert "a.csv is skipped" in " ".join(done.err.split())
    assert keys(engine, table) == [1]


def test_a_repeat_whose_view_reloads_a_table_is_refused(engine, node):  # noqa: F811
    table, seen = engine.make("t", "k UInt32", REPLICATED), engine.make("seen", "k UInt32", PLAIN)
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('view')} TO {seen} AS SELECT k FROM {table}")
    job = Job(node, "http", engine.database).run("BEGIN", insert(table, 1), "COMMIT")
    job.run("BEGIN", f"DELETE FROM {seen} WHERE k = 1", insert(table, 1)).fails("COMMIT", REPEAT)
    assert keys(engine, seen) == [1]


@pytest.mark.slow
def test_a_repeat_that_a_later_view_has_read_is_refused(engine, node):  # noqa: F811
    rates, facts = engine.make("rates", "k UInt32", REPLICATED), engine.make("facts", "k UInt32", PLAIN)
    joined = engine.make("joined", "k UInt32", PLAIN)
    select = f"SELECT f.k AS k FROM {facts} AS f JOIN {rates} AS r ON f.k = r.k"
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('view')} TO {joined} AS {select}")
    job = Job(node, "http", engine.database).run("BEGIN", insert(rates, 1), "COMMIT")
    job.run("BEGIN", insert(rates, 1), insert(facts, 1)).fails("COMMIT", REPEAT, "twice")
    job.run("BEGIN", insert(facts, 1), insert(rates, 1), "COMMIT")
    assert keys(engine, joined) == [1]


@pytest.mark.slow
@kinds
def test_before_the_prepare_merges_parts(engine, node, definition):  # noqa: F811
    client, table = Client(node.url, headers=TWIN), engine.make("t", "k UInt32", definition)
    for last in 2, 4, 4:
        client.commit(stage(client, *((table, key) for key in range(last)), compact=True)).ok()
        assert keys(engine, table) == list(range(last))


@pytest.mark.both_pairs
def test_runs_at_the_same_time_all_succeed(engine, node):  # noqa: F811
    client, table = Client(node.url, headers=TWIN), engine.make("t", "k UInt32", REPLICATED)
    xids = [stage(client, (table, 0), (table, key)) for key in range(1, 6)]
    answers = at_once(5, lambda place: until(lambda: client.commit(xids[place]).json.get("state") == "Committed"))
    assert len(answers) == 5
    assert keys(engine, table) == list(range(6))


@pytest.mark.slow
@pytest.mark.both_pairs
@pytest.mark.parametrize("family", ["MergeTree", "SummingMergeTree"])
def test_long_after_merges(engine, node, family):  # noqa: F811
    definition = f"{REPLICATED.replace('MergeTree', family)} SETTINGS {EAGER}, cleanup_delay_period_random_add = 0"
    table, job = engine.make("t", "k UInt32, n UInt32 DEFAULT 1", definition), Job(node, "http", engine.database)
    job.run("BEGIN", *(insert(table, key) for key in (1, 2, 3)), "COMMIT")
    part = engine.value(f"SELECT _part FROM {table} WHERE k = 2")
    engine.query(f"ALTER TABLE {table} DROP PART '{part}'")
    engine.query(f"SYSTEM SYNC REPLICA {table}")
    engine.query(f"OPTIMIZE TABLE {table} FINAL")
    parts = f"SELECT count() FROM system.parts WHERE database = '{engine.database}'"
    until(lambda: engine.value(parts) == "1", seconds=60)
    job.run("BEGIN", *(insert(table, key) for key in (1, 2, 3, 4)), "COMMIT")
    assert engine.value(f"SELECT (uniqExact(k), sum(n)) FROM {table}") == "(4,4)"


@pytest.mark.slow
@kinds
def test_dropped_partitions_cost_a_few_queries(engine, node, definition):  # noqa: F811
    table = engine.make("t", "k UInt32", definition.replace("ORDER BY", "PARTITION BY k ORDER BY"))
    job, client = Job(node, "http", engine.database), Client(node.url)

    def statements():
        metrics = client.request("GET", "/metrics").ok().body.decode()
        return sum(map(int, re.findall(r"^chxa_clickhouse_statements_total\S* (\d+)", metrics, re.MULTILINE)))

    def load(days):
        before = statements()
        job.run("BEGIN", *(insert(table, day) for day in days), "COMMIT")
        return statements() - before

    load(range(100, 102))
    first = load(range(24))
    engine.query(f"ALTER TABLE {table} " + ", ".join(f"DROP PARTITION {day}" for day in range(0, 24, 2)))
    assert load(range(24)) <= 2 * first
    assert keys(engine, table) == [*range(24), 100, 101]


@pytest.mark.slow
@pytest.mark.both_pairs
def test_a_folder_that_gains_files(engine, node, home):  # noqa: F811
    table, tool = engine.make("t", "k UInt32", REPLICATED), Tool(node.url)
    plain = engine.make("plain", "k UInt32", PLAIN)

    def load(*options, into="t", **files):
        for name, rows in files.items():
            (home / f"{name}.csv").write_text(f"k\n{rows}\n")
        return tool("load", "-t", f"{engine.database}.{into}", *options, *map(str, sorted(home.glob("*.csv"))))

    def skipped(done):
        return re.findall(r"(\w+)\.csv is skipped", " ".join(done.err.split()))

    assert skipped(load(a="1\n2", b="1\n2", c="2\n3")) == ["b"]
    done = load(d="4")
    assert (skipped(done), "1 row," in done.out) == (["a", "b", "c"], True)
    assert skipped(load()) == ["a", "b", "c", "d"]
    assert keys(engine, table) == [1, 2, 2, 3, 4]
    assert '"repeat": true' in load("--json").out.replace('":true', '": true')
    assert skipped(load(into="plain")) == []
    assert engine.count(plain) == 7


def test_joined_files_are_not_skipped_in_part(engine, node):  # noqa: F811
    """The tool of 0.9.0 sends such writes. The last one has a stored file, and a new one."""
    client, table = Client(node.url, headers=TWIN), engine.make("t", "k UInt32", REPLICATED)

    def load(number, *bodies):
        xid = f"load:20270101-000000:{number:016}"
        client.begin(xid).ok(201)
        for place, body in enumerate(bodies):
            client.write(xid, f"INSERT INTO {table} FORMAT TSV", body, write_id=f"files:{place}").ok()
        return client.commit(xid)

    load(1, b"1\n2\n", b"3\n").ok()
    assert b"joins its files" in load(2, b"1\n2\n", b"3\n4\n").body
    assert keys(engine, table) == [1, 2, 3]


def test_files_with_one_token_are_no_copies(engine, node, home):  # noqa: F811
    table, files = engine.make("t", "k UInt32", REPLICATED), [home / f"{key}.csv" for key in (1, 2)]
    for file in files:
        file.write_text(f"k\n{file.stem}\n")
    Tool(node.url)("load", "-t", f"{engine.database}.t", "--setting", "insert_deduplication_token=a", *files)
    assert keys(engine, table) == [1, 2]


@pytest.mark.slow
@pytest.mark.both_pairs
def test_on_shards(start_shards, only_26):
    shards = start_shards(2, 1)
    table = shards.make("t", "k UInt32", engine="ReplicatedMergeTree")
    files = [f"INSERT INTO {table} VALUES ({key}), ({key + 1})" for key in (1, 3, 5)]
    for place, count in (0, 1), (1, 2), (0, 2), (0, 3):
        Job(shards.nodes[place], "http", "default", user="default").run("BEGIN", *files[:count], "COMMIT")
        assert shards.counts("t_local") == [count, count]
    until(lambda: not shards.client.list(unfinished=1, branches=1).ok()["transactions"])


@pytest.mark.slow
@pytest.mark.parametrize("engine_name", ["25.8"])
def test_a_copy_has_only_the_rows_that_stay(start_machines):
    owner, other = machines = start_machines()
    machines.shards.make("t", "k UInt32", engine="ReplicatedMergeTree")
    table = machines.shards.table("t_local")
    for count in 1, 1, 2:
        xid = stage(owner.client, *((table, key) for key in range(count)), copies=2)
        owner.client.prepare(xid).ok()
        if count == 1:
            owner.client.commit(xid).ok()
    until(lambda: other.engine.count(table) == 1)
    owner.crash()
    until(lambda: other.client.commit(xid, wait_ms=5000).status == 200, seconds=150)
    assert keys(other.engine, table) == [0, 1]
