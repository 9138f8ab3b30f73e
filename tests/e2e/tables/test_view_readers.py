# SPDX-License-Identifier: Apache-2.0
"""Under row policies and definers, a view gets the rows of a direct INSERT, or the write is refused."""

import pytest

import servers
import versions
from callers import PLAIN, WAYS, insert, refused, taken, user
from rest import Client
from tables import Engine
from tool import Tool

BOSS = user("boss", more="<access_management>1</access_management>")
OLD_HABITS = """<access_control_improvements>
<select_from_system_db_requires_grant>false</select_from_system_db_requires_grant>
<users_without_row_policies_can_read_rows>false</users_without_row_policies_can_read_rows>
</access_control_improvements>"""
ROWS = b"1\n2\n3\n"
ALL = [b"1\tann", b"2\tbob", b"3\t"]
ANNS, NONE, NULLS = [b"1\tann", b"2\t", b"3\t"], [b"1\t", b"2\t", b"3\t"], [b"1\tann", b"2\tbob", b"3\t\\N"]
OWN = "CREATE ROW POLICY p ON cust USING tenant = currentUser() TO ALL"
ONLY = "CREATE ROW POLICY p ON cust USING tenant = 'ann' TO "
NULLING = "ALTER USER dora SETTINGS join_use_nulls = 1"


def view(security="", joined="cust", source="ev"):
    select = f"SELECT e.k AS k, tenant FROM {source} AS e LEFT JOIN {joined} AS c ON e.k = c.k"
    return f"CREATE MATERIALIZED VIEW v TO seen {security} AS {select}"


CALLED = "CREATE VIEW w AS SELECT * FROM cust WHERE k > {{least:UInt8}}"
DORAS = view("DEFINER = dora")
BEHIND_DORA = ("CREATE MATERIALIZED VIEW first TO mid DEFINER = dora AS SELECT k FROM ev", view(source="mid"))


class Tenants:
    """ann inserts into ev, whose view joins cust. chxad's account has the documented grants."""

    def __init__(self, engine, start_node):
        self.engine = engine
        self.run(
            "CREATE USER OR REPLACE ann, dora, staging",
            "CREATE ROLE OR REPLACE tenants, staff",
            "GRANT SELECT, INSERT ON db*.* TO ann, dora",
            "GRANT INSERT ON chxa_s_by_ann.* TO ann",
            *(f"{grant} TO staging" for grant in servers.documented_grants()),
            f"CREATE TABLE ev (k UInt8) {PLAIN}",
            "CREATE TABLE mid (k UInt8) ENGINE = Null",
            f"CREATE TABLE cust (k UInt8, tenant String) {PLAIN}",
            f"CREATE TABLE seen (k UInt8, tenant Nullable(String)) {PLAIN}",
            "INSERT INTO cust VALUES (1, 'ann'), (2, 'bob')",
        )
        self.node = start_node(engine, "sqlite", clickhouse_user="staging", implicit_transactions="true")
        self.insert = f"INSERT INTO {engine.table('ev')} FORMAT TSV"

    def run(self, *statements):
        database = self.engine.database
        for statement in statements:
            self.engine.query(statement.format(db=database), settings={"user": "boss", "database": database})

    def write(self, way, **parameters):
        return insert(way, self.engine, self.node, self.insert, ROWS, **{"user": "ann", **parameters})

    def seen(self):
        return taken(self.engine, self.engine.table("seen"))

    def gives(self, rows, cause=None, ways=("writes",), **parameters):
        self.write("direct", **parameters).ok()
        assert self.seen() == rows
        for way in ways:
            reply = self.write(way, **parameters)
            assert refused(reply, "the materialized view", cause) if cause else reply.ok()
            assert self.seen() == ([] if cause else rows)

    def finding(self, name, status):
        report = Tool(self.node.url).json("doctor", f"{self.engine.database}.ev", "--user", name, exit=status)
        return report["nodes"][0]["tables"][0]


@pytest.fixture(params=[versions.WHOLE])
def engine_name(request):
    """Only a whole server has users that SQL makes."""
    return request.param


