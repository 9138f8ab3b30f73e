# SPDX-License-Identifier: Apache-2.0
"""Jobs of several statements: each stores what it stores without chxa, or fails and names a way that works."""

import pytest

from clickhouse_http import ask
from inbox_users import engine  # noqa: F401
from jobs import REQUIRED, Job
from native_clients import port_of, run_script, start_native  # noqa: F401
from rest import Client
from sql_session import Session

COLUMNS = "day UInt8, id UInt32"
PLAIN = "ENGINE = MergeTree ORDER BY id"
TEMPORARY = f"CREATE TEMPORARY TABLE tmp ({COLUMNS})"
STAGE = "INSERT INTO stage VALUES (1, 5), (1, 6)"
WAYS_OUT = ("commit first", "chxa_committed_reads")
OLD = [1, 2, 3]
TWIN = {"X-ClickHouse-User": "twin"}

ports = pytest.mark.parametrize("port", ["http", "native"])


class Shop:
    """`orders` is replicated, and has one row on each of three days. `stage` is empty."""

    def __init__(self, engine, node):
        self.engine, self.node = engine, node
        self.client = Client(node.url, headers=TWIN)
        path = f"'/jobs/{engine.database}', 'r1'"
        engine.make("orders", COLUMNS, f"ENGINE = ReplicatedMergeTree({path}) PARTITION BY day ORDER BY id")
        engine.make("stage", COLUMNS, PLAIN)
        self.admin("INSERT INTO orders VALUES (1, 1), (2, 2), (3, 3)")

    def admin(self, statement):
        return self.engine.query(statement, settings={"database": self.engine.database})

    def job(self, port="http", **settings):
        return Job(self.node, port, self.engine.database, **settings)

    def ids(self, table="orders"):
        return [int(word) for word in self.admin(f"SELECT id FROM {table} ORDER BY id").split()]


@pytest.fixture
def shop(engine, start_native):
    return Shop(engine, start_native())


# ---- reads of the transaction's own rows ----


@pytest.mark.slow
@ports
def test_a_job_that_would_empty_its_table_fails(shop, port):
    shop.admin("CREATE VIEW shown AS SELECT * FROM stage")
    job, load = shop.job(port), "INSERT INTO orders SELECT * FROM {}"
    for removal in "DELETE FROM orders WHERE id < 9", "TRUNCATE orders":
        job.run("BEGIN", STAGE, removal).fails(load.format("shown"), "would miss", "Name the table itself", *WAYS_OUT)
    assert (shop.ids(), shop.ids("stage")) == (OLD, [])
    job.run("BEGIN", STAGE, "TRUNCATE orders", load.format("stage"), "COMMIT")
    assert shop.ids() == shop.ids("stage") == [5, 6]


READS = (
    "SELECT * FROM outer_view",
    "SELECT * FROM of_day(day = 1)",
    "SELECT * FROM merged",
    "SELECT * FROM merge(currentDatabase(), '^stag')",
    "SELECT 1, 1 WHERE (1, 5) IN stage",
    "SELECT 1, 1 WHERE (1, 5) IN ((stage))",
    "SELECT 1, 1 WHERE notIn((1, 5), stage)",
    "SETTINGS chxa_delete = 'id IN (SELECT id FROM outer_view)' VALUES (1, 1)",
)
SEEN = (
    "SELECT 1, 15 + max(id) FROM stage",
    "SELECT 1, 16 + max(id) FROM {db}.`stage`",
    "SELECT 1, 17 + max(id) FROM {{name:Identifier}}",
    "SELECT 1, 18 + max(id) FROM fed",
    "SELECT 1, 19 + max(id) FROM numbers(1) AS a, stage AS b",
    "SELECT 1, 20 + max(id) FROM numbers(1) AS a JOIN numbers(1) AS b USING (number), stage AS c",
    "WITH stage AS (SELECT * FROM stage) SELECT 1, 21 + max(id) FROM stage",
    "VALUES (1, (SELECT 22 + max(id) FROM stage))",
)
LOOK_ALIKES = (
    "SELECT day, 13 FROM orders AS stage WHERE stage.id = 1",
    "SELECT 1, stage FROM (SELECT 10 AS stage) ORDER BY 1, stage",
    "WITH stage AS (SELECT 1, 11) SELECT * FROM stage",
    "SELECT 1, 2 + length('FROM stage') -- FROM stage",
    "SELECT 1, 14 + count() FROM stage SETTINGS chxa_committed_reads = 1",
)


