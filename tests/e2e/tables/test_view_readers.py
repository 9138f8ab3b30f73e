# SPDX-License-Identifier: Apache-2.0
"""Under row policies and definers, a view gets the rows of a direct INSERT, or the write is refused."""

import pytest

import servers
import versions
from callers import PLAIN, WAYS, insert, refused, taken, user
from rest import Client
from shards import cluster_xml
from tenants import (
    ALL,
    ANNS,
    BEHIND_DORA,
    BOSS,
    CALLED,
    DORAS,
    NONE,
    NULLING,
    NULLS,
    OLD_HABITS,
    ONLY,
    OWN,
    ROWS,
    engine_name,  # noqa: F401
    fixture_tenants,  # noqa: F401
    view,
)
from tool import Tool

REFRESHED = (
    "CREATE MATERIALIZED VIEW r REFRESH EVERY 1 YEAR APPEND TO cust EMPTY DEFINER = dora"
    " AS SELECT k, '' AS tenant FROM mid",
    view(joined="r"),
)
POLICY = "the row policy p ON"
KEYS = f"CREATE TABLE shown {PLAIN} AS SELECT k FROM cust"
SHOWN = (KEYS, "CREATE ROW POLICY p ON shown USING k = 1 TO ann")
SHOWN_BY = "CREATE ROW POLICY q ON cust USING {} TO ALL"
DIFFERENT = {
    "the account's policy": (ALL, POLICY, ONLY + "ALL EXCEPT ann", view()),
    "behind Merge": (ANNS, POLICY, OWN, "CREATE TABLE m AS cust ENGINE = Merge({db}, '^cu')", view(joined="m")),
    "behind Merge over a plain view": (
        ANNS,
        POLICY,
        ONLY + "ann",
        "CREATE VIEW w AS SELECT * FROM cust",
        view(joined="merge({db}, '^w$')"),
    ),
    "on a refreshable view": (ANNS, POLICY, ONLY.replace("cust", "r") + "ann", *REFRESHED),
    # 25.8 passes over this policy, but chxad does not rely on that.
    "behind a refreshable view": (ALL, POLICY, OWN, *REFRESHED),
    "in a function": (
        ANNS,
        POLICY,
        "CREATE OR REPLACE FUNCTION is_mine AS name -> name = currentUser()",
        "CREATE ROW POLICY p ON cust USING is_mine(tenant) TO ALL",
        view(),
    ),
    "in a policy's subquery": (
        ANNS,
        POLICY,
        f"CREATE TABLE shown {PLAIN} AS SELECT * FROM cust",
        "CREATE ROW POLICY p ON shown USING k = 1 TO ann",
        "CREATE ROW POLICY q ON cust USING k IN (SELECT k FROM {db}.shown) TO ALL",
        view(),
    ),
    "behind a policy's nullIn": (ANNS, POLICY, *SHOWN, SHOWN_BY.format("nullIn(k, {db}.shown)"), view()),
    "in a Merge table behind a policy's IN": (
        ANNS,
        POLICY,
        *SHOWN,
        "CREATE TABLE m AS shown ENGINE = Merge({db}, '^sho')",
        SHOWN_BY.format("k IN {db}.m"),
        view(),
    ),
    "in a view behind that Merge table": (
        ANNS,
        POLICY,
        *SHOWN,
        "CREATE VIEW w AS SELECT * FROM shown",
        "CREATE TABLE m AS shown ENGINE = Merge({db}, '^w$')",
        SHOWN_BY.format("k IN {db}.m"),
        view(),
    ),
    "the caller under a definer": (ANNS, POLICY, OWN, view("DEFINER = staging")),
    "no security": (ALL, POLICY, ONLY + "ALL", view("SQL SECURITY NONE")),
}
EQUAL = {
    "the caller's policy": (ANNS, ONLY + "ann", view()),
    "on the source": (ALL[:1], "CREATE ROW POLICY p ON ev USING k = 1 TO ALL", view()),
    "on the database": (ALL[:1], "CREATE ROW POLICY p ON {db}.* USING k = 1 TO ann", view()),
    "restrictive": (ANNS, "CREATE ROW POLICY p ON cust USING k = 1 AS RESTRICTIVE TO ann", view()),
    "a role's role": (ANNS, ONLY + "tenants", "GRANT tenants TO staff", "GRANT staff TO ann", view()),
    "behind a plain view": (ANNS, ONLY + "ann", "CREATE VIEW w AS SELECT * FROM cust", view(joined="w")),
    "behind a view with parameters": (ANNS, ONLY + "ann", CALLED, view(joined="{db}.w(least = 0)")),
    "the definer's policy": (ANNS, ONLY + "dora", DORAS),
    "an earlier definer's policy": (ANNS, ONLY + "dora", *BEHIND_DORA),
    "the definer's setting": (NULLS, NULLING, DORAS),
    "an earlier definer's setting": (NULLS, NULLING, *BEHIND_DORA),
    "a profile of the definer's role": (
        NULLS,
        "CREATE SETTINGS PROFILE OR REPLACE nulls SETTINGS join_use_nulls = 1",
        "CREATE SETTINGS PROFILE OR REPLACE heir SETTINGS INHERIT nulls TO staff",
        "GRANT staff TO dora",
        DORAS,
    ),
    "the definer's constraint": (
        ALL,
        "ALTER USER dora SETTINGS join_use_nulls CONST",
        "ALTER USER ann SETTINGS join_use_nulls = 1",
        DORAS,
    ),
    "a Merge table without policies behind a policy's IN": (
        ANNS,
        KEYS + " WHERE k = 1",
        "CREATE TABLE m AS shown ENGINE = Merge({db}, '^sho')",
        "CREATE ROW POLICY p ON cust USING k IN {db}.m TO ann",
        "CREATE ROW POLICY p ON mid USING 0 TO ann",
        view(),
    ),
    "one filter for all": (ANNS, ONLY + "ALL", view()),
    "another user's policies": (ALL, ONLY + "dora", "CREATE ROW POLICY p ON ev USING 0 TO dora", view()),
    "a view with parameters": (ANNS, ONLY + "ALL", CALLED, view(joined="{db}.w(least = 0)")),
    "beside Merge": (ALL, "CREATE ROW POLICY p ON seen USING 0 TO ann", view(joined="merge({db}, '^cu')")),
    "on the target": (ALL, "CREATE ROW POLICY p ON seen USING tenant = currentUser() TO ann", view()),
    "both exempt": (ALL, OWN, "CREATE ROW POLICY q ON cust USING 1 TO ann, staging", view()),
    "an exempt definer": (ALL, OWN + " EXCEPT dora, staging", "CREATE ROW POLICY p ON ev USING 0 TO ann", DORAS),
    "an earlier exempt definer": (ALL, ONLY + "ann", *BEHIND_DORA),
    "no security": (ALL, ONLY + "ann", view("SQL SECURITY NONE")),
    "a plain view's definer": (
        ANNS,
        ONLY + "dora, ann",
        "CREATE VIEW w DEFINER = dora AS SELECT * FROM cust",
        view(joined="w"),
    ),
    "the definer's limits": (ALL, "ALTER USER dora SETTINGS max_threads = 1, join_use_nulls = 0", DORAS),
    "the caller's setting": (NULLS, "ALTER USER ann SETTINGS join_use_nulls = 1", DORAS),
    "the caller's profile wins": (ALL, NULLING, "ALTER USER ann SETTINGS join_use_nulls = 0", DORAS),
    "no join": (NONE, NULLING, "CREATE MATERIALIZED VIEW v TO seen DEFINER = dora AS SELECT k, '' AS tenant FROM ev"),
}


