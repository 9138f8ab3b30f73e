# SPDX-License-Identifier: Apache-2.0
"""A long job after a plain BEGIN joins its small INSERTs, and stores what direct INSERTs store."""

import json
import os
import random
import struct
import types

import pytest

import servers
from native_clients import driver, node, port_of, start_native  # noqa: F401
from rest import Client, until
from sql_session import Session, insert
from tables import Engine

ALONE = 3  # the first INSERTs into each table
COLUMNS = "k UInt32, p UInt8, s String"
PLAIN = "ENGINE = MergeTree PARTITION BY p ORDER BY k"
REPLICATED = "ENGINE = ReplicatedMergeTree('/joined/{database}/{table}', 'r') PARTITION BY p ORDER BY k"
UNWATCHED = f"{REPLICATED} SETTINGS replicated_deduplication_window = 0"
STAYS_OPEN = {"batch_idle_ms": 20_000, "batch_age_ms": 600_000}
ON_25 = pytest.mark.parametrize("engine_name", ["25.8"])
SEEDS = range(int(os.environ.get("CHXA_JOINED_SEEDS", "12")))

FORMATS = {
    "TSV": lambda rows: "".join(f"{k}\t{p}\t" + s.replace("\n", "\\\n") + "\n" for k, p, s in rows).encode(),
    "CSVWithNames": lambda rows: ("k,p,s\n" + "".join(f'{k},{p},"{s}"\n' for k, p, s in rows)).encode(),
    "JSONEachRow": lambda rows: "\n".join(json.dumps({"k": k, "p": p, "s": s}) for k, p, s in rows).encode(),
    "Values": lambda rows: ",".join(f"({k},{p},'{s}')" for k, p, s in rows).encode(),
    "RowBinary": lambda rows: b"".join(struct.pack("<IBB", k, p, len(s)) + s.encode() for k, p, s in rows),
}


class Port:
    """A session in some format over HTTP, or in the format "driver" on the native port."""

    def __init__(self, engine, node, form="TSV", **settings):
        """node: None for ClickHouse itself."""
        self.form, self.settings = form, {"async_insert": 0, **settings}
        if form == "driver":
            self.native = driver(port_of(node) if node else engine.server.tcp_port, engine)
        else:
            self.http = Session(node or types.SimpleNamespace(url=engine.server.url), **self.settings)

    def run(self, statement):
        if self.form == "driver":
            return "".join("\t".join(map(str, row)) + "\n" for row in self.native.execute(statement))
        return self.http.run(statement).body.decode()

    def insert(self, table, rows):
        if self.form == "driver":
            return self.native.execute(f"INSERT INTO {table} (k, p, s) VALUES", rows, settings=self.settings)
        return self.http.send(FORMATS[self.form](rows), query=f"INSERT INTO {table} (k, p, s) FORMAT {self.form}").ok()

    def job(self, table, bodies, begin="BEGIN", end="COMMIT"):
        self.run(begin)
        replies = [self.insert(table, rows) for rows in bodies]
        if end:
            self.run(end)
        return replies


def bodies_of(numbers):
    return [[(10 * n + i, n % 2, "a\nb") for i in range(3)] for n in numbers]


def joined(node):
    return sum(Client(node.url).metrics("batched_writes_total"))


def add_sums(engine, name, total="sum(k)", kind="UInt64"):
    sums = engine.make(f"{name}_sums", f"p UInt8, n {kind}", "ENGINE = SummingMergeTree ORDER BY p")
    select = f"SELECT p, {total} AS n FROM {engine.table(name)} GROUP BY p"
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table(name + '_view')} TO {sums} AS {select}")


def draw_runs(draw):
    """A job that repeats some of its INSERTs, the same again, and one that has gained and lost some."""

    def body():
        texts = "", "x", "a\nb", "y, z"
        return [(draw.randrange(10**9), draw.randrange(2), draw.choice(texts)) for _ in range(draw.randint(1, 4))]

    first = [body() for _ in range(draw.randint(10, 14))]
    for _ in range(2):
        first.insert(draw.randint(ALONE + 2, len(first)), draw.choice(first))
    gained = [body() for _ in range(draw.choice([0, ALONE + 3]))]
    for rows in draw.sample(first, 4):
        gained += [rows, body()]
    return first, first, gained, draw.sample(first, 2)