@pytest.mark.slow
@pytest.mark.parametrize("batch", [False, True])
def test_each_kind_of_read_sees_the_rows_or_is_refused(shop, batch):
    database = shop.engine.database
    for statement in (
        "VIEW inner_view AS SELECT * FROM stage",
        "VIEW outer_view AS SELECT * FROM inner_view",
        "VIEW of_day AS SELECT * FROM stage WHERE day = {day:UInt8}",
        f"TABLE merged ({COLUMNS}) ENGINE = Merge(currentDatabase(), '^stage$')",
        f"MATERIALIZED VIEW fed {PLAIN} AS SELECT * FROM stage",
    ):
        shop.admin(f"CREATE {statement}")
    shop.client.begin("x", batch=batch).ok(201)
    job = shop.job()
    job.run(STAGE, chxa_txn="x")
    for read in READS:
        job.fails(f"INSERT INTO orders {read.format(db=database)}", *WAYS_OUT, chxa_txn="x")
    job.run(*(f"INSERT INTO orders {read.format(db=database)}" for read in SEEN), chxa_txn="x", param_name="stage")
    job.run(*(f"INSERT INTO orders {read}" for read in LOOK_ALIKES), chxa_txn="x")
    shop.client.commit("x").ok()
    assert shop.ids() == [*OLD, 10, 11, 12, 13, 14, *range(21, 29)]


@pytest.mark.slow
@pytest.mark.parametrize("engine_name", ["25.8"])
def test_reads_of_shards_and_retries_there(start_shards):
    shards = start_shards()
    stage, orders = (shards.make(name, "k UInt8", engine="ReplicatedMergeTree") for name in ("stage", "orders"))
    job = Job(shards.nodes[0], "http", shards.database, "default")
    start = ("BEGIN TRANSACTION 'x'", f"INSERT INTO {stage} VALUES (1), (2)")
    for source in "stage", "stage_local":
        job.run(*start).fails(f"INSERT INTO {orders} SELECT * FROM {source}", "chxa_committed_reads")
    job.run(*start, f"INSERT INTO {stage} SELECT * FROM {stage} WHERE k > 2 SETTINGS chxa_committed_reads = 1")
    job.run(*[f"INSERT INTO {orders} VALUES (1), (2)"] * 2, insert_deduplication_token="a").run("COMMIT")
    assert shards.counts("stage_local") == shards.counts("orders_local") == [1, 1]


# ---- temporary tables ----


@pytest.mark.sample(2)
@ports
@pytest.mark.parametrize("user", ["twin", "keeper"])
def test_a_job_stages_its_rows_in_a_temporary_table(engine, start_native, port, user):
    """`keeper` is then the node's own account."""
    account = {"clickhouse_user": user, "clickhouse_password_file": ""} if user == "keeper" else {}
    shop = Shop(engine, start_native(**account))
    job = shop.job(port, user=user, **REQUIRED)
    job.run(TEMPORARY).run("INSERT INTO tmp VALUES", rows=[(9, 9)]).run("TRUNCATE TABLE tmp")
    job.run("BEGIN", "DROP TABLE tmp", "DROP TEMPORARY TABLE IF EXISTS orders", TEMPORARY)
    job.run("INSERT INTO tmp VALUES", rows=[(1, 5)]).run("INSERT INTO tmp SELECT day, id + 4 FROM orders WHERE id = 2")
    job.run("DELETE FROM orders WHERE day IN (SELECT day FROM tmp)", "INSERT INTO orders SELECT * FROM tmp")
    assert shop.ids() == OLD
    job.run("COMMIT", "BEGIN", "INSERT INTO tmp VALUES (1, 7)", "ROLLBACK")
    job.run("BEGIN", "INSERT INTO stage SELECT * FROM tmp", "COMMIT").fails(STAGE, "nothing was inserted")
    assert (shop.ids(), shop.ids("stage")) == ([3, 5, 6], [5, 6, 7])