@pytest.mark.slow
def test_a_view_with_parameters_in_the_current_database(tenants):
    database = tenants.engine.database
    tenants.run(CALLED, "CREATE VIEW x AS SELECT k, tenant FROM numbers(1) AS n, w(least = 0) AS w", view(joined="x"))
    tenants.gives(ALL, database=database)
    tenants.run(ONLY + "ann")
    tenants.gives(ANNS, database=database)


@pytest.mark.slow
def test_a_view_with_parameters_in_another_current_database(tenants):
    """ClickHouse looks for it in the database of the INSERT."""
    other = f"{tenants.engine.database}_other"
    tenants.run(f"CREATE DATABASE {other}", CALLED, view(joined="w(least = 0)"), ONLY + "ann")
    tenants.run(f"CREATE TABLE {other}.cust {PLAIN} AS SELECT * FROM cust")
    tenants.run(CALLED.replace(" w ", f" {other}.w ").replace("cust", f"{other}.cust"))
    tenants.gives(ALL, database=other)
    tenants.run("DROP ROW POLICY p ON cust", ONLY.replace("cust", f"{other}.cust") + "ann")
    tenants.gives(ANNS, database=other)
    tenants.gives(ALL, database=tenants.engine.database)
    tenants.run(f"DROP DATABASE {other}")


@pytest.mark.slow
def test_a_view_with_parameters_that_asks_for_the_user(tenants):
    tenants.run(CALLED + " AND tenant = currentUser()", view(joined="{db}.w(least = 0)"))
    tenants.gives(ANNS, "asks who the user is")


@pytest.mark.slow
def test_a_definer_who_may_not_insert(tenants):
    tenants.run(DORAS, "REVOKE INSERT ON *.* FROM dora")
    refused(tenants.write("writes"), "DEFINER", "dora: Not enough privileges")


