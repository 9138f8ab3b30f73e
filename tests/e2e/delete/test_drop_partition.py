# SPDX-License-Identifier: Apache-2.0
"""DROP PARTITION, TRUNCATE and ON CLUSTER do in a transaction what they do directly, to a twin of the table."""

import pytest

import servers
from callers import user
from clickhouse_http import ask
from days import COLUMNS, begin, held, insert, old, rows, slow_reader, waits
from rest import Client
from sharded_days import held_by, make
from sql_session import Session

BAD_ARGUMENTS, TOO_LARGE, PROHIBITED, ACCESS_DENIED = 36, 359, 392, 497
TABLE_LIMIT, PARTITION_LIMIT = "max_table_size_to_drop", "max_partition_size_to_drop"
SETTINGS = (
    "<distributed_ddl><path>/ddl-drops</path></distributed_ddl>"
    f"<{TABLE_LIMIT}>60000</{TABLE_LIMIT}><{PARTITION_LIMIT}>25000</{PARTITION_LIMIT}>"
)
PROFILES = (
    f"<careful><{TABLE_LIMIT}>1</{TABLE_LIMIT}></careful>"
    f"<bold><{TABLE_LIMIT}>0</{TABLE_LIMIT}><{PARTITION_LIMIT}>0</{PARTITION_LIMIT}></bold>"
    "<homely><allow_distributed_ddl>0</allow_distributed_ddl></homely>"
)


def loader(name, *grants, profile="default"):
    inbox = f"INSERT, ALTER DELETE ON chxa_s_by_{name}.*"
    works = ("SELECT, INSERT, ALTER DELETE, ALTER UPDATE, TRUNCATE ON db*.*", inbox)
    return user(name, (*works, *grants)).replace("<profile>default", f"<profile>{profile}")


ACCOUNT = [grant.removeprefix("GRANT ") for grant in servers.documented_grants()]
USERS = user("node", ACCOUNT).replace("<password/>", "<password>secret</password>")
USERS += loader("ann", "CLUSTER ON *.*") + loader("bob")
USERS += "".join(loader(name, "CLUSTER ON *.*", profile=name) for name in ("careful", "bold", "homely"))
EVERYWHERE = "{}_local ON CLUSTER 'all'"

pytestmark = pytest.mark.parametrize("engine_name", ["25.8"])


@pytest.fixture
def start(start_shards, home):
    def connect(url):
        return Client(url, headers={"X-ClickHouse-User": "ann"})

    (home / "password").write_text("secret")
    account = {"clickhouse_user": "node", "clickhouse_password_file": home / "password", "connect": connect}
    return lambda **options: start_shards(users=USERS, profiles=PROFILES, settings=SETTINGS, **account, **options)


@pytest.fixture
def shards(start):
    return start()


def twins(shards, **options):
    make(shards, "t", **options), make(shards, "direct", **options)


def run_both(shards, *statements, name="ann", **settings):
    """Returns the first exception of the twin, and that of the transaction. {} is the table's name."""
    login = {"user": name, "database": shards.database, **settings}
    # ON CLUSTER would send status 200 with the first server's success, and then break off at the second one's refusal.
    whole = {"distributed_foreground_insert": 1, "wait_end_of_query": 1}
    direct = (ask(shards.servers[0].url, body=one.replace("{}", "direct"), **whole, **login) for one in statements)
    session = Session(shards.nodes[0], **login).begin()
    staged = (session.send(one.replace("{}", "t")) for one in (*statements, "COMMIT"))
    failed = [next((reply for reply in replies if reply.status != 200), None) for replies in (direct, staged)]
    print(statements, failed)
    return [reply and reply.exception for reply in failed]


def assert_alike(shards, *statements, **more):
    assert run_both(shards, *statements, **more) == [None, None]
    assert held_by(shards, "t") == held_by(shards, "direct"), statements


def values(run, *days):
    return "VALUES " + ", ".join(f"({day}, {run}, {k})" for day in days for k in range(3))


@pytest.mark.sample(1)
@pytest.mark.parametrize("kind", ["MergeTree", "ReplicatedMergeTree"])
@pytest.mark.parametrize("named,filled", [("{}_local", "{}_local"), (EVERYWHERE, "{}")], ids=["here", "shards"])
def test_drops_add_up_and_other_rows_are_appended(shards, kind, named, filled):
    twins(shards, engine=kind)
    drop, into = f"ALTER TABLE {named} DROP PARTITION", f"INSERT INTO {filled}"
    assert_alike(shards, f"{drop} 1", f"{into} {values(1, 4)}")
    assert_alike(shards, f"{drop} 4", f"{into} {values(2, 3, 4, 5)}")
    assert_alike(shards, f"{drop} 2", f"{into} {values(3, 2)}", f"{drop} 3", f"{into} {values(4, 2, 3, 4)}")
    assert_alike(shards, f"{into} {values(5, 6)}", f"{drop} 2", f"{drop} 5", f"{drop} 2")
    assert set(held_by(shards, "t")[0]) == {(3, 4), (4, 2), (4, 4), (6, 5)}
    assert_alike(shards, f"{drop} 3", f"TRUNCATE TABLE {named}", f"{drop} 4", f"{into} {values(6, 7)}")


