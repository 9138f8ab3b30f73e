# SPDX-License-Identifier: Apache-2.0
"""A view's definer needs its grants, and so does the writer, as in a direct INSERT."""

import contextlib

import pytest

import versions
from callers import PLAIN, insert, refused, taken, user
from proxies import Relay
from rest import until
from tenants import ALL, BEHIND_DORA, BOSS, DORAS, OLD_HABITS, ROWS, engine_name, fixture_tenants, view  # noqa: F401

DICTIONARY = (
    "CREATE DICTIONARY d (k UInt8, tenant String) PRIMARY KEY k"
    " SOURCE(CLICKHOUSE(TABLE 'cust' DB '{db}' USER 'boss')) LAYOUT(DIRECT())"
)
ASKS = "CREATE MATERIALIZED VIEW v TO seen DEFINER = dora AS SELECT k, dictGet('d', 'tenant', k) AS tenant FROM ev"
PLAIN_VIEW = "CREATE VIEW w AS SELECT * FROM cust"
ONLY_INSERTS = ("REVOKE ALL ON *.* FROM ann", "GRANT INSERT ON ev TO ann")
DORA_HAS_LITTLE = ("REVOKE ALL ON *.* FROM dora", "GRANT SELECT ON ev TO dora", "GRANT INSERT ON seen TO dora")


def without(name, table, right="SELECT"):
    return f"REVOKE {right} ON {table} FROM {name}"


LACKING = {
    "the joined table": (DORAS, without("dora", "cust")),
    "the source": (DORAS, without("dora", "ev")),
    "a column": (DORAS, without("dora", "cust", "SELECT(tenant)")),
    "an earlier definer": (*BEHIND_DORA, without("dora", "cust")),
    "behind a plain view": (PLAIN_VIEW, view("DEFINER = dora", "w"), without("dora", "cust")),
    "behind Merge": (view("DEFINER = dora", "merge({db}, '^cu')"), without("dora", "cust")),
    "a pattern with escapes": (view("DEFINER = dora", r"merge({db}, '^cu[\\w\\d]+$')"), without("dora", "cust")),
    "a column behind a star": (
        "ALTER TABLE cust ADD COLUMN secret String",
        view("DEFINER = dora", "(SELECT k, tenant FROM cust WHERE cityHash64(*) != 0)"),
        without("dora", "cust", "SELECT(secret)"),
    ),
    "a joined view's source": (
        f"CREATE MATERIALIZED VIEW m {PLAIN} POPULATE AS SELECT * FROM cust",
        view("DEFINER = dora", "m"),
        without("dora", "cust"),
    ),
    "a dictionary": (DICTIONARY, ASKS),
    "a name that is no prefix": (DORAS, *DORA_HAS_LITTLE, "GRANT SELECT ON cu TO dora"),
    "a role that is not default": (
        DORAS,
        *DORA_HAS_LITTLE,
        "GRANT SELECT ON cust TO staff",
        "GRANT staff TO dora",
        "SET DEFAULT ROLE NONE TO dora",
    ),
    "the writer": (view(), without("ann", "cust")),
}
ENOUGH = {
    "the columns": (
        "ALTER TABLE cust ADD COLUMN secret String",
        DORAS,
        *DORA_HAS_LITTLE,
        "GRANT SELECT(k, tenant) ON cust TO dora",
    ),
    "no column for count(*)": (
        "ALTER TABLE cust ADD COLUMN secret String",
        view("DEFINER = dora", "(SELECT k, tenant FROM cust GROUP BY k, tenant HAVING count(*) > 0)"),
        without("dora", "cust", "SELECT(secret)"),
    ),
    "a prefix": (DORAS, *DORA_HAS_LITTLE, "GRANT SELECT ON {db}.cu* TO dora"),
    "a role": (DORAS, without("dora", "cust"), "GRANT SELECT ON cust TO staff", "GRANT staff TO dora"),
    "a plain view's definer": (
        "CREATE VIEW w DEFINER = boss AS SELECT * FROM cust",
        view("DEFINER = dora", "w"),
        without("dora", "cust"),
    ),
    "a dictionary": (DICTIONARY, ASKS, *DORA_HAS_LITTLE, "GRANT dictGet ON d TO dora"),
    "the writer under a definer": (DORAS, without("ann", "cust")),
    "no security": (view("SQL SECURITY NONE"), without("ann", "cust")),
}


