# SPDX-License-Identifier: Apache-2.0
"""An ALTER meets the commit of a job that removes rows. The table must end like a twin that got the job directly."""

import contextlib
import itertools
import operator

import pytest

import days
from advised import Operator
from deleting import PLAIN, REPLICATED
from fixtures import sqlite as store_name  # noqa: F401
from fixtures import store_uri
from inbox_users import engine  # noqa: F401
from life import Life
from meddling_proxy import Proxy
from operator_calls import post
from rest import Client, until

pytestmark = pytest.mark.usefixtures("only_26")

ERASER = {"X-ClickHouse-User": "eraser"}
COLUMNS = (
    "day UInt8, k UInt8, v Int32, e Enum8('a' = 1), spare UInt8, "
    "INDEX i spare TYPE minmax, PROJECTION p (SELECT max(k))"
)
LAYOUT = (
    "PARTITION BY day ORDER BY k TTL toDate('2090-01-01') + day "
    "SETTINGS lightweight_mutation_projection_mode = 'rebuild', deduplicate_merge_projection_mode = 'rebuild'"
)
NEW, NEWER, BESIDE = (
    f"INSERT INTO {{t}} (day, k, v) VALUES {rows}" for rows in ("(1, 1, 5)", "(1, 1, 4)", "(3, 7, 6)")
)
DROP = "ALTER TABLE {t} DROP PARTITION 1"
JOBS = {
    "delete": ["DELETE FROM {t} WHERE day = 1", NEW, NEWER],
    "overwrite": [NEW.replace("VALUES", "SETTINGS chxa_overwrite = 'written' VALUES"), NEWER],
    "erasure": ["ALTER TABLE {t} DELETE WHERE v = 0 AND day = 1"],
    "erasure by day": ["ALTER TABLE {t} DELETE WHERE day = 1 AND 'v' != ''"],
    "drop": [DROP, BESIDE, NEW, "ALTER TABLE {t} DROP PARTITION 2", NEWER],
    "drop another": [DROP, BESIDE],
    "truncate": ["TRUNCATE TABLE {t}", NEW, BESIDE],
    "empty": ["TRUNCATE TABLE {t}"],
}
WIDEN, NARROW = "MODIFY COLUMN v Int64", "MODIFY COLUMN v Int16"
LOSSLESS = [
    WIDEN,
    "MODIFY COLUMN e Enum8('a' = 1, 'b' = 2)",
    "MODIFY COLUMN v DEFAULT 9",
    "DROP INDEX i",
    "DROP PROJECTION p",
]
LATER_TTL = "MODIFY TTL toDate('2099-01-01') + day"
FENCE = b"(n UInt8) ENGINE = Null"  # created after the decision, unlike the table of operators
serial = itertools.count(1)


class Job:
    """Is prepared for a table of its own, and has run directly on the twin."""

    def __init__(self, engine, life, name, kind=REPLICATED):
        self.engine, self.life, self.xid = engine, life, f"job{next(serial)}"
        self.table, self.twin = self.make(self.xid, kind), self.make(f"{self.xid}_twin", kind.replace("Replicated", ""))
        for table in self.table, self.twin:
            engine.query(f"INSERT INTO {table} (day, k) SELECT number % 3 + 1, number FROM numbers(9)")
        self.prepare(self.xid, name)

    def make(self, name, kind=PLAIN, layout=LAYOUT, columns=COLUMNS):
        path = f"('/altered/{self.engine.name}/{{database}}/{name}', 'r')" if "Replicated" in kind else ""
        return self.engine.make(name, columns, f"ENGINE = {kind}{path} {layout}")

    @property
    def client(self):
        return Client(self.life.server.url, headers=ERASER)

    def prepare(self, xid, name):
        self.client.begin(xid).ok(201)
        for statement in JOBS[name]:
            self.client.write(xid, statement.format(t=self.table)).ok()
        self.client.prepare(xid).ok()
        for statement in [DROP, NEW, NEWER] if name == "overwrite" else JOBS[name]:
            self.engine.query(statement.format(t=self.twin), settings={"mutations_sync": 2})

    @contextlib.contextmanager
    def down(self, place="commit.decide:after"):
        self.life.dies_in(place, lambda _: self.client.commit(self.xid))
        yield
        self.life.start()

    def alter(self, *commands):
        for command in commands:
            self.engine.query(f"ALTER TABLE {self.table} {command} SETTINGS alter_sync = 2, mutations_sync = 2")

    def rebuild(self, layout, columns=COLUMNS):
        new = self.make(f"{self.xid}_new", layout=layout, columns=columns)
        self.engine.query(f"INSERT INTO {new} SELECT * FROM {self.table}")
        self.engine.query(f"EXCHANGE TABLES {self.table} AND {new}")
        return new

    def assert_ends(self, xid=None):
        record = self.life.call(operator.methodcaller("commit", xid or self.xid)).ok()
        assert record["heuristic"] is None, record
        ask = "SELECT day, k, v, e FROM {} ORDER BY ALL SETTINGS final = 1"
        assert self.engine.rows(ask.format(self.table)) == self.engine.rows(ask.format(self.twin))
        until(lambda: not self.life.client.list(unfinished=1).ok()["transactions"])
        return record