def test_the_usual_policy_for_tenants(tenants):
    tenants.run(view())
    tenants.gives(ALL)
    assert tenants.finding("ann", 0)["status"] == "ok"
    tenants.run(OWN)
    tenants.gives(ANNS, POLICY, WAYS[1:])
    tenants.gives(NONE, user="staging")
    select = f"INSERT INTO {tenants.engine.table('ev')} SELECT 1"
    refused(insert("writes", tenants.engine, tenants.node, select, user="ann"), POLICY)
    tenants.write("writes", views="skip").ok()
    assert POLICY in tenants.finding("ann", 7)["message"]
    finding = tenants.finding("staging", 0)
    assert finding["status"] == "warning" and POLICY in finding["message"]
    section = (servers.ROOT / "deploy/docs/views.md").read_text().split("## Row policies")[1]
    manual = section.split("```sql\n")[1].split(";\n```")[0]
    for theirs, ours in ("shop.customers", "cust"), ("shop.named", "v"), ("chxa", "staging"):
        manual = manual.replace(theirs, ours)
    tenants.run(*manual.split(";"))
    tenants.gives(ALL, ways=WAYS[1:])
    assert tenants.finding("ann", 0)["status"] == "ok"


@pytest.mark.parametrize("case", DIFFERENT)
@pytest.mark.sample(1)
def test_refused(tenants, case):
    rows, cause, *statements = DIFFERENT[case]
    tenants.run(*statements)
    tenants.gives(rows, cause)
    assert cause in tenants.finding("ann", 7)["message"]


@pytest.mark.parametrize("case", EQUAL)
@pytest.mark.sample(1)
def test_as_directly(tenants, case):
    rows, *statements = EQUAL[case]
    tenants.run(*statements)
    tenants.gives(rows)


@pytest.mark.slow
def test_the_roles_in_force(tenants):
    tenants.run(ONLY + "tenants", "GRANT tenants, staff TO ann", "SET DEFAULT ROLE staff TO ann", view())
    tenants.gives(ALL)
    tenants.gives(ANNS, role="tenants")
    assert tenants.finding("ann", 0)["status"] == "ok"


@pytest.mark.slow
def test_a_write_with_the_definers_value(tenants):
    tenants.run(NULLING, DORAS)
    tenants.gives(NULLS, join_use_nulls="true")
    tenants.gives(NULLS, user="dora")
    tenants.gives(NULLS, join_use_nulls=0)


@pytest.mark.slow
@pytest.mark.parametrize("tenants", [OLD_HABITS], ids=["old configuration"], indirect=True)
def test_a_server_that_hides_its_policies(tenants):
    tenants.run(view(), "CREATE ROW POLICY p ON mid USING 0 TO ALL")
    tenants.run("CREATE ROW POLICY p ON cust USING 1 TO ann")
    refused(tenants.write("writes"), "ACCESS_DENIED", "GRANT SHOW ROW POLICIES, SHOW USERS")
    tenants.run(*tenants.finding("ann", 7)["grants"])
    tenants.gives(ALL, POLICY)  # here the account sees no rows without a policy of its own
    tenants.run("ALTER ROW POLICY p ON cust TO ann, staging")
    tenants.gives(ALL)


@pytest.mark.slow
@pytest.mark.parametrize("engine_name", [versions.WHOLE, versions.USUAL])
def test_on_shards(start_shards):
    """The policy is one of users.xml."""
    policy = "<databases><dbnames><cust><filter>k = 1</filter></cust></dbnames></databases>"
    shards = start_shards(users=user("ann", ["SELECT ON dbnames.*", "INSERT ON *.*"], policy) + user("bob"))
    table = shards.make("t", "k UInt8")
    shards.query_all("CREATE DATABASE dbnames")
    shards.query_all(f"CREATE TABLE dbnames.cust {PLAIN} AS SELECT arrayJoin([1, 2, 3]) AS k")
    select = "SELECT k FROM {db}.t_local WHERE k IN dbnames.cust"
    shards.query_all(f"CREATE MATERIALIZED VIEW {{db}}.v {PLAIN} AS {select}")
    for name, counts in ("ann", [0, 1]), ("bob", [1, 3]):
        client = Client(shards.nodes[0].url, headers={"X-ClickHouse-User": name})
        client.begin(name).ok(201)
        client.write(name, f"INSERT INTO {table} FORMAT TSV", ROWS).ok()
        client.commit(name).ok()
        assert shards.counts("v") == counts


@pytest.mark.slow
@pytest.mark.parametrize("batch", [False, True])
@pytest.mark.parametrize("limited", ["ann", "dora"])
def test_a_policy_that_is_made_between_two_writes(tenants, xid, batch, limited):
    tenants.run(view())
    ann = Client(tenants.node.url, headers={"X-ClickHouse-User": "ann"})
    ann.begin(xid, batch=batch).ok(201)
    first = ann.write(xid, tenants.insert, b"1\n").ok()
    assert not batch or first["batched"]
    tenants.run(ONLY + limited)
    second, end = ann.write(xid, tenants.insert, b"2\n"), ann.commit(xid)
    if limited == "ann" and batch:
        assert second.ok() and POLICY in end.error["message"] and tenants.seen() == []
    else:
        assert tenants.seen() == (ANNS if limited == "ann" else ALL)[:2]