@pytest.fixture
def tenants(request, lab, engine_name, home, start_node):
    settings = getattr(request, "param", "")
    name = f"readers-{len(settings)}"

    def make():
        server = servers.clickhouse(engine_name, lab.folder / name, None)
        server.users, server.settings = BOSS, settings
        return server

    engine = Engine(lab._once(name, make), home.name.replace("home-", "db"))
    engine.clean_staged()
    engine.create()
    yield Tenants(engine, start_node)
    engine.drop()


POLICY, SETTING = "the row policy p ON", "join_use_nulls"
DIFFERENT = {
    "the caller's policy": (ANNS, POLICY, ONLY + "ann", view()),
    "the account's policy": (ALL, POLICY, ONLY + "ALL EXCEPT ann", view()),
    "on the source": (ALL[:1], POLICY, "CREATE ROW POLICY p ON ev USING k = 1 TO ALL", view()),
    "on the database": (ALL[:1], POLICY, "CREATE ROW POLICY p ON {db}.* USING k = 1 TO ann", view()),
    "restrictive": (ANNS, POLICY, "CREATE ROW POLICY p ON cust USING k = 1 AS RESTRICTIVE TO ann", view()),
    "a role's role": (ANNS, POLICY, ONLY + "tenants", "GRANT tenants TO staff", "GRANT staff TO ann", view()),
    "behind a plain view": (ANNS, POLICY, ONLY + "ann", "CREATE VIEW w AS SELECT * FROM cust", view(joined="w")),
    "behind a view with parameters": (ANNS, POLICY, ONLY + "ann", CALLED, view(joined="{db}.w(least = 0)")),
    "behind Merge": (ANNS, POLICY, OWN, "CREATE TABLE m AS cust ENGINE = Merge({db}, '^cu')", view(joined="m")),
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
    "the definer's policy": (ANNS, POLICY, ONLY + "dora", DORAS),
    "the caller under a definer": (ANNS, POLICY, OWN, view("DEFINER = staging")),
    "an earlier definer's policy": (ANNS, POLICY, ONLY + "dora", *BEHIND_DORA),
    "no security": (ALL, POLICY, ONLY + "ALL", view("SQL SECURITY NONE")),
    "the definer's setting": (NULLS, SETTING, NULLING, DORAS),
    "an earlier definer's setting": (NULLS, SETTING, NULLING, *BEHIND_DORA),
    "a profile of the definer's role": (
        NULLS,
        SETTING,
        "CREATE SETTINGS PROFILE OR REPLACE nulls SETTINGS join_use_nulls = 1",
        "CREATE SETTINGS PROFILE OR REPLACE heir SETTINGS INHERIT nulls TO staff",
        "GRANT staff TO dora",
        DORAS,
    ),
    "the definer's constraint": (
        ALL,
        SETTING,
        "ALTER USER dora SETTINGS join_use_nulls CONST",
        "ALTER USER ann SETTINGS join_use_nulls = 1",
        DORAS,
    ),
}
EQUAL = {
    "one filter for all": (ANNS, ONLY + "ALL", view()),
    "another user's policies": (ALL, ONLY + "dora", "CREATE ROW POLICY p ON ev USING 0 TO dora", view()),
    "a view with parameters": (ANNS, ONLY + "ALL", CALLED, view(joined="{db}.w(least = 0)")),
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
    tenants.gives(ANNS, POLICY, database=database)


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
    manual = (servers.ROOT / "deploy/docs/views.md").read_text().split("```sql\n")[1].split(";\n```")[0]
    for theirs, ours in ("shop.customers", "cust"), ("shop.named", "v"), ("chxa", "staging"):
        manual = manual.replace(theirs, ours)
    tenants.run(*manual.split(";"))
    tenants.gives(ALL, ways=WAYS[1:])
    assert tenants.finding("ann", 0)["status"] == "ok"


@pytest.mark.parametrize("case", DIFFERENT)
@pytest.mark.sample(3)
def test_refused(tenants, case):
    rows, cause, *statements = DIFFERENT[case]
    tenants.run(*statements)
    tenants.gives(rows, cause)
    assert cause in tenants.finding("ann", 7)["message"]


@pytest.mark.parametrize("case", EQUAL)
@pytest.mark.sample(2)
def test_as_directly(tenants, case):
    rows, *statements = EQUAL[case]
    tenants.run(*statements)
    tenants.gives(rows)


@pytest.mark.slow
def test_the_roles_in_force(tenants):
    tenants.run(ONLY + "tenants", "GRANT tenants, staff TO ann", "SET DEFAULT ROLE staff TO ann", view())
    tenants.gives(ALL)
    tenants.gives(ANNS, POLICY, role="tenants")
    assert tenants.finding("ann", 0)["status"] == "warning"


@pytest.mark.slow
def test_a_write_with_the_definers_value(tenants):
    tenants.run(NULLING, DORAS)
    tenants.gives(NULLS, join_use_nulls="true")
    tenants.gives(NULLS, user="dora")
    tenants.gives(NULLS, SETTING, join_use_nulls=0)


@pytest.mark.slow
@pytest.mark.parametrize("tenants", [OLD_HABITS], ids=["old configuration"], indirect=True)
def test_a_server_that_hides_its_policies(tenants):
    tenants.run(view(), "CREATE ROW POLICY p ON mid USING 0 TO ALL")
    tenants.gives(ALL)
    tenants.run("CREATE ROW POLICY p ON cust USING 1 TO ann")
    tenants.gives(ALL, "GRANT SHOW ROW POLICIES")
    tenants.run(*tenants.finding("ann", 7)["grants"])
    tenants.gives(ALL, POLICY)  # here the account sees no rows without a policy of its own
    tenants.run("ALTER ROW POLICY p ON cust TO ann, staging")
    tenants.gives(ALL)


@pytest.mark.slow
@pytest.mark.parametrize("engine_name", [versions.WHOLE, versions.USUAL])
def test_on_shards(start_shards):
    """The policy is one of users.xml."""
    policy = "<databases><dbnames><cust><filter>k = 1</filter></cust></dbnames></databases>"
    shards = start_shards(users=user("ann", more=policy) + user("bob"))
    table = shards.make("t", "k UInt8")
    shards.query_all("CREATE DATABASE dbnames")
    shards.query_all(f"CREATE TABLE dbnames.cust {PLAIN} AS SELECT arrayJoin([1, 2, 3]) AS k")
    select = "SELECT k FROM {db}.t_local WHERE k IN dbnames.cust"
    shards.query_all(f"CREATE MATERIALIZED VIEW {{db}}.v {PLAIN} AS {select}")
    ann, bob = (Client(shards.nodes[0].url, headers={"X-ClickHouse-User": name}) for name in ("ann", "bob"))
    for k in (2, 3):
        ann.begin(f"ann{k}").ok(201)
        answer = ann.write(f"ann{k}", f"INSERT INTO {table} FORMAT TSV", b"%d\n" % k)
        assert "row policy ann ON dbnames.cust" in answer.fails("TARGET_HAS_VIEWS").error["message"]
        ann.rollback(f"ann{k}").ok()
    bob.begin("bob").ok(201)
    bob.write("bob", f"INSERT INTO {table} FORMAT TSV", ROWS).ok()
    bob.commit("bob").ok()
    assert shards.counts("v") == [1, 2]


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
    if limited == "ann":
        assert POLICY in (end if second.status == 200 else second).error["message"]
    assert tenants.seen() == (ALL[:2] if limited == "dora" else ALL[:1] if end.status == 200 else [])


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
    warning = "whose row policies chxad cannot see"
    assert warning not in shards.nodes[0].log_tail(200)
    there.query(f"DROP ROW POLICY p ON {shards.table('cust_local')}", settings={"user": "boss"})
    shards.nodes[1].stop()
    insert("writes", here, shards.nodes[0], f"INSERT INTO {table} FORMAT TSV", ROWS, user="ann").ok()
    assert taken(here, seen) == [b"1", b"2"] and warning in shards.nodes[0].log_tail(200)
