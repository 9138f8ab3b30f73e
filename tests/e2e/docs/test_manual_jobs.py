# SPDX-License-Identifier: Apache-2.0
"""Runs the examples of the pages on SQL, overwrites, files, clients and pitfalls that no other test runs."""

import concurrent.futures
import gzip
import re
import shlex
import subprocess
import uuid

import pytest

import servers
from granted import ida  # noqa: F401
from inbox_users import engine  # noqa: F401
from native_clients import client_command, port_of, run_script
from python_package import Shop, chxa, connect
from reloading import OLD, cents, examples  # noqa: F401
from rest import Client, until
from sql_session import Session
from tool import Tool

pytestmark = pytest.mark.parametrize("engine_name", ["25.8"])

COLUMNS = "id UInt64, day Date, cents UInt64"
DAILY = "ENGINE = MergeTree PARTITION BY day ORDER BY day"
NO_MERGES = "SETTINGS max_bytes_to_merge_at_max_space_in_pool = 0"


def steady(output):
    """Removes what differs from run to run: durations, times, generated ids and the width of columns."""
    return " ".join(re.sub(r"in [\d.]+ s( \(.*?\))?|at [\d-]+ [\d:]+ UTC|:[0-9a-f]{16}", "", output).split())


class Reader:
    """Follows the manual as the user ida, with the test's database in place of `shop`."""

    def __init__(self, engine, ida, node, folder):
        self.engine, self.ida, self.node, self.folder = engine, ida, node, folder
        self.session = Session(node, user=ida.name, database=engine.database)

    def blocks(self, page, heading):
        return [re.sub(r"(?<![a-z])ann\b", self.ida.name, block) for block in examples(self.engine, heading, page)]

    def sql(self, script):
        return self.session.run(*script.split(";")[:-1])

    def shell(self, script, status=0, user=None):
        own = {"CHXA": self.node.url, "CHXA_USER": user or self.ida.name, "HOME": str(self.folder)}
        environment = {**Tool(self.node.url).environment, **own, "PATH": f"{servers.BUILD}:/usr/bin:/bin"}
        command = ["bash", "-ec", f"exec 2>&1\n{script}"]
        done = subprocess.run(command, cwd=self.folder, env=environment, input="", capture_output=True, text=True)
        assert done.returncode == status, done.stdout
        return done.stdout

    def console(self, page, heading, index=0, statuses=(0,)):
        """Runs a block's commands, and compares their output with the page's, in which … stands for omitted lines."""
        steps = re.findall(r"\$ (.*)\n([^$]*)", self.blocks(page, heading)[index])
        for (command, shown), status in zip(steps, statuses, strict=True):
            pattern = ".+".join(re.escape(steady(piece)) for piece in shown.split("…"))
            printed = self.shell(command, status)
            assert re.fullmatch(pattern, steady(printed)), printed

    def column(self, expression, table="orders"):
        return [value for (value,) in self.ida.rows(f"SELECT {expression} FROM {self.engine.table(table)} ORDER BY 1")]


@pytest.fixture
def reader(engine, ida, start_node, tmp_path):
    lines = examples(engine, "Turn it on", "native.md")[0]
    lines = lines.replace(":9001", ":0").replace(":9000", f":{engine.server.tcp_port}")
    node = start_node(engine, "sqlite", implicit_transactions="true", **dict(re.findall(r"(\w+) = (.*)", lines)))
    made = Reader(engine, ida, node, tmp_path)
    ida.revoke(f"ALL ON {ida.database}.*")
    ida.manage(made.blocks("insert-select.md", "The grant")[0])
    ida.manage(made.blocks("audit.md", "Check the rows before the commit")[0])
    ida.manage(made.blocks("overwrite.md", "Rights")[0].replace("loader, chxa", ida.name))
    return made


@pytest.fixture
def orders(engine):
    engine.query(f"INSERT INTO {engine.make('new_orders', COLUMNS, DAILY)} VALUES (7, '2026-12-25', 70)")
    return engine.make("orders", COLUMNS, DAILY)


def test_sql(engine, ida, reader):
    engine.make("orders", "id UInt64, cents UInt64", f"ENGINE = MergeTree ORDER BY id {NO_MERGES}")
    phases, staging, own, failing, freeing = reader.blocks("sql.md", "Two phases")
    assert reader.shell(phases.replace("/?", f"/?user={ida.name}&database={engine.database}&")) == "0\n1\n"
    reader.sql("INSERT INTO orders VALUES (300001, 250), (300002, 990);")
    responses = [reader.session.send(statement) for statement in failing.split(";")[:-1]]
    assert [response.status == 200 for response in responses] == [True, False, False, True]
    assert responses[2].exception == 649
    assert reader.column("id") == ["200007", "300001", "300002"]
    ida.grant(f"ALTER DELETE ON {ida.database}.*, CREATE TEMPORARY TABLE ON *.*, TABLE ENGINE ON Memory")
    reader.sql(staging * 2)
    assert reader.column("cents") == ["250", "300", "990"]
    assert [reader.session.run(statement).body for statement in own.split(";")[:-1]][2] == b"1\n"
    reader.session.begin("crashed")
    Client(reader.node.url, headers=ida.headers).rollback("crashed").ok()
    assert "crashed" in reader.shell(freeing, user="admin")
    assert "crashed" not in reader.shell("chxa sessions", user="admin")


