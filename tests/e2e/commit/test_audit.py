# SPDX-License-Identifier: Apache-2.0
"""The audit shows an ordinary user the prepared rows, and none that they could not read in the table."""

import re

import pytest

import days
import servers
from granted import User, ida  # noqa: F401
from inbox_users import engine  # noqa: F401
from native_clients import port_of, run_script, start_native  # noqa: F401
from rest import Client, at_once, until
from sql_session import Session

REPLICATED = "ReplicatedMergeTree"


@pytest.fixture
def client(ida, node):
    return ida.client(node)


def prepare(client, xid, *tables):
    """Each table gets three rows of run 1 for each of the days 1 and 2."""
    client.begin(xid).ok(201)
    for table in tables:
        client.write(xid, days.insert(table), days.rows(1, 1, 2)).ok()
    client.prepare(xid).ok()


def audit(client, xid):
    """{table: the quoted name of its audit table}"""
    tables = client.audit(xid).ok()["tables"]
    return {one["table"]: f"`{one['audit_database']}`.`{one['audit_table']}`" for one in tables}


def test_it_shows_what_the_commit_adds(engine, ida, client):
    table = engine.make(
        "t",
        f"{days.COLUMNS}, drawn UInt64 DEFAULT rand64(), twice UInt64 MATERIALIZED k * 2",
        f"ENGINE = ReplicatedReplacingMergeTree('/a/{engine.database}', 'r1', run) PARTITION BY day ORDER BY (day, k)",
    )
    ida.rows(f"INSERT INTO {table} (day) VALUES (9)")
    for name, condition in (("sums", "1"), ("none", "day = 7")):
        behind = engine.make(name, "day UInt8, n UInt64", "ENGINE = SummingMergeTree ORDER BY day")
        select = f"SELECT day, count() AS n FROM {table} WHERE {condition} GROUP BY day"
        engine.query(f"CREATE MATERIALIZED VIEW {engine.table(name + '_v')} TO {behind} AS {select}")
    client.begin("load:7").ok(201)
    for run in (1, 2):
        client.write("load:7", f"INSERT INTO {table} (day, run, k) FORMAT TSV", days.rows(run, 1, 2)).ok()
    client.prepare("load:7").ok()

    def read(source):
        return sorted(ida.rows(f"SELECT * FROM {source} SETTINGS asterisk_include_materialized_columns = 1, final = 1"))

    shown = audit(client, "load:7")
    assert shown["t"] == f"`{ida.database}`.`load:7__{engine.database}__t`"
    seen = {name: read(its) for name, its in shown.items()}
    assert {name: len(rows) for name, rows in seen.items()} == {"t": 6, "sums": 2, "none": 0}
    assert engine.count(table) == 1

    ida.rows(f"INSERT INTO {shown['t']} (day) VALUES (5)")
    assert audit(client, "load:7") == shown
    assert read(shown["t"]) == seen["t"]
    engine.query(f"ALTER TABLE {shown['t']} UPDATE drawn = 0 WHERE 1")
    engine.query(f"TRUNCATE TABLE {shown['sums']}")
    client.commit("load:7").ok()
    assert {name: read(f"{engine.table(name)} WHERE day != 9") for name in shown} == seen
    until(lambda: not ida.audit_tables(), ida.audit_tables)


def test_only_a_prepared_transaction(engine, ida, node, client):
    table, session = days.make(engine, "t", REPLICATED, days=(3,)), Session(node, user=ida.name)
    client.audit("open").fails("TXN_NOT_FOUND")
    assert b"does not exist" in session.send("SET chxa_audit = 'open'").body
    session.begin("open").run(f"INSERT INTO {table} VALUES (1, 1, 1)")
    client.audit("open").fails("WRONG_STATE")
    session.fails("SET chxa_audit = 'open'", "send PREPARE TRANSACTION")
    Session(node, user=ida.name).fails("SET chxa_audit = 'open'", "only a prepared")
    session.run(f"INSERT INTO {table} VALUES (1, 1, 2)", "COMMIT")
    client.audit("open").fails("WRONG_STATE")
    assert (days.held(engine, table), ida.audit_tables()) == ({(1, 1): 2, (3, 0): 3}, {})


