# SPDX-License-Identifier: Apache-2.0
"""A repeat that its table would drop is not stored twice: within a transaction, or by a second run of a job."""

import uuid

import pytest

from callers import new_name
from inbox_users import engine  # noqa: F401
from jobs import Job, StatementError
from native_clients import start_native  # noqa: F401
from replicas import TwoReplicas
from rest import Client, at_once, until
from sql_session import keys
from tool import Tool

PLAIN = "ENGINE = MergeTree ORDER BY k"
WINDOW = f"{PLAIN} SETTINGS non_replicated_deduplication_window = 100"
REPLICATED = "ENGINE = ReplicatedMergeTree('/repeats/{database}/{table}', 'r') ORDER BY k"
REPEAT = "looks like a repeat"
TWIN = {"X-ClickHouse-User": "twin"}

ports = pytest.mark.parametrize("port", ["http", "native"])


@pytest.fixture
def node(start_native):  # noqa: F811
    return start_native()


def way_out(engine):  # noqa: F811
    is_new = engine.value("SELECT count() FROM system.settings WHERE name = 'deduplicate_insert'") == "1"
    return {"deduplicate_insert": "disable"} if is_new else {"insert_deduplicate": 0}


def stage(client, xid, table, *batches):
    client.begin(xid).ok(201)
    for number, batch in enumerate(batches):
        client.write(xid, f"INSERT INTO {table} FORMAT TSV", batch, write_id=str(number)).ok()
    return xid


def unnamed():
    return f"chxa-unnamed:{uuid.uuid4()}"


@pytest.mark.slow
@ports
def test_within_a_transaction_as_directly(engine, node, port):  # noqa: F811
    def script(job, table):
        values, select = f"INSERT INTO {table} (k) VALUES", f"INSERT INTO {table} (k) SELECT"
        for rows in [(1,), (2,)], [(1,), (2,)], [(3,)], [(1,), (2,)]:
            job.run(values, rows=rows)
        job.run(values, rows=[(4,)], **way_out(engine)).run(values, values, rows=[(4,)])
        job.run(*[f"{select} 5", f"{select} 6 AS k ORDER BY ALL"] * 2)

    counts = []
    for definition in REPLICATED, WINDOW, PLAIN:
        direct, staged = (engine.make(new_name(), "k UInt32", definition) for _ in range(2))
        script(Job(engine.server, "http", engine.database, async_insert=0), direct)
        job = Job(node, port, engine.database, async_insert=0).run("BEGIN")
        script(job, staged)
        job.run("COMMIT")
        assert keys(engine, staged) == keys(engine, direct), definition
        counts.append(engine.count(staged))
    assert counts[0] == counts[1] < counts[2]


@pytest.mark.slow
@pytest.mark.both_pairs
def test_a_default_that_differs_each_time(engine, node):  # noqa: F811
    """Only newer servers compare the rows as they were sent."""
    values = "(1), (toUInt32('2'))", "(rand())", "(1), (toUInt32(toUInt128(generateUUIDv4())))", "(length('a'))"
    others = *(f"(k) VALUES {rows}" for rows in values), *(f"(k) SELECT {k} ORDER BY ALL" for k in ("1", "rand()"))
    for rest in "(k) FORMAT TSV\n1", 'FORMAT JSONEachRow {"k": 1}', *others:
        direct, staged = (engine.make(new_name(), "k UInt32, r UInt64 DEFAULT rand64()", WINDOW) for _ in range(2))
        Job(engine.server, "http", engine.database, async_insert=0).run(*[f"INSERT INTO {direct} {rest}"] * 2)
        Job(node, "http", engine.database).run("BEGIN", *[f"INSERT INTO {staged} {rest}"] * 2, "COMMIT")
        assert engine.count(staged) == engine.count(direct), rest


@pytest.mark.both_pairs
def test_equal_values_that_give_other_rows(engine, node):  # noqa: F811
    table = engine.make("t", "k UInt64, r UInt64 DEFAULT rand64()", WINDOW)
    job = Job(node, "http", engine.database).run("BEGIN")
    for key in 1, 2:
        job.run(f"INSERT INTO {table} (k) VALUES ({{x:UInt8}})", param_x=key)
    job.run(*(f"INSERT INTO {table} (k) VALUES ({key})" for key in (3, 4)), "COMMIT")
    job.run(*(f"INSERT INTO {table} (k) VALUES ({key})" for key in (5, 6)), implicit_transaction=1)
    assert keys(engine, table) == [1, 2, 3, 4, 5, 6]
    client = Client(node.url, headers=TWIN)
    client.begin("x").ok(201)
    for _ in range(2):
        client.write("x", f"INSERT INTO {table} (k) VALUES (toUInt128(generateUUIDv4()))", b"", write_id=False).ok()
    client.commit("x").ok()
    assert engine.count(table) == 8


def test_a_dropped_repeat_is_no_failure_in_the_log(engine, node):  # noqa: F811
    insert = f"INSERT INTO {engine.make('t', 'k UInt32', REPLICATED)} VALUES (1)"
    job = Job(node, "http", engine.database).run(insert, insert, implicit_transaction=1)
    job.run("BEGIN", insert, "COMMIT")
    assert node.log_path.read_text().count("not stored again") == 2
    assert "operation failed" not in node.log_path.read_text()