def test_a_view_that_is_made_after_a_batched_write(tenants, xid):
    tenants.run(ONLY + "ann")
    ann = Client(tenants.node.url, headers={"X-ClickHouse-User": "ann"})
    ann.begin(xid, batch=True).ok(201)
    assert ann.write(xid, tenants.insert, b"1\n2\n").ok()["batched"]
    tenants.run(view())
    ann.commit(xid).fails("SCHEMA_CHANGED")
    ann.rollback(xid).ok()
    ann.begin(f"{xid}-again", batch=True).ok(201)
    ann.write(f"{xid}-again", tenants.insert, b"1\n2\n").ok()
    ann.commit(f"{xid}-again").ok()
    assert tenants.seen() == ANNS[:2]


@pytest.mark.slow
@pytest.mark.parametrize("cluster", ["all", "{cluster}"])
def test_a_policy_on_another_server(start_shards, cluster):
    shards = start_shards(users=BOSS + user("ann"))
    shards.make("cust", "k UInt8, tenant String", cluster=cluster)
    here, there = shards.engines
    there.query(f"INSERT INTO {shards.table('cust_local')} VALUES (1, 'ann'), (2, 'bob')")
    table, seen = (here.make(name, "k UInt8", PLAIN) for name in ("ev", "seen"))
    select = f"SELECT k FROM {table} WHERE k IN (SELECT k FROM {shards.table('cust')})"
    here.query(f"CREATE MATERIALIZED VIEW {here.table('v')} TO {seen} AS {select}")
    for condition in "k = 1", "tenant = currentUser()":
        policy = f"CREATE ROW POLICY OR REPLACE p ON {shards.table('cust_local')} USING {condition} TO ALL"
        there.query(policy, settings={"user": "boss"})
        for way in "direct", "writes":
            reply = insert(way, here, shards.nodes[0], f"INSERT INTO {table} FORMAT TSV", ROWS, user="ann")
            differs = way == "writes" and "currentUser" in condition
            assert refused(reply, POLICY) if differs else reply.ok()
            assert taken(here, seen) == ([] if differs else [b"1"])
    there.query(f"DROP ROW POLICY p ON {shards.table('cust_local')}", settings={"user": "boss"})
    insert("writes", here, shards.nodes[0], f"INSERT INTO {table} FORMAT TSV", ROWS, user="ann").ok()
    assert taken(here, seen) == [b"1", b"2"]
    shards.nodes[1].stop()
    reply = insert("writes", here, shards.nodes[0], f"INSERT INTO {table} FORMAT TSV", ROWS, user="ann")
    assert refused(reply, "MEMBER_UNAVAILABLE") and taken(here, seen) == []


@pytest.mark.slow
@pytest.mark.parametrize("engine_name", ["25.8"])
@pytest.mark.parametrize(
    ("read", "account"),
    [("{cust}", "chxa"), pytest.param("remote('{there}', {local})", "default", marks=pytest.mark.own_account)],
    ids=["Distributed", "remote()"],
)
def test_a_server_without_a_node(start_shards, start_node, engine_name, read, account):
    shards = start_shards(users=BOSS + user("ann"))
    shards.make("cust", "k UInt8")
    here, there = shards.engines
    for node in shards.nodes:
        node.stop()
    node = start_node(here, "sqlite")
    there.query(f"INSERT INTO {shards.table('cust_local')} VALUES (1), (2)")
    table, seen = (here.make(name, "k UInt8", PLAIN) for name in ("ev", "seen"))
    read = read.format(cust=shards.table("cust"), local=shards.table("cust_local"), there=there.server.address)
    select = f"SELECT k FROM {table} WHERE k IN (SELECT k FROM {read})"
    here.query(f"CREATE MATERIALIZED VIEW {here.table('v')} TO {seen} AS {select}")
    statement = f"INSERT INTO {table} FORMAT TSV"
    refused(insert("writes", here, node, statement, ROWS, user="ann"), "no node is known", f"DEFINER {account}")
    assert taken(here, seen) == []
    alter = f"ALTER TABLE {here.table('v')} MODIFY SQL SECURITY DEFINER DEFINER = {account}"
    here.query(alter, settings={"user": "boss"})
    for way in "direct", "writes":
        insert(way, here, node, statement, ROWS, user="ann").ok()
        assert taken(here, seen) == [b"1", b"2"]
    node.stop()


