# SPDX-License-Identifier: Apache-2.0
"""chxa in a new user's hands: the wrong port, an empty file, the help, a server without tables."""
import gzip
import re
import shlex

import pytest

import servers
import versions
from tables import Engine
from tool import Tool

COLUMNS, PLAIN = "n UInt64", "ENGINE = MergeTree ORDER BY n"


@pytest.mark.versions
def test_the_port_of_clickhouse_fails_at_once(engine, home):
    """A load that retries would run into the time-out."""
    versions.skip_unless_ports(engine.server.version)
    (home / "a.csv").write_text("1\n")
    table, tool = engine.make("t", COLUMNS, PLAIN), Tool(engine.server.url)
    listed = tool("list", exit=1)
    for options in ([], ["--txn", "day-1"]):
        done = tool("load", "--table", table, *options, home / "a.csv", exit=listed.code, timeout=60)
        assert "but not as chxad does" in done.err
    assert engine.count(table) == 0


@pytest.mark.slow
def test_an_id_without_rows_can_be_freed(engine, node, home):
    table, tool, path = engine.make("t", COLUMNS, PLAIN), Tool(node.url), home / "a.csv"
    load = ("load", "--txn", "day-1", "--table", table)
    for empty in ("", "n\n"):
        path.write_text(empty)
        tool(*load, path)
        path.write_text("n\n1\n")
        (home / "b.csv").write_text("n\n1\n")
        refusals = [tool(*load, file, exit=5).err for file in (path, home / "b.csv")]
        [command] = {re.search("free it: chxa (.*)", refusal)[1] for refusal in refusals}
        tool(*shlex.split(command), "--yes")
    tool(*load, path)
    path.write_text("n\n2\n")
    assert "forget" not in tool(*load, path, exit=5).err
    assert engine.rows(f"SELECT n FROM {table}") == [["1"]]


@pytest.mark.slow
def test_the_help_of_load_is_its_own_and_its_examples_run(engine, node, home):
    tool, table = Tool(node.url), engine.make("t", COLUMNS, PLAIN)
    text = tool("help", "load").out
    assert not re.search("only transactions|recover|load:", text)
    assert "load" not in re.search("--sink.*--older-than", tool("help", "list").out, re.DOTALL)[0]
    examples = re.findall(r"^\$ (?:\S+ \| )?chxa (.*)", text, re.MULTILINE)
    assert len(examples) == 3
    for example in examples:
        words = [home / word if ".csv" in word else word.replace("shop.sales", table) for word in example.split()]
        (home / "january.csv").write_text("n\n1\n")
        (home / "february.csv.gz").write_bytes(gzip.compress(b"n\n2\n"))
        tool(*words, input=b'{"n": 3}\n')
    assert engine.rows(f"SELECT n FROM {table} ORDER BY n") == [["1"], ["2"], ["3"]]


def account(name, *grants):
    queries = "".join(f"<query>{grant}</query>" for grant in grants)
    return (f"<{name}><password>secret</password><networks><ip>127.0.0.1</ip></networks><profile>default</profile>"
            f"<grants>{queries}</grants></{name}>")


@pytest.mark.slow
@pytest.mark.versions(since="25.8")
def test_the_self_test_finds_a_database_with_the_documented_grants(home, start_node):
    page = (servers.ROOT / "deploy" / "docs" / "security.md").read_text()
    documented = re.findall("^(GRANT .*) TO chxa;", page, re.MULTILINE)
    server = servers.ClickHouse26(home / "clickhouse")
    versions.skip_unless_users(server.version)
    engines = "GRANT TABLE ENGINE ON MergeTree", "GRANT TABLE ENGINE ON ReplicatedMergeTree"
    dry_runs = "GRANT ALTER DELETE ON chxa_s_by_loader.chxad_dry_*"
    server.users = (
        account("node", *documented, "GRANT SHOW TABLES ON *.*", "GRANT SELECT, INSERT ON web.*")
        + account("loader", "GRANT INSERT ON shop.*", "GRANT SELECT, INSERT ON chxa_s_by_loader.*", dry_runs, *engines)
        + account("owner", "GRANT ALL ON web.*", "GRANT ALL ON chxa_s_by_owner.*", *engines)
    )
    (home / "password").write_text("secret\n")
    server.start()
    try:
        node = start_node(server, "sqlite", clickhouse_user="node", clickhouse_password_file=home / "password")

        def self_test(user, exit):
            login = ("--user", user, "--password-file", home / "password") if user else ()
            [report] = Tool(node.url).json("doctor", "--self-test", *login, exit=exit)["nodes"]
            return report["self_test"][0]["message"], report["grants"]

        message, grants = self_test(None, 7)
        assert "may not write into any database yet" in message and grants == []
        for database in ("archive", "shop", "web"):
            Engine(server, database).create()
        assert self_test(None, 0) == ("committed and rolled back in shop.chxa_self_test_n1", [])
        assert self_test("owner", 0) == ("committed and rolled back in web.chxa_self_test_n1", [])
        assert self_test("loader", 7)[1] == [
            "GRANT CREATE TABLE, DROP TABLE, INSERT ON `shop`.`chxa_self_test_n1` TO `loader`;"
        ]
        node.stop()
    finally:
        server.stop()