def test_the_rest_route(engine, node):  # noqa: F811
    client, table = Client(node.url, headers=TWIN), engine.make("t", "k UInt32", REPLICATED)
    insert = f"INSERT INTO {table} FORMAT TSV"
    client.begin("x").ok(201)
    answers = at_once(3, lambda _: client.write("x", insert, b"1\n", write_id=False).ok())
    assert sorted(answer["replay"] for answer in answers) == [False, True, True]
    for token in "aab":
        client.write("x", insert, b"2\n", write_id=False, insert_deduplication_token=token).ok()
    for write_id in "ab":
        client.write("x", insert, b"3\n", write_id=write_id).ok()
    client.commit("x").ok()
    assert keys(engine, table) == [1, 2, 2, 3, 3]


@pytest.mark.both_pairs
def test_other_rows_that_make_the_same_part_reach_the_views(engine, node):  # noqa: F811
    table = engine.make("t", "k UInt32, v UInt32", REPLICATED.replace("Merge", "SummingMerge"))
    seen = engine.make("seen", "k UInt32", PLAIN)
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('view')} TO {seen} AS SELECT v AS k FROM {table}")
    inserts = [f"INSERT INTO {table} VALUES (1, {one}), (1, {5 - one})" for one in (1, 1, 2)]
    job, more = Job(node, "http", engine.database), {}
    if "insert_deduplicate" in way_out(engine):  # it compares the parts
        job.run("BEGIN", *inserts[:2]).fails(inserts[2], REPEAT)
        more = way_out(engine)
    job.run("BEGIN", *inserts[:2]).run(inserts[2], **more).run("COMMIT")
    assert (keys(engine, seen), engine.value(f"SELECT sum(v) FROM {table}")) == ([1, 2, 3, 4], "10")


@pytest.mark.both_pairs
def test_other_rows_that_make_the_same_sum(engine, node):  # noqa: F811
    """Newer servers compare the rows before they are summed. Older ones would drop them, so they are refused."""
    definition = REPLICATED.replace("Merge", "SummingMerge") + " SETTINGS max_replicated_merges_in_queue = 0"
    inserts = ((f"VALUES {rows}", {}) for rows in ("(1, 1), (1, 1)", "(1, 2)"))
    directly, *staged = twice(engine, node, "k UInt32, v UInt32", definition, *inserts)
    assert (directly, staged) == (1 if "insert_deduplicate" in way_out(engine) else 2, [2, 2])


@ports
def test_a_second_run_is_dropped_while_the_rows_are_there(engine, node, port):  # noqa: F811
    table, log = engine.make("t", "k UInt32", REPLICATED), engine.make("log", "k UInt32", PLAIN)
    job, inserts = Job(node, port, engine.database), [f"INSERT INTO {one} VALUES" for one in (log, table)]

    def run(begin="BEGIN", *first, **settings):
        return job.run(begin, *first).run(*inserts, rows=[(1,)], **settings)

    run().run("ROLLBACK")
    run().run("COMMIT")
    run().run("COMMIT")
    assert (keys(engine, table), keys(engine, log)) == ([1], [1, 1])
    for removal in f"TRUNCATE TABLE {table}", f"DELETE FROM {table} WHERE k = 1":
        engine.query(removal)
        run().run("COMMIT")
        run().run("COMMIT")
        assert keys(engine, table) == [1]
    run(**way_out(engine)).run("COMMIT")
    run("BEGIN TRANSACTION 'run-2'").run("COMMIT")
    assert keys(engine, table) == [1, 1, 1]
    for _ in range(2):
        run("BEGIN", f"DELETE FROM {table} WHERE k = 1").run("COMMIT")
    assert keys(engine, table) == [1]


@pytest.mark.both_pairs
def test_a_prepared_transaction_keeps_its_claim(engine, node):  # noqa: F811
    client, table = Client(node.url, headers=TWIN), engine.make("t", "k UInt32", WINDOW)
    first = stage(client, unnamed(), table, b"1\n", b"2\n")
    second, third = (stage(client, unnamed(), table, b"2\n", b"1\n") for _ in range(2))
    client.prepare(first).ok()
    for end in client.prepare, client.commit:
        assert "chxa rollback" in end(second).fails("REPEATED").error["message"]
    client.rollback(first).ok()
    client.prepare(second).ok()
    client.commit(third).fails("REPEATED")
    client.commit(second).ok()
    assert client.commit(third).ok()["repeats"]["count"] == 2
    assert keys(engine, table) == [1, 2]


@pytest.mark.slow
@pytest.mark.both_pairs
def test_of_runs_at_the_same_time_one_commits(engine, node):  # noqa: F811
    client, table = Client(node.url, headers=TWIN), engine.make("t", "k UInt32", REPLICATED)
    for _ in range(2):  # the second time, they race to replace a claim
        engine.query(f"TRUNCATE TABLE {table}")
        xids = [stage(client, f"{kind}{uuid.uuid4()}", table, b"1\n") for kind in ("chxa-unnamed:", "spark.", "jdbc-")]
        answers = at_once(3, lambda place, xids=xids: client.commit(xids[place]))
        assert [answer.status == 200 and answer.json["rows"] for answer in answers].count(1) == 1
        assert keys(engine, table) == [1]
        for xid in xids:
            client.rollback(xid)


