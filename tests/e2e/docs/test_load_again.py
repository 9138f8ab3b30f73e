# SPDX-License-Identifier: Apache-2.0
"""Runs the recipes of load-again.md, each with a failure in mid-load. That for dbt is in recipes/."""

import datetime
import re
import subprocess

import pytest

import servers
from granted import ida  # noqa: F401
from inbox_users import engine  # noqa: F401
from python_package import chxa, engine_name, library, store_name  # noqa: F401
from reloading import BAD, COLUMNS, OLD, cents, example, examples  # noqa: F401
from sql_session import Session
from tool import Tool


def run_sql(node, ida, script):
    """Goes on after an error, as a careless script does. Returns whether each statement has succeeded."""
    session = Session(node, user=ida.name)
    return [session.send(statement).status == 200 for statement in script.split(";")[:-1]]


def supply(engine, *amounts):
    engine.query(f"DROP TABLE IF EXISTS {engine.table('new_orders')}")
    source = engine.make("new_orders", COLUMNS, "ENGINE = Log")
    engine.query(f"INSERT INTO {source} SELECT 7, '2026-12-25', arrayJoin({list(amounts)})")


def test_sql(engine, ida, node, cents):
    script = example(engine, "Load a day again")
    supply(engine, 10, BAD)
    assert (run_sql(node, ida, script), cents()) == ([True, True, False, False], OLD)
    supply(engine, 10, 11)
    for _ in range(2):
        assert (run_sql(node, ida, script), cents()) == ([True] * 4, [1, 2, 10, 11])


def test_a_backfill(engine, ida, node, cents):
    script = example(engine, "Backfill many days")
    engine.query(f"INSERT INTO {engine.table('orders')} VALUES (7, '2027-01-01', 5)")
    supply(engine, 10, BAD)
    assert (run_sql(node, ida, script), cents()) == ([True, True, False, False], [*OLD, 5])
    supply(engine, 10, 11)
    assert (run_sql(node, ida, script), cents()) == ([True] * 4, [2, 5, 10, 11])


@pytest.mark.slow
def test_many_keys(engine, ida, node, cents):
    kind = f"ReplicatedMergeTree('/again/{engine.database}/users', 'r1') ORDER BY id"
    users, fresh = engine.make("users", "id UUID, run Int8", f"ENGINE = {kind}"), engine.table("fresh")
    engine.query(f"INSERT INTO {users} SELECT generateUUIDv4(), 0 FROM numbers(101000)")
    engine.query(f"CREATE TABLE {fresh} ENGINE = Log AS SELECT id, 1 AS run FROM {users} LIMIT 100000")
    session, script = Session(node, user=ida.name, database=engine.database), example(engine, "Many keys")
    refusal = session.begin().send("DELETE FROM users WHERE id IN (SELECT id FROM fresh)")
    advised = re.search(r"add (.*) to the WHERE", refusal.body.decode())[1].replace("KEY", "id")
    assert refusal.status == 400 and script.count(advised) == 3
    session.run("ROLLBACK")
    for number in range(8):
        session.run(*script.replace("= 0", f"= {number}").split(";")[:-1])
    counts = f"SELECT count(), uniqExact(id), sum(run) FROM {users}"
    assert engine.rows(counts) == [["101000", "101000", "100000"]]


def test_shards(start_shards):
    shards = start_shards()
    engine, table = shards.engines[0], shards.make("orders", COLUMNS, "ORDER BY day", "cents")
    for amounts in (1, 2), (10, 11):
        supply(engine, *amounts)
        Session(shards.nodes[0], user="admin").run(*example(engine, "Shards").split(";")[:-1])
    assert engine.query(f"SELECT _shard_num, cents FROM {table} ORDER BY cents") == "1\t10\n2\t11\n"


def test_undo(engine, ida, node, cents):
    load, undo = examples(engine, "Undo a DELETE", "overwrite.md")
    engine.make("orders_kept", COLUMNS, "ENGINE = MergeTree ORDER BY day")
    supply(engine, 10)
    assert (run_sql(node, ida, load), cents()) == ([True] * 5, [1, 10])
    assert (run_sql(node, ida, undo), cents()) == ([True] * 4, OLD)


def test_a_script(engine, ida, node, cents, tmp_path):
    environment = {**Tool(node.url).environment, "CHXA_USER": ida.name, "PATH": f"{servers.BUILD}:/usr/bin:/bin"}

    def run(*amounts, status=0):
        lines = "".join(f"echo 7,$1,{amount}\n" for amount in amounts)
        (tmp_path / "export").write_text(f"#!/bin/sh\n{lines}exit {status}\n")
        (tmp_path / "export").chmod(0o700)
        script = ["sh", "-c", example(engine, "A script")]
        return subprocess.run(script, cwd=tmp_path, env=environment, input=b"", check=False).returncode, cents()

    assert run(10, BAD) == run(10, status=1) == run() == (1, OLD)
    assert run(10, 11) == run(10, 11) == (0, [1, 2, 10, 11])


def test_airflow(engine, ida, node, cents):
    pandas, amounts = library("pandas"), [10, BAD]

    def orders_of(ds):
        for amount in amounts:
            yield pandas.DataFrame({"tenant": [7], "day": [datetime.date.fromisoformat(ds)], "cents": [amount]})

    dag = {"task": lambda **_: lambda function: function, "orders_of": orders_of}
    dag |= {"chxa": chxa, "clickhouse_connect": library("clickhouse_connect")}
    address = node.url.replace("//", f"//{ida.name}@")
    exec(example(engine, "Airflow").replace("http://ann@127.0.0.1:8124", address), dag)
    with pytest.raises(chxa.errors.ClickhouseRejected, match="paid"):
        dag["load_orders"](ds="2026-12-25")
    assert cents() == OLD
    amounts[1] = 11
    for _ in range(2):
        dag["load_orders"](ds="2026-12-25")
        assert cents() == [1, 2, 10, 11]
    amounts.clear()
    with pytest.raises(ValueError, match="no orders"):
        dag["load_orders"](ds="2026-12-25")
    assert cents() == [1, 2, 10, 11]
