# SPDX-License-Identifier: Apache-2.0
"""The replay of a named load fails if its rows are gone: in Python, and with `chxa load`."""

import contextlib
import datetime
import re
import uuid

import pytest

from daily_job import COLUMNS, DAY, DELETE, MERGE, OTHER_DAY, PLAIN, REPLICATED, Job, job  # noqa: F401
from proxies import Relay
from python_package import chxa, connect, engine_name, library, store_name  # noqa: F401
from rest import until
from servers import ROOT
from sql_session import Session
from tool import Tool

WAYS = pytest.mark.parametrize("way", ["python", "file", "pipe"])


@pytest.mark.slow
@WAYS
@pytest.mark.parametrize("definition", [PLAIN, REPLICATED], ids=["plain", "replicated"])
@pytest.mark.sample(1)
def test_each_way_to_remove_the_day(job, way, definition):
    daily = job(way, definition)
    create = f"CREATE TABLE {{t}} ({COLUMNS}) {definition}"
    for steps in (
        [DELETE],
        ["ALTER TABLE {t} DROP PARTITION 210012"],
        [OTHER_DAY, MERGE, DELETE],
        [MERGE, f"ALTER TABLE {{t}} DELETE WHERE day = '{DAY}'", MERGE],
        ["TRUNCATE TABLE {t}", OTHER_DAY],
        ["DROP TABLE {t} SYNC", create],
    ):
        daily.then(*steps).fails_until_freed()


@pytest.mark.slow
@WAYS
@pytest.mark.sample(1)
def test_rows_that_are_left(job, way):
    daily = job(way)
    for step in OTHER_DAY, OTHER_DAY.replace("10)", "11)"), MERGE, "DELETE FROM {t} WHERE id = 10":
        assert "deleted" not in daily.then(step).stores()
    daily.then("DELETE FROM {t} WHERE id = 2").doubts([1])
    daily.rows += f"{DAY},3\n"
    assert re.search("with other rows|differs from", daily.run(status=5))
    daily.has([1])


@pytest.mark.slow
def test_a_view_and_another_table_keep_their_rows(engine, node):
    orders, totals, customers = (engine.make(name, COLUMNS, PLAIN) for name in ("orders", "totals", "customers"))
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('v')} TO {totals} AS SELECT * FROM {orders}")
    client = connect(node.url, engine)

    def load(first=lambda: None, **options):
        with chxa.transaction(client, "day", **options) as txn:
            for number, table in enumerate(("customers", "orders", "orders")):
                txn.insert(table, [[datetime.date(2100, 12 - number, 25), number]])
            first()

    load()
    engine.query(f"TRUNCATE TABLE {totals}")
    engine.query(f"ALTER TABLE {orders} DROP PARTITION 210011")
    with pytest.raises(chxa.errors.WriteIdReused, match="may have been deleted"):
        load()
    load(accept_deleted=True)
    with pytest.raises(chxa.errors.WriteIdReused, match="chxa retire once:day"):
        load(lambda: engine.query(f"TRUNCATE TABLE {orders}"))
    assert [engine.count(table) for table in (orders, totals, customers)] == [0, 0, 1]


@pytest.mark.slow
@pytest.mark.sample(1)
@pytest.mark.parametrize("rule", ["", " DELETE WHERE id < 10"])
@pytest.mark.parametrize("is_added", [False, True])
def test_a_ttl(job, engine, rule, is_added):
    daily = job("file", f"{PLAIN} TTL day + INTERVAL 1 DAY{rule}")
    daily.then("TRUNCATE TABLE {t}").fails_until_freed()

    ttl = f"TTL at + INTERVAL 3 SECOND{rule}"
    daily = job("file", f"{PLAIN} {'' if is_added else ttl}", f"{COLUMNS}, at DateTime DEFAULT now()")
    daily.then(*[f"ALTER TABLE {{t}} MODIFY {ttl}"] * is_added)
    until(lambda: daily.then(MERGE) and engine.count(daily.table) == 0, pause=0.5)
    assert "deleted" not in daily.stores([])