def compare_drawn(engine, node, seed, form, definition):
    draw = random.Random(seed)
    has_view = draw.random() < 0.7
    ours, twin = (engine.make(name, f"{COLUMNS}, d UInt64 DEFAULT k * 2", definition) for name in ("t", "twin"))
    for name in ("t", "twin") * has_view:
        add_sums(engine, name)
    port, direct = Port(engine, node, form), Port(engine, None, form)
    final = "FINAL" * ("Replacing" in definition)
    rows_of = f"SELECT k, p, hex(s), d FROM {{}} {final} ORDER BY ALL".format
    for bodies in draw_runs(draw):
        port.run("BEGIN")
        read_at = draw.randrange(len(bodies))
        for i, rows in enumerate(bodies):
            port.insert(ours, rows)
            direct.insert(twin, rows)
            if i == read_at:
                assert port.run(rows_of(ours)) == direct.run(rows_of(twin))
        assert port.run(rows_of(ours)) == direct.run(rows_of(twin))
        port.run("COMMIT")
        assert engine.rows(rows_of(ours)) == engine.rows(rows_of(twin))
        if has_view and not final:  # ClickHouse may add a repeat to a view's table, and chxad does not
            sums = engine.rows(f"SELECT p, sum(n) FROM {engine.table('t_sums')} GROUP BY p ORDER BY p")
            assert sums == engine.rows(f"SELECT p, sum(k) FROM {twin} GROUP BY p ORDER BY p")
    assert (joined(node) > 0) == (definition != REPLICATED)


@pytest.mark.sample(2)
@pytest.mark.parametrize(
    ("engine_name", "form", "definition"),
    [("25.8", "driver", UNWATCHED), ("25.8", "driver", REPLICATED), ("26.12", "JSONEachRow", PLAIN)],
    ids=["native", "deduplicating", "http"],
)
def test_a_drawn_job_runs_again(engine, node, form, definition):
    compare_drawn(engine, node, len(form), form, definition)


@pytest.mark.slow
@pytest.mark.parametrize("seed", SEEDS)
def test_more_drawn_jobs(engine, node, seed):
    draw = random.Random(f"setup {seed}")
    definition = draw.choice([REPLICATED, UNWATCHED, PLAIN, PLAIN.replace("Merge", "ReplacingMerge")])
    compare_drawn(engine, node, seed, draw.choice([*FORMATS, "driver", "driver"]), definition)


@pytest.mark.sample(2)
@pytest.mark.parametrize("form", ["TSV", "CSVWithNames", "JSONEachRow"])
def test_a_bad_value_names_its_insert_and_row(engine, start_native, form):
    node, table = start_native(**STAYS_OPEN), engine.make("t", COLUMNS, PLAIN)
    bodies = bodies_of(range(8))
    bodies[6][1] = ("secret", 0, "")
    port = Port(engine, node, form)
    replies = port.job(table, bodies, "BEGIN TRANSACTION 'bad'", end=None)
    assert {json.loads(reply.headers["X-ClickHouse-Summary"])["written_rows"] for reply in replies} == {"3"}
    reply = port.http.send("COMMIT")
    assert b"row 2 of INSERT 7 of this transaction" in reply.body and b"secret" in reply.body, reply
    assert "row 2 of INSERT 7" in Client(node.url).get("bad")["reason"] and engine.count(table) == 0


@ON_25
@pytest.mark.sample(1)
@pytest.mark.parametrize("where", ["BEGIN", "URL"])
def test_the_option_turns_it_off(engine, node, where):
    table = engine.make("t", COLUMNS, PLAIN)
    port = Port(engine, node, **({"chxa_batch": 0} if where == "URL" else {}))
    port.job(table, bodies_of(range(ALONE + 1)), "BEGIN" + " SETTINGS chxa_batch = 0" * (where == "BEGIN"), None)
    assert b"Cannot parse" in port.http.send(f"INSERT INTO {table} FORMAT TSV\nx\t0\t\n").body
    assert joined(node) == 0


@ON_25
def test_a_read_reports_a_bad_value(engine, start_native):
    table = engine.make("t", COLUMNS, PLAIN)
    port = Port(engine, start_native(**STAYS_OPEN))
    port.job(table, [*bodies_of(range(ALONE + 1)), [("x", 0, "")]], end=None)
    assert b"row 1 of INSERT 5" in port.http.send(f"SELECT count() FROM {table}").body


@ON_25
def test_a_write_that_names_the_transaction_runs_alone(engine, node):
    table = engine.make("t", COLUMNS, PLAIN)
    port = Port(engine, node)
    port.job(table, bodies_of(range(ALONE + 2)), "BEGIN TRANSACTION 'named'", None)
    other = Session(node, chxa_txn="named")
    assert b"Cannot parse" in other.send(f"INSERT INTO {table} FORMAT TSV\nx\t0\t\n").body
    other.run(insert(table, 1000))
    port.run("COMMIT")
    assert joined(node) == 2 and engine.count(table) == 3 * (ALONE + 2) + 1