FAR = {
    "cluster()": ("cluster('hush', {cust})", True),
    "an unknown cluster": ("cluster(concat('hu', 'sh'), {cust})", True),
    "a view of the other server": ("cluster('hush', {shown})", True),
    "a Merge table of the other server": ("cluster('hush', {merged})", True),
    "a Distributed table of the other server": ("cluster('hush', {spread})", True),
    "remote() at this server": ("remote('{here}', {cust})", True),
    "remote() at the other": ("remote('{there}', {cust})", False),
}


def join_far(start_shards, known):
    """`known` reads from a cluster whose servers pass the user on."""
    shards = start_shards(users=BOSS + user("ann"))
    here, there = shards.engines
    names = {name: shards.table(name) for name in ("cust", "shown", "merged", "spread")}
    shards.query_all(f"CREATE TABLE {names['cust']} {PLAIN} AS SELECT arrayJoin([1, 2]) AS k")
    there.query(f"CREATE VIEW {names['shown']} AS SELECT k FROM {names['cust']}")
    shards.clickhouses.define(cluster_xml("hush", [[there.server]]).replace("<hush>", "<hush><secret>s</secret>"))
    there.make("merged", "k UInt8", f"ENGINE = Merge({shards.database}, '^cust$')")
    there.make("spread", "k UInt8", f"ENGINE = Distributed(hush, {shards.database}, cust)")
    table, seen = (here.make(name, "k UInt8", PLAIN) for name in ("ev", "seen"))
    known = known.format(here=here.server.address, there=there.server.address, **names)
    select = f"SELECT k FROM {table} WHERE k IN (SELECT k FROM {known})"
    here.query(f"CREATE MATERIALIZED VIEW {here.table('v')} TO {seen} AS {select}")

    def write(way):
        return insert(way, here, shards.nodes[0], f"INSERT INTO {table} FORMAT TSV", ROWS, user="ann")

    return shards, write, lambda: taken(here, seen)


@pytest.mark.slow
@pytest.mark.own_account
@pytest.mark.parametrize("case", FAR)
def test_a_policy_behind_a_table_function(start_shards, case):
    known, differs = FAR[case]
    shards, write, seen = join_far(start_shards, known)
    write("writes").ok()
    assert seen() == [b"1", b"2"]
    for engine in shards.engines[:1] if "{here}" in known else shards.engines[differs:]:
        engine.query(f"CREATE ROW POLICY p ON {shards.table('cust')} USING k = 1 TO ann", settings={"user": "boss"})
    write("direct").ok()
    assert seen() == ([b"1"] if differs else [b"1", b"2"])
    assert refused(write("writes"), POLICY) if differs else write("writes").ok()
    assert seen() == ([] if differs else [b"1", b"2"])


@pytest.mark.slow
@pytest.mark.own_account
def test_a_shard_that_reads_as_the_user_and_has_no_node(start_shards):
    shards, write, seen = join_far(start_shards, "cluster('hush', {cust})")
    shards.nodes[1].stop()
    refused(write("writes"), "MEMBER_UNAVAILABLE", "whose row policies may show")
    assert seen() == []


ASKS = "VIEW {far} AS SELECT 1 AS k, currentUser() AS u"
ROLES = "VIEW {far} AS SELECT 1 AS k, toString(length(currentRoles())) AS u"
ALIAS = f"TABLE {{far}} (k UInt8, u String ALIAS currentUser()) {PLAIN} AS SELECT 1"
UNUSED = f"TABLE {{far}} (k UInt8, u String, who String ALIAS currentUser()) {PLAIN} AS SELECT 1, 'x'"
REMOTE = "remote('{there}', {far})"
# What is read, the value in a direct INSERT, whether a write is refused, and what the other server has.
ASKERS = {
    "Distributed": ("{near}", "ann", True, ASKS),
    "cluster()": ("cluster('last', {far})", "ann", True, ASKS),
    "view()": ("cluster('last', view(SELECT * FROM {far}))", "ann", True, ASKS),
    "nested": ("{near}", "ann", True, ASKS.replace("far", "deep"), "VIEW {far} AS SELECT * FROM {deep}"),
    "ALIAS": ("{near}", "ann", True, ALIAS),
    "ALIAS behind remote()": (REMOTE, "ann", True, ALIAS),
    "roles with a secret": ("cluster('hush', {far})", "0", True, ROLES),
    "roles without one": ("{near}", "0", False, ROLES),
    "remote() spelled otherwise": (REMOTE.replace("{there}", "localhost:{port}"), "ann", True, ALIAS),
    "remote()": (REMOTE, "default", False, ASKS),
    "an unused ALIAS": ("{near}", "x", False, UNUSED),
    "another view": ("{near}", "x", False, ASKS.replace("far", "deep"), "VIEW {far} AS SELECT 1 AS k, 'x' AS u"),
}