@pytest.fixture
def proxy(engine):
    with contextlib.closing(Proxy(engine.server.http_port, b"never", None)) as proxy:
        yield proxy


@pytest.fixture
def life(engine, store_name, home, lab, proxy):  # noqa: F811
    life = Life(home, store_uri(store_name, lab, home), engine, clickhouse=proxy.url)
    yield life
    print(life.server.log_tail(30))
    life.server.kill()


def assert_needed_nobody(job):
    job.assert_ends()
    assert "commit blocked" not in job.life.server.log_tail(1000)
    until(lambda: not job.engine.staged(), job.engine.staged)


@pytest.mark.slow
@pytest.mark.sample(3)
@pytest.mark.parametrize("name", [name for name in JOBS if name != "erasure"])
@pytest.mark.parametrize("kind", [pytest.param(PLAIN, marks=pytest.mark.slow), "ReplicatedReplacingMergeTree"])
def test_while_the_node_is_down(engine, life, name, kind):
    job = Job(engine, life, name, kind)
    with job.down():
        job.alter(*LOSSLESS, LATER_TTL)
    assert_needed_nobody(job)
    expires_early = f"active AND rows AND table = '{job.xid}' AND delete_ttl_info_max < '2099-01-01'"
    assert engine.value(f"SELECT name FROM system.parts WHERE database = '{engine.database}' AND {expires_early}") == ""


@pytest.mark.parametrize(
    "name,place",
    [("delete", f"commit.{step}:after") for step in ("arm", "queue", "enter", "move", "send", "attach", "settle")]
    + [("drop", f"commit.{step}:after") for step in ("mark", "replace", "attach", "flush", "seal")],
)
@pytest.mark.sample(2)
def test_after_a_kill_at_a_later_step(engine, life, name, place):
    job = Job(engine, life, name)
    with job.down(place):
        job.alter(WIDEN)
    assert_needed_nobody(job)


@pytest.mark.sample(2)
@pytest.mark.parametrize("name,words", [("delete", FENCE), ("erasure", FENCE), ("overwrite", b"REPLACE PARTITION")])
@pytest.mark.parametrize("kind", [pytest.param(PLAIN, marks=pytest.mark.slow), REPLICATED])
def test_without_a_kill(engine, life, proxy, name, words, kind):
    job = Job(engine, life, name, kind)
    proxy.words, proxy.hook = words, lambda: job.alter(WIDEN)
    assert_needed_nobody(job)
    assert proxy.hook is None


@pytest.mark.slow
@pytest.mark.parametrize("name", ["delete", "drop"])
def test_the_next_alter_and_the_next_run(engine, life, name):
    """The overwrite is asked for while the rows are converted twice, and must remove them."""
    job = Job(engine, life, name)
    with job.down():
        job.alter(WIDEN)
        life.arm("commit.follow:before")
        life.server.spawn()
        life.dead()
        job.alter("MODIFY COLUMN v Int128")
        life.arm("commit.follow:before:delay=1500")
    job.client.begin("next").ok(201)
    job.client.write("next", NEW.format(t=job.table), overwrite="all").ok()
    for statement in *JOBS["empty"], NEW:
        engine.query(statement.format(t=job.twin))
    job.assert_ends("next")
    assert life.client.get(f"{job.xid}:converted")["converted_to"]
    assert_needed_nobody(job)