VIEW = "CREATE MATERIALIZED VIEW {db}.v TO {db}.other AS SELECT "
APART = {
    "default": (", at DateTime DEFAULT now()", PLAIN, None, "default such as now()"),
    "materialized": (", id UUID MATERIALIZED generateUUIDv4()", PLAIN, None, "function such as now()"),
    "alias": (", a UInt64 ALIAS rand64(), b UInt64 DEFAULT a", PLAIN, None, "function such as now()"),
    "constraint": (", CONSTRAINT c CHECK k < 1000", PLAIN, None, "constraint"),
    "floats": (", f Float64", PLAIN.replace("Merge", "SummingMerge"), None, "floats"),
    "view's clock": ("", PLAIN, VIEW + "toUInt32(now()) AS k FROM {db}.t", "function such as now()"),
    "view's read": ("", PLAIN, VIEW + "k FROM {db}.t WHERE k NOT IN (SELECT k FROM {db}.third)", "reads other"),
    "plain window": ("", f"{PLAIN} SETTINGS non_replicated_deduplication_window = 9", None, "deduplicates"),
    "replicated": ("", REPLICATED, None, "deduplicates"),
}


@ON_25
@pytest.mark.sample(2)
@pytest.mark.parametrize("case", APART)
def test_what_could_change_a_row_runs_alone(engine, node, case):
    columns, definition, view, reason = APART[case]
    table = engine.make("t", COLUMNS + columns, definition)
    if view:
        for name in ("other", "third"):
            engine.make(name, "k UInt32", "ENGINE = MergeTree ORDER BY k")
        engine.query(view.format(db=engine.database))
    replies = Port(engine, node).job(table, bodies_of(range(ALONE + 1)))
    assert reason in replies[-1].headers["X-Chxa-Not-Batched"] and joined(node) == 0


@pytest.mark.slow
def test_a_default_that_does_not_run_is_no_obstacle(engine, node):
    table = engine.make("t", "k UInt32 DEFAULT now(), p UInt8, s String", PLAIN)
    Port(engine, node).job(table, bodies_of(range(ALONE + 1)))
    assert joined(node) == 1


@pytest.mark.slow
def test_a_native_user_keeps_her_quota(engine_name, home, start_node, request):
    server = servers.KINDS[engine_name](home / "limited", None)
    server.ordinary, usual = True, server.with_own
    interval = "<interval><duration>36000000</duration><query_inserts>99</query_inserts></interval>"
    limited = f"<quotas><default>{interval}</default>"
    server.with_own = lambda users: usual(users.replace("<quotas><default/>", limited))
    server.start()
    request.addfinalizer(server.stop)
    engine = Engine(server, "dblimited")
    engine.create()
    node = start_node(engine, "sqlite", native_listen="127.0.0.1:0", clickhouse_native=f"127.0.0.1:{server.tcp_port}")
    Port(engine, node, "driver").job(engine.make("t", COLUMNS, PLAIN), bodies_of(range(ALONE + 3)))
    assert joined(node) == 0


@ON_25
def test_a_rerun_in_other_bytes_doubles_nothing(engine, node):
    table, bodies = engine.make("t", COLUMNS, REPLICATED), bodies_of(range(ALONE + 2))
    Port(engine, node).job(table, bodies)
    Port(engine, node).job(table, [*bodies[:-1], bodies[-1][::-1]])
    Port(engine, node, "CSVWithNames").job(table, bodies[-1:])
    assert engine.count(table) == 3 * len(bodies)


@pytest.mark.both_pairs
def test_a_replicated_table_joins_without_deduplication(engine, node):
    is_new = engine.value("SELECT count() FROM system.settings WHERE name = 'deduplicate_insert'") == "1"
    off = {"deduplicate_insert": "disable"} if is_new else {"insert_deduplicate": 0}
    table = engine.make("t", COLUMNS, REPLICATED)
    Port(engine, node, **off).job(table, bodies_of([*range(ALONE + 1), ALONE]))
    assert joined(node) == 2 and engine.count(table) == 3 * (ALONE + 2)


@ON_25
def test_a_kill_loses_no_row_silently(engine, start_native):
    node, table = start_native(**STAYS_OPEN), engine.make("t", COLUMNS, UNWATCHED)
    port, bodies = Port(engine, node), bodies_of(range(7))
    port.run("BEGIN")
    xid = [port.insert(table, rows) for rows in bodies][-1].headers["X-Chxa-Transaction"]
    assert joined(node) == 7 - ALONE and Client(node.url).get(xid).ok()["batch"]
    node.bury()
    node.start()
    until(lambda: "Retry-After" not in port.http.send("COMMIT").headers)
    assert port.http.send("COMMIT").status >= 400 and engine.count(table) == 0
    port.run("ROLLBACK")
    port.job(table, bodies)
    assert engine.count(table) == 21
