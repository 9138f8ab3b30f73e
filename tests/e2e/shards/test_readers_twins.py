# SPDX-License-Identifier: Apache-2.0
"""Under row policies, and the settings of definers and clusters' users, a write stores what a direct INSERT stores."""

import re

import pytest

import versions
from callers import insert, post, refused, user
from rest import Client
from shards import cluster_xml
from tenants import BOSS, engine_name  # noqa: F401

CONFIG = "<custom_settings_prefixes>SQL_</custom_settings_prefixes>"
OWN = b"".join(b"%d\t2026-01-01 20:00:00\tacme\t%d\t5\t0\n" % (n, n % 3) for n in range(1, 5))
MIXED = OWN + b"".join(b"%d\t2026-01-02 20:00:00\tother\t%d\t7\t1\n" % (n, n % 3) for n in range(5, 9))
ROLLUP = "SELECT toString(toDate(ts)) AS a, tenant AS b, sum(amount) AS n FROM ev GROUP BY a, b"
LOOSE_JOIN = "SELECT e.tenant AS a, d.name AS b, e.id AS n FROM ev e LEFT JOIN dim d ON e.uid = d.uid"
JOIN = LOOSE_JOIN.replace("LEFT", "LEFT ANY") + " AND e.tenant = d.tenant"
# The table on one server, and Distributed ones whose clusters have no secret, a secret, and a user of their own.
ENTRANCES = ("ev", "plain", "hush", "linked")
SCHEMA = (
    "CREATE TABLE ev (id UInt64, ts DateTime, tenant String, uid UInt64, amount UInt32, deleted UInt8,"
    " d Date MATERIALIZED toDate(ts)) ENGINE = ReplicatedMergeTree('/readers/{home}/{db}/{{shard}}', 'r') ORDER BY id",
    "CREATE TABLE dim ENGINE = ReplacingMergeTree ORDER BY (tenant, uid) AS"
    " SELECT number % 2 AS uid, ['acme', 'other'][1 + intDiv(number, 2)] AS tenant,"
    " toString(number) AS name FROM numbers(4)",
    "CREATE TABLE acl ENGINE = MergeTree ORDER BY u AS SELECT 'loader' AS u, 'acme' AS tenant",
    "CREATE TABLE out (a String, b Nullable(String), n UInt64) ENGINE = SummingMergeTree ORDER BY (a, b)"
    " SETTINGS allow_nullable_key = 1",
    *(
        f"CREATE TABLE {name} (id UInt64, ts DateTime, tenant String, uid UInt64, amount UInt32, deleted UInt8)"
        f" ENGINE = Distributed({cluster}, {{db}}, ev, id)"
        for name, cluster in (("plain", "'all'"), ("hush", "hush"), ("linked", "linked"))
    ),
)


def view(select, definer=None, name="v"):
    return f"CREATE MATERIALIZED VIEW {name} TO out {f'DEFINER = {definer}' if definer else ''} AS {select}"


def policy(text, name="p"):
    return f"CREATE ROW POLICY OR REPLACE {name} ON {text}"


