# SPDX-License-Identifier: Apache-2.0
"""chxad knows a repeat by ClickHouse's own ids, so it stores and drops what direct INSERTs would."""

import pytest

import versions
from callers import new_name
from clickhouse_http import ask
from insert_pairs import BODIES, CLOCK, KEY, ONE, OTHERS, REPEAT, SAMPLE, TWO, Insert, Judge, Pair, beside, text, values
from jobs import Job, StatementError
from rest import at_once
from sql_session import keys

pytestmark = [pytest.mark.versions, pytest.mark.usefixtures("only_26")]

VIEWS_TOO = {"deduplicate_blocks_in_dependent_materialized_views": 1}
slow = pytest.mark.slow


@pytest.fixture
def node(engine, store_of_engine, start_node):
    ports = {"native_listen": "127.0.0.1:0", "clickhouse_native": f"127.0.0.1:{engine.server.tcp_port}"}
    return start_node(engine, store_of_engine, **(ports if versions.mode_of(engine.server.version) != "front" else {}))


class Sessionless:
    """A job for a server that has no sessions, and so only implicit transactions."""

    driver = None

    def __init__(self, url, settings):
        self.url, self.settings = url, settings

    def run(self, *statements, **settings):
        for statement in statements:
            if statement == "BEGIN":
                pytest.skip("this package of ClickHouse has no sessions")
            reply = statement == "ROLLBACK" or ask(self.url, body=statement, **self.settings, **settings)
            if reply is not True and reply.status != 200:
                raise StatementError(reply.body.decode())
        return self


def job_at(server, engine, port="http", **settings):
    settings = {"async_insert": 0, **settings}
    if port == "native":
        versions.skip_unless_ports(engine.server.version)
    if versions.mode_of(engine.server.version) == "front":
        return Sessionless(server.url, settings)
    return Job(server, port, engine.database, user="default", **settings)


def can_replicate(engine):
    return versions.replicates(engine.server.version)


def window_of(engine):
    return "replicated_deduplication_window" if can_replicate(engine) else "non_replicated_deduplication_window"


def make(engine, columns, definition="MergeTree ORDER BY k"):
    """Returns a table that deduplicates: a replicated one, if the server can have those."""
    name, window = new_name(), window_of(engine)
    kind, rest = definition.format(window=window).split(" ", 1)
    if can_replicate(engine):
        kind = f"Replicated{kind}('/own-ids/{engine.database}/{name}', 'r')"
    elif window not in rest:
        rest += f"{',' if 'SETTINGS' in rest else ' SETTINGS'} {window} = 100"
    return engine.make(name, columns, f"ENGINE = {kind} {rest}")


class Tables(Judge):
    def __init__(self, engine, node, port, way, **settings):
        self.engine = engine
        jobs = job_at(engine.server, engine, **settings), job_at(node, engine, port, **settings)
        super().__init__(engine, *jobs, way)

    def make(self, pair):
        return make(self.engine, pair.columns, pair.engine)

    def between(self, pair, table):
        if pair.alter:
            self.engine.query(f"ALTER TABLE {table} {pair.alter.format(window=window_of(self.engine))}")
        self.engine.query(f"SYSTEM STOP MERGES {table}")

    def count(self, table):
        return self.engine.count(table)


class WithViews(Tables):
    """A statement that runs as its user then fills a plain inbox, and not a copy of the table."""

    def make(self, pair):
        table = super().make(pair)
        target = self.engine.make(new_name(), "k UInt64", "ENGINE = MergeTree ORDER BY k")
        self.engine.query(f"CREATE MATERIALIZED VIEW {beside(table, '_view')} TO {target} AS SELECT k FROM {table}")
        return table


class BehindNull(Tables):
    """The pair's `engine` is what the view selects."""

    def make(self, pair):
        source, target = self.engine.make(new_name(), pair.columns, "ENGINE = Null"), make(self.engine, "k UInt64")
        view = beside(source, "_view")
        self.engine.query(f"CREATE MATERIALIZED VIEW {view} TO {target} AS SELECT {pair.engine} FROM {source}")
        return source

    def count(self, table):
        return self.engine.count(beside(table, "_view"))

    def between(self, pair, table):
        pass


@pytest.mark.both_pairs
@pytest.mark.parametrize(
    ("port", "way"),
    [
        ("http", "implicit"),
        ("native", "jobs"),
        *(pytest.param(*one, marks=slow) for one in [("http", "jobs"), ("http", "job"), ("native", "implicit")]),
    ],
)
def test_a_sample_of_pairs(engine, node, port, way):
    assert Tables(engine, node, port, way).differences(SAMPLE) == {}


@slow
@pytest.mark.both_pairs
@pytest.mark.parametrize(("port", "way"), [("http", "implicit"), ("http", "job"), ("native", "jobs")])
def test_the_other_pairs(engine, node, port, way):
    assert Tables(engine, node, port, way).differences(OTHERS) == {}