def test_native(engine, ida, reader, orders, tmp_path):
    first, _, required, overwrite = reader.blocks("native.md", "A first script")
    port = port_of(reader.node)
    ida.grant(f"CREATE TABLE ON {engine.database}.*", "TABLE ENGINE ON MergeTree")
    program = shlex.join(map(str, [*client_command(port, engine.database), "--user", ida.name]))
    assert reader.shell(first.replace("clickhouse-client", f"{program} --param_chxa_txn_required=1")) == "0\n3\n"
    reader.shell(required.replace("clickhouse-client", program))
    assert reader.column("count()", "nightly") == ["4"]
    engine.query(f"INSERT INTO {orders} VALUES (1, '2026-12-24', 1), (2, '2026-12-25', 2)")
    (tmp_path / "day.csv").write_text("3,2026-12-25,3\n")
    done = run_script(port, engine, tmp_path, overwrite, "--user", ida.name, "--param_chxa_txn_required=1")
    assert (done.returncode, reader.column("id")) == (0, ["1", "3"]), done.stderr


def test_a_backfill(engine, reader):
    engine.make("orders", COLUMNS, DAILY)
    slowly = "SELECT number AS id, toDate('2025-12-25') AS day, sleep(0.3) AS cents FROM numbers(3000000)"
    engine.query(f"CREATE VIEW {engine.table('new_orders')} AS {slowly}")
    watch, shown = reader.blocks("insert-select.md", "Long statements")[0].removeprefix("$ ").splitlines()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        load = pool.submit(reader.console, "insert-select.md", "INSERT … SELECT and backfills")
        until(lambda: re.match(re.sub(r"\d[\d ]*", "[0-9 ]+", shown), reader.shell(f"{watch} || true")))
        load.result()
    reader.console("insert-select.md", "Run it exactly once")
    assert reader.column("count()") == ["3000000"]


def test_overwrite(engine, ida, reader, orders, tmp_path):
    engine.query(f"INSERT INTO {orders} SELECT number, toDate('2026-12-24') + (number > 0), 1 FROM numbers(102)")
    (tmp_path / "orders.csv").write_text("".join(f"{n},2026-12-25,2\n" for n in range(120)))
    reader.console("overwrite.md", "Overwrite")
    named, listing, emptying, drops, _, with_views, by_hand, *_ = reader.blocks("overwrite.md", "Name the partitions")
    reader.sql(named)
    assert reader.column("cents") == ["1", "250", "990"]
    assert sorted(engine.rows(listing.rstrip(";\n"))) == [["2026-12-24", "20261224"], ["2026-12-25", "20261225"]]
    reader.sql(f"BEGIN; {emptying} COMMIT;")
    assert reader.column("cents") == ["1"]
    reader.sql(drops * 2)
    assert reader.column("cents") == ["1", "250", "990", "990"]
    engine.query(f"ALTER TABLE {orders} DELETE WHERE cents > 1 SETTINGS mutations_sync = 1")

    daily = engine.make("daily", "day Date, cents UInt64", DAILY)
    sums = f"SELECT day, sum(cents) AS cents FROM {orders} GROUP BY day"
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('sums')} TO {daily} AS {sums}")
    reader.shell(with_views * 2)
    assert reader.column("cents", "daily") == ["240"]
    reader.sql(by_hand)
    assert (reader.column("cents"), reader.column("cents", "daily")) == (["1", "70"], ["70"])


def test_compact(engine, reader):
    engine.make("orders", COLUMNS, f"{DAILY} {NO_MERGES}")
    reader.sql(reader.blocks("visibility.md", "Each partition in one step")[0])
    first, second = reader.column("_part")
    assert first == second


def test_a_delete_as_a_setting(engine, reader, cents):
    engine.query(f"CREATE VIEW {engine.table('new_orders')} AS SELECT 7 AS tenant, '2026-12-25' AS day, 10 AS cents")
    reader.sql("BEGIN;" + reader.blocks("load-again.md", "Load a day again")[1])
    assert cents() == OLD
    reader.sql("COMMIT;")
    assert cents() == [1, 2, 10]