class Twins:
    """Two shards with two equal databases. Writes go into the first, and direct INSERTs into the second."""

    def __init__(self, start_shards, **options):
        self.shards = shards = start_shards(users=BOSS, settings=CONFIG, **options)
        self.databases = (shards.database, f"{shards.database}_twin")
        self.link = f"link_{shards.database}"  # a new name, because an open connection keeps its settings
        everywhere = [[server] for server in shards.servers]
        shards.clickhouses.define(
            cluster_xml("hush", everywhere).replace("<hush>", "<hush><secret>s</secret>")
            + cluster_xml("linked", everywhere).replace("</port>", f"</port><user>{self.link}</user>")
        )
        shards.query_all(f"CREATE DATABASE {self.databases[1]}")
        self.once(
            "CREATE USER OR REPLACE acme, loader, owner, {link}",
            "CREATE ROLE OR REPLACE etl, analyst",
            "GRANT SELECT, INSERT ON db*.* TO acme, loader, owner, {link}",
        )
        self.run(*SCHEMA)

    def once(self, *statements, database=None, engines=None):
        database = database or self.databases[0]
        for statement in statements:
            text = statement.format(db=database, home=self.shards.home.name, link=self.link)
            for engine in engines or self.shards.engines:
                engine.query(text, settings={"user": "boss", "database": database})

    def run(self, *statements):
        for database in self.databases:
            self.once(*statements, database=database)

    def taken(self, database):
        """Each server's rows in `out`. It is empty afterwards."""
        sums = f"SELECT a, b, sum(n) FROM {database}.out GROUP BY a, b"
        rows = [sorted(text.splitlines()) for text in self.shards.query_all(sums)]
        self.shards.query_all(f"TRUNCATE TABLE {database}.out")
        return rows

    def send(self, way, table, rows, form="TSV", **parameters):
        database = self.databases[way == "direct"]
        statement = f"INSERT INTO {database}.{table} FORMAT {form}"
        settings = {"insert_distributed_sync": 1, "insert_deduplicate": 0, "database": database, **parameters}
        if way == "direct":  # else a shard remembers the policies of an earlier test's user of this name
            settings["quota_key"] = database
        reply = insert(way, self.shards.engines[0], self.shards.nodes[0], statement, rows, **settings)
        return reply, self.taken(database)

    def agree(self, writer, rows=MIXED, tables=ENTRANCES[:3], ways=("writes", "batch"), **parameters):
        """Returns what the last table's view has stored."""
        for table in tables:
            reply, expected = self.send("direct", table, rows, user=writer, **parameters)
            reply.ok()
            for way in ways:
                reply, stored = self.send(way, table, rows, user=writer, **parameters)
                assert reply.ok() and stored == expected, (table, way)
        return sorted(row for server in expected for row in server)

    def refuses(self, writer, *words, rows=MIXED, table="ev", **parameters):
        reply, stored = self.send("writes", table, rows, user=writer, **parameters)
        assert refused(reply, "TARGET_HAS_VIEWS", *words) and stored == [[], []]

    def close(self):
        self.shards.query_all(f"DROP DATABASE {self.databases[1]} SYNC")
        self.shards.query_all(f"DROP TABLE IF EXISTS {self.databases[0]}.v")


@pytest.fixture(name="twins")
def fixture_twins(request, start_shards):
    twins = Twins(start_shards, **getattr(request, "param", {}))
    yield twins
    twins.close()


def tenants_in(rows):
    return {name for name in ("acme", "other") if any(name in row for row in rows)}


# The writer, its parameters, and the set-up. Each hides the other tenant's rows from the view.
ON_THE_SOURCE = {
    "by name": ("acme", {}, policy("ev USING tenant = 'acme' TO acme")),
    "currentUser": ("acme", {}, policy("ev USING tenant = currentUser() TO ALL EXCEPT default")),
    "a setting": ("loader", {"SQL_tenant": "acme"}, policy("ev USING tenant = getSetting('SQL_tenant') TO loader")),
    "a profile's setting": (
        "loader",
        {},
        "ALTER USER loader SETTINGS SQL_tenant = 'acme'",
        policy("ev USING tenant = getSetting('SQL_tenant') TO loader"),
    ),
    "exempt names": ("acme", {}, policy("ev USING currentUser() IN ('default', 'chxa') OR tenant = USER() TO ALL")),
    "a table": ("loader", {}, policy("ev USING tenant IN (SELECT tenant FROM {db}.acl WHERE u = user()) TO ALL")),
    "for all": ("loader", {}, policy("ev USING deleted = 0 TO ALL")),
    "a computed column": ("acme", {}, policy("ev USING d < '2026-01-02' TO acme")),
    "several": (
        "acme",
        {},
        policy("ev USING id < 2 TO acme"),
        policy("ev USING id >= 2 TO acme", "q"),
        policy("ev USING deleted = 0 AS RESTRICTIVE TO ALL", "r"),
    ),
}


@pytest.mark.slow
@pytest.mark.sample(1)
@pytest.mark.parametrize("case", ON_THE_SOURCE)
def test_a_policy_on_the_source(twins, case):
    writer, parameters, *statements = ON_THE_SOURCE[case]
    twins.run(view(ROLLUP), *statements)
    assert tenants_in(twins.agree(writer, **parameters)) == {"acme"}