@pytest.mark.slow
@pytest.mark.both_pairs
def test_other_partitions_move_the_window(engine, node):  # noqa: F811
    """ClickHouse stores rows again that it no longer remembers, however idle their own partition is."""
    eager = "cleanup_delay_period = 1, max_cleanup_delay_period = 1, cleanup_delay_period_random_add = 0"
    definition = f"{REPLICATED} PARTITION BY k SETTINGS replicated_deduplication_window = 3, {eager}"
    table, job = engine.make("t", "k UInt32", definition), Job(node, "http", engine.database)
    insert, implicit = f"INSERT INTO {table} VALUES", {"implicit_transaction": 1}
    folders = ", ".join(f"'/repeats/{engine.database}/t/{name}'" for name in ("blocks", "deduplication_hashes"))

    def send_all():
        job.run(insert, rows=[(1,)], **implicit).run(insert, rows=[(2,)], insert_deduplication_token="a", **implicit)

    send_all()
    send_all()
    job.run("BEGIN", f"{insert} (3)", "COMMIT", "BEGIN", f"{insert} (3)", "COMMIT")
    assert keys(engine, table) == [1, 2, 3]
    for key in 4, 5, 6:
        engine.query(f"{insert} ({key})", settings={"async_insert": 0})
    old_ids = f"SELECT count() FROM system.zookeeper WHERE path IN ({folders}) AND name < '4'"
    until(lambda: engine.value(old_ids) == "0")
    send_all()
    job.run("BEGIN", f"{insert} (3)", "COMMIT")
    send_all()
    assert keys(engine, table) == [1, 1, 2, 2, 3, 3, 4, 5, 6]


def test_a_load_without_a_name(engine, node, home):  # noqa: F811
    table, tool = engine.make("t", "k UInt32", REPLICATED), Tool(node.url)
    (home / "day.csv").write_text("k\n1\n")
    load = "load", "-t", f"{engine.database}.t", str(home / "day.csv")
    tool(*load)
    assert "day.csv is skipped" in " ".join(tool(*load).err.split())
    assert keys(engine, table) == [1]
    tool(*load, "--txn", "again")
    assert keys(engine, table) == [1, 1]
    assert not Client(node.url).list(unfinished=1).ok()["transactions"]


@pytest.mark.slow
@pytest.mark.sample(2)
@pytest.mark.both_pairs
@pytest.mark.parametrize("removal", ["ALTER TABLE {} DROP PARTITION 2", "DELETE FROM {} WHERE k = 2"])
@pytest.mark.parametrize("definition", [REPLICATED, WINDOW], ids=["replicated", "window"])
def test_each_insert_of_a_job_counts_by_itself(engine, node, definition, removal):  # noqa: F811
    table = engine.make("t", "k UInt32", definition.replace("ORDER BY", "PARTITION BY k ORDER BY"))
    job = Job(node, "http", engine.database)

    def run(*values):
        return job.run("BEGIN", *(f"INSERT INTO {table} VALUES ({key})" for key in values))

    run(1, 2, 3).run("COMMIT")
    for values in (2,), (4, 3), (1, 2, 3, 4):
        run(*values).run("COMMIT")
    job.run(f"INSERT INTO {table} SETTINGS implicit_transaction = 1 VALUES (1)")
    assert keys(engine, table) == [1, 2, 3, 4]
    engine.query(removal.format(table))
    for values in (1, 2, 3), (2, 4):
        run(*values).run("COMMIT")
        assert keys(engine, table) == [1, 2, 3, 4]


@pytest.mark.both_pairs
def test_one_equal_insert_at_another_replica(engine, node):  # noqa: F811
    client, replicas = Client(node.url, headers=TWIN), TwoReplicas(engine)
    january, february, march = (b"2024-0%d-01\t%d\n" % (month, month) for month in (1, 2, 3))
    replicas.fetch()
    client.commit(stage(client, unnamed(), replicas.here, january, february)).ok()
    engine.query(f"SYSTEM SYNC REPLICA {replicas.there}")
    client.commit(stage(client, unnamed(), replicas.there, march, february)).ok()
    assert keys(engine, replicas.there) == [1, 2, 3]
    engine.query(f"ALTER TABLE {replicas.there} DROP PARTITION 202402")
    client.commit(stage(client, unnamed(), replicas.there, march, february)).ok()
    assert keys(engine, replicas.there) == [1, 2, 3]


@pytest.mark.both_pairs
def test_after_a_delete_each_insert_is_compared_by_itself(engine, node):  # noqa: F811
    client, table = Client(node.url, headers=TWIN), engine.make("t", "k UInt32", REPLICATED)
    client.commit(stage(client, unnamed(), table, b"1\n", b"2\n3\n")).ok()
    engine.query(f"DELETE FROM {table} WHERE k = 1")
    both = stage(client, unnamed(), table, b"1\n", b"2\n3\n")
    assert [one["write_id"] for one in client.commit(both).ok()["repeats"]["writes"]] == ["1"]
    assert keys(engine, table) == [1, 2, 3]