@pytest.mark.slow
def test_the_converted_rows_wait_for_the_delete(engine, life):
    job = Job(engine, life, "delete")
    with job.down():
        job.alter(WIDEN)
        life.arm("commit.arm:before:delay=600000")
    until(lambda: life.client.get(job.xid)["converted_to"])
    days.waits(life.client, f"{job.xid}:converted", "whose rows it has")
    life.server.kill()
    life.buried()
    assert_needed_nobody(job)


@pytest.mark.parametrize("name", ["delete", "overwrite"])
def test_a_dropped_column(engine, life, name):
    job = Job(engine, life, name)
    with job.down():
        job.alter("DROP INDEX i", "DROP COLUMN spare")
    assert job.assert_ends()["causes"] == ["auto_converted", "column_dropped"]


@pytest.mark.parametrize("name", ["delete", "overwrite", "erasure"])
@pytest.mark.sample(1)
def test_before_the_decision_the_old_rows_stay(engine, life, name):
    job = Job(engine, life, name)
    job.alter(WIDEN)
    job.client.commit(job.xid).fails("BLOCKED")
    post(life.client, job.xid, "resolve", {"action": "convert"}).fails("BLOCKED")
    job.client.rollback(job.xid).ok()
    assert engine.value(f"SELECT count(), sum(v) FROM {job.table}") == "9\t0"


@pytest.mark.parametrize("name", ["delete", "overwrite", "erasure", "drop another"])
@pytest.mark.parametrize("change", ["undone", "narrow", "rename", "rebuild"])
@pytest.mark.sample(2)
def test_the_advice_after_another_change(engine, life, name, change):
    job = Job(engine, life, name)
    with job.down():
        if change == "rebuild":
            job.rebuild(LAYOUT.replace("ORDER BY k", "ORDER BY (v, k)"))
        else:
            job.alter("RENAME COLUMN v TO w" if change == "rename" else NARROW)
    job.client.commit(job.xid).fails("BLOCKED")
    assert engine.count(job.table) == 9
    words, first = {
        "undone": ("Undo the ALTER", ["MODIFY COLUMN v Int32"]),
        "narrow": ("stay as it is", []),
        "rename": ("its old name", ["RENAME COLUMN w TO v"]),
        "rebuild": ("that has the name now", []),
    }[change]
    person = Operator(life.server.url)
    command = next(line for line in person.reads(job.xid, words).splitlines() if line.startswith("chxa "))
    job.alter(*first)
    if change == "undone":  # it continues by itself; a request could join a try from before the ALTER
        person.sees(job.xid, "Committed")
    person.types(command)
    job.assert_ends()


@pytest.mark.parametrize("name", ["overwrite", "drop another"])
@pytest.mark.sample(1)
def test_a_table_with_other_partitions_is_not_overwritten(engine, life, name):
    job = Job(engine, life, name)
    with job.down():
        old = job.rebuild(LAYOUT.replace("PARTITION BY day", "PARTITION BY day % 2"))
    job.client.commit(job.xid).fails("BLOCKED")
    refusal = post(life.client, job.xid, "resolve", {"action": "convert"}).fails("BLOCKED")
    assert "its name again" in refusal.error["message"] and engine.count(job.table) == 9
    engine.query(f"EXCHANGE TABLES {job.table} AND {old}")
    job.assert_ends()


def test_the_column_of_the_condition_is_dropped(engine, life):
    job = Job(engine, life, "erasure")
    with job.down():
        job.alter("DROP COLUMN v")
    assert "do not add it again" in job.client.commit(job.xid).fails("BLOCKED").error["message"]
    assert post(life.client, job.xid, "resolve", {"action": "discard", "reason": "test"}).ok()["heuristic"] == "hazard"
    assert engine.count(job.table) == 9


def converted_and_blocked(engine, life, job, target):
    """Leaves the job's rows for `target` converted, and its DELETE blocked until the returned function is called."""
    with job.down():
        engine.query(f"ALTER TABLE {target} {WIDEN} SETTINGS alter_sync = 2")
        (file,) = (engine.roots()[0] / "chxa" / f"t-{job.xid}").glob("delete-*")
        condition = file.read_bytes()
        file.write_bytes(b"")
    until(lambda: "gone or damaged" in job.client.commit(job.xid).fails("BLOCKED").error["message"])
    if target != job.table:  # beside another table's trouble, only an operator converts
        post(life.client, job.xid, "resolve", {"action": "convert"}).fails("BLOCKED")
    assert life.client.get(job.xid)["converted_to"]
    return lambda: file.write_bytes(condition)