@pytest.mark.slow
def test_a_policy_on_a_joined_table(twins):
    twins.run(view(LOOSE_JOIN), policy("dim USING tenant = currentUser() TO acme"))
    assert {row.split("\t")[1] for row in twins.agree("acme")} == {"0", "1", ""}
    assert {row.split("\t")[1] for row in twins.agree("loader", tables=["ev"])} == {"0", "1", "2", "3", ""}


@pytest.mark.slow
def test_a_filter_that_asks_for_roles(twins):
    twins.run(view(ROLLUP), "GRANT analyst TO etl", "GRANT etl TO loader")
    for function, tenants in ("currentRoles", {"acme"}), ("enabledRoles", {"acme", "other"}):
        twins.run(policy(f"ev USING has({function}(), if(tenant = 'acme', 'etl', 'analyst')) TO loader"))
        assert tenants_in(twins.agree("loader", tables=["ev", "hush"])) == tenants
        twins.agree("loader", tables=["plain"])


@pytest.mark.slow
def test_the_writes_of_a_batch_keep_their_roles(twins, xid):
    twins.run(view(ROLLUP), "GRANT etl, analyst TO loader", policy("ev USING tenant = 'acme' TO etl"))
    twins.run(policy("ev USING tenant = 'other' TO analyst", "q"))
    client, database = Client(twins.shards.nodes[0].url, headers={"X-ClickHouse-User": "loader"}), twins.databases[0]
    client.begin(xid, batch=True).ok(201)
    for role in "etl", "analyst":
        asked = {"query": f"INSERT INTO {database}.ev FORMAT TSV", "user": "loader", "role": role}
        reply = post(twins.shards.nodes[0].url, f"/v1/transactions/{xid}/writes", MIXED, asked)
        assert b'"batched":true' in reply.ok().body
    client.commit(xid).ok()
    assert twins.taken(database) == [["2026-01-01\tacme\t20", "2026-01-02\tother\t28"], []]


@pytest.mark.slow
def test_views_with_different_readers(twins):
    """One filter serves all views, so their readers must agree on each row."""
    twins.run(view(ROLLUP), view(JOIN, "owner", "w"), policy("ev USING tenant = 'acme' TO acme"))
    twins.agree("acme", OWN)
    twins.refuses("acme", "the row policy p ON", "hides a row")
    twins.run(policy("ev USING 0 TO acme"))
    twins.refuses("acme", "hides a row", rows=OWN)
    twins.run("DROP VIEW w")


@pytest.mark.slow
def test_what_the_account_cannot_evaluate(twins):
    twins.run(view(LOOSE_JOIN), "GRANT etl TO acme", "GRANT SELECT ON system.* TO acme")
    for text in (
        "dim USING tenant = currentUser() TO ALL",
        "ev USING tenant = 'acme' OR 'etl' NOT IN (SELECT role_name FROM system.current_roles) TO acme",
        "ev USING has(currentProfiles(), tenant) TO acme",
    ):
        twins.run(policy(text))
        twins.refuses("acme", "the row policy p ON")
        twins.run(f"DROP ROW POLICY p ON {text.split()[0]}")
    twins.run(policy("ev USING tenant IN (SELECT tenant FROM acl) TO acme"), policy("acl USING 0 TO acme", "q"))
    twins.refuses("acme", "the row policy q ON")


@pytest.mark.slow
@pytest.mark.parametrize("batch", [False, True])
def test_a_filter_reads_what_its_transaction_has_written(twins, xid, batch):
    twins.run(view(ROLLUP), policy("ev USING tenant IN (SELECT tenant FROM {db}.acl) TO loader"))
    client, database = Client(twins.shards.nodes[0].url, headers={"X-ClickHouse-User": "loader"}), twins.databases[0]
    client.begin(xid, batch=batch).ok(201)
    client.write(xid, f"INSERT INTO {database}.acl FORMAT TSV", b"loader\tother\n").ok()
    answer = client.write(xid, f"INSERT INTO {database}.ev FORMAT TSV", MIXED).fails("TARGET_HAS_VIEWS")
    assert f"reads {database}.acl" in answer.error["message"]