@pytest.mark.slow
@pytest.mark.both_pairs
def test_a_day_that_was_dropped_from_the_table_and_its_sums(engine, node):  # noqa: F811
    by_day = f"{REPLICATED} PARTITION BY k"
    table = engine.make("t", "k UInt32", by_day)
    sums = engine.make("sums", "k UInt32, n UInt32", by_day.replace("Merge", "SummingMerge"))
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('view')} TO {sums} AS SELECT k, 1 AS n FROM {table}")
    job, inserts = Job(node, "http", engine.database), [f"INSERT INTO {table} VALUES ({key})" for key in (1, 2)]
    job.run("BEGIN", *inserts, "COMMIT", "BEGIN", inserts[1], "COMMIT")
    assert (keys(engine, table), keys(engine, sums)) == ([1, 2], [1, 2])
    for one in table, sums:
        engine.query(f"ALTER TABLE {one} DROP PARTITION 2")
    job.run("BEGIN", inserts[1], "COMMIT")
    assert (keys(engine, table), keys(engine, sums)) == ([1, 2], [1, 2])


@pytest.mark.slow
@pytest.mark.both_pairs
def test_a_day_that_was_dropped_after_a_compact_job(engine, node):  # noqa: F811
    table = engine.make("t", "k UInt32", f"{REPLICATED} PARTITION BY intDiv(k, 10)")
    job = Job(node, "http", engine.database)

    def run(*values):
        inserts = (f"INSERT INTO {table} (k) VALUES ({key})" for key in values)
        return job.run("BEGIN TRANSACTION SETTINGS chxa_compact = 1", *inserts)

    run(10, 11, 20, 21).run("COMMIT")
    engine.query(f"ALTER TABLE {table} DROP PARTITION 2")
    for values in (10,), (11,), (10, 20, 21), (20, 21), (20,):
        run(*values).run("COMMIT")
    assert keys(engine, table) == [10, 11, 20, 21]


@pytest.mark.slow
@pytest.mark.both_pairs
def test_a_job_with_more_claims_than_fit_into_one_change(engine, node):  # noqa: F811
    client, table = Client(node.url, headers=TWIN), engine.make("t", "k UInt32", REPLICATED)
    old, new = ([b"%d\n" % key for key in range(first, first + 130)] for first in (0, 200))
    client.commit(stage(client, unnamed(), table, *old)).ok()
    assert len(Client(node.url).list(prefix="part:", limit=1000).ok()["transactions"]) == len(old)
    for batches in *([one] for one in old[::13]), [*new, old[-1]]:
        assert client.commit(stage(client, unnamed(), table, *batches)).ok()["repeats"]["count"] == 1
    assert keys(engine, table) == [*range(130), *range(200, 330)]
    engine.query(f"TRUNCATE TABLE {table}")
    client.commit(stage(client, unnamed(), table, *new, *old)).ok()
    assert keys(engine, table) == [*range(130), *range(200, 330)]


@pytest.mark.both_pairs
@pytest.mark.versions(since="24.8")
def test_a_new_insert_reads_few_znodes(engine, node):  # noqa: F811
    """Neither the table's other ids, nor the rest of ZooKeeper."""
    table, job = engine.make("t", "k UInt32", f"{REPLICATED} PARTITION BY k"), Job(node, "http", engine.database)
    job.run("BEGIN", f"INSERT INTO {table} VALUES (1000)", "COMMIT")
    rows = b"".join(b"%d\n" % key for key in range(100))
    engine.query(f"INSERT INTO {table} FORMAT TSV", rows, settings={"async_insert": 0})
    engine.query(f"SYSTEM SYNC REPLICA {table}")
    reads = "SELECT value FROM system.events WHERE event = 'ZooKeeperGet'"
    before = int(engine.value(reads))
    job.run("BEGIN", f"INSERT INTO {table} VALUES (1001)", "COMMIT")
    assert int(engine.value(reads)) - before < 100
    assert engine.count(table) == 102


@pytest.mark.slow
@pytest.mark.both_pairs
def test_an_insert_with_one_equal_partition(engine, node):  # noqa: F811
    """As when a job runs again after its source has got another day. Only older servers drop the first day."""
    definition = f"{REPLICATED} PARTITION BY k"
    direct = engine.make("direct", "k UInt32", definition)
    pairs = [("(1), (2)", "(2), (3)"), ("(4)", "(4), (5)"), ("(6), (7)", "(7)")]
    for rows in pairs[0]:
        engine.query(f"INSERT INTO {direct} VALUES {rows}", settings={"async_insert": 0})
    job = Job(node, "http", engine.database)
    for first, second in pairs:
        within, between = (f"INSERT INTO {engine.make(new_name(), 'k UInt32', definition)} VALUES" for _ in range(2))
        job.run("BEGIN", f"{between} {first}", "COMMIT", "BEGIN", f"{within} {first}")
        if engine.count(direct) == 4:
            job.run(f"{within} {second}", f"{between} {second}", "COMMIT")
            continue
        job.fails(f"{within} {second}", REPEAT)
        job.run("ROLLBACK", "BEGIN", f"{between} {second}").fails("COMMIT", REPEAT, "only some rows")
        job.fails(f"{between} {second}", REPEAT, implicit_transaction=1)