@pytest.mark.parametrize("case", LACKING)
@pytest.mark.sample(1)
def test_refused_until_the_doctors_grant_is_given(tenants, case):
    tenants.run(*LACKING[case])
    refused(tenants.write("direct"), "Code: 497")
    tenants.seen()
    refused(tenants.write("writes"), "ACCESS_DENIED", "lacks the grant")
    assert tenants.seen() == []
    tenants.run(*tenants.finding("ann", 7)["grants"])
    tenants.gives(ALL)


@pytest.mark.slow
@pytest.mark.parametrize("case", ENOUGH)
def test_as_directly(tenants, case):
    tenants.run(*ENOUGH[case])
    tenants.gives(ALL)


@pytest.mark.slow
@pytest.mark.parametrize("tenants", ["", OLD_HABITS], ids=["usual", "old configuration"], indirect=True)
def test_a_writer_who_may_only_insert(tenants):
    tenants.run("GRANT SHOW USERS, SHOW ROLES ON *.* TO staging")  # to see who can read scratch tables
    tenants.run(view(), *ONLY_INSERTS)
    refused(tenants.write("direct"), "Code: 497")
    for way in "writes", "batch":
        refused(tenants.write(way), "cust")
    assert tenants.seen() == [] and "cust" in tenants.finding("ann", 7)["message"]
    tenants.run("GRANT SELECT ON cust TO ann", "GRANT SELECT ON ev TO ann")
    tenants.gives(ALL, ways=("writes", "batch"))


@pytest.mark.slow
def test_a_definer_who_may_not_insert_is_found_without_the_writers_login(tenants):
    tenants.run(DORAS, without("dora", "seen", "INSERT"))
    refused(tenants.write("direct", user="staging"), "Code: 497")
    refused(tenants.write("writes", user="staging"), "dora, who lacks the grant INSERT")


@pytest.mark.slow
def test_a_table_function_that_needs_a_grant(tenants):
    address = f"127.0.0.1:{tenants.engine.server.tcp_port}"
    tenants.run("GRANT REMOTE, CREATE TEMPORARY TABLE ON *.* TO staging", "GRANT CREATE TEMPORARY TABLE ON *.* TO dora")
    tenants.run(view("DEFINER = dora", f"remote('{address}', {{db}}.cust)"))
    refused(tenants.write("direct"), "Code: 497")
    refused(tenants.write("writes"), "lacks the grant REMOTE")
    tenants.run(*tenants.finding("ann", 7)["grants"])
    tenants.gives(ALL)


@pytest.mark.slow
def test_a_writer_who_may_read_needs_the_grant_on_a_dictionary(tenants):
    tenants.run(DICTIONARY, "ALTER TABLE ev ADD COLUMN tenant String MATERIALIZED dictGet(d, 'tenant', k)")
    tenants.run(ASKS.replace("DEFINER = dora", ""))
    refused(tenants.write("writes"), "lacks the grant dictGet")
    tenants.run("GRANT dictGet ON d TO ann")
    tenants.gives(ALL)


CONFIGURED = """<clickhouse><dictionary><name>twin</name><layout><direct/></layout>
<source><clickhouse><user>boss</user><query>SELECT toUInt64(1) AS k, 'secret' AS tenant</query></clickhouse></source>
<structure><id><name>k</name></id><attribute><name>tenant</name><type>String</type><null_value/></attribute></structure>
</dictionary></clickhouse>"""


@pytest.mark.slow
@pytest.mark.parametrize("tenants", ["<dictionaries_config>twin*.xml</dictionaries_config>"], ids=[""], indirect=True)
def test_two_dictionaries_of_one_name(tenants):
    """ClickHouse prefers that of its configuration."""
    engine, database = tenants.engine, tenants.engine.database
    tenants.run(DICTIONARY.replace(" d ", " twin "), "GRANT dictGet ON *.* TO staging", "GRANT dictGet ON twin TO dora")
    name = "concat('tw', 'in')"  # ClickHouse would add the database to a plain one
    tenants.run(ASKS.replace("'d'", name))
    tenants.gives(ALL, database=database)
    engine.server.folder.joinpath("twin.xml").write_text(CONFIGURED)
    until(lambda: engine.value("SELECT count() FROM system.dictionaries WHERE database = ''") == "1")
    tenants.node.stop()
    tenants.node.start()
    assert tenants.write("direct", database=database).exception == 497
    refused(tenants.write("writes", database=database), "lacks the grant dictGet")
    tenants.run("GRANT dictGet ON *.* TO dora")
    tenants.gives([b"1\tsecret", b"2\t", b"3\t"], database=database)