@pytest.mark.slow
def test_a_shard_counts_only_those_who_read(twins):
    twins.run(view(ROLLUP), "GRANT etl, analyst TO loader", policy("ev USING 1 TO etl"))
    twins.run(policy("ev USING tenant = 'other' TO analyst", "q"), policy("ev USING 0 TO {link}", "r"))
    assert tenants_in(twins.agree("loader")) == {"acme", "other"}
    twins.agree("loader", tables=["ev", "plain"], role="analyst")
    twins.agree("loader", tables=["hush"], role="etl")
    twins.agree("loader", tables=["linked"])


@pytest.mark.slow
@pytest.mark.parametrize("twins", [{"shard_access": "node"}], ids=["node"], indirect=True)
def test_a_shard_that_does_not_know_the_writer(twins):
    twins.run(view(ROLLUP), policy("ev USING tenant = currentUser() TO ALL EXCEPT default"))
    twins.once("DROP USER acme", engines=twins.shards.engines[1:])
    assert tenants_in(twins.agree("acme", tables=["plain"])) == {"acme", "other"}


@pytest.mark.slow
@pytest.mark.parametrize("engine_name", [versions.USUAL])
def test_policies_of_a_newer_server(start_shards):
    """They are those of users.xml."""
    tables = "<ev><filter>tenant = currentUser() OR id = 7</filter></ev><dim><filter>name != 'b'</filter></dim>"
    policies = f"<databases><dbnew>{tables}</dbnew></databases>"
    shards = start_shards(users=user("acme", ["SELECT, INSERT ON dbnew.*"], policies))
    for statement in (
        "CREATE DATABASE dbnew",
        "CREATE TABLE dbnew.ev (id UInt8, tenant String) ENGINE = MergeTree ORDER BY id",
        "CREATE TABLE dbnew.spread AS dbnew.ev ENGINE = Distributed('all', dbnew, ev, id)",
        "CREATE TABLE dbnew.dim (id UInt8, name String) ENGINE = ReplacingMergeTree ORDER BY id",
        "SYSTEM STOP MERGES dbnew.dim",
        "INSERT INTO dbnew.dim VALUES (1, 'a'), (2, 'a'), (7, 'a')",
        "INSERT INTO dbnew.dim VALUES (1, 'b'), (2, 'b')",
        "CREATE TABLE dbnew.out AS dbnew.dim ENGINE = MergeTree ORDER BY id",
        "CREATE MATERIALIZED VIEW dbnew.v TO dbnew.out AS"
        " SELECT id, name FROM dbnew.ev LEFT JOIN dbnew.dim FINAL USING id",
    ):
        shards.query_all(statement)
    stored = {}
    for way in "direct", "writes":
        statement, rows = "INSERT INTO dbnew.spread FORMAT TSV", b"1\tacme\n2\tacme\n3\tb\n4\tb\n7\tb\n"
        insert(way, shards.engines[0], shards.nodes[0], statement, rows, user="acme", insert_distributed_sync=1).ok()
        stored[way] = shards.query_all("SELECT groupArray((id, name)) FROM (SELECT * FROM dbnew.out ORDER BY id)")
        shards.query_all("TRUNCATE TABLE dbnew.out")
    assert stored["writes"] == stored["direct"] == ["[(2,'')]", "[(1,''),(7,'a')]"]


ADMINISTRATORS = (
    "allow_experimental_object_type = 1, allow_experimental_full_text_index = 1, allow_nondeterministic_mutations = 1,"
    " flatten_nested = 0, materialize_ttl_after_modify = 0, database_atomic_wait_for_drop_and_detach_synchronously = 1,"
    " format_display_secrets_in_show_and_select = 1, date_time_input_format = 'best_effort',"
    " date_time_output_format = 'iso', distributed_product_mode = 'global', distributed_foreground_insert = 1,"
    " prefer_localhost_replica = 0, skip_unavailable_shards = 1, use_hedged_requests = 0,"
    " optimize_skip_unused_shards = 1,"
    " optimize_aggregation_in_order = 1, do_not_merge_across_partitions_select_final = 1,"
    " select_sequential_consistency = 1, deduplicate_blocks_in_dependent_materialized_views = 1"
)