@pytest.mark.slow
@pytest.mark.both_pairs
@pytest.mark.parametrize("removal", ["ALTER TABLE {} DROP PARTITION 2", "DELETE FROM {} WHERE k = 2"])
def test_one_partition_of_an_insert_is_loaded_again(engine, node, removal):  # noqa: F811
    table, job = engine.make("t", "k UInt32", f"{REPLICATED} PARTITION BY k"), Job(node, "http", engine.database)
    job.run(*[f"INSERT INTO {table} VALUES (1), (2), (3)"] * 2, implicit_transaction=1)
    for rows in "(2)", "(2), (4)":
        engine.query(removal.format(table))
        job.run("BEGIN", f"INSERT INTO {table} VALUES {rows}", "COMMIT")
    assert keys(engine, table) == [1, 2, 3, 4]


RETRIED = ["(k) VALUES (1)", "(k) FORMAT TSV\n1", "(k) VALUES (abs(-1))", "(k) SELECT 1 AS k ORDER BY ALL",
           '(k, d) FORMAT JSONEachRow {"k": 1}', "VALUES (1, 2)"]


@pytest.mark.slow
@pytest.mark.sample(2)
@pytest.mark.both_pairs
@pytest.mark.parametrize("added", ["z UInt8", "z UInt64 DEFAULT rand64()", "z UInt64 MATERIALIZED rand64()"])
def test_a_retry_after_a_column_was_added(engine, node, added):  # noqa: F811
    """Newer servers compare only the columns that were sent."""
    columns = "k UInt32, d UInt32 DEFAULT abs(k)" if "DEFAULT" not in added else "k UInt32, d UInt32"
    for rest in RETRIED if "MATERIALIZED" in added else RETRIED[:-1]:
        counts = []
        for server, settings in (engine.server, {}), (node, {"implicit_transaction": 1}):
            table = engine.make(new_name(), columns, REPLICATED)
            job = Job(server, "http", engine.database, async_insert=0, **settings).run(f"INSERT INTO {table} {rest}")
            engine.query(f"ALTER TABLE {table} ADD COLUMN {added}")
            try:
                job.run(f"INSERT INTO {table} {rest}")
            except StatementError as error:
                assert REPEAT in str(error)
            counts.append(engine.count(table))
        assert counts[0] == counts[1], rest


@pytest.mark.versions(since="26.7")
def test_a_query_into_an_ephemeral_column_after_a_column_was_added(engine, node):  # noqa: F811
    table = engine.make("t", "e String EPHEMERAL, k UInt32 DEFAULT length(e)", REPLICATED)
    inbox = engine.make("inbox", "s String", "ENGINE = Memory")
    job = Job(node, "http", engine.database, implicit_transaction=1)
    insert = f"INSERT INTO {table} (e) SELECT s FROM {inbox} ORDER BY ALL"
    for text in "a", "bb":
        engine.query(f"TRUNCATE TABLE {inbox}")
        engine.query(f"INSERT INTO {inbox} VALUES ('{text}')")
        job.run(insert)
    engine.query(f"ALTER TABLE {table} ADD COLUMN z UInt8")
    job.run(insert)
    assert keys(engine, table) == [1, 2]


@pytest.mark.versions(since="26.7")
def test_a_retry_into_a_view_after_a_column_was_added(engine, node):  # noqa: F811
    for server, settings in (engine.server, {}), (node, {"implicit_transaction": 1}):
        source, table = (engine.make(new_name(), "k UInt32", one) for one in (PLAIN, REPLICATED))
        engine.query(f"CREATE MATERIALIZED VIEW {engine.table(new_name())} TO {table} AS SELECT k FROM {source}")
        insert = f"INSERT INTO {source} (k) VALUES (1)"
        job = Job(server, "http", engine.database, async_insert=0, **settings).run(insert)
        engine.query(f"ALTER TABLE {source} ADD COLUMN z UInt8")
        if settings:
            job.fails(insert, REPEAT)
        else:
            job.run(insert)
        assert keys(engine, table) == [1]


@pytest.mark.both_pairs
def test_the_same_query_with_other_values_after_a_column_was_added(engine, node):  # noqa: F811
    table = engine.make("t", "k UInt64", REPLICATED)
    inserts = [f"INSERT INTO {table} (k) {rest}" for rest in ("VALUES (rand64())", "SELECT rand64() ORDER BY ALL")]
    job = Job(node, "http", engine.database, implicit_transaction=1).run(*inserts)
    engine.query(f"ALTER TABLE {table} ADD COLUMN z UInt8")
    job.run(*inserts)
    assert engine.count(table) == 4