@pytest.mark.sample(1)
@pytest.mark.parametrize("is_mended", [True, False])
@pytest.mark.parametrize("end,rows", [("rollback", "9\t0"), ("commit", "11\t9")], ids=["rollback", "commit"])
def test_an_operator_ends_the_converted_rows_of_a_discarded_delete(engine, life, end, rows, is_mended):
    job = Job(engine, life, "delete")
    mend = converted_and_blocked(engine, life, job, job.table)
    refusal = post(life.client, job.xid, "resolve", {"action": "discard", "reason": "test"}).fails("BLOCKED")
    assert f"wait in transaction {job.xid}:converted" in refusal.error["message"] and engine.count(job.table) == 9
    life.arm("commit.follow:before:delay=600000")
    getattr(life.client, end)(f"{job.xid}:converted").ok()
    life.server.kill()
    if is_mended:
        mend()
    life.buried()
    until(lambda: job.client.commit(job.xid).status == 200)
    assert life.client.get(job.xid)["heuristic"] == "hazard"
    assert engine.value(f"SELECT count(), sum(v) FROM {job.table}") == rows


class Move(Job):
    """Deletes a day from its table, and writes into the twin."""

    def prepare(self, xid, name):
        self.client.begin(xid).ok(201)
        self.client.write(xid, JOBS[name][0].format(t=self.table)).ok()
        self.client.write(xid, NEW.format(t=self.twin)).ok()
        self.client.prepare(xid).ok()


@pytest.mark.slow
@pytest.mark.parametrize("kind", [Job, Move])
def test_no_delete_follows_the_rollback_of_its_converted_rows(engine, life, kind):
    job = kind(engine, life, "delete")
    mend = converted_and_blocked(engine, life, job, job.twin if kind is Move else job.table)
    life.client.rollback(f"{job.xid}:converted").ok()
    mend()
    until(lambda: "ended before the DELETE" in job.client.commit(job.xid).fails("BLOCKED").error["message"])
    assert post(life.client, job.xid, "resolve", {"action": "discard", "reason": "test"}).ok()["heuristic"] == "hazard"
    assert engine.value(f"SELECT count(), sum(v) FROM {job.table}") == "9\t0"


@pytest.mark.slow
def test_damaged_notes_can_be_discarded(engine, life):
    job = Job(engine, life, "delete")
    with job.down():
        (notes,) = (engine.roots()[0] / "chxa" / f"t-{job.xid}").glob("sight-*")
        notes.write_text("damaged\n")
    assert "are damaged" in job.client.commit(job.xid).fails("BLOCKED").error["message"]
    assert post(life.client, job.xid, "resolve", {"action": "discard", "reason": "test"}).ok()["heuristic"] == "hazard"
    assert engine.value(f"SELECT count(), sum(v) FROM {job.table}") == "9\t0"


class HourlyJob(Job):
    """Reloads the rows of a condition, in a table with one row an hour for three days."""

    def __init__(self, engine, life, condition, kind=REPLICATED):
        self.engine, self.life, self.xid = engine, life, f"job{next(serial)}"
        columns = "id UInt32, at DateTime('UTC'), c UInt16, run UInt8, day Date ALIAS toDate(at)"
        self.table = self.make(self.xid, kind, "ORDER BY id", columns)
        rows = "SELECT number AS id, toDateTime('2026-12-24', 'UTC') + id * 3600 AS at, toUInt16(id) AS c"
        engine.query(f"INSERT INTO {self.table} {rows}, 0 FROM numbers(72)")
        self.reloaded = engine.value(f"SELECT sum(id) FROM {self.table} WHERE {condition}")
        again = engine.query(f"SELECT id, at, c, 1 FROM {self.table} WHERE {condition}")
        self.client.begin(self.xid).ok(201)
        self.client.write(self.xid, f"DELETE FROM {self.table} WHERE {condition}").ok()
        self.client.write(self.xid, f"INSERT INTO {self.table} FORMAT TSV", again.encode()).ok()
        self.client.prepare(self.xid).ok()

    def assert_ends(self, xid=None):
        until(lambda: self.client.commit(self.xid).status == 200)
        found = self.engine.value(f"SELECT count(), uniqExact(id), sum(id * run) FROM {self.table}")
        assert found == f"72\t72\t{self.reloaded}"

    def assert_blocked(self):
        assert "may now mean other rows" in self.client.commit(self.xid).fails("BLOCKED").error["message"]
        assert self.engine.value(f"SELECT count(), sum(run) FROM {self.table}") == "72\t0"