@pytest.mark.slow
@ports
def test_a_temporary_table_is_no_way_around_the_transaction(shop, port):
    for statement, words in {
        "INSERT INTO tmp SELECT * FROM merge('^stage$')": "would miss",
        "CREATE TEMPORARY TABLE other AS SELECT * FROM merge('^stage$')": "would miss",
        "ALTER TABLE tmp UPDATE day = 2 WHERE id IN (SELECT id FROM stage)": "would miss",
        "INSERT INTO tmp SELECT 1, throwIf(1)": "throwIf",
        "DROP TABLE orders": "could not undo",
        "DROP TABLE tmp, orders": "could not undo",
        "DROP TABLE tmp PARALLEL WITH DROP TABLE orders": "could not undo",
        "ALTER TEMPORARY TABLE orders DROP COLUMN day": "could not undo",
        "ALTER TABLE tmp MOVE PARTITION tuple() TO TABLE stage": "could not undo",
    }.items():
        job = shop.job(port, user="keeper").run("BEGIN", TEMPORARY, STAGE)
        with pytest.raises(Exception, match=words):
            job.run(statement)
        job.fails("COMMIT")
    assert (shop.ids(), shop.ids("stage")) == (OLD, [])


@pytest.mark.slow
@ports
def test_a_removal_beside_a_temporary_namesake_goes_where_it_goes_directly(shop, port):
    job = shop.job(port, user="keeper")
    job.run(f"CREATE TEMPORARY TABLE orders AS SELECT * FROM {shop.engine.table('orders')}")
    job.run("BEGIN", "DELETE FROM orders WHERE day = 1", "ROLLBACK")
    assert shop.ids() == OLD
    job.run("BEGIN", "DELETE FROM orders WHERE day = 1", "COMMIT")
    job.run("BEGIN", "ALTER TABLE orders DELETE WHERE day = 2", "INSERT INTO stage SELECT * FROM orders")
    job.run("TRUNCATE TABLE orders", "INSERT INTO stage SELECT * FROM orders", "COMMIT")
    job.run("BEGIN").fails("TRUNCATE TABLE orders ON CLUSTER c", "does not list the cluster")
    assert (shop.ids(), shop.ids("stage")) == ([2, 3], [1, 3])


@pytest.mark.slow
def test_a_script_of_clickhouse_client(shop, tmp_path):
    script = f"""BEGIN TRANSACTION; {TEMPORARY}; INSERT INTO tmp VALUES (1, 5), (2, 6);
        ALTER TABLE orders DELETE WHERE day IN (SELECT day FROM tmp); INSERT INTO orders SELECT * FROM tmp; COMMIT;
        INSERT INTO stage SETTINGS implicit_transaction = 1 VALUES (1, 8);
        INSERT INTO orders SELECT * FROM stage SETTINGS chxa_delete = 'id = 3';"""
    done = run_script(port_of(shop.node), shop.engine, tmp_path, script, "--user", "twin")
    assert (done.returncode, shop.ids()) == (0, [5, 6, 8]), done.stderr


# ---- ALTER ----


