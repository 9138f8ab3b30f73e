# SPDX-License-Identifier: Apache-2.0
"""A later change of a key wins, whichever subtask of the source emits it. Old checkpoints still restore."""

import base64
import json
import re
import subprocess

import pytest

import servers
from conftest import JVM, NEWEST, OLDEST, OPENS, options, run, with_options
from flink_jobs import UPDATES
from flink_sessions import Session
from rest import Client, until

UNKEYED = "an older row then replace a newer one, because "
REPLACING = "ReplacingMergeTree(version, deleted)"
# One key with every kind of type: Flink's, ClickHouse's, and its value for the number n, as JSON.
KEY = {
    "n": ("INT", "Int32", int),
    "flag": ("BOOLEAN", "Bool", lambda n: n % 2 == 0),
    "tiny": ("TINYINT", "Int8", lambda n: n % 100),
    "short": ("SMALLINT", "Int16", int),
    "wide": ("BIGINT", "Int64", lambda n: -n << 40),
    "single": ("FLOAT", "Float32", lambda n: n / 4),
    "twice": ("DOUBLE", "Float64", lambda n: n / 8),
    "price": ("DECIMAL(9, 2)", "Decimal(9, 2)", lambda n: f"{n}.5"),
    "huge": ("DECIMAL(38, 2)", "Decimal(38, 2)", lambda n: f"{n}{'0' * 30}"),
    "word": ("STRING", "String", lambda n: f"grüße {n}"),
    "fixed": ("CHAR(3)", "FixedString(3)", lambda n: f"{n:03}"),
    "blob1": ("BYTES", "String", lambda n: base64.b64encode(bytes([255, n % 256])).decode()),
    "born": ("DATE", "Date", lambda n: f"2024-01-{n % 28 + 1:02}"),
    "seen": ("TIMESTAMP(6)", "DateTime64(6)", lambda n: f"2024-01-01 00:00:00.{n:03}001"),
    "zoned": ("TIMESTAMP_LTZ(3)", "DateTime64(3)", lambda n: f"2024-01-01 00:00:00.{n:03}Z"),
    "list": ("ARRAY<BYTES>", "Array(String)", lambda n: [base64.b64encode(bytes([n % 256])).decode()]),
    "pair": ("ROW<a INT, b STRING>", "Tuple(a Int32, b Nullable(String))", lambda n: {"a": n, "b": None}),
    "tags": ("MAP<STRING, INT>", "Map(String, Int32)", lambda n: {"k": n}),
}
FIELDS = ", ".join(f"`{name}` {kind[0]} NOT NULL" for name, kind in KEY.items()) + ", v INT NOT NULL"
FIELDS += f", PRIMARY KEY (`{'`, `'.join(KEY)}`) NOT ENFORCED"
COLUMNS = ", ".join(f"{name} {kind[1]}" for name, kind in KEY.items()) + ", v Int32, version UInt64, deleted UInt8"
ORDER = f"ORDER BY ({', '.join(KEY)}) SETTINGS allow_nullable_key = 1"


@pytest.fixture(params=[OLDEST, NEWEST])
def version(request):
    return request.param


def in_ci_on(version):
    """CI has no time for the other Flink."""
    both = [pytest.param(one, marks=[] if one == version else [pytest.mark.slow]) for one in (OLDEST, NEWEST)]
    return pytest.mark.parametrize("version", both)


@pytest.fixture(scope="module")
def sessions(jars, folder):
    sessions = {version: Session(folder / f"keys-{version}", version, jars["flink"]) for version in (OLDEST, NEWEST)}
    yield sessions
    for session in sessions.values():
        session.kill()


@pytest.fixture
def shared_session(sessions, version):
    return sessions[version]


@pytest.fixture
def session(shared_session, node):
    """Its job ends before the node does."""
    yield shared_session
    shared_session.cancel()