def test_a_table_that_hides_something_is_left_out(engine, ida, client):
    reasons = {"ungranted": "GRANT SELECT ON", "narrow": "GRANT SELECT ON", "guarded": "row policy", "cut": "filters"}
    tables = {name: engine.make(name, days.COLUMNS, "ENGINE = MergeTree ORDER BY k") for name in (*reasons, "t")}
    prepare(client, "x", *tables.values())
    assert set(audit(client, "x")) == set(tables)

    ida.revoke(f"SELECT ON {tables['ungranted']}")
    ida.revoke(f"SELECT(run) ON {tables['narrow']}")
    ida.manage(f"CREATE ROW POLICY some ON {tables['guarded']} USING k = 0 TO {ida.name}")
    ida.manage(f"ALTER USER {ida.name} SETTINGS additional_table_filters = $${{'{engine.database}.cut': 'k = 0'}}$$")
    left_out = {one["table"]: one["reason"] for one in client.audit("x").ok()["left_out"]}
    assert set(left_out) == set(reasons)
    assert all(words in left_out[name] for name, words in reasons.items()), left_out
    until(lambda: ida.audit_tables() == {f"x__{engine.database}__t": 6}, ida.audit_tables)

    ida.manage(f"CREATE ROW POLICY every ON {engine.database}.* USING k = 0 TO {ida.name}")
    assert "row policy" in client.audit("x").fails("ACCESS_DENIED").error["message"]
    until(lambda: not ida.audit_tables(), ida.audit_tables)
    ida.manage(f"DROP ROW POLICY some ON {tables['guarded']}, every ON {engine.database}.*")
    client.commit("x").ok()
    assert [engine.count(table) for table in tables.values()] == [6] * 5


@pytest.mark.slow
@pytest.mark.versions(since="25.8")
@pytest.mark.both_pairs
def test_on_each_version_with_a_policy_of_users_xml(engine, node, only_26):
    engine.query("CREATE TABLE IF NOT EXISTS dbshared.mixed (k UInt64) ENGINE = MergeTree ORDER BY k")
    ann, admin = Client(node.url, headers={"X-ClickHouse-User": "ann"}), days.deleter(node.url)
    xid = days.appended(ann, days.make(engine, "t"), days.rows(1, 1))
    ann.write(xid, "INSERT INTO dbshared.mixed (k) VALUES (1)").ok()
    ann.prepare(xid).ok()
    assert "GRANT SELECT ON `chxa_s_by_ann`.*" in ann.audit(xid).fails("ACCESS_DENIED").error["message"]
    assert {name: days.held(engine, its) for name, its in audit(admin, xid).items()} == {"t": {(1, 1): 3}}
    ann.rollback(xid).ok()
    engine.query("DROP TABLE dbshared.mixed SYNC")


def test_who_may_audit(engine, ida, node, client):
    table, other = days.make(engine, "t"), User(engine)
    prepare(client, "x", table)
    ida.revoke(f"SELECT ON {ida.database}.*")
    grant = client.audit("x").fails("ACCESS_DENIED").error["message"].partition("To allow it: ")[2]
    assert "belongs to another user" in other.client(node).audit("x").fails("ACCESS_DENIED").error["message"]
    other.grant("INSERT ON chxa.operators")
    other.revoke(f"SELECT ON {table}")
    assert "GRANT SELECT" in other.client(node).audit("x").fails("ACCESS_DENIED").error["message"]
    assert ida.audit_tables() == other.audit_tables() == {}

    ida.manage(grant)
    other.grant(f"SELECT ON {table}")
    hers = audit(client, "x")["t"]
    Session(node, user=other.name).run("SET chxa_audit = 'x'")
    assert ida.audit_tables() == other.audit_tables() == {f"x__{engine.database}__t": 6}
    with pytest.raises(servers.ClickHouseError, match="ACCESS_DENIED"):
        other.rows(f"SELECT * FROM {hers}")
    client.rollback("x").ok()
    until(lambda: ida.audit_tables() == other.audit_tables() == {})


@pytest.mark.slow
@pytest.mark.parametrize("port", ["http", "native"])
def test_the_script_of_the_manual(engine, ida, start_native, home, port):
    node = start_native()
    page = (servers.ROOT / "deploy" / "docs" / "audit.md").read_text()
    script = re.findall(r"```sql\n(.*?)```", page, re.S)[1].replace("shop", engine.database).replace("ann", ida.name)
    orders, new = (engine.make(name, "id UInt8", "ENGINE = MergeTree ORDER BY id") for name in ("orders", "new_orders"))
    ida.rows(f"INSERT INTO {new} VALUES (1), (1), (1), (2)")
    if port == "native":
        script = re.sub(r"(BEGIN|PREPARE|COMMIT) \w+", lambda found: f"SET chxa_{found[1].lower()} =", script)
        done = run_script(port_of(node), engine, home, script, "--user", ida.name)
        assert (done.returncode, done.stdout) == (0, "2\n"), done.stderr
    else:
        session = Session(node, user=ida.name)
        assert b"".join(session.run(statement).body for statement in script.split(";")[:-1]) == b"2\n"
    assert engine.count(orders) == 4