@pytest.mark.both_pairs
def test_a_query_into_a_null_table(engine, node):  # noqa: F811
    inbox = engine.make("inbox", "k UInt32", PLAIN)
    for server, settings in (engine.server, {}), (node, {"implicit_transaction": 1}):
        source, table = (engine.make(new_name(), "k UInt32", one) for one in ("ENGINE = Null", REPLICATED))
        engine.query(f"CREATE MATERIALIZED VIEW {engine.table(new_name())} TO {table} AS SELECT k FROM {source}")
        insert = f"INSERT INTO {source} SELECT k FROM {inbox} ORDER BY ALL"
        job = Job(server, "http", engine.database, deduplicate_blocks_in_dependent_materialized_views=1, **settings)
        for key in 1, 2:
            engine.query(f"TRUNCATE TABLE {inbox}")
            engine.query(f"INSERT INTO {inbox} VALUES ({key})")
            job.run(insert)
        job.run(insert)
        assert keys(engine, table) == [1, 2]


@pytest.mark.sample(2)
@pytest.mark.both_pairs
@pytest.mark.parametrize("rest", ["VALUES ({})", "FORMAT TSV\n{}", "SELECT k FROM {inbox} ORDER BY ALL"],
                         ids=["values", "tsv", "query"])
def test_a_null_table_whose_view_adds_the_time(engine, node, rest):  # noqa: F811
    """ClickHouse knows the view's rows by those of its source."""
    inbox = engine.make("inbox", "k UInt32", PLAIN)
    for server, settings in (engine.server, {}), (node, {"implicit_transaction": 1}):
        source = engine.make(new_name(), "k UInt32", "ENGINE = Null")
        table = engine.make(new_name(), "k UInt32, t DateTime64(6)", REPLICATED)
        view = f"TO {table} AS SELECT k, now64(6) AS t FROM {source}"
        engine.query(f"CREATE MATERIALIZED VIEW {engine.table(new_name())} {view}")
        job = Job(server, "http", engine.database, deduplicate_blocks_in_dependent_materialized_views=1,
                  async_insert=0, **settings)
        for key in 1, 2:
            engine.query(f"TRUNCATE TABLE {inbox}")
            engine.query(f"INSERT INTO {inbox} VALUES ({key})")
            insert = f"INSERT INTO {source} {rest.format(key, inbox=inbox)}"
            job.run(insert)
        for retry in insert, insert.replace(source, f"{source} SETTINGS max_execution_time = 60"):
            job.run(retry)
        assert keys(engine, table) == [1, 2]
        engine.query(f"TRUNCATE TABLE {table}")
        job.run(insert)
        assert keys(engine, table) == [2]


@pytest.mark.both_pairs
def test_only_a_tables_own_parts_move_its_window(engine, node):  # noqa: F811
    narrow = f"{PLAIN} PARTITION BY k SETTINGS non_replicated_deduplication_window = 4"
    for between, stored in ("other", 1), ("same", 2):
        tables = {name: engine.make(new_name(), "k UInt32", narrow) for name in ("same", "other")}
        insert = f"INSERT INTO {tables['same']} VALUES (100)"
        many = f"INSERT INTO {tables[between]} VALUES (1), (2), (3), (4), (5)"
        Job(node, "http", engine.database).run("BEGIN", insert, many, insert, "COMMIT")
        assert keys(engine, tables["same"]).count(100) == stored


@pytest.mark.slow
@pytest.mark.versions(since="26.7")
def test_a_large_insert_whose_default_chooses_another_partition(engine, node):  # noqa: F811
    table = engine.make("t", "k UInt32, day UInt8 DEFAULT abs(0)", f"{REPLICATED} PARTITION BY day")
    client, body = Client(node.url, headers=TWIN), b"".join(b"%d\n" % key for key in range(2_300_000))
    for day in 1, 2:
        engine.query(f"ALTER TABLE {table} MODIFY COLUMN day DEFAULT abs({day})")
        client.commit(stage(client, unnamed(), f"{table} (k)", body)).ok()
    assert engine.count(table) == 4_600_000


def test_a_table_that_a_view_fills_too(engine, node):  # noqa: F811
    source, table = engine.make("source", "k UInt32", PLAIN), engine.make("t", "k UInt32", REPLICATED)
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('view')} TO {table} AS SELECT k FROM {source}")
    inserts = [f"INSERT INTO {one} VALUES ({key})" for key, one in enumerate((source, table, table))]
    job = Job(node, "http", engine.database, deduplicate_blocks_in_dependent_materialized_views=0)
    job.run("BEGIN", *inserts, "COMMIT", "BEGIN", *inserts, "COMMIT")
    assert keys(engine, table) == [0, 0, 1, 2]


@pytest.mark.slow
@pytest.mark.both_pairs
@pytest.mark.parametrize("columns", ["k UInt32", "k UInt32, t DateTime64(6) DEFAULT now64(6)"], ids=["sent", "now"])
def test_a_large_insert_that_has_grown(engine, node, columns):  # noqa: F811
    """ClickHouse compares each block of a million rows. Newer servers do so before they add defaults."""
    direct, staged = (engine.make(new_name(), columns, REPLICATED) for _ in range(2))
    first, second = (b"".join(b"%d\n" % key for key in range(rows)) for rows in (2_300_000, 2_300_001))
    client = Client(node.url, headers=TWIN)
    for body in first, second:
        engine.query(f"INSERT INTO {direct} (k) FORMAT TSV", body, settings={"async_insert": 0})
    client.commit(stage(client, unnamed(), f"{staged} (k)", first)).ok()
    grown = client.commit(stage(client, unnamed(), f"{staged} (k)", second))
    if "now64" in columns and engine.count(direct) == 4_600_001:
        grown.ok()
    else:
        assert engine.count(direct) < 4_000_000
        assert REPEAT in grown.fails("REPEATED").error["message"]