BY_DATE, BY_ALIAS = "toDate(at) = '2026-12-25'", "day = '2026-12-25'"
TOKYO, UTC = (f"MODIFY COLUMN at DateTime('{zone}')" for zone in ("Asia/Tokyo", "UTC"))
SHIFTED, UNSHIFTED = (f"MODIFY COLUMN day Date ALIAS toDate(at){more}" for more in (" + 1", ""))


@pytest.mark.sample(2)
@pytest.mark.parametrize(
    "engine_name,condition,change,undo",
    [
        ("25.8", BY_DATE, TOKYO, UTC),
        ("26.12", "sipHash64(c) % 4 = 1", "MODIFY COLUMN c UInt32", "MODIFY COLUMN c UInt16"),
        ("26.12", BY_ALIAS, TOKYO, UTC),  # 25.8 takes no ALIAS in a DELETE
        ("26.12", BY_ALIAS, SHIFTED, UNSHIFTED),
    ],
    ids=["zone", "wider", "behind an alias", "alias"],
)
@pytest.mark.parametrize("kind", [pytest.param(PLAIN, marks=pytest.mark.slow), REPLICATED])
def test_a_column_of_the_condition_is_changed(engine, life, condition, change, undo, kind):
    job = HourlyJob(engine, life, condition, kind)
    with job.down():
        job.alter(change)
    job.assert_blocked()
    job.alter(undo)
    job.assert_ends()


@pytest.mark.parametrize("engine_name", ["26.12"])
def test_an_alias_is_changed_before_the_decision(engine, life):
    job = HourlyJob(engine, life, BY_ALIAS)
    job.alter(SHIFTED)
    job.assert_blocked()
    job.client.rollback(job.xid).ok()


def test_an_operator_accepts_a_changed_condition(engine, life):
    job = HourlyJob(engine, life, "c < 24")
    with job.down():
        job.alter("MODIFY COLUMN c UInt32")
    job.assert_blocked()
    post(life.client, job.xid, "resolve", {"action": "convert"}).ok((200, 202))
    job.assert_ends()


@pytest.mark.slow
@pytest.mark.parametrize(
    "place,change",
    [("commit.decide:after", "MODIFY COLUMN c UInt32"), ("commit.bar:before:2", TOKYO)],
    ids=["other column", "queued"],
)
def test_a_change_that_leaves_the_delete_alone(engine, life, place, change):
    job = HourlyJob(engine, life, BY_DATE)
    with job.down(place):
        pending = f"SELECT count() FROM system.mutations WHERE database = '{engine.database}' AND NOT is_done"
        until(lambda: engine.value(pending) == "0")
        job.alter(change)
    assert_needed_nobody(job)


@pytest.mark.slow
def test_a_rebuild_while_the_mutation_runs(engine, life):
    job = Job(engine, life, "delete")
    engine.query(f"SYSTEM STOP MERGES {job.table}")
    days.waits(job.client, job.xid, "waiting for the mutation")
    job.rebuild(LAYOUT)
    until(lambda: "If it was rebuilt" in life.client.get(job.xid)["reason"])
    post(life.client, job.xid, "resolve", {"action": "discard", "reason": "test"}).ok()
    assert engine.count(job.table) == 11
    job.prepare("again", "delete")
    job.assert_ends("again")


def test_a_rebuild_with_another_name_for_a_column(engine, life):
    job = Job(engine, life, "delete")
    with job.down():
        job.rebuild(LAYOUT, COLUMNS.replace("v Int32", "w Int32"))
    job.client.commit(job.xid).fails("BLOCKED")
    refusal = post(life.client, job.xid, "resolve", {"action": "convert"}).fails("BLOCKED")
    assert "rename it back" in refusal.error["message"]
    job.alter("RENAME COLUMN w TO v")
    post(life.client, job.xid, "resolve", {"action": "convert"}).ok((200, 202))
    job.assert_ends()