@pytest.mark.slow
@pytest.mark.own_account
@pytest.mark.parametrize("case", ASKERS)
def test_another_server_asks_who_the_user_is(start_shards, case):
    read, value, differs, *definitions = ASKERS[case]
    shards = start_shards(users=user("ann"))
    here, there = shards.engines
    names = {name: shards.table(name) for name in ("near", "far", "deep")}
    shards.clickhouses.define(cluster_xml("hush", [[there.server]]).replace("<hush>", "<hush><secret>s</secret>"))
    for definition in definitions:
        there.query(f"CREATE {definition.format(**names)}")
    if case == "view()":  # this server must be able to describe it
        here.query(f"CREATE VIEW {names['far']} AS SELECT 1 AS k, '' AS u")
    here.make("near", "k UInt8, u String", f"ENGINE = Distributed(last, {shards.database}, far)")
    table, seen = here.make("ev", "k UInt8", PLAIN), here.make("seen", "u String", "ENGINE = MergeTree ORDER BY u")
    joined = f"(SELECT k, u FROM {read.format(there=there.server.address, port=there.server.tcp_port, **names)})"
    select = f"SELECT u FROM {table} AS e JOIN {joined} AS c ON e.k = c.k"
    here.query(f"CREATE MATERIALIZED VIEW {here.table('v')} TO {seen} AS {select}")
    cause = "no node is known" if "spelled" in case else "asks who the user is"
    for name in "ann", "default":
        for way in "direct", "writes":
            reply = insert(way, here, shards.nodes[0], f"INSERT INTO {table} FORMAT TSV", ROWS, user=name)
            is_refused = differs and (way, name) == ("writes", "ann")
            assert refused(reply, cause, f":{there.server.tcp_port}") if is_refused else reply.ok()
            assert taken(here, seen) == ([] if is_refused else [value.replace("ann", name).encode()])
    report = Tool(shards.nodes[0].url).json("doctor", f"{shards.database}.ev", "--user", "ann", exit=7 * differs)
    assert (cause in str(report)) == differs


HOP = "TABLE {near} (k UInt8, u String) ENGINE = Distributed({cluster}, {database}, far)"
CALL = "VIEW {near} AS SELECT k, u FROM remote('{third}', {far})"
LIMITED = f"TABLE {{far}} {PLAIN} AS SELECT 1 AS k, arrayJoin(['ann', 'default']) AS u"
# The second server's way to the third, the words of a refusal, and what the third has.
BEYOND = {
    "a view": (HOP, "asks who the user is", ASKS),
    "an ALIAS behind remote()": (CALL, "asks who the user is", ALIAS),
    "a policy": (HOP, POLICY, LIMITED, "ROW POLICY p ON {far} USING u = currentUser() TO ALL"),
    "a view behind remote()": (CALL, None, ASKS),
    "a plain table": (HOP, None, UNUSED),
}


@pytest.mark.slow
@pytest.mark.own_account
@pytest.mark.parametrize("case", BEYOND)
def test_a_second_hop(start_shards, case):
    way_on, words, *definitions = BEYOND[case]
    shards = start_shards(3, users=BOSS + user("ann"))
    here, second, third = shards.engines
    shards.clickhouses.define(cluster_xml("second", [[second.server]]))
    names = {name: shards.table(name) for name in ("near", "far")}
    for definition in definitions:
        third.query(f"CREATE {definition.format(**names)}", settings={"user": "boss"})
    second.query(
        f"CREATE {way_on.format(cluster='last', database=shards.database, third=third.server.address, **names)}"
    )
    table, seen = here.make("ev", "k UInt8", PLAIN), here.make("seen", "u String", "ENGINE = MergeTree ORDER BY u")
    joined = f"(SELECT k, u FROM cluster('second', {names['near']}))"
    select = f"SELECT u FROM {table} AS e JOIN {joined} AS c ON e.k = c.k"
    here.query(f"CREATE MATERIALIZED VIEW {here.table('v')} TO {seen} AS {select}")

    def write(way, name):
        return insert(way, here, shards.nodes[0], f"INSERT INTO {table} FORMAT TSV", ROWS, user=name)

    direct = {name: write("direct", name).ok() and taken(here, seen) for name in ("ann", "default")}
    assert direct["ann"] and (direct["ann"] != direct["default"]) == bool(words)
    assert refused(write("writes", "ann"), words) if words else write("writes", "ann").ok()
    assert taken(here, seen) == ([] if words else direct["ann"])
    write("writes", "default").ok()
    assert taken(here, seen) == direct["default"]