@pytest.mark.slow
@pytest.mark.parametrize("definer", ["owner", None])
def test_an_administrators_settings(twins, definer):
    select = "SELECT tenant AS a, tenant AS b, sum(amount) AS n FROM ev GROUP BY toDate(ts), tenant"
    twins.run(view(select, definer), f"ALTER USER {definer or twins.link} SETTINGS {ADMINISTRATORS}")
    assert twins.agree("loader", tables=["ev", "linked"])


# A setting, and a SELECT whose rows it changes.
EFFECTS = {
    "join_use_nulls = 1": JOIN,
    "transform_null_in = 1": "SELECT '' AS a, toString(nullIf(uid, 0) IN (NULL, 1)) AS b, id AS n FROM ev",
    "aggregate_functions_null_for_empty = 1": "SELECT '' AS a, toString(sumIf(id, id > 99)) AS b, 1 AS n FROM ev",
    "formatdatetime_parsedatetime_m_is_month_name = 0": "SELECT formatDateTime(ts, '%M') a, '' b, id n FROM ev",
    "output_format_json_quote_64bit_integers = 1": "SELECT toJSONString(id) AS a, '' AS b, id AS n FROM ev",
}


@pytest.mark.slow
@pytest.mark.sample(1)
@pytest.mark.parametrize("setting", EFFECTS)
@pytest.mark.parametrize("twins", [{"access_cache_ms": 0}], ids=["uncached"], indirect=True)
def test_a_view_runs_with_its_definers_setting(twins, setting):
    twins.run(view(EFFECTS[setting], "owner"))
    usual = twins.agree("loader", tables=["plain"], ways=())
    twins.run(f"ALTER USER owner SETTINGS {setting}")
    assert twins.agree("loader", tables=["ev", "plain"]) != usual


@pytest.mark.slow
def test_a_definers_setting_that_would_change_other_rows(twins):
    twins.run(view(JOIN, "owner"), view(ROLLUP, name="w"), "ALTER USER owner SETTINGS join_use_nulls = 1")
    assert any("\\N" in row for row in twins.agree("loader", tables=["ev"]))
    twins.run("DROP VIEW w", view(LOOSE_JOIN, name="w"))
    twins.refuses("loader", "DEFINER owner", "join_use_nulls", "holds for all views")
    twins.agree("loader", tables=["ev"], join_use_nulls=1)
    twins.run("ALTER USER owner SETTINGS NONE")
    twins.agree("loader", tables=["ev"])  # at once: a refusal does not go by what the node has kept


@pytest.mark.parametrize("twins", [{"access_cache_ms": 600_000}], ids=["cached"], indirect=True)
def test_a_new_definer_or_view_has_its_settings_at_once(twins):
    def has_nulls():
        return any("\\N" in row for row in twins.agree("loader", tables=["ev"], ways=["writes"]))

    twins.run(view(JOIN, "owner"))
    assert not has_nulls()
    twins.once("CREATE USER OR REPLACE fresh SETTINGS join_use_nulls = 1", "GRANT SELECT, INSERT ON db*.* TO fresh")
    twins.run("DROP VIEW v", view(JOIN, "fresh"))
    assert has_nulls()
    twins.run("DROP VIEW v", "ALTER USER owner SETTINGS join_use_nulls = 1", view(JOIN, "owner"))
    assert has_nulls()


VALUES = b"(1, '2026-01-01 20:00:00', 'acme', 0, 5, 0), (2, toDateTime(86400), 'acme', 1, 2 + 3, 0)"