@pytest.mark.slow
@ports
def test_alter_delete_and_drop_partition(shop, port):
    job, drop = shop.job(port), "ALTER TABLE orders DROP PARTITION"
    shop.admin("CREATE MATERIALIZED VIEW copier TO stage AS SELECT * FROM orders")
    job.run("BEGIN", f"{drop} 1", "INSERT INTO orders VALUES (1, 5)", f"{drop} ID '2', DROP PARTITION '7'")
    assert shop.ids() == OLD
    job.run("INSERT INTO orders VALUES (7, 7)", "COMMIT")
    job.run("BEGIN", "ALTER TABLE orders DELETE WHERE id IN [3, 4] SETTINGS mutations_sync = 2", "COMMIT")
    job.run("BEGIN", "INSERT INTO orders VALUES (1, 8)").fails(f"{drop} 1", "the DROP PARTITION first")
    for wrong in "tuple()", "ID 'all'", "ID '1,7'", "257", "(1, 7)", "(SELECT 1)", "1, DROP COLUMN id", "":
        job.run("BEGIN").fails(f"{drop} {wrong}")
    job.run("BEGIN").fails("ALTER TABLE orders DELETE WHERE id = 5, DELETE WHERE 1", "one DELETE")
    assert (shop.ids(), shop.ids("stage")) == ([5, 7], [5, 7])


@pytest.mark.slow
def test_a_watermark_after_a_removal(shop):
    job, insert = shop.job(), "INSERT INTO orders SELECT 3 AS new, 9 WHERE new > (SELECT max(day) FROM orders)"
    job.run("BEGIN").fails("ALTER TABLE orders ON CLUSTER c DROP PARTITION 3", "does not list the cluster")
    job.run("BEGIN", "ALTER TABLE orders DROP PARTITION 3", insert, "COMMIT")
    assert shop.ids() == [1, 2, 9]


PARTITIONS = {
    "tuple()": "tuple()",
    "id": "ALL",
    "toYYYYMM(at)": "202612",
    "toDate(at)": "'2026-12-31'",
    "toMonday(at)": "{day:Date}",
    "toStartOfDay(at)": "'2026-12-31 00:00:00'",
    "name": "'it''s, 1'",
    "(name, toYear(at))": "('it''s, 1', 2026)",
    "id % 2": "tuple(1)",
}


@pytest.mark.slow
@pytest.mark.both_pairs
def test_drop_partition_drops_what_clickhouse_does(shop):
    job = shop.job(param_day="2026-12-28")
    columns = "id Int32, at DateTime, name LowCardinality(String)"
    rows = "(1, '2026-12-31 10:00:00', 'it''s, 1'), (2, '2027-01-04 10:00:00', 'b')"
    job.run("BEGIN")
    for number, (key, value) in enumerate(PARTITIONS.items()):
        shop.engine.make(f"t{number}", columns, f"{PLAIN} PARTITION BY {key}")
        shop.admin(f"INSERT INTO t{number} VALUES {rows}")
        job.run(f"ALTER TABLE t{number} DROP PARTITION {value}")
    job.run("COMMIT")
    assert [shop.ids(f"t{number}") for number in range(len(PARTITIONS))] == [[], []] + [[2]] * 7


@pytest.mark.slow
def test_several_drops_survive_a_kill(shop):
    table = shop.engine.table("orders")
    for xid, days in ("open", "12"), ("prepared", "34"):
        shop.client.begin(xid).ok(201)
        for day in days:
            shop.client.write(xid, f"ALTER TABLE {table} DROP PARTITION {day}", b"", day).ok()
    shop.client.write("prepared", f"INSERT INTO {table} VALUES (3, 5), (5, 6)", b"").ok()
    shop.client.prepare("prepared").ok()
    shop.node.kill()
    client = Client(shop.node.start().url, headers=TWIN)
    client.prepare("open", writes=["1"]).fails("INVALID_REQUEST")
    assert shop.ids() == OLD
    client.commit("open").ok()
    assert shop.ids() == [3]
    client.commit("prepared").ok()
    assert shop.ids() == [5, 6]


# ---- removals outside BEGIN … COMMIT ----

REMOVALS = ("DELETE FROM orders WHERE id = 1", "ALTER TABLE orders DROP PARTITION 2", "TRUNCATE TABLE orders")