@pytest.mark.slow
@pytest.mark.own_account
def test_the_clusters_own_user(start_shards):
    """Its settings change the rows. Its grants only make a direct INSERT fail."""
    shards = start_shards(users=BOSS + user("ann"), access_cache_ms=0)
    here, there = shards.engines

    def run(*statements):
        for statement in statements:
            there.query(statement, settings={"user": "boss", "database": shards.database})

    def gives(way, name, rows, **settings):
        statement = f"INSERT INTO {shards.table(name)} FORMAT TSV"
        reply = insert(way, here, shards.nodes[0], statement, ROWS, user="ann", insert_distributed_sync=1, **settings)
        assert reply.status == 200 if rows else reply.status >= 400, reply
        assert taken(there, shards.table("seen")) == rows
        return reply

    run("CREATE USER OR REPLACE link", "GRANT SELECT, INSERT ON *.* TO link")
    shards.clickhouses.define(cluster_xml("own", [[there.server]]).replace("</port>", "</port><user>link</user>"))
    shards.make("t", "k UInt8", cluster="own")
    here.make("other", "k UInt8", f"ENGINE = Distributed(last, {shards.database}, t_local)")
    run(
        f"CREATE TABLE cust {PLAIN} AS SELECT toUInt8(number + 1) AS k, ['ann', 'bob'][k] AS tenant FROM numbers(2)",
        f"CREATE TABLE seen (k UInt8, tenant Nullable(String)) {PLAIN}",
        view(source="t_local"),
        "ALTER USER link SETTINGS max_threads = 1",
    )
    gives("writes", "t", ALL)
    run("ALTER USER link SETTINGS join_use_nulls = 1")
    gives("direct", "t", NULLS)
    gives("writes", "t", NULLS)
    Tool(shards.nodes[0].url).json("doctor", f"{shards.database}.t", "--user", "ann", exit=0)
    for way in "direct", "writes":
        gives(way, "t", NULLS, join_use_nulls=1)
        gives(way, "other", ALL)
    run("ALTER USER link SETTINGS NONE", "REVOKE SELECT ON cust FROM link")
    refused(gives("direct", "t", []), "Code: 497")
    gives("writes", "t", ALL)


# The cluster, where the definer stands, and whether the caller's policy holds in a direct INSERT.
IN_SPITE = [
    (cluster, place, cluster == "last" or place == "before the hop")
    for cluster in ("last", "hush")
    for place in ("before the hop", "behind the hop", "on the shard")
]


@pytest.mark.slow
@pytest.mark.own_account
@pytest.mark.parametrize(("cluster", "place", "holds"), IN_SPITE)
def test_the_callers_policy_in_spite_of_a_definer(start_shards, cluster, place, holds):
    shards = start_shards(users=BOSS + user("ann"))
    here, there = shards.engines
    shards.clickhouses.define(cluster_xml("hush", [[there.server]]).replace("<hush>", "<hush><secret>s</secret>"))

    def run(engine, *statements):
        for statement in statements:
            engine.query(statement.format(db=shards.database), settings={"user": "boss", "database": shards.database})

    home = there if place == "on the shard" else here
    read, joined = {"before the hop": ("cust", "far"), "behind the hop": ("w", "far")}.get(place, ("ev", "cust"))
    definer = "" if place == "behind the hop" else "DEFINER = default"
    run(there, f"CREATE TABLE cust {PLAIN} AS SELECT arrayJoin([1, 2]) AS k")
    run(there, "CREATE VIEW w DEFINER = default AS SELECT k FROM cust")
    shards.query_all(f"CREATE TABLE {{db}}.far (k UInt8) ENGINE = Distributed({cluster}, {{db}}, {read})")
    run(home, f"CREATE TABLE ev (k UInt8) {PLAIN}", "CREATE TABLE seen AS ev")
    run(home, f"CREATE MATERIALIZED VIEW v TO seen {definer} AS SELECT k FROM ev WHERE k IN (SELECT k FROM {joined})")
    statement = f"INSERT INTO {shards.table('far' if home is there else 'ev')} FORMAT TSV"

    def write(way):
        return insert(way, here, shards.nodes[0], statement, ROWS, user="ann", insert_distributed_sync=1)

    write("writes").ok()
    assert taken(home, shards.table("seen")) == [b"1", b"2"]
    run(there, "CREATE ROW POLICY p ON cust USING k = 1 TO ann")
    write("direct").ok()
    assert taken(home, shards.table("seen")) == ([b"1"] if holds else [b"1", b"2"])
    is_refused = holds and home is here  # a filter cannot follow a read to another server
    assert refused(write("writes"), POLICY, "in spite of a DEFINER") if is_refused else write("writes").ok()
    assert taken(home, shards.table("seen")) == ([] if is_refused else [b"1"] if holds else [b"1", b"2"])


