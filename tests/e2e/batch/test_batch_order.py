# SPDX-License-Identifier: Apache-2.0
"""Writes that chxad or a client joins into one INSERT keep their order, although it has several blocks.

Since 26.8, ClickHouse writes those blocks side by side, so a small last one overtakes the first.
"""

import itertools

import pytest

import versions
from callers import user
from native_clients import driver, port_of
from sql_session import Session
from tool import Tool

PROFILES = "<fixed><constraints><max_insert_threads><const/></max_insert_threads></constraints></fixed>"
PROFILES += "<four><max_insert_threads>4</max_insert_threads></four>"
PROFILES += "<many><max_insert_threads>4</max_insert_threads><profile>fixed</profile></many>"
GRANTS = ["SELECT, INSERT ON *.*"]
USERS = user("free", GRANTS) + user("fixed", GRANTS).replace("profile>default", "profile>fixed")
USERS += user("four", GRANTS).replace("profile>default", "profile>four")
USERS += user("many", GRANTS).replace("profile>default", "profile>many")
N_UPDATES = 1000
ONE, REFUSED = "max_insert_threads = 1", 452
COMPUTED = "((SELECT 0), 1)"

parallel = pytest.mark.versions(since="26.8")


@pytest.fixture
def shards(start_shards):
    """All rows of t go to the second shard."""
    shards = start_shards(users=USERS, profiles=PROFILES, batch_idle_ms=20_000, batch_age_ms=60_000)
    shards.make("t", "k UInt64, v UInt8", key="k * 2 + 1", engine="ReplicatedReplacingMergeTree")
    return shards


@pytest.fixture(scope="module")
def bodies():
    """New rows for a little more than one block, and then updates of early ones."""
    new = ["".join(f"{k},1\n" for k in range(first, 1_300_000, 13)) for first in range(13)]
    return [*new, "".join(f"{13 * k + 1},2\n" for k in range(N_UPDATES))]


def assert_updated(shards):
    assert shards.engines[0].value(f"SELECT countIf(v = 2) FROM {shards.table('t')} FINAL") == str(N_UPDATES)


@pytest.mark.slow
@pytest.mark.sample(2)
@parallel
@pytest.mark.parametrize(
    ("name", "login", "clause"),
    [
        ("t_local", "free", ""),
        ("t_local", "fixed", ""),
        ("t", "free", ""),
        ("t_local", "free", "SETTINGS max_insert_threads = 2"),
    ],
)
def test_a_batch(shards, bodies, name, login, clause):
    session = Session(shards.nodes[0], user=login)
    session.run("BEGIN TRANSACTION SETTINGS chxa_batch = 1")
    for body in bodies:
        reply = session.send(body, query=f"INSERT INTO {shards.table(name)} {clause} FORMAT CSV").ok()
    assert (reply.headers.get("X-Chxa-Batched") == "true") == (not clause), reply
    session.run("COMMIT")
    assert_updated(shards)


@pytest.mark.slow
@pytest.mark.sample(1)
@parallel
@pytest.mark.parametrize("name", ["t_local", "t"])
def test_a_body_that_a_client_has_joined(shards, bodies, name):
    session = Session(shards.nodes[0], user="fixed").begin()
    session.send("".join(bodies), query=f"INSERT INTO {shards.table(name)} FORMAT CSV").ok()
    session.run("COMMIT")
    assert_updated(shards)


@pytest.mark.slow
@pytest.mark.sample(1)
@parallel
@pytest.mark.parametrize("name", ["t_local", "t"])
def test_values_that_run_with_the_users_login(shards, bodies, name):
    rows = "".join(bodies).strip().replace("\n", "),(")
    session = Session(shards.nodes[0], user="free").begin()
    session.run(f"INSERT INTO {shards.table(name)} VALUES {COMPUTED}, ({rows})", "COMMIT")
    assert_updated(shards)


@parallel
def test_a_constraint_does_not_fail_such_values(shards):
    session = Session(shards.nodes[0], user="fixed").begin()
    session.run(f"INSERT INTO {shards.table('t_local')} VALUES {COMPUTED}", "COMMIT")
    assert shards.counts("t_local") == [1, 0]


def native_port(shards):
    node = shards.nodes[0]
    node.stop()
    node.options.update(native_listen="127.0.0.1:0", clickhouse_native=shards.servers[0].address)
    return port_of(node.start())


def add_view(shards):
    view, table = shards.table("v"), shards.table("t_local")
    shards.servers[0].query(f"CREATE MATERIALIZED VIEW {view} ENGINE = MergeTree ORDER BY k AS SELECT k FROM {table}")


@pytest.mark.slow
@pytest.mark.sample(1)
@parallel
@pytest.mark.parametrize("login", ["free", "default"])
def test_native_blocks_for_a_table_with_a_view(shards, login):
    """Because of the view, a direct INSERT has one thread."""
    add_view(shards)
    native, n = driver(native_port(shards), shards.engines[0], user=login), 1_100_000
    columns = [[*range(n, 0, -1), *range(n, n - N_UPDATES, -1)], [1] * n + [2] * N_UPDATES]
    native.execute("BEGIN TRANSACTION")
    native.execute("INSERT INTO t_local VALUES", columns, columnar=True)
    native.execute("COMMIT")
    assert_updated(shards)