class Mirror:
    """The table t, and the job that fills it from a folder of inboxes."""

    def __init__(self, session, engine, node, folder, form="debezium-json", **more):
        self.session, self.engine, self.node, self.folder = session, engine, node, folder
        source = with_options({"connector": "inboxes", "path": folder, "format": form})
        self.statements = [
            f"CREATE TABLE s ({FIELDS}) {source}",
            f"CREATE TABLE t ({FIELDS}) {options(engine, node, 't', **more)}",
            "INSERT INTO t SELECT * FROM s",
        ]
        self.values = {}  # the source: v by n
        self.changes = 0

    def start(self, parallelism, more=()):
        settings = {"execution.checkpointing.interval": "200 ms", "restart-strategy.type": "none"}
        self.session.run(self.statements, {**settings, "parallelism.default": parallelism, **dict(more)})

    def is_refused(self, parallelism, state):
        self.start(parallelism, state)
        until(lambda: "-- the job has failed" in self.session.log(), self.session.log)
        assert UNKEYED + "earlier runs of this sink had no shuffle" in self.session.log()

    def row(self, n):
        return {**{name: kind[2](n) for name, kind in KEY.items()}, "v": self.values[n]} if n in self.values else None

    def emit(self, subtask, records, waits=True):
        """waits: until they are committed."""
        committed = self.committed()
        (self.folder / "next").write_text("".join(json.dumps(record) + "\n" for record in records))
        (self.folder / "next").rename(self.folder / str(subtask))
        self.session.until(lambda: not waits or self.committed() == committed + len(records))

    def committed(self):
        return self.engine.count(self.engine.table("t"))

    def change(self, subtask, numbers, waits=True):
        """Inserts those keys that are missing, deletes every third of the others, and updates the rest."""
        events = []
        self.changes += 1
        for n in numbers:
            before, self.values[n] = self.row(n), self.changes
            if before and (n + self.changes) % 3 == 0:
                del self.values[n]
            after = self.row(n)
            if before and after and n == 0:
                after["twice"] = -0.0  # the same key for ClickHouse
            events.append({"before": before, "after": after, "op": "c" if not before else "u" if after else "d"})
        self.emit(subtask, events, waits)

    def cross(self, one, other):
        """Without a shuffle, the changes lose in one direction, because they have the older epoch or a lower count."""
        for first, second, keys in (one, other, range(99, -1, -1)), (other, one, range(100, 200)):
            self.change(first, keys)
            self.change(second, keys[-30:])

    def is_equal(self):
        rows = self.engine.rows(f"SELECT n, v FROM {self.engine.table('t')} FINAL ORDER BY n")
        return [(int(n), int(v)) for n, v in rows] == sorted(self.values.items())

    def writers(self):
        """The subtasks that have committed rows."""
        return [n for n in range(4) if Client(self.node.url).sink(f"t.{n}").ok()["checkpoint"]]


@pytest.fixture
def mirror(session, engine, node, tmp_path):
    engine.query(f"SYSTEM STOP MERGES {engine.make('t', COLUMNS, f'ENGINE = {REPLACING} {ORDER}')}")
    return Mirror(session, engine, node, tmp_path, sink__settings__optimize_on_insert=0, **UPDATES)


@pytest.mark.slow
def test_changes_at_other_subtasks(mirror, session, tmp_path):
    """It begins with one subtask, which needs no shuffle, and must get one all the same."""
    mirror.start(1)
    mirror.change(0, range(200))
    mirror.start(3, session.savepoint(tmp_path))
    mirror.cross(0, 1)
    assert mirror.is_equal()
    assert mirror.writers() == [0, 1, 2]


@pytest.mark.slow
def test_fewer_subtasks(mirror, session, tmp_path):
    mirror.start(4)
    mirror.cross(3, 0)
    assert mirror.is_equal()
    mirror.start(2, session.savepoint(tmp_path))
    mirror.cross(0, 1)
    assert mirror.is_equal()


