# SPDX-License-Identifier: Apache-2.0
"""The second guard: a SELECT from a scratch table fails. For the first, see test_no_leak.py."""

from typing import Any

import pytest

import servers
from callers import PLAIN, insert, refused
from rest import Client
from tenants import ALL, OLD_HABITS, Tenants, engine_name, fixture_tenants, view  # noqa: F401

BOSS = {"user": "boss"}
FILLED = "SELECT DISTINCT database, table FROM system.parts WHERE database LIKE 'chxa%' AND active"
POLICIES = "SELECT DISTINCT database FROM system.row_policies WHERE match(database, '^chxa_s_[0-9a-f]+_[0-9]')"


def readable(tenants: Tenants, user: str) -> set[str]:
    """The kinds of scratch databases in which that user finds rows."""
    server, kinds = tenants.engine.server, set()
    for line in server.query(FILLED, settings=BOSS).splitlines():
        database, table = line.split("\t")
        reply = insert("direct", tenants.engine, None, f"SELECT count() FROM `{database}`.`{table}`", user=user)
        if reply.status != 200:
            refused(reply, "this is a table of chxad")
        else:
            assert int(reply.body), "a table with rows never looks empty"
            kinds.add(database if database in ("chxa", "chxa_s_by_ann") else "mirror")
    return kinds


def policies(tenants: Tenants) -> list[str]:
    return tenants.engine.server.query(POLICIES, settings=BOSS).split()


def send(tenants: Tenants, statement: str, rows: bytes = b"") -> Any:
    return insert("writes", tenants.engine, tenants.node, statement, rows, user="ann")


@pytest.mark.sample(1)
@pytest.mark.parametrize("tenants", ["", OLD_HABITS], indirect=True, ids=["usual", "strict"])
def test_only_the_account_and_the_owner_read_them(tenants: Tenants) -> None:
    plain = tenants.engine.table("plain")
    tenants.run(
        view(),
        f"CREATE TABLE plain (k UInt64) {PLAIN}",
        "GRANT SHOW USERS, SHOW ROLES, SHOW SETTINGS PROFILES ON *.* TO staging",
        "GRANT SELECT ON *.* TO ann, dora",
    )
    tenants.gives(ALL)
    send(tenants, f"INSERT INTO {plain} FORMAT TSV", b"7\n").ok()
    send(tenants, f"INSERT INTO {plain} SELECT 8").ok()
    assert tenants.engine.server.query(f"SELECT sum(k) FROM {plain}", settings={"user": "dora"}).strip() == "15"
    assert readable(tenants, "staging") == {"chxa", "chxa_s_by_ann", "mirror"}
    assert readable(tenants, "ann") == {"chxa_s_by_ann"}
    assert readable(tenants, "dora") == readable(tenants, "boss") == set()

    tenants.run("CREATE USER OR REPLACE ann", "GRANT SELECT, INSERT ON *.* TO ann")
    client = Client(tenants.node.url, headers={"X-ClickHouse-User": "ann"})
    client.begin("x").ok(201)
    client.write("x", f"INSERT INTO {plain} FORMAT TSV", "9\n9\n").ok()
    client.prepare("x").ok()
    client.audit("x").ok()
    doubles = f"SELECT count() - uniqExact(k) FROM chxa_s_by_ann.x__{tenants.engine.database}__plain"
    assert tenants.engine.server.query(doubles, settings={"user": "ann"}).split() == ["1"]
    for user in "dora", "boss":
        refused(insert("direct", tenants.engine, None, doubles, user=user), "only the user who asked for an audit")
    client.rollback("x").ok()
    assert policies(tenants)
    tenants.node.stop()
    assert policies(tenants) == []