def test_the_table_of_a_view_keeps_its_rows(shards):
    twins(shards)
    for name in "t", "direct":
        make(shards, f"{name}_copy")
        copies = f"TO {{db}}.{name}_copy_local AS SELECT * FROM {{db}}.{name}_local"
        shards.query_all(f"CREATE MATERIALIZED VIEW {{db}}.{name}_v {copies}")
    drop, drop_copy = (f"ALTER TABLE {{}}{end}_local ON CLUSTER 'all' DROP PARTITION" for end in ("", "_copy"))
    assert_alike(shards, f"{drop} 1", f"{drop} 2", f"{drop_copy} 2", f"INSERT INTO {{}} {values(1, 1, 2, 3)}")
    assert held_by(shards, "t_copy") == held_by(shards, "direct_copy")

    both = "ALTER TABLE t_local ON CLUSTER 'all' DROP PARTITION {} SETTINGS chxa_views = 'overwrite'"
    session = Session(shards.nodes[0], user="ann", database=shards.database)
    session.begin().run(both.format(1), both.format(3), f"INSERT INTO t {values(2, 3, 4)}", "COMMIT")
    wanted = [{(2, 1): n, (3, 2): n, (4, 2): n} for n in (2, 1)]
    assert held_by(shards, "t") == held_by(shards, "t_copy") == wanted
    session.begin().run(both.format(2), drop_copy.format("t") + " 4")
    session.fails("COMMIT", "would keep it", number=BAD_ARGUMENTS)
    assert held_by(shards, "t_copy") == wanted


def test_an_overwrite_with_ids_still_refuses_other_rows(shards):
    make(shards, "t")
    client, local = shards.client, shards.table("t_local")
    xid = begin(client, compact=True)
    client.write(xid, f"ALTER TABLE {local} DROP PARTITION 1").ok()
    client.write(xid, insert(local), rows(1, 2, 3), overwrite="2").fails("OUTSIDE_OVERWRITE")
    client.write(xid, insert(local), rows(1, 1, 2), overwrite="2").ok()
    client.write(xid, insert(local), rows(1, 3)).fails("OUTSIDE_OVERWRITE")
    client.commit(xid).ok()
    assert held_by(shards, "t")[0] == {(1, 1): 3, (2, 1): 3, **old(3)}


@pytest.mark.sample(1)
@pytest.mark.parametrize("option", ["compact", "batch"])
def test_with_merged_parts(shards, option):
    client, table = shards.client, make(shards, "t")
    xid = begin(client, **{option: True})
    for day in 1, 2:
        client.write(xid, f"ALTER TABLE {shards.table('t_local')} ON CLUSTER 'all' DROP PARTITION {day}").ok()
        for _ in range(2):
            client.write(xid, insert(table), rows(1, day, 3)).ok()
    client.prepare(xid).ok()
    client.commit(xid).ok()
    assert held_by(shards, "t") == [{(1, 1): 2 * n, (2, 1): 2 * n, (3, 1): 4 * n, **old(3)} for n in (2, 1)]


def test_a_later_overwrite_waits_for_the_appended_rows(shards):
    make(shards, "t")
    client, local, engine = shards.client, shards.table("t_local"), shards.engines[0]
    first, second = begin(client), begin(client)
    client.write(first, f"ALTER TABLE {local} DROP PARTITION 1").ok()
    client.write(first, insert(local), rows(1, 1, 2)).ok()
    client.write(second, insert(local), rows(2, 2), overwrite="2").ok()
    with slow_reader(engine, local):
        waits(client, first, "replaced parts")
        waits(client, second, first)
        assert held(engine, local) == {(1, 1): 3, (2, 1): 3, **old(2, 3)}
    client.commit(first).ok(), client.commit(second).ok()
    assert held(engine, local) == {(1, 1): 3, (2, 2): 3, **old(3)}


def test_a_second_run_does_not_double_the_appended_rows_of_a_token(start):
    shards = start()
    make(shards, "t", engine="ReplicatedMergeTree")
    session = Session(shards.nodes[0], user="ann", database=shards.database)

    def load(day):
        session.begin().run("ALTER TABLE t_local DROP PARTITION 1")
        return session.send(f"INSERT INTO t_local {values(1, day)}", insert_deduplication_token="a")

    for day in 1, 1, 4:
        load(day).ok()
        session.run("COMMIT")
    load(4).ok()
    session.fails("COMMIT", "looks like a repeat", number=48)
    assert held_by(shards, "t")[0] == {(4, 1): 3, **old(2, 3)}