@pytest.mark.slow
def test_a_definer_on_a_shard(start_shards):
    shards = start_shards(users=BOSS + user("ann"))
    table, far = shards.make("t", "k UInt8"), shards.engines[1]
    for statement in (
        "CREATE USER OR REPLACE dora",
        f"CREATE MATERIALIZED VIEW {far.table('v')} {PLAIN} DEFINER = dora AS SELECT k FROM {far.table('t_local')}",
    ):
        far.query(statement, settings={"user": "boss"})
    statement = f"INSERT INTO {table} FORMAT TSV"
    refused(insert("writes", far, shards.nodes[0], statement, ROWS, user="ann"), "dora, who lacks the grant SELECT")
    far.query(f"GRANT SELECT ON {far.table('t_local')} TO dora", settings={"user": "boss"})
    insert("writes", far, shards.nodes[0], statement, ROWS, user="ann").ok()


@pytest.mark.slow
@pytest.mark.own_account
@pytest.mark.parametrize("engine_name", [versions.WHOLE, versions.USUAL])
def test_join_and_set_tables(start_shards, engine_name):
    """25.8 demands no grant for them; 26.7 does for joinGet, and 26.11 for IN too."""
    shards = start_shards(n_shards=1, users=user("ann", ["INSERT ON *.*", "SELECT ON dbj.ev", "SELECT ON dbj.seen"]))
    engine = shards.engines[0]
    for statement in (
        "CREATE DATABASE dbj",
        f"CREATE TABLE dbj.ev (k UInt8) {PLAIN}",
        f"CREATE TABLE dbj.seen (k UInt8, n UInt8) {PLAIN}",
        "CREATE TABLE dbj.j ENGINE = Join(ANY, LEFT, k) AS SELECT 1 AS k, 1 AS n",
        "CREATE TABLE dbj.s ENGINE = Set AS SELECT 1 AS k",
    ):
        engine.query(statement)
    for asked in "joinGet('dbj.j', 'n', k)", "ifNull(joinGetOrNull(dbj.j, 'n', k), 0)", "k IN dbj.s":
        for security in "", "DEFINER = ann":
            engine.query(f"CREATE MATERIALIZED VIEW dbj.v TO dbj.seen {security} AS SELECT k, {asked} AS n FROM dbj.ev")
            table, since = ("dbj.j", (26, 7)) if "joinGet" in asked else ("dbj.s", (26, 11))
            lacks = versions.numbers(engine.server.version) >= since
            for way in "direct", "writes":
                reply = insert(way, engine, shards.nodes[0], "INSERT INTO dbj.ev FORMAT TSV", ROWS, user="ann")
                assert refused(reply, "the grant SELECT", table) if lacks else reply.ok()
                assert taken(engine, "dbj.seen") == ([] if lacks else [b"1\t1", b"2\t0", b"3\t0"])
            engine.query("DROP VIEW dbj.v")
    engine.query("DROP DATABASE dbj")


class WithoutParallelQuorum(Relay):
    """Makes the server look like a future one that has dropped this setting."""

    def passed(self, way, data, source, to):
        return super().passed(way, data.replace(b"\tinsert_quorum_parallel", b"\tsome_other_new_setting"), source, to)


def test_an_unknown_server_gets_the_check(tenants):
    tenants.run(*LACKING["the writer"])
    with contextlib.closing(WithoutParallelQuorum(("127.0.0.1", tenants.engine.server.http_port))) as proxy:
        tenants.node.stop()
        tenants.node.options["clickhouse"] = proxy.url
        tenants.node.start()
        refused(tenants.write("writes"), "ACCESS_DENIED", "cust")
    assert tenants.seen() == []