def test_a_start_mends_what_a_crash_or_an_earlier_release_has_left(tenants: Tenants) -> None:
    tenants.run(view(), "GRANT SELECT ON *.* TO dora")
    tenants.gives(ALL)
    tenants.node.kill()
    tenants.run(
        *(f"DROP DATABASE {name} SYNC" for name in policies(tenants)),
        "CREATE ROW POLICY OR REPLACE `chxad scratch: restrict elsewhere` ON chxa_s_fedcba98765432_1.* USING 0 TO ALL",
        "DROP ROW POLICY IF EXISTS `chxad scratch: restrict`, `chxad scratch: permit` ON chxa.*",
        "CREATE TABLE IF NOT EXISTS chxa.operators (user String) ENGINE = Null",
        "CREATE DATABASE chxa_s_123456789abcdef0_1",
        f"CREATE TABLE chxa_s_123456789abcdef0_1.t {PLAIN} AS SELECT 1 AS k",
    )
    assert readable(tenants, "dora") == {"mirror"}
    tenants.node.start()
    assert policies(tenants) == ["chxa_s_fedcba98765432_1"], "that is another node's"
    tenants.run("DROP ROW POLICY `chxad scratch: restrict elsewhere` ON chxa_s_fedcba98765432_1.*")
    send(tenants, f"INSERT INTO {tenants.engine.table('cust')} FORMAT TSV", b"4\tx\n").ok()
    assert (readable(tenants, "staging"), readable(tenants, "dora")) == ({"chxa"}, set())


def test_an_account_that_was_created_again_loses_no_rows_of_a_view(tenants: Tenants) -> None:
    tenants.run(view())
    tenants.gives(ALL)
    tenants.run("CREATE USER OR REPLACE staging", *(f"{one} TO staging" for one in servers.documented_grants()))
    refused(tenants.write("writes"), "restart chxad")
    tenants.node.stop()
    tenants.node.start()
    tenants.engine.query(f"TRUNCATE TABLE {tenants.engine.table('ev')}")
    tenants.gives(ALL)


def test_an_account_that_may_not_close_the_mirrors(tenants: Tenants) -> None:
    tenants.node.stop()
    tenants.run(view(), "REVOKE CREATE ROW POLICY, DROP ROW POLICY ON chxa_s_*.* FROM staging")
    tenants.run("GRANT SELECT ON *.* TO dora", "CREATE ROW POLICY p ON ev USING k = 1 TO dora")
    tenants.node.start()
    refused(tenants.write("writes"), "ACCESS_DENIED", "run chxa doctor")
    tenants.node.stop()
    tenants.run("GRANT ALL ON chxa_s_*.* TO staging")
    tenants.node.start()
    tenants.gives(ALL)
    assert (readable(tenants, "staging"), readable(tenants, "dora")) == ({"mirror"}, set())


def test_a_database_with_a_table_of_users_stays_open(tenants: Tenants) -> None:
    tenants.node.stop()
    tenants.run(
        "DROP ROW POLICY IF EXISTS `chxad scratch: restrict`, `chxad scratch: permit` ON chxa.*",
        f"CREATE TABLE chxa.notes {PLAIN} AS SELECT 1 AS k",
        view(),
        "GRANT SELECT ON *.* TO dora",
        "REVOKE SELECT ON {db}.* FROM dora",
    )
    try:
        tenants.node.start()
        assert tenants.engine.server.query("SELECT k FROM chxa.notes", settings=BOSS).split() == ["1"]
        refused(tenants.write("writes"), "ACCESS_DENIED", "run chxa doctor")
    finally:
        tenants.run("DROP TABLE chxa.notes SYNC")


def test_one_revoke_with_a_wildcard_closes_all_databases(tenants: Tenants) -> None:
    tenants.run("GRANT SELECT ON *.* TO staff", "REVOKE SELECT ON cust FROM staff", "GRANT staff TO dora")
    tenants.run("REVOKE SELECT ON cust FROM dora")
    hidden = f"INSERT INTO {tenants.engine.table('cust')} FORMAT TSV"
    try:
        for _ in range(2):  # the verdict on one table is not that on another
            send(tenants, tenants.insert, b"1\n").ok()
            refused(send(tenants, hidden, b"3\tx\n"), "REVOKE")
        tenants.run("REVOKE ALL ON chxa*.* FROM staff")
        send(tenants, hidden, b"3\tx\n").ok()
    finally:
        tenants.run("DROP ROLE staff")
