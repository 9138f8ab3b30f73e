# SPDX-License-Identifier: Apache-2.0
"""An ordinary user overwrites a table with two replicas by INSERT … SELECT, and in a branch of XA."""

import pytest

import days
from callers import user
from days import held, old
from rest import Client
from sql_session import Session
from tool import Tool
from xa_manager import Tm, no_tm_left, text_id  # noqa: F401

USERS = user("eve", ["SELECT, INSERT, ALTER DELETE ON db*.*", "INSERT ON chxa_s_by_eve.*"])
USERS += user("blind", ["INSERT, ALTER DELETE ON db*.*"])

pytestmark = pytest.mark.parametrize("engine_name", ["25.8"])


@pytest.fixture
def pair(start_shards):
    return start_shards(1, 2, users=USERS)


def make(pair, name, columns=days.COLUMNS, layout=days.LAYOUT):
    kind = f"ReplicatedMergeTree('/ways/{pair.database}/{name}', '{{replica}}')"
    pair.query_all(f"CREATE TABLE {pair.table(name)} ({columns}) ENGINE = {kind} {layout}")
    return pair.table(name)


@pytest.mark.slow
def test_a_table_corrects_itself(pair):
    """Without views the inbox's parts are staged. With views, its rows are inserted again."""
    table, copy = make(pair, "t"), make(pair, "copy")
    eve = Client(pair.nodes[0].url, headers={"X-ClickHouse-User": "eve"})
    for one in table, copy:
        pair.engines[0].query(days.insert(one), days.rows(0, 1, 2, 3))

    def again(where):
        return f"INSERT INTO {table} SELECT day, run + 1, k FROM {table} WHERE {where}"

    def commit(where, **parameters):
        xid = days.begin(eve, quorum=2)
        eve.write(xid, again(where), **parameters).ok()
        eve.commit(xid, wait_ms=120000).ok()

    def both(name=table):
        pair.query_all(f"SYSTEM SYNC REPLICA {name}")
        first, second = (held(engine, name) for engine in pair.engines)
        assert first == second
        return first

    xid = days.begin(eve)
    eve.write(xid, again("day < 3"), overwrite="1").fails("OUTSIDE_OVERWRITE")
    eve.write(xid, again("throwIf(k = 2) = 0"), overwrite="all").fails("CLICKHOUSE_REJECTED")
    eve.commit(xid).ok()
    commit("0", overwrite="written")
    assert both() == old(1, 2, 3)
    commit("day = 1 AND k > 0", overwrite="written")
    commit("0", overwrite="3", allow_empty=1)
    Session(pair.nodes[0], user="eve").begin().run(again("day = 2") + " SETTINGS chxa_overwrite = '2'", "COMMIT")
    assert both() == {(1, 1): 2, (2, 1): 3}

    pair.query_all(f"CREATE MATERIALIZED VIEW {pair.table('v')} TO {copy} AS SELECT * FROM {table}")
    commit("day = 1", overwrite="1", views="overwrite")
    assert (both(), both(copy)) == ({(1, 2): 2, (2, 1): 3}, {(1, 2): 2, **old(2, 3)})

    chxa = Tool(pair.nodes[0].url)
    load = ("load", "--user", "eve", "--views-overwrite", "--txn", "fix", "--query", again("day = 2 AND k = 0"))
    assert "chxa_committed_reads" in chxa(*load, "--overwrite", "2", "--dry-run", exit=1).err
    load = (*load[:-1], f"{load[-1]} SETTINGS chxa_committed_reads = 1")
    tried = chxa.json(*load, "--overwrite", "2", "--dry-run")["partitions"]
    assert [(one["partition_id"], one["old_rows"], one["new_rows"]) for one in tried] == [("2", 3, 1)] * 2
    blind = ("load", "--user", "blind", "-t", f"{pair.database}.copy", "--format", "TSV", "--overwrite", "2")
    tried = chxa.json(*blind, "--dry-run", input=days.rows(1, 2))["partitions"]
    assert [one["old_rows"] for one in tried] == [None]
    assert both() == {(1, 2): 2, (2, 1): 3}
    for _ in range(2):
        chxa(*load, "--overwrite", "2")
    assert "was begun with another" in chxa(*load, "--overwrite", "all", exit=5).err
    for target in f"{pair.database} .t", "FUNCTION null()":
        chxa("load", "--overwrite", "all", "--query", f"INSERT INTO {target} SELECT 1", exit=2)
    assert (both(), both(copy)) == ({(1, 2): 2, (2, 2): 1}, {(1, 2): 2, (2, 2): 1, **old(3)})


@pytest.mark.slow
def test_xa(pair):
    table = make(pair, "t", "key UInt64", "PARTITION BY intDiv(key, 10) ORDER BY key")
    pair.engines[0].query(f"INSERT INTO {table} VALUES (1), (11), (21)")
    tm, successor = Tm(), Tm()
    for one, nodes in (tm, pair.nodes), (successor, pair.nodes[::-1]):
        one.ok("open", f"url={nodes[0].url},{nodes[1].url} write_mode=first user=eve quorum=2")

    def branch(gtrid, *calls):
        tm.ok("start", gtrid, "b", "0")
        for name, *arguments in calls:
            tm.ok(name, table, *arguments)
        tm.ok("end", gtrid, "b", "TMSUCCESS")

    def keys():
        return pair.query_all(f"SELECT arraySort(groupArray(key)) FROM {table}")

    branch("undone", ("overwrite", "all"))
    tm.ok("prepare", "undone", "b", "0")
    tm.ok("rollback", "undone", "b", "0")
    # Only the commit sees that the rows are outside. The TM must not repeat it for ever.
    branch("outside", ("write", 25, 1), ("overwrite", 1))
    assert tm("commit", "outside", "b", "TMONEPHASE") == "XA_RBROLLBACK"
    assert tm("error").startswith("OUTSIDE_OVERWRITE")
    assert Client(pair.nodes[0].url).get(text_id("outside"))["state"] == "Aborted"
    assert keys()[0] == "[1,11,21]"

    branch("day", ("overwrite", 1), ("write", 15, 2))
    tm.ok("prepare", "day", "b", "0")
    successor.ok("commit", "day", "b", "0")
    assert keys() == ["[1,15,16,21]"] * 2
    branch("empty", ("overwrite", 2))  # has no rows, and is not read-only
    successor.ok("prepare", "empty", "b", "0")
    successor.ok("commit", "empty", "b", "0")
    assert keys() == ["[1,15,16]"] * 2
    branch("all", ("write", 5, 1), ("overwrite", "all"))
    tm.ok("commit", "all", "b", "TMONEPHASE")
    assert keys() == ["[5]"] * 2