@pytest.mark.slow
def test_a_checkpoint_without_the_shuffle(mirror, session, tmp_path):
    """Flink's own setting gives the graph of 0.7.0. A start without state then gets the shuffle."""
    mirror.start(2, {"table.exec.sink.keyed-shuffle": "NONE"})
    mirror.change(0, range(30))
    state = session.savepoint(tmp_path)
    mirror.is_refused(2, state)
    assert "set 'table.exec.sink.keyed-shuffle' = 'NONE'" in session.log()
    mirror.start(2, {"table.exec.sink.keyed-shuffle": "NONE", **state})
    mirror.change(0, range(30))
    assert mirror.is_equal() and mirror.writers() == [0]
    session.cancel()
    mirror.start(2)
    mirror.change(0, range(30))
    assert mirror.is_equal() and mirror.writers() == [0, 1]


@pytest.mark.slow
def test_a_sink_that_chxad_does_not_know(mirror, session, tmp_path):
    """It counts as new, and Flink finds no state for its graph. The README has the way out."""
    unshuffled = {"table.exec.sink.keyed-shuffle": "NONE"}
    mirror.start(2, unshuffled)
    mirror.change(0, range(30))
    state = session.savepoint(tmp_path)
    mirror.statements[1] = mirror.statements[1].replace("'sink.name' = 't'", "'sink.name' = 'unknown'")
    with pytest.raises(AssertionError):
        mirror.start(2, state)
    assert "Cannot map checkpoint/savepoint state" in session.log()
    mirror.start(2, {**unshuffled, **state})
    mirror.change(0, range(30))
    assert mirror.is_equal()


@pytest.mark.slow
def test_a_retired_name(mirror, session, node, tmp_path):
    """Its next job must be remembered anew, or chxad would later take it for one without the shuffle."""
    client = Client(node.url)

    def names():
        return {sink["sink"] for sink in client.sinks().ok()["sinks"]}

    for _ in range(2):
        mirror.start(1)
        mirror.change(0, range(30))
        session.savepoint(tmp_path)
        assert names() == {"t.0", "t.version", "t.keyed"}
        for name in names():
            client.forget_sink(name).ok()
        assert not names()


@in_ci_on(NEWEST)
def test_appends_are_not_shuffled(session, engine, node, tmp_path):
    engine.make("t", COLUMNS, "ENGINE = MergeTree ORDER BY n")
    appends = Mirror(session, engine, node, tmp_path, "json")
    appends.start(2)
    appends.values = dict.fromkeys(range(30), 1)
    appends.emit(1, [appends.row(n) for n in appends.values])
    assert appends.writers() == [1]


@pytest.mark.slow
@in_ci_on(OLDEST)
def test_a_data_stream_must_be_keyed(classes, flink, version, engine, node):
    table = engine.make("t", "n Int64, version UInt64", "ENGINE = MergeTree ORDER BY n")
    command = [
        *JVM,
        *OPENS,
        "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn",
        "-Dorg.slf4j.simpleLogger.logFile=System.out",
    ]
    output = run([*command, "-cp", f"{classes}:{flink(version)}", "Versioned", node.url, engine.database])
    assert set(re.findall(f"(\\w+): the rows .*{UNKEYED}the stream is not keyed. Put keyBy", output)) == {"unkeyed"}
    assert engine.count(table) == 30


@pytest.mark.slow
@in_ci_on(NEWEST)
def test_unaligned_checkpoints(mirror, session, tmp_path):
    """As a CDC source does, this one sends updates when a checkpoint has passed its snapshot. The sink is slower."""
    mirror.statements[1] = mirror.statements[1].replace("WITH (", "WITH ('sink.batch-rows' = '1', ")
    folder = tmp_path / "checkpoints"
    unaligned = {"execution.checkpointing.unaligned.enabled": "true", "execution.checkpointing.dir": folder.as_uri()}
    mirror.start(2, {**unaligned, "taskmanager.memory.segment-size": "4 kb"})

    def checkpoint():
        return max((int(path.parent.name[4:]) for path in folder.glob("*/chk-*/_metadata")), default=0)

    mirror.change(0, range(100), waits=False)
    session.until(lambda: not (tmp_path / "0").exists())
    read = checkpoint()
    session.until(lambda: checkpoint() > read + 1)
    mirror.change(1, range(90, 100), waits=False)
    session.until(lambda: mirror.committed() == 110)
    assert mirror.is_equal()