def test_files(engine, ida, reader, tmp_path):
    sales = engine.make("sales", "day Date, amount Nullable(Float64)", "ENGINE = MergeTree ORDER BY day")
    ida.grant("CREATE TEMPORARY TABLE ON *.*")
    february = "Sales\n\nDay;Amount\n" + "2026-02-01;7.5\n" * 900
    (tmp_path / "january.csv").write_text("day,amount\n2026-01-05,19.99\n6 Jan 2026,\n")
    (tmp_path / "february.csv.gz").write_bytes(gzip.compress(february.encode("utf-16")))
    (tmp_path / "march.csv").write_text('day,amount\n2026-03-01,3\n2026-03-02,"12,5"\n')
    (tmp_path / "may.csv").write_text("day,amount\n2026-05-01,3\n2026-05-32,4\n")
    reader.console("load.md", "Loading files")
    reader.console("load.md", "Loading files", 1)
    reader.shell(reader.blocks("load.md", "Gaps")[0])
    reader.console("load.md", "What is refused", statuses=(1, 0))
    reader.console("load.md", "Skipping bad rows")
    reader.console("load.md", "Resuming")
    assert reader.column("(count(), countIf(amount IS NULL), countIf(amount = 12.5))", "sales") == ["(906,2,1)"]
    engine.query(f"TRUNCATE TABLE {sales}")
    [again] = reader.blocks("load.md", "A load whose rows were deleted")
    reader.shell(again.splitlines()[1], status=5)
    reader.shell(again)
    assert engine.count(sales) == 902


def test_pipes(engine, reader, orders, tmp_path):
    def export(script):
        (tmp_path / "export").write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / "export").chmod(0o700)

    engine.query(f"INSERT INTO {orders} VALUES (1, '2026-12-25', 1)")
    export("exit 1")
    reader.console("load.md", "Pipes", statuses=(1,))
    two_steps = reader.blocks("load.md", "Pipes")[1]
    export("echo 2,2026-12-25,2; exit 1")
    reader.shell(two_steps, status=1)
    reader.shell("chxa rollback --force day-25; chxa forget day-25")
    export("echo 3,2026-12-25,3")
    reader.shell(two_steps)
    assert reader.column("id") == ["1", "3"]


def test_the_test_of_a_job(engine, ida, reader):
    def job(client, name):
        with chxa.transaction(client, name) as txn:
            for table in "orders", "lines":
                txn.insert_df(table, Shop.frame([1, 2]))

    module = {"job": job, "pytest": pytest, "uuid": uuid}
    exec(examples(engine, "Test your own code", "clients.md")[0], module)
    Shop(engine, reader.node)
    ida.grant(f"ALTER CONSTRAINT ON {engine.database}.*")
    module["test_job"](connect(reader.node.url, engine, username=ida.name))


def test_a_checked_load(engine, ida, reader):
    engine.make("orders", COLUMNS, DAILY)
    engine.query(f"INSERT INTO {engine.table('orders')} VALUES (1, '2026-12-24', 1), (2, '2026-12-25', 2)")
    ida.grant(f"ALTER DELETE ON {ida.database}.chxad_dry_*", f"ALTER DELETE ON {engine.database}.*")
    module, client = {}, connect(reader.node.url, engine, username=ida.name)
    exec("".join(reader.blocks("checked-load.md", "Load, check, commit")).replace("@pytest.fixture\n", ""), module)
    day = module["datetime"].date(2026, 12, 25)
    with pytest.raises(ValueError, match="1 orders are there twice"):
        module["nightly"](client, day, [[1, day, 5], [2, day, 6]])
    for db in module["db"](client):
        module["test_a_load_replaces_its_day"](db)
    assert reader.column("cents") == ["1", "2"]
    module["nightly"](client, day, [[2, day, 5], [3, day, 6]])
    assert reader.column("cents") == ["1", "5", "6"]


def test_pitfalls(engine, ida, reader, cents, tmp_path):
    blocks = reader.blocks("pitfalls.md", "Pitfalls")
    commit, rollback, require, reload, named, longer, shorter, grant, prepared, monitor = blocks
    orders = engine.table("orders")
    client = connect(reader.node.url, engine, username=ida.name)
    for ending in (rollback, commit):
        client.command("BEGIN")
        client.command(f"INSERT INTO {orders} VALUES (9, '2026-12-25', 9)")
        exec(ending, {"client": client})
    exec(require, {"client": client})
    with pytest.raises(Exception, match="requires a transaction"):
        client.command(f"INSERT INTO {orders} VALUES (9, '2026-12-25', 10)")
    assert cents() == [*OLD, 9]

    ida.manage(grant)
    engine.query(f"CREATE VIEW {engine.table('new_orders')} AS SELECT 7, toDate('2026-12-25'), 5")
    reader.sql(reader.blocks("load-again.md", "Load a day again")[1])
    (tmp_path / "day.csv").write_text("")
    assert "--min-rows" in reader.shell(f"! {reload}")
    assert cents() == [1, 2, 5, 9]
    (tmp_path / "day.csv").write_text("7,2026-12-25,6\n")
    reader.shell(reload + named + named)
    assert cents() == [1, 2, 6, 6, 9]

    counted = monitor.replace(";", f" AND database = '{engine.database}'")
    reader.sql(f"BEGIN TRANSACTION 'waits'; INSERT INTO {orders} VALUES (1, 0, 1); PREPARE TRANSACTION 'waits';")
    assert "waits" in reader.shell(prepared)
    assert int(engine.query(counted)) >= len(cents())  # with the rows that a DELETE has only masked
    for line, hours in ((longer, 30 * 24), (shorter, 6)):
        (tmp_path / "chxad.conf").write_text(line)
        shown = reader.shell("chxad --config chxad.conf --node a --check-config")
        assert f"\nretention_ms = {hours * 3600000} " in shown