def test_no_row_survives_a_later_removal(shards):
    make(shards, "t")
    shards.query_all(f"CREATE TABLE {{db}}.u ({COLUMNS}) ENGINE = Distributed('all', {{db}}, t_local, k)")
    session, named = Session(shards.nodes[0], user="ann", database=shards.database), EVERYWHERE.format("t")
    for removal in f"TRUNCATE TABLE {named}", f"ALTER TABLE {named} DROP PARTITION 1":
        session.begin().run("INSERT INTO u VALUES (1, 1, 1)", removal)
        session.fails("COMMIT", "would not remove", number=BAD_ARGUMENTS)
    assert held_by(shards, "t") == [old(1, 2, 3)] * 2


@pytest.mark.sample(1)
@pytest.mark.parametrize("place,named", [(0, "{}_local"), (1, EVERYWHERE)], ids=["here", "shards"])
def test_each_statement_meets_its_own_limit(shards, place, named):
    twins(shards)
    truncate, drop = f"TRUNCATE TABLE {named}", f"ALTER TABLE {named} DROP PARTITION"

    def fill(days, n):
        for name in "t", "direct":
            query = f"SELECT 4 + number % {days}, 0, cityHash64(number) FROM numbers({days * n})"
            shards.servers[place].query(f"INSERT INTO {shards.table(f'{name}_local')} {query}")

    def assert_refused(statement, **more):
        before = held_by(shards, "t")
        assert run_both(shards, statement, **more) == [TOO_LARGE] * 2
        assert held_by(shards, "t") == before

    assert_refused(truncate, name="careful")
    assert_refused(f"{truncate} SETTINGS {TABLE_LIMIT} = 1")
    fill(1, 5000)
    assert_refused(f"{drop} 4")
    assert_alike(shards, truncate, f"{drop} 4", **{PARTITION_LIMIT: 1})
    fill(1, 5000)
    assert_alike(shards, f"{drop} 3", f"{drop} 4 SETTINGS {PARTITION_LIMIT} = 0")
    fill(8, 1500)
    assert_alike(shards, f"{drop} 4", f"{drop} 5", f"{drop} 6", name="careful")
    fill(8, 1500)
    assert_refused(truncate)
    assert_refused(f"{drop} ALL")
    assert_alike(shards, f"{truncate} SETTINGS {TABLE_LIMIT} = 0")
    fill(2, 5000)
    assert_alike(shards, truncate, name="bold")


def test_a_certain_refusal_is_not_an_unknown_outcome(shards):
    make(shards, "t")
    session = Session(shards.nodes[0], user="ann", database=shards.database)
    for table in "t_local", "t":
        session.begin().run(f"INSERT INTO {table} SETTINGS chxa_overwrite = '1', {PARTITION_LIMIT} = 1 {values(1, 1)}")
        reply = session.fails("COMMIT", PARTITION_LIMIT, "Nothing is committed", number=BAD_ARGUMENTS)
        assert b"statement again" not in reply.body
        session.run("ROLLBACK")
    assert held_by(shards, "t") == [old(1, 2, 3)] * 2


REMOVALS = (
    f"DELETE FROM {EVERYWHERE} WHERE day = 1",
    f"ALTER TABLE {EVERYWHERE} DROP PARTITION 2",
    f"TRUNCATE TABLE {EVERYWHERE}",
)


def test_on_cluster_needs_what_it_needs_directly(start):
    shards = start(shard_access="node")
    twins(shards)
    for removal in REMOVALS:
        assert run_both(shards, removal, name="bob") == [ACCESS_DENIED] * 2
        assert run_both(shards, removal, name="homely") == [PROHIBITED, ACCESS_DENIED]
        assert run_both(shards, removal, allow_distributed_ddl=0) == [PROHIBITED, ACCESS_DENIED]
        assert run_both(shards, f"{removal} SETTINGS allow_distributed_ddl = 0") == [PROHIBITED, ACCESS_DENIED]
    assert held_by(shards, "t") == [old(1, 2, 3)] * 2
    for removal in REMOVALS:
        assert_alike(shards, f"{removal} SETTINGS allow_distributed_ddl = 1", name="homely", default_format="JSON")


def test_the_distributed_tables_of_others_do_no_harm(start):
    """The account may not read bi.t, and with this shard_access the user needs a grant on the one chosen."""
    shards = start(shard_access="node")
    twins(shards, key="")
    over = f"({COLUMNS}) ENGINE = Distributed('all', {{db}}, t_local, k)"
    try:
        for database in "bi", "chxa_s_other":
            shards.query_all(f"CREATE DATABASE {database}")
            shards.query_all(f"CREATE TABLE {database}.t {over}")
        for removal in REMOVALS:
            assert_alike(shards, removal)
        shards.query_all("DROP TABLE {db}.t"), shards.query_all("DROP DATABASE chxa_s_other")
        session = Session(shards.nodes[0], user="ann", database=shards.database)
        session.begin().fails(REMOVALS[0].format("t"), "Create one on each server", number=48)
    finally:
        shards.query_all("DROP DATABASE IF EXISTS bi"), shards.query_all("DROP DATABASE IF EXISTS chxa_s_other")