@pytest.mark.slow
def test_names(engine, ida, client):
    table, alike = days.make(engine, "t"), days.make(engine, f"{engine.database}__t")
    prepare(client, "x" * 250, table)
    excess = int(client.audit("x" * 250).fails("INVALID_REQUEST").error["message"].split()[-1])
    longest, twin = "x" * (250 - excess), f"a__{engine.database}"
    for xid, its in ((longest, table), ("a", alike), (twin, table)):
        prepare(client, xid, its)
    assert len(ida.rows(f"SELECT * FROM {audit(client, longest)['t']}")) == 6
    (name,) = audit(client, "a").values()
    assert "belongs to transaction a:" in client.audit(twin).fails("INVALID_REQUEST").error["message"]
    client.rollback("a").ok()
    assert audit(client, twin) == {"t": name}
    for xid in ("x" * 250, longest):
        client.rollback(xid).ok()
    until(lambda: list(ida.audit_tables().values()) == [6], ida.audit_tables)
    client.rollback(twin).ok()
    until(lambda: not ida.audit_tables(), ida.audit_tables)


@pytest.mark.slow
def test_alters_since_the_prepare(engine, ida, client):
    table = days.make(engine, "t", REPLICATED)
    prepare(client, "x", table)
    engine.query(f"ALTER TABLE {table} ADD COLUMN more UInt64 DEFAULT k + 5")
    seen = ida.rows(f"SELECT * FROM {audit(client, 'x')['t']} ORDER BY ALL")
    client.commit("x").ok()
    assert seen == ida.rows(f"SELECT * FROM {table} WHERE run = 1 ORDER BY ALL")
    prepare(client, "y", f"{table} (day, run, k)")
    engine.query(f"ALTER TABLE {table} MODIFY COLUMN run String")
    client.audit("y").fails("SCHEMA_CHANGED")
    client.rollback("y").ok()


@pytest.mark.slow
def test_only_the_writes_that_count_and_tables_that_store(engine, ida, client):
    feed, table = engine.make("feed", days.COLUMNS, "ENGINE = Null"), days.make(engine, "t")
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('v')} TO {table} AS SELECT * FROM {feed}")
    client.begin("x", compact=True).ok(201)
    for run in (1, 2, 3):
        client.write("x", days.insert(feed), days.rows(run, 1), f"w{run}").ok()
    client.prepare("x", writes=["w1", "w3"]).ok()
    (shown,) = audit(client, "x").values()
    assert days.held(ida, shown) == {(1, 1): 3, (1, 3): 3}
    prepare(client, "empty")
    assert audit(client, "empty") == {}
    for xid in ("x", "empty"):
        client.rollback(xid).ok()


@pytest.mark.slow
def test_no_end_waits_for_an_audit_or_its_reader(engine, ida, client):
    table = days.make(engine, "t", REPLICATED, days=(3,))
    prepare(client, "read", table)
    with days.slow_reader(engine, audit(client, "read")["t"], user=ida.name):
        client.audit("read").ok()
        client.commit("read").ok()
        until(lambda: not ida.audit_tables(), ida.audit_tables)

    def race(xid, end):
        def run(number):
            while (answer := client.audit(xid)).status == 200:
                assert set(ida.audit_tables().values()) <= {6}
                if number == 0:
                    end(xid).ok()
            answer.fails("WRONG_STATE")

        prepare(client, xid, table)
        at_once(2, run)

    for number in range(10):
        race(f"race{number}", client.commit if number % 2 else client.rollback)
    assert days.held(engine, table) == {(1, 1): 18, (2, 1): 18, (3, 0): 3}
    until(lambda: not ida.audit_tables(), ida.audit_tables)


@pytest.mark.slow
@pytest.mark.parametrize("forward", ["true", "false"])
@pytest.mark.parametrize("engine_name", ["25.8"])
def test_at_another_node(start_pair, engine_name, forward):
    engines, nodes = start_pair(engine_name, forward=forward)
    here, there = (Client(node.url, headers=days.DELETER, follow=forward == "false") for node in nodes)
    prepare(here, "far", days.make(engines[0], "t"))
    until(lambda: there.audit("far").status == 200)  # when the node knows its peer
    assert engines[0].count(audit(there, "far")["t"]) == 6
    reply = Session(nodes[1], user="admin").send("SET chxa_audit = 'far'")
    assert reply.status == 200 if forward == "true" else b"owned by node n1" in reply.body, reply
    here.rollback("far").ok()


@pytest.mark.slow
def test_rows_on_other_shards_are_refused(shards):
    prepare(shards.client, "wide", shards.make("t", days.COLUMNS, days.LAYOUT))
    assert "other shards" in shards.client.audit("wide").fails("TARGET_UNSUPPORTED").error["message"]
    shards.client.commit("wide").ok()
    assert sum(map(int, shards.query_all("SELECT count() FROM {db}.t_local"))) == 6


@pytest.mark.slow
def test_without_check_grant_only_chxads_account(engine, node, only_18):
    table, ann = days.make(engine, "t"), Client(node.url, headers={"X-ClickHouse-User": "ann"})
    prepare(ann, "x", table)
    assert "CHECK GRANT" in ann.audit("x").fails("TARGET_UNSUPPORTED").error["message"]
    assert engine.count(audit(Client(node.url), "x")["t"]) == 6
    ann.rollback("x").ok()