@pytest.mark.slow
@pytest.mark.both_pairs
@pytest.mark.parametrize("definition", [PLAIN, REPLICATED], ids=["plain", "replicated"])
def test_an_overwrite_whose_rows_are_gone(engine, node, definition):
    table, row = engine.make("t", COLUMNS, definition), f"{DAY},1\n"

    def python(**options):
        with chxa.transaction(chxa.Node(node.url, user="admin"), "day", **options) as txn:
            txn.overwrite(table, ["210012"])
            txn.raw_insert(table, None, row, fmt="CSV")

    def tool(*options, status=0):
        words = ("load", "--user", "admin", "-t", f"{engine.database}.t", "--format", "CSV", "--overwrite", "210012")
        return Tool(node.url)(*words, "--txn", "x", *options, input=row.encode(), exit=status).err

    engine.query(OTHER_DAY.format(t=table))
    for run in (python, python, tool, tool, python):
        run()
        engine.query(MERGE.format(t=table))
    assert engine.count(table) == 1
    engine.query(f"TRUNCATE TABLE {table}")
    assert "truncated" in tool(status=5)
    with pytest.raises(chxa.errors.WriteIdReused, match="truncated"):
        python()
    tool("--accept-deleted")
    python(accept_deleted=True)
    assert engine.count(table) == 0


def test_what_stays_a_success(engine, node, client):
    table = engine.make("t", COLUMNS, PLAIN)
    admin = chxa.Node(node.url, user="admin")

    def load_all():
        with chxa.transaction(admin, "reload") as txn:
            txn.delete(table, "id = 1")
            txn.raw_insert(table, None, f"{DAY},1\n", fmt="CSV")
        with chxa.transaction(admin, "empty"):
            pass
        words = ("load", "-t", f"{engine.database}.t", "--format", "CSV", "--txn", "stream", "--sink", "s")
        Tool(node.url)(*words, input=f"{DAY},2\n".encode())

    load_all()
    client.written("lost-answer", table, f"{DAY}\t3\n".encode())
    client.commit("lost-answer").ok()
    engine.query(f"TRUNCATE TABLE {table}")
    load_all()
    assert client.commit("lost-answer").ok()["replay"]
    assert engine.count(table) == 0

    def check(xid, body=None):
        return client.request("POST", client.path(xid, "check-rows"), body)

    assert [check(xid).ok()["rows"] for xid in ("lost-answer", "reload", "stream")] == ["gone", "kept", "kept"]
    check("never").fails("TXN_NOT_FOUND")
    check("stream", b'{"repeats": 1}').fails("INVALID_REQUEST")
    check("stream", b'{"repeats": "empty"}').fails("WRONG_STATE")
    client.begin("open").ok(201)
    check("open").fails("WRONG_STATE")
    client.forget("lost-answer").ok()
    check("open", b'{"repeats": "lost-answer"}').fails("TXN_NOT_FOUND")


DELETES = pytest.mark.parametrize("delete", ["ALTER TABLE {} DELETE WHERE {}", "DELETE FROM {} WHERE {}"])


def hold_up(daily, delete, condition):
    daily.then("SYSTEM STOP MERGES {t}")
    daily.engine.query(delete.format(daily.table, condition), settings={"lightweight_deletes_sync": 0})
    running = f"SELECT count() FROM system.mutations WHERE database = '{daily.engine.database}' AND NOT is_done"
    until(lambda: daily.engine.value(running) == "1")
    return daily


@DELETES
@pytest.mark.parametrize(("way", "definition"), [("file", PLAIN), ("python", REPLICATED)], ids=["plain", "replicated"])
@pytest.mark.parametrize("condition", ["id = 777", "id = 10"])
@pytest.mark.sample(2)
def test_a_running_delete_of_other_rows(job, way, definition, delete, condition, caplog):
    daily = hold_up(job(way, definition).then(OTHER_DAY, MERGE), delete, condition)
    assert "may have been deleted" not in daily.stores() + caplog.text


def test_the_tool_says_why_it_waits(job):
    daily = hold_up(job("file"), "DELETE FROM {} WHERE {}", "id > 0")
    words = ["load", "-t", daily.table.replace("`", ""), "--format", "CSVWithNames", "--txn", daily.name]
    said = daily.tool(*words, "--deadline", "10s", daily.file, exit=6)
    assert "waits for any running DELETE" in said.err


class DropsChecks(Relay):
    def passed(self, way, data, source, to):
        return b"/check-rows" in data or super().passed(way, data, source, to)


def test_a_check_without_an_answer_leaves_no_doubt(job):
    daily = job("file")
    words = ["load", "-t", daily.table.replace("`", ""), "--format", "CSVWithNames", "--txn", daily.name]
    with contextlib.closing(DropsChecks(("127.0.0.1", int(daily.node.url.rsplit(":", 1)[1])))) as proxy:
        error = Tool(proxy.url).json(*words, "--deadline", "10s", daily.file, exit=6)["error"]
        said = Tool(proxy.url)(*words, "--deadline", "10s", daily.file, exit=6)
    assert (error["code"], error["outcome"]) == ("LOST", "known")
    assert "run the same command again" in said.err
    daily.has([1, 2])