@pytest.mark.usefixtures("only_26")
def test_a_query_has_one_thread_where_a_view_would_leave_it_one(shards):
    table = shards.table("t_local")
    native = driver(native_port(shards), shards.engines[0], user="four")
    ports = Session(shards.nodes[0], user="four").run, native.execute
    for key, run in enumerate(ports * 2):
        if key == len(ports):
            add_view(shards)
        for sql in "BEGIN TRANSACTION", f"INSERT INTO {table} SELECT {key}, getSetting('max_insert_threads')", "COMMIT":
            run(sql)
    assert shards.engines[0].rows(f"SELECT v FROM {table} ORDER BY k") == [["4"], ["4"], ["1"], ["1"]]


@pytest.mark.slow
@pytest.mark.versions(since="25.8")
@pytest.mark.usefixtures("only_26")
def test_a_view_overrides_the_threads_that_a_request_asks_for(shards):
    versions.skip_unless_ports(shards.servers[0].version)
    add_view(shards)
    table, clause = shards.table("t_local"), "SETTINGS max_insert_threads = 4"
    native = driver(native_port(shards), shards.engines[0], user="free", settings={"max_insert_threads": 3})
    ports = Session(shards.nodes[0], user="free", max_insert_threads=3).run, native.execute
    places = ("", ""), (clause, ""), ("", clause), (f"{clause}, max_threads = 2", f"{clause}, max_block_size = 9")
    for key, (run, (before, after)) in enumerate(itertools.product(ports, places)):
        run("BEGIN TRANSACTION")
        run(f"INSERT INTO {table} {before} SELECT {key}, getSetting('max_insert_threads') {after}")
        run("COMMIT")
    assert shards.engines[0].rows(f"SELECT v FROM {table} ORDER BY k") == [["1"]] * 8


@pytest.mark.usefixtures("only_26")
def test_a_query_whose_user_may_not_have_one_thread(shards):
    """With a view behind a view, chxad inserts the query's rows a second time."""
    for source, target in ("t_local", "a"), ("a", "b"):
        source, view, target = map(shards.table, (source, f"to_{target}", target))
        shards.servers[0].query(f"CREATE TABLE {target} (k UInt64) ENGINE = MergeTree ORDER BY k")
        shards.servers[0].query(f"CREATE MATERIALIZED VIEW {view} TO {target} AS SELECT k FROM {source}")
    table, session = shards.table("t_local"), Session(shards.nodes[0], user="many").begin()
    session.fails(f"INSERT INTO {table} SELECT number, 1 FROM numbers(2200000)", ONE, number=REFUSED)
    session.run("ROLLBACK")
    session.begin().run(f"INSERT INTO {table} SELECT number, 2 FROM numbers({N_UPDATES})", "COMMIT")
    assert shards.engines[0].value(f"SELECT count() FROM {table}") == str(N_UPDATES)


@parallel
def test_an_account_that_may_not_have_one_thread(start_shards):
    users = user("staging", ["ALL ON *.*"]).replace("profile>default", "profile>fixed")
    shards = start_shards(1, users=users, profiles=PROFILES, clickhouse_user="staging")
    engine, session = shards.engines[0], Session(shards.nodes[0], user="staging").begin()
    plain, latest = (
        engine.make(f"t{kind}", "k UInt8", f"ENGINE = {kind}MergeTree ORDER BY k") for kind in ("", "Replacing")
    )
    session.run(f"INSERT INTO {plain} VALUES (1)", "COMMIT")
    session.begin().fails(f"INSERT INTO {latest} VALUES (1)", f"forbids chxad's account {ONE}", number=REFUSED)
    assert (engine.count(plain), engine.count(latest)) == (1, 0)


@pytest.mark.slow
@parallel
def test_a_load_that_is_converted(shards, bodies):
    tool, table = Tool(shards.nodes[0].url), f"{shards.database}.t_local"
    tool("load", "-t", table, "--format", "CSV", "--txn", "x", "--prepare-only", input="".join(bodies).encode())
    shards.engines[0].query(f"ALTER TABLE {table} MODIFY COLUMN v UInt16")
    assert shards.client.commit("x").ok()["converted_to"]
    assert_updated(shards)


@pytest.mark.usefixtures("only_26")
@pytest.mark.parametrize(("family", "threads"), [("Replacing", "1"), ("", "4")])
def test_one_thread_only_where_the_order_matters(engine, node, family, threads):
    columns = "k UInt8, threads UInt8 MATERIALIZED getSetting('max_insert_threads')"
    table = engine.make("t", columns, f"ENGINE = {family}MergeTree ORDER BY k")
    Session(node, max_insert_threads=4).begin().run(f"INSERT INTO {table} VALUES (1)", "COMMIT")
    assert engine.value(f"SELECT threads FROM {table}") == threads