@pytest.mark.slow
@ports
def test_no_row_is_removed_outside_the_transaction(shop, port):
    job = shop.job(port, user="keeper")
    client = Client(shop.node.url, headers={"X-ClickHouse-User": "keeper"})
    for number, removal in enumerate(REMOVALS):
        client.begin(f"x{number}").ok(201)
        job.run(removal, chxa_txn=f"x{number}").fails(removal, "send BEGIN first", **REQUIRED)
    for command in "DETACH PARTITION 1", "DROP PART '1_0_0_0'", "(DELETE WHERE 1)", "REPLACE PARTITION 1 FROM stage":
        job.fails(f"ALTER TABLE orders {command}", "could not undo", chxa_txn="x0")
    job.run("CREATE TABLE more AS stage", "ALTER TABLE more ADD COLUMN part UInt8", **REQUIRED)
    client.rollback("x2").ok()
    assert shop.ids() == OLD
    client.commit("x0").ok()
    job.run(*((REMOVALS[1],) if port == "http" else ("BEGIN", REMOVALS[1], "COMMIT")))
    assert shop.ids() == [3]


def test_a_driver_that_has_lost_its_transaction_removes_no_row(shop):
    job = shop.job("native").run("BEGIN")
    job.driver.disconnect()
    for removal in REMOVALS:
        job.fails(removal, "no row was removed", "send BEGIN first", "ClickHouse's own port")
    job.fails(REMOVALS[2], "send BEGIN first", chxa_overwrite="all")
    job.run(TEMPORARY, "INSERT INTO tmp SELECT 1, 1", "TRUNCATE TABLE tmp", "TRUNCATE TEMPORARY TABLE tmp")
    job.fails(REMOVALS[2], "send BEGIN first")
    assert shop.ids() == OLD
    job.run("BEGIN", REMOVALS[0], "COMMIT")
    Job(shop.engine.server, "http", shop.engine.database).run(REMOVALS[1])
    assert shop.ids() == [3]


UPDATES = (
    "ALTER TABLE stage UPDATE day = 9 WHERE 1 SETTINGS mutations_sync = 1",
    "ALTER TABLE {db}.stage ADD COLUMN more UInt8, UPDATE `day` = 9 WHERE 1",
    "UPDATE stage SET day = 9 WHERE 1",
    "CREATE TABLE other AS stage PARALLEL WITH TRUNCATE TABLE stage",
)
DDL = (
    f"CREATE OR REPLACE TABLE stage ({COLUMNS}) {PLAIN}",
    "DROP TABLE stage",
    "DROP TABLE {db}.stage",
    "EXCHANGE TABLES stage AND orders",
    "ALTER TABLE stage DROP COLUMN day",
)


@pytest.mark.slow
@ports
def test_a_request_that_names_a_transaction_obeys_its_rules(shop, port):
    job, named = shop.job(port, user="keeper"), {"chxa_txn": "x"}
    client = Client(shop.node.url, headers={"X-ClickHouse-User": "keeper"})
    shop.admin(STAGE)
    client.begin("x").ok(201)
    for statement, settings in *((each, named) for each in UPDATES + DDL), *((each, REQUIRED) for each in UPDATES):
        job.fails(statement.format(db=shop.engine.database), "could not undo", "without chxad's", **settings)
    assert job.select("SELECT sum(day) FROM stage", **named) == ["2"]
    job.run("SET max_threads = 1", "CREATE TABLE more AS stage", "CHECK TABLE stage", TEMPORARY, **named)
    job.run("ALTER TABLE tmp UPDATE day = 1 WHERE id = 1", "ALTER TABLE more ADD COLUMN `update` UInt8", **REQUIRED)
    job.run("DROP TABLE tmp", "INSERT INTO more SELECT 1, 7, 0", **named)
    client.commit("x").ok()
    job.run(UPDATES[0])
    assert (job.select("SELECT sum(day) FROM stage"), shop.ids("more")) == (["18"], [7])