@slow
@pytest.mark.both_pairs
@pytest.mark.own_account
def test_pairs_of_bodies(engine, node):
    assert Tables(engine, node, "http", "implicit").differences(BODIES) == {}


@slow
@pytest.mark.both_pairs
@pytest.mark.parametrize("port", ["http", "native"])
def test_pairs_through_a_plain_inbox(engine, node, port):
    pairs = SAMPLE | {name: OTHERS[name] for name in ("a sorted query beside a clock", "an unsorted query", "a clock")}
    assert WithViews(engine, node, port, "implicit").differences(pairs) == {}


@pytest.mark.slow
@pytest.mark.both_pairs
@pytest.mark.parametrize("port", ["http", pytest.param("native", marks=slow)])
def test_pairs_into_a_null_table(engine, node, port):
    pairs = {
        "another format": Pair(TWO, ONE, text("CSV", "1,x\n"), "k"),
        "other rows, the same for the view": Pair(TWO, ONE, values("(1, 'y')"), "k"),
        "another order": Pair(TWO, values("(1, 'x'), (2, 'y')"), values("(2, 'y'), (1, 'x')"), "k"),
        "a clock in the view": Pair(TWO, ONE, engine="toUInt64(toUnixTimestamp64Micro(now64(6))) AS k"),
        "a clock in the source": Pair(CLOCK, KEY, engine="k"),
        "a sorted query": Pair(TWO, Insert("SELECT 1, 'x' ORDER BY ALL"), engine="k"),
    }
    assert BehindNull(engine, node, port, "implicit", **VIEWS_TOO).differences(pairs) == {}


@pytest.mark.both_pairs
def test_equal_rows_of_queued_inserts_are_never_lost(engine, node):
    """Older servers compare only whole flushes."""
    queued = {"async_insert": 1, "async_insert_use_adaptive_busy_timeout": 0, "async_insert_busy_timeout_ms": 1000}
    direct, staged = (make(engine, "k UInt64") for _ in range(2))

    def is_accepted(server, table, **settings):
        try:
            return bool(job_at(server, engine, **queued).run(f"INSERT INTO {table} VALUES (1)", **settings))
        except StatementError as error:
            assert REPEAT in str(error)
            return False

    assert all(at_once(4, lambda _: is_accepted(engine.server, direct)))
    accepted = sum(is_accepted(node, staged, implicit_transaction=1) for _ in range(4))
    assert (accepted, engine.count(staged)) == (4 if engine.count(direct) == 1 else 1, 1)


@pytest.mark.versions(since="26.3")
@pytest.mark.parametrize("port", ["http", pytest.param("native", marks=slow)])
def test_the_rerun_after_a_lost_begin(engine, node, port):
    """Its first INSERT has gone straight into the table."""
    table = make(engine, CLOCK)
    first, second = (f"INSERT INTO {table} (k) VALUES ({key})" for key in ("1), (2", 3))
    job_at(node, engine).run(first)
    job = job_at(node, engine, port)
    job.run("BEGIN", first, second, "COMMIT")
    assert keys(engine, table) == [1, 2, 3]
    engine.query(f"ALTER TABLE {table} DELETE WHERE k = 1 SETTINGS mutations_sync = 2")
    job.run("BEGIN").fails(first, REPEAT)
    engine.query(f"ALTER TABLE {table} DELETE WHERE k = 2 SETTINGS mutations_sync = 2")
    job.run("BEGIN", first, "COMMIT")
    assert keys(engine, table) == [1, 2, 3]


@pytest.mark.both_pairs
@pytest.mark.parametrize("rest", ["VALUES (1, 1)", "SELECT 1, 1 ORDER BY ALL"], ids=["scratch", "inbox"])
def test_a_used_scratch_table_drops_no_row(engine, node, rest):
    """This engine may combine rows, so no count would show the loss."""
    table, job = make(engine, "k UInt64, n UInt64", "SummingMergeTree ORDER BY k"), job_at(node, engine)
    insert, token = f"INSERT INTO {table} {rest}", {"insert_deduplication_token": "a"}
    for end in "ROLLBACK", "ROLLBACK", "COMMIT":
        job.run("BEGIN").run(insert, **token).run(end)
    assert keys(engine, table) == [1]


@pytest.mark.both_pairs
def test_equal_blocks_of_one_insert_are_all_stored(engine, node):
    table = make(engine, "k UInt8")
    insert = f"INSERT INTO {table} FORMAT RowBinary\n" + "a" * 2 * 1_048_449
    try:
        job_at(node, engine).run(insert, implicit_transaction=1)
    except StatementError as error:
        assert REPEAT in str(error) and Tables(engine, node, "http", "job").compares_both
    else:
        assert engine.count(table) == 2 * 1_048_449