@pytest.mark.slow
@in_ci_on(OLDEST)
def test_a_view_that_comes_later(mirror, session, engine):
    mirror.start(1)
    for _ in range(2):
        mirror.change(0, range(3))
    target = engine.make("by_value", COLUMNS, f"ENGINE = {REPLACING} PARTITION BY v {ORDER}")
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('v')} TO {target} AS SELECT * FROM {engine.table('t')}")
    mirror.change(0, range(3), waits=False)
    until(lambda: "-- the job has failed" in session.log(), session.log)
    assert "'sink.immutable-columns' = 'v'" in session.log() and engine.count(target) == 0


@pytest.mark.slow
def test_shards(shared_session, shards, tmp_path):
    shards.make("t", COLUMNS, ORDER, "n", engine=REPLACING)
    shards.query_all("SYSTEM STOP MERGES {db}.t_local")
    more = {"url": ",".join(node.url for node in shards.nodes), "sink.settings.optimize_on_insert": 0, **UPDATES}
    mirror = Mirror(shared_session, shards.engines[0], shards.nodes[0], tmp_path, **more)
    try:
        mirror.start(3)
        mirror.cross(0, 1)
        mirror.start(2, shared_session.savepoint(tmp_path))
        mirror.cross(1, 0)
    finally:
        shared_session.cancel()
    assert mirror.is_equal() and all(shards.counts("t_local"))


def released_jar(revision, version):
    source = servers.BUILD / f"java-{revision}"
    jar = source / "client" / "java" / "flink" / "target" / f"flink-connector-chxa-{version}.jar"
    if not jar.exists():
        source.mkdir(exist_ok=True)
        archive = subprocess.check_output(["git", "-C", servers.ROOT, "archive", revision, "client/java", "LICENSE"])
        subprocess.run(["tar", "-x", "-C", source], input=archive, check=True)
        run(["mvn", "-B", "-q", "package", "-pl", "flink", "-am"], cwd=source / "client" / "java")
    return jar


@pytest.mark.slow
def test_a_savepoint_of_0_8(mirror, session, tmp_path):
    """Its operators have no uid, and the graph decides their ids."""
    mirror.session = old = Session(tmp_path / "old", session.version, released_jar("e5b44660", "0.8.0"))
    try:
        mirror.start(2)
        mirror.change(1, range(100))
        state = old.savepoint(tmp_path)
    finally:
        old.kill()
    mirror.session = session
    mirror.start(3, state)
    mirror.change(0, range(100))
    assert mirror.is_equal()


@pytest.mark.slow
def test_checkpoints_before_the_shuffle(mirror, session, tmp_path):
    """With Flink's defaults, and with the shuffle that its planner can be told to add."""
    old = Session(tmp_path / "old", session.version, released_jar("13e12d9e", "0.7.0"))
    try:
        for shuffle, parallelisms in ("AUTO", [1]), ("FORCE", [3, 2]):
            setting = {"table.exec.sink.keyed-shuffle": shuffle}
            mirror.session = old
            mirror.start(2, setting)
            mirror.change(1, range(100))
            state = old.savepoint(tmp_path)
            mirror.session = session
            if shuffle == "AUTO":
                mirror.is_refused(2, state)
            for parallelism in parallelisms:
                mirror.start(parallelism, {**setting, **state})
                mirror.change(0, range(100))
                assert mirror.is_equal()
                state = session.savepoint(tmp_path)
    finally:
        old.kill()