def test_no_option_is_dropped_for_its_spelling(shop):
    job, insert = shop.job(), "INSERT INTO orders VALUES (1, 4)"
    job.fails(insert, "without param_", param_chxa_overwrite="all")
    job.run("BEGIN").fails(insert, "without param_", param_chxa_overwrite="all")
    shop.client.begin("x").ok(201)
    table = shop.engine.table("orders")
    shop.client.write("x", f"INSERT INTO {table} VALUES (1, 4)", param_chxa_overwrite="all").fails("INVALID_REQUEST")
    assert shop.ids() == OLD
    job.run(insert, chxa_overwrite="all")
    assert shop.ids() == [4]


# ---- retries ----


def test_a_retry_waits_for_the_rollback_of_a_closed_connection(shop):
    for _ in range(10):
        shop.job("native").run("BEGIN TRANSACTION 'x'", STAGE).close()
    shop.job("native").run("BEGIN TRANSACTION 'x'", STAGE, "COMMIT")
    assert shop.ids("stage") == [5, 6]


@pytest.mark.slow
def test_a_retry_is_audited_by_itself(shop):
    session, audited = shop.job(user="keeper").session, f"chxa_s_by_keeper.x__{shop.engine.database}__orders"
    for key, end in (4, "ROLLBACK"), (5, "COMMIT"):
        session.begin("x").run(f"INSERT INTO orders VALUES (1, {key})", "PREPARE TRANSACTION 'x'")
        assert int(session.run("SET chxa_audit = 'x'", f"SELECT id FROM {audited}").body) == key
        session.run(f"{end} PREPARED 'x'")
    assert shop.ids() == [*OLD, 5]


@ports
def test_a_failed_job_runs_again_under_its_id(shop, port):
    begin = "BEGIN TRANSACTION 'day'"
    shop.job(port).run(begin, "INSERT INTO orders VALUES (1, 4)").fails("INSERT INTO orders SELECT 1, throwIf(1)")
    shop.job(port, user="ann").fails(begin, "exists already")
    late = [shop.job(port) for _ in range(3)]
    for job in late:
        job.run(begin, "INSERT INTO orders VALUES (1, 5)")
        shop.client.rollback("day").ok()
    last = shop.job(port).run(begin, "INSERT INTO orders VALUES (1, 6)")
    late[0].fails(STAGE).fails(STAGE, "begun again", chxa_txn="day")
    late[1].fails("COMMIT").fails("ROLLBACK PREPARED 'day'").fails(begin, "chxa rollback")
    late[2].run("ROLLBACK").close()
    last.run("PREPARE TRANSACTION 'day'").fails(begin, "Prepared")
    last.run("COMMIT PREPARED 'day'").fails(begin, "Committed")
    assert (shop.ids(), shop.ids("stage")) == ([*OLD, 6], [])


@pytest.mark.sample(2)
@ports
@pytest.mark.parametrize("batch", [0, 1])
def test_a_token_with_the_same_rows_is_a_retry(shop, port, batch):
    job, token = shop.job(port), {"insert_deduplication_token": "a"}
    job.run("BEGIN").fails("INSERT INTO orders SETTINGS insert_deduplication_token = 'b' SELECT 6, 6", "'id'")
    job.run(f"BEGIN TRANSACTION 'x' SETTINGS chxa_batch = {batch}")
    for _ in range(2):
        job.run("INSERT INTO orders VALUES", "INSERT INTO stage VALUES", rows=[(4, 4)], **token)
        job.run("INSERT INTO orders VALUES", rows=[(5, 5)], **token)
        job.run("INSERT INTO orders SETTINGS insert_deduplication_token = 'b' VALUES", rows=[(6, 6)])
        job.run("INSERT INTO orders VALUES", rows=[(7, 7)])
    job.run("COMMIT")
    assert (shop.ids(), shop.ids("stage")) == ([*OLD, 4, 5, 6, 7, *[7] * batch], [4, 4])


