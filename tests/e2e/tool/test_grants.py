# SPDX-License-Identifier: Apache-2.0
"""chxa grants, and the doctor's grants for all that a user can do directly."""

import re

import pytest

import servers
from granted import ida  # noqa: F401
from inbox_users import engine  # noqa: F401
from manual_pages import blocks
from sql_session import Session, keys
from tables import quoted
from tool import Tool

OFFLINE = Tool("no://address")


@pytest.fixture
def engine_name():
    return "25.8"


def statements(*words):
    return OFFLINE.json("grants", *words)["statements"]


def test_the_manual_has_what_it_prints():
    printed = OFFLINE("grants", "--database", "shop", "--writer", "ann", "--reader", "bob").out
    printed = re.sub("--.*\n|`", "", printed)
    assert printed == "".join(blocks("security.md", "sql")[:3])
    for page in (servers.ROOT / "deploy" / "docs").glob("*.md"):
        for grant in re.findall("^GRANT .* chxa_s_by_.*;", page.read_text(), re.M):
            assert grant in printed, page


def test_other_names_and_old_servers():
    found = statements("--database", "a", "--database", "*", "--account", "n", "--scratch-database", "x", "--writer=w")
    assert {"GRANT ALTER DELETE ON `a`.* TO `n`", "GRANT ALTER DELETE ON *.* TO `n`"} < set(found)
    assert "GRANT ALL ON x_s_*.* TO `n`" in found and "`x_s_by_w`.chxad_dry_* TO `w`" in found[-2]
    assert "_*" not in "".join(statements("--database", "a", "--writer=w", "--no-wildcards"))


def test_bad_options_print_no_sql(tmp_path):
    (tmp_path / "blank").write_text("\n")
    assert "--database" in OFFLINE("grants", exit=2).err
    for words in (
        "--database=", "--database=shop*", "--writer=", "--writer=\udcff", f"--writer={'é' * 40}", "--account=",
        "--reader=chxa", "--reader=bob --no-wildcards", "--scratch-database=a;b", "--scratch-database=",
        f"--create-account={tmp_path}/blank", f"--create-account={tmp_path}/missing",
    ):  # fmt: skip
        assert OFFLINE("grants", "--database=shop", *words.split(), exit=2).out == ""


def test_clickhouse_reads_the_names_as_they_were_typed(engine, ida, home):
    account, writer, password = "o'`\\ ;--é", "all", "p'\\%s"
    (home / "password").write_text(password)
    ida.manage(f"CREATE USER OR REPLACE {quoted(writer)}")
    names = ("--database", "a.`b\n", "--account", account, "--writer", writer, "--reader", writer)
    for statement in statements(*names, "--create-account", home / "password"):
        ida.manage(statement)
    assert engine.value("CHECK GRANT INSERT ON `a.``b\\n`.t", settings={"user": account, "password": password}) == "1"
    assert engine.value("CHECK GRANT SELECT ON chxa_s_by_all.t", settings={"user": writer}) == "1"
    ida.manage(f"DROP USER {quoted(account)}, {quoted(writer)}")


@pytest.mark.slow
@pytest.mark.parametrize("right", ["ALTER DELETE", "TRUNCATE"])
def test_after_a_clean_doctor_a_user_can_do_what_she_can_do_directly(engine, ida, start_node, right):
    table = engine.make("t", "k UInt8", f"ENGINE = ReplicatedMergeTree('/clean/{engine.database}', 'r') ORDER BY k")
    account = f"node_{ida.name}"
    ida.manage(f"CREATE USER {account} IDENTIFIED BY 'secret'")
    for statement in statements("--database", engine.database, "--account", account):
        if not re.search("ALTER|TEMPORARY|OPTIMIZE", statement):
            ida.manage(statement)
    password = engine.server.folder / "chxa.password"
    node = start_node(engine, "sqlite", clickhouse_user=account, clickhouse_password_file=password)
    ida.revoke(f"SELECT ON {ida.database}.*")
    ida.rows(f"INSERT INTO {table} VALUES (1)")

    def obey_the_doctor():
        [report] = Tool(node.url).json("doctor", engine.database, "--user", ida.name)["nodes"]
        for grant in report["grants"]:
            ida.manage(grant)
        return report["tables"][0]["status"], {re.sub("GRANT |ON .* TO |[`;]", "", one) for one in report["grants"]}

    first = {f"SELECT, INSERT {ida.name}", f"ALTER DELETE {ida.name}", f"OPTIMIZE, SYSTEM MERGES {account}"}
    assert obey_the_doctor() == ("warning", first)
    ida.grant(f"{right} ON {table}")
    # The account's CREATE TABLE implies CREATE TEMPORARY TABLE.
    more = {f"ALTER DELETE {account}", f"ALTER UPDATE {account}", f"CREATE TEMPORARY TABLE {ida.name}"}
    assert obey_the_doctor() == ("warning", more | ({f"ALTER DELETE {ida.name}"} if right == "TRUNCATE" else set()))
    removal = f"TRUNCATE TABLE {table}" if right == "TRUNCATE" else f"DELETE FROM {table} WHERE k IN (SELECT 1)"
    session = Session(node, user=ida.name).begin("x")
    session.run(removal, f"INSERT INTO {table} SELECT 2", "PREPARE TRANSACTION 'x'", "SET chxa_audit = 'x'")
    assert session.run(f"SELECT k FROM {ida.database}.x__{engine.database}__t").body == b"2\n"
    session.run("COMMIT PREPARED 'x'")
    assert keys(engine, table) == [2]
    assert obey_the_doctor() == ("ok", set())