@pytest.mark.slow
@pytest.mark.both_pairs
def test_a_restart_between_an_insert_and_its_repeat(engine, node):  # noqa: F811
    table = engine.make("t", "k UInt32", REPLICATED)
    Client(node.url, headers=TWIN).begin("x").ok(201)
    for rows in [b"1\n"], [b"2\n", b"1\n"], [b"2\n", b"3\n"]:
        for body in rows:
            Client(node.url, headers=TWIN).write("x", f"INSERT INTO {table} FORMAT TSV", body, write_id=False).ok()
        node.kill()
        node.start()
    Client(node.url, headers=TWIN).commit("x").ok()
    assert keys(engine, table) == [1, 2, 3]


@pytest.mark.both_pairs
def test_a_restart_keeps_the_claims(engine, node):  # noqa: F811
    client, table = Client(node.url, headers=TWIN), engine.make("t", "k UInt32", REPLICATED)
    first, second = (stage(client, unnamed(), table, b"1\n") for _ in range(2))
    node.kill()
    node.start()
    client = Client(node.url, headers=TWIN)
    client.commit(first).ok()
    for xid in second, stage(client, unnamed(), table, b"1\n"):
        assert client.commit(xid).ok()["repeats"]["count"] == 1
    assert keys(engine, table) == [1]


@pytest.mark.both_pairs
@pytest.mark.parametrize("other", ["(k) VALUES (2), (1)", "VALUES (1, 0), (2, 0)"])
def test_rows_that_make_the_same_part_are_never_lost(engine, node, other):  # noqa: F811
    """Newer servers compare the rows as they were sent, and store these again."""
    inserts = [f"INSERT INTO {{}} {rest}" for rest in ("(k) VALUES (1), (2)", other)]
    direct, within, implicit = (engine.make(new_name(), "k UInt32, v UInt32", REPLICATED) for _ in range(3))
    Job(engine.server, "http", engine.database, async_insert=0).run(*(one.format(direct) for one in inserts))
    job = Job(node, "http", engine.database, async_insert=0)
    ways = (within, ["BEGIN"], ["COMMIT"], {}), (implicit, [], [], {"implicit_transaction": 1})
    for table, begin, end, settings in ways:
        first, second = (one.format(table) for one in inserts)
        job.run(*begin).run(first, first, **settings)
        job.run(second, **settings)
        job.run(*end)
        assert keys(engine, table) == keys(engine, direct)


def twice(engine, node, columns, definition, *inserts):  # noqa: F811
    """Sends two (rest of an INSERT, settings) directly, in one transaction, and in implicit ones.

    Returns the three numbers of rows. A refused INSERT is sent again, as its error says."""
    counts = []
    for server, begin, more in (engine.server, [], {}), (node, ["BEGIN"], {}), (node, [], {"implicit_transaction": 1}):
        table = engine.make(new_name(), columns, definition)
        job = Job(server, "http", engine.database, async_insert=0).run(*begin)
        for rest, settings in inserts:
            try:
                job.run(f"INSERT INTO {table} {rest}", **settings, **more)
            except StatementError as error:
                if REPEAT not in str(error):
                    raise
                if begin:  # the error has aborted the transaction
                    job.run("ROLLBACK", "BEGIN").run(f"INSERT INTO {table} {inserts[0][0]}", **inserts[0][1])
                job.run(f"INSERT INTO {table} {rest}", **settings, **more, **way_out(engine))
        job.run(*["COMMIT"] * len(begin))
        counts.append(engine.count(table))
    return counts


@pytest.mark.both_pairs
@pytest.mark.parametrize("rest", ["(k) VALUES (1)", "(k) FORMAT TSV\n1"], ids=["values", "tsv"])
def test_a_default_that_chooses_another_partition(engine, node, rest):  # noqa: F811
    """As with the same heartbeat on the next day. ClickHouse compares rows only within a partition."""
    columns, definition = "k UInt32, r UInt64 DEFAULT rand64()", f"{REPLICATED} PARTITION BY r"
    assert twice(engine, node, columns, definition, (rest, {}), (rest, {})) == [2, 2, 2]


@pytest.mark.slow
@pytest.mark.both_pairs
def test_equal_text_that_is_read_in_another_way(engine, node):  # noqa: F811
    zones = [{"session_timezone": zone} for zone in ("UTC", "Asia/Tokyo")]
    for columns, inserts in [
        ("k DateTime, r UInt64 DEFAULT rand64()", [("(k) VALUES ('2020-01-01 00:00:00')", zone) for zone in zones]),
        ("k UInt8", [("VALUES ({a:UInt8}), ({b:UInt8})", {"param_a": a, "param_b": 3 - a}) for a in (1, 2)]),
        ("k UInt8, v UInt8", [(f'{listed} FORMAT JSONEachRow {{"k": 1}}', {}) for listed in ("(k)", "")]),
    ]:
        counts = twice(engine, node, columns, REPLICATED, *inserts)
        assert counts == [counts[0]] * 3, inserts