@pytest.mark.slow
@ports
def test_a_job_that_relies_on_its_token_runs_once(shop, port):
    job, insert = shop.job(port, insert_deduplication_token="a"), "INSERT INTO orders VALUES"
    for begin, row in ("BEGIN", (4, 4)), ("BEGIN TRANSACTION SETTINGS chxa_batch = 1", (5, 5)):
        job.run(begin).run(insert, insert, rows=[row]).run("COMMIT")
        job.run(begin).run(insert, rows=[row]).run("COMMIT")
    for _ in range(2):  # a reload doubles nothing, and a table without a window drops nothing
        job.run("BEGIN", "DELETE FROM orders WHERE id = 4").run(insert, "INSERT INTO stage VALUES", rows=[(4, 4)])
        job.run("COMMIT")
    assert (shop.ids(), shop.ids("stage")) == ([*OLD, 4, 5], [4, 4])


@pytest.mark.slow
def test_a_token_of_an_implicit_transaction_on_the_native_port(shop):
    job = shop.job("native")

    def insert(table, token, key):
        settings = {"implicit_transaction": 1, "insert_deduplication_token": token}
        job.run(f"INSERT INTO {table} VALUES", rows=[(4, key)], **settings)

    for table in "orders", "stage":
        for token in "aab":
            insert(table, token, 4)
    insert("orders", "a", 5)
    assert (shop.ids(), shop.ids("stage")) == ([*OLD, 4, 4], [4, 4, 4])
    shop.admin("TRUNCATE TABLE orders")
    insert("orders", "a", 4)
    assert shop.ids() == [4]


# ---- one statement ----


@pytest.mark.slow
@ports
def test_one_insert_asks_for_its_transaction(shop, port):
    job = shop.job(port)
    failing = "INSERT INTO orders SELECT 1, throwIf(number = 3) FROM numbers(5) SETTINGS max_block_size = 1, "
    for setting in "chxa_delete = 'id = 1'", "chxa_overwrite = 'all'", "implicit_transaction = 1":
        job.fails(f"{failing} min_insert_block_size_rows = 1, {setting}", "throwIf")
        job.fails(f"INSERT INTO orders SELECT 1, 9 SETTINGS {setting}", "nothing was inserted", **REQUIRED)
    assert shop.ids() == OLD
    job.run(f"INSERT INTO orders SELECT 1, 4 {' ' * 40000} SETTINGS chxa_delete = 'id = 1'")
    job.run("INSERT INTO orders VALUES", rows=[(2, 5)], chxa_overwrite="2")
    job.run("INSERT INTO orders SETTINGS implicit_transaction = 1 VALUES", rows=[(2, 6)])
    job.run("INSERT INTO orders VALUES", rows=[(2, 7)], implicit_transaction=1)
    assert shop.ids() == [3, 4, 5, 6, 7]


def test_other_inserts_still_pass_and_limits_still_hold(engine, start_native):
    node, table = start_native(body_bytes_max=1000), engine.make("t", "k UInt8", "ENGINE = MergeTree ORDER BY k")
    assert "X-Chxa-Transaction" not in Session(node).run(f"INSERT INTO {table} SELECT 1 -- chxa_delete = '1'").headers
    assert ask(node.url, body=f"DESCRIBE {table}", implicit_transaction=1).ok().body.startswith(b"k")
    assert ask(node.url, body=f"TRUNCATE {table}", implicit_transaction=1, user="keeper").status >= 400
    reply = ask(node.url, body=f"INSERT INTO {table} SETTINGS chxa_overwrite = 'all' VALUES {'(1)' * 1000}")
    assert (reply.status, engine.count(table)) == (413, 1)


@pytest.mark.slow
@ports
def test_a_token_after_a_removal(shop, port):
    job, token = shop.job(port), {"insert_deduplication_token": "a"}
    for removal, key, left in (
        ("DELETE FROM stage WHERE 1", 4, [*OLD, 4]),
        ("DELETE FROM orders WHERE id > 1", 5, [1, 5]),
        ("TRUNCATE orders", 6, [6]),
    ):
        job.run("BEGIN", removal).run("INSERT INTO orders VALUES", rows=[(1, key)], **token).run("COMMIT")
        assert shop.ids() == left