class MisroutesChecks(Relay):
    def passed(self, way, data, source, to):
        return super().passed(way, data.replace(b"/check-rows", b"/check-none"), source, to)


def test_a_wrong_route_does_not_mean_that_the_rows_are_kept(job):
    daily = job("python").then("TRUNCATE TABLE {t}")
    with contextlib.closing(MisroutesChecks(("127.0.0.1", int(daily.node.url.rsplit(":", 1)[1])))) as proxy:
        with pytest.raises(chxa.errors.RouteNotFound), chxa.transaction(chxa.Node(proxy.url), daily.name) as txn:
            txn.raw_insert(daily.table, ["day", "id"], daily.rows, fmt="CSVWithNames")
    daily.has([])


@DELETES
@pytest.mark.parametrize("definition", [PLAIN, REPLICATED], ids=["plain", "replicated"])
@pytest.mark.parametrize("condition", ["id > 0", "id < 10"])
@pytest.mark.sample(2)
def test_a_delete_that_still_runs(job, definition, delete, condition):
    assert_waits(hold_up(job("python", definition).then(OTHER_DAY, MERGE), delete, condition))


def test_a_running_delete_with_a_subquery(job):
    assert_waits(hold_up(job("python"), "DELETE FROM {} WHERE {}", "id IN (SELECT number FROM numbers(5))"))


def assert_waits(daily):
    busy = pytest.raises(chxa.errors.Busy, match="A DELETE is running")
    with busy, chxa.transaction(chxa.Node(daily.node.url, retry_seconds=0), daily.name) as txn:
        txn.raw_insert(daily.table, ["day", "id"], daily.rows, fmt="CSVWithNames")
    daily.then("SYSTEM START MERGES {t}").fails_until_freed()


@pytest.mark.slow
@pytest.mark.parametrize("engine_name", ["25.8"])
@pytest.mark.parametrize("way", ["python", "file"])
def test_on_shards(start_shards, tmp_path, way):
    shards = start_shards()
    shards.make("t", f"{COLUMNS}, k UInt32 DEFAULT id", "ORDER BY id")
    engine = shards.engines[0]
    daily = Job(engine, shards.nodes[0], tmp_path, way, shards.table("t"))
    for steps in (["TRUNCATE TABLE {t}"], [OTHER_DAY, MERGE, DELETE]):
        for step in steps:
            shards.query_all(step.replace("{t}", "{db}.t_local"))
        daily.node = shards.nodes[1] if daily.node is shards.nodes[0] else shards.nodes[0]
        daily.tool = Tool(daily.node.url)
        daily.fails_until_freed()


# ---- the recipes ----


@pytest.mark.slow
def test_the_recipes_for_daily_jobs(engine, node):
    table = engine.make("orders", COLUMNS, "ENGINE = MergeTree PARTITION BY day ORDER BY id")
    engine.query(f"INSERT INTO {table} VALUES ('2100-12-24', 1)")
    client, ids = connect(node.url, engine, username="admin"), []
    page = {
        "chxa": chxa,
        "uuid": uuid,
        "clickhouse_connect": type("Module", (), {"get_client": lambda dsn: client}),
        "orders_of": lambda _: library("pandas").DataFrame({"day": datetime.date(2100, 12, 25), "id": ids}),
    }
    for recipe in re.findall(r"```python\n@.*?\n(.*?)```", (ROOT / "deploy/docs/tools.md").read_text(), re.S):
        exec(recipe, page)  # noqa: S102
    context = type("Context", (), {"partition_key": DAY})
    for run in [lambda: page["load_orders"]("21001225"), lambda: page["orders"](context)] * 2:
        ids.append(len(ids) + 2)
        run()
        assert engine.query(f"SELECT id FROM {table} ORDER BY id").split() == list(map(str, [1, *ids]))


def test_one_day_of_a_month(engine, node):
    table = engine.make("orders", COLUMNS, PLAIN)
    engine.query(f"INSERT INTO {table} VALUES ('2026-11-25', 0), ('2026-12-24', 1), ('2026-12-25', 2)")
    session, title = Session(node, user="admin", database=engine.database), "Replace a part of a partition"
    one_day = "INSERT INTO orders SETTINGS chxa_overwrite = '20261225' VALUES ('2026-12-25', 3)"
    said = session.begin().send(one_day).body.decode()
    assert "here a whole month" in said
    assert title in said
    session.run("ROLLBACK")
    section = (ROOT / "deploy/docs/overwrite.md").read_text().split(f"## {title}")[1]
    session.run(*re.search(r"```sql\n(.*?);\n```", section, re.S)[1].split(";\n"))
    assert engine.query(f"SELECT id FROM {table} ORDER BY id").split() == ["0", "1", "3"]