@pytest.mark.versions(since="26.7")
def test_a_delete_does_not_hide_rows_with_a_default(engine, node):  # noqa: F811
    table = engine.make("t", "k UInt32, r UInt64 DEFAULT rand64()", REPLICATED)
    job = Job(node, "http", engine.database, implicit_transaction=1)
    insert = f"INSERT INTO {table} (k) VALUES (1), (2)"
    job.run(f"INSERT INTO {table} (k) VALUES (9)", insert)
    engine.query(f"OPTIMIZE TABLE {table} FINAL")
    engine.query(f"DELETE FROM {table} WHERE k = 9")
    job.run(insert)
    assert keys(engine, table) == [1, 2]
    engine.query(f"DELETE FROM {table} WHERE k = 1")
    job.fails(insert, REPEAT)
    engine.query(f"DELETE FROM {table} WHERE k = 2")
    job.run(insert)
    assert keys(engine, table) == [1, 2]


@pytest.mark.slow
@pytest.mark.both_pairs
@pytest.mark.parametrize("rows", ["(k) FORMAT TSV\n1\n2\n", "SELECT number + 1, rand64() FROM numbers(2)"],
                         ids=["default", "query"])
def test_a_delete_does_not_hide_other_values_with_the_same_token(engine, node, rows):  # noqa: F811
    table = engine.make("t", "k UInt32, r UInt64 DEFAULT rand64()", REPLICATED)
    engine.query(f"INSERT INTO {table} (k) VALUES (9)")
    job = Job(node, "http", engine.database, insert_deduplication_token="batch 1")
    insert = f"INSERT INTO {table} {rows}"
    job.run("BEGIN", insert, "COMMIT")
    engine.query(f"OPTIMIZE TABLE {table} FINAL")
    engine.query(f"DELETE FROM {table} WHERE k = 9")
    job.run("BEGIN", insert, "COMMIT")
    assert keys(engine, table) == [1, 2]
    engine.query(f"TRUNCATE TABLE {table}")
    job.run("BEGIN", insert, "COMMIT")
    assert keys(engine, table) == [1, 2]


@pytest.mark.both_pairs
def test_a_second_run_with_the_same_token_and_other_rows(engine, node):  # noqa: F811
    """ClickHouse compares a token within a partition."""
    table = engine.make("t", "k UInt32", f"{REPLICATED} PARTITION BY intDiv(k, 10)")
    job, insert = Job(node, "http", engine.database, insert_deduplication_token="a"), f"INSERT INTO {table} VALUES"
    job.run("BEGIN", f"{insert} (1)", f"{insert} (2)", "COMMIT")
    job.run("BEGIN", f"{insert} (3), (10)").fails("COMMIT", REPEAT, "insert_deduplication_token")
    engine.query(f"DELETE FROM {table} WHERE k = 1")
    job.run("BEGIN", f"{insert} (3)").fails("COMMIT", REPEAT)
    job.run("BEGIN").run(f"{insert} (3)", insert_deduplication_token="b").run("COMMIT")
    job.run("BEGIN", f"{insert} (10)", "COMMIT")
    job.run("BEGIN", f"{insert} (4)").fails("COMMIT", REPEAT)
    assert keys(engine, table) == [2, 3, 10]
    engine.query(f"TRUNCATE TABLE {table}")
    job.run("BEGIN", f"{insert} (11)", "COMMIT")
    assert keys(engine, table) == [11]


def test_a_table_that_does_not_deduplicate_gets_no_claims(engine, node):  # noqa: F811
    insert = f"INSERT INTO {engine.make('t', 'k UInt32', PLAIN)} VALUES (1)"
    Job(node, "http", engine.database).run(*["BEGIN", insert, insert, "COMMIT"] * 2)
    assert not Client(node.url).list(prefix="part:").ok()["transactions"]


@pytest.mark.slow
@pytest.mark.both_pairs
def test_a_late_retry_replaces_no_newer_row(engine, node):  # noqa: F811
    job, definition = Job(node, "http", engine.database, async_insert=0), REPLICATED.replace("Merge", "ReplacingMerge")
    tables = [engine.make(new_name(), "k UInt32, s String", definition) for _ in range(4)]
    direct, within, between, implicit = tables

    def inserts(table):
        return [f"INSERT INTO {table} VALUES (1, '{state}')" for state in ("old", "new", "old")]

    Job(engine.server, "http", engine.database, async_insert=0).run(*inserts(direct))
    job.run("BEGIN", *inserts(within), "COMMIT")
    for insert in inserts(between):
        job.run("BEGIN", insert, "COMMIT")
    job.run(*inserts(implicit), implicit_transaction=1)
    assert [engine.value(f"SELECT s FROM {table} FINAL") for table in tables] == ["new"] * 4