@pytest.mark.slow
@pytest.mark.parametrize("twins", [{"access_cache_ms": 0}], ids=["uncached"], indirect=True)
def test_a_definers_setting_that_changes_no_other_row(twins):
    sent = {"rows": VALUES, "form": "Values"}
    for setting, value in (
        ("transform_null_in", "nullIf(uid, 0) IN (NULL, 1)"),
        ("enable_extended_results_for_datetime_functions", "toStartOfMonth(toDate32('1950-05-05') + uid)"),
        ("output_format_json_quote_64bit_integers", "toJSONString(id)"),
    ):
        twins.run(view(f"SELECT '' AS a, toString({value}) AS b, id AS n FROM ev", "owner"))
        usual = twins.agree("loader", tables=["ev"], ways=(), **sent)
        twins.once(f"ALTER USER owner SETTINGS {setting} = 1")
        assert twins.agree("loader", tables=["ev"], **sent) != usual
        twins.run("DROP VIEW v")
    twins.run(view(ROLLUP, "owner"), "ALTER USER owner SETTINGS date_time_output_format = 'iso'")
    twins.refuses("loader", "date_time_output_format", **sent)  # VALUES may call toString
    zone = twins.shards.query_all("SELECT timezone()")[0].strip().removeprefix("Etc/")
    twins.once(f"ALTER USER owner SETTINGS session_timezone = '{zone}'")
    twins.agree("loader", tables=["ev"])
    twins.once("ALTER USER owner SETTINGS session_timezone = 'Pacific/Auckland'")
    twins.refuses("loader", "session_timezone")
    twins.agree("loader", tables=["ev"], session_timezone=zone)


# What the view joins, the table with the policy, who must be exempt, and the set-up.
NO_FILTER = {
    "a plain view": ("j", "j", "acme", "CREATE VIEW j AS SELECT * FROM dim"),
    "a materialized view": (
        "j",
        "j",
        "acme",
        "CREATE MATERIALIZED VIEW j ENGINE = MergeTree ORDER BY uid POPULATE AS SELECT * FROM dim",
    ),
    "a definer's view": ("j", "dim", "owner", "CREATE VIEW j DEFINER = owner AS SELECT * FROM dim"),
    "merge": ("merge({db}, '^dim$')", "dim", "acme"),
}


@pytest.mark.slow
def test_the_advice_of_a_refusal_ends_it(twins):
    def follow(table, advice, exempt):
        reply, _ = twins.send("writes", "ev", MIXED, user="acme")
        assert refused(reply, "TARGET_HAS_VIEWS", advice) and reply.body.count(b"exempt the") == 1
        twins.run(policy(f"{table} USING 1 TO {exempt}", "q"))
        twins.agree("acme", tables=["ev"], ways=["writes"])
        twins.run("DROP VIEW v", "DROP VIEW IF EXISTS j", f"DROP ROW POLICY p, q ON {table}")

    for joined, table, reader, *statements in NO_FILTER.values():
        twins.run(*statements, view(LOOSE_JOIN.replace("dim", joined)))
        twins.run(policy(f"{table} USING tenant = currentUser() TO acme, owner"))
        follow(table, "exempt the reader" + " owner" * (reader == "owner"), reader)
    twins.run(view(LOOSE_JOIN + " SETTINGS additional_table_filters = {{'ev': 'id > 0'}}"))
    twins.run(policy("dim USING tenant = currentUser() TO acme"))
    follow("dim", "exempt the reader", "acme")
    twins.run(view(LOOSE_JOIN), policy("dim USING tenant = currentUser() TO ALL"))
    follow("dim", "exempt the account", "chxa")


@pytest.mark.slow
def test_a_definer_adds_no_statement(start_shards, xid):
    twins = Twins(start_shards, access_cache_ms=600_000)
    client = Client(twins.shards.nodes[0].url, headers={"X-ClickHouse-User": "loader"})

    def selects():
        text = twins.shards.client.request("GET", "/metrics").ok().body.decode()
        return sum(map(int, re.findall(r'^chxa_clickhouse_statements_total\{kind="select"[^}]*\} (\d+)', text, re.M)))

    def cost(name):
        """The SELECTs during each of eleven writes. A few may be the node's own."""
        costs = []
        client.begin(name).ok(201)
        for _ in range(11):
            before = selects()
            client.write(name, f"INSERT INTO {twins.databases[0]}.ev FORMAT TSV", OWN).ok()
            costs.append(selects() - before)
        client.commit(name).ok()
        return costs

    twins.once(view(ROLLUP))
    without = cost(f"{xid}-1")
    twins.once("DROP VIEW v", view(ROLLUP, "owner"), "ALTER USER owner SETTINGS max_threads = 2")
    first, second = cost(f"{xid}-2"), cost(f"{xid}-3")
    assert sorted(first[1:])[5] == sorted(without[1:])[5] == 1, (without, first)
    assert second[0] <= first[0] - 3, "the next transaction does not ask again either"
    twins.close()