@pytest.mark.slow
@pytest.mark.own_account
@pytest.mark.parametrize("read", ["{db}.spread", "cluster('hush', {db}.keys)", "{db}.merged"])
def test_a_filter_that_reads_through_another_table(start_shards, read):
    shards, write, seen = join_far(start_shards, "{cust}")
    here, db = shards.engines[0], shards.database
    shards.query_all(f"CREATE TABLE {db}.keys {PLAIN} AS SELECT arrayJoin([1, 2]) AS k")
    here.make("spread", "k UInt8", f"ENGINE = Distributed(hush, {db}, keys)")
    here.make("merged", "k UInt8", f"ENGINE = Merge({db}, '^keys$')")
    allowed = f"k IN (SELECT k FROM {read.format(db=db)})"
    here.query(f"CREATE ROW POLICY p ON {db}.cust USING {allowed} TO ALL", settings={"user": "boss"})
    limited = shards.engines[read != "{db}.merged"]
    limited.query(f"CREATE ROW POLICY q ON {db}.keys USING k = 1 TO ann", settings={"user": "boss"})
    write("direct").ok()
    assert seen() == [b"1"]
    refused(write("writes"), POLICY)
    assert seen() == []


TOKYO = {"session_timezone": "Asia/Tokyo"}
HOUR = "toHour(toDateTime(1))"
# A setting of the cluster's user, the shard's columns, and whether the setting changes the result.
COMPUTED = (
    (TOKYO, f"k String, v UInt8 DEFAULT {HOUR}", True),
    (TOKYO, "k String, v DateTime MATERIALIZED '2020-01-01 00:00:00'", True),
    (TOKYO, "k String, CONSTRAINT c CHECK toHour(toDateTime(length(k))) = 0", True),
    ({"precise_float_parsing": 1}, "k Float64", False),  # the sender converts
    (TOKYO, f"k String DEFAULT toString({HOUR}), v UInt8 DEFAULT 7, s String DEFAULT 'a', a ALIAS {HOUR}", False),
    ({"skip_unavailable_shards": 1}, f"k String, v UInt8 DEFAULT {HOUR}", False),
)


@pytest.mark.slow
@pytest.mark.own_account
def test_the_clusters_own_user_without_views(start_shards):
    shards = start_shards(users=BOSS + user("ann"), access_cache_ms=0)
    here, there = shards.engines

    def make(name, settings, columns):
        """Each case has its own user, because an open connection keeps its settings."""
        values = ", ".join(f"{setting} = {value!r}" for setting, value in settings.items())
        for statement in f"CREATE USER OR REPLACE {name} SETTINGS {values}", f"GRANT INSERT, SELECT ON *.* TO {name}":
            there.query(statement, settings={"user": "boss"})
        shards.clickhouses.define(cluster_xml(name, [[there.server]]).replace("</port>", f"</port><user>{name}</user>"))
        here.make(name, "k String", f"ENGINE = Distributed({name}, {shards.database}, {name})")
        return there.make(name, columns, PLAIN)

    def write(way, name, user="ann", **settings):
        statement, row = f"INSERT INTO {here.table(name)} FORMAT TSV", b"1.7091\n"
        return insert(way, here, shards.nodes[0], statement, row, user=user, insert_distributed_sync=1, **settings)

    def stored(table):
        rows = there.query(f"SELECT * FROM {table}", settings={"asterisk_include_materialized_columns": 1})
        there.query(f"TRUNCATE TABLE {table}")
        return rows

    for number, (settings, columns, differs) in enumerate(COMPUTED):
        name = f"link{number}"
        table = make(name, settings, columns)
        assert (write("direct", name).status == 200) == ("CONSTRAINT" not in columns)
        direct = stored(table)
        if differs:
            there.query(f"INSERT INTO {table} (k) SELECT '1.7091'")
            assert stored(table) != direct, columns
        assert (write("writes", name).status == 200) == ("CONSTRAINT" not in columns)
        assert stored(table) == direct, columns
    last = here.make("last", COMPUTED[0][1], PLAIN)
    there.query(f"DROP TABLE {make('hop', TOKYO, 'k String')}")
    there.make("hop", "k String", f"ENGINE = Distributed(first, {shards.database}, last)")
    for way in "direct", "writes":
        write(way, "hop", "default").ok()
        assert taken(here, last) == [b"1.7091\t9"]


@pytest.mark.sample(2)
@pytest.mark.parametrize(
    "settings,is_refused",
    [
        ("limit = 1", True),
        ("offset = 1", True),
        ("additional_result_filter = 'k = 1'", True),
        ("max_rows_in_join = 1, join_overflow_mode = 'break'", True),
        ("limit = 0, read_overflow_mode = 'throw', max_result_rows = 1, result_overflow_mode = 'break'", False),
    ],
)
def test_a_definers_limit(tenants, settings, is_refused):
    tenants.run("INSERT INTO cust VALUES (3, 'cy')", "SYSTEM STOP MERGES cust")
    tenants.run(f"ALTER USER dora SETTINGS {settings}", DORAS)
    whole = [*ALL[:2], b"3\tcy"]
    tenants.write("direct").ok()
    assert (tenants.seen() != whole) == is_refused
    reply = tenants.write("writes")
    assert refused(reply, "materialized view", "can leave out rows") if is_refused else reply.ok()
    assert tenants.seen() == ([] if is_refused else whole)
