# SPDX-License-Identifier: Apache-2.0
"""A script in SQL that ignores every error, with a fault at each step, and with power cuts.

Whatever happens, its rows are all in the table or none is, and a COMMIT that succeeds tells the truth.
"""

import contextlib
import http.client
import itertools
import signal

import pytest

from fixtures import renew_time_limit, store_uri
from life import PLACES, Life
from power import Machine
from rest import until
from sql_session import Session, insert, keys, markers
from steps import steps_in_code

COLUMNS = "k UInt32"
DEFINITION = "ENGINE = MergeTree ORDER BY k"
HOWS = ("before:error", "after:lost")
_numbers = itertools.count(1)

pytestmark = pytest.mark.parametrize("engine_name", ["25.8"])


class Script:
    """After the death of chxad, it goes on with its next statement."""

    def __init__(self, life, engine, is_prepared, revive):
        self.life, self.engine, self.revive = life, engine, revive
        self.xid = f"t{next(_numbers)}"
        self.table = engine.make(self.xid, COLUMNS, DEFINITION)
        self.session = Session(life.server)
        self.session.run(f"BEGIN TRANSACTION '{self.xid}'", "ROLLBACK")  # so the script is a retry
        self.statements = [f"BEGIN TRANSACTION '{self.xid}'", insert(self.table, 1), insert(self.table, 2)]
        self.statements += [f"PREPARE TRANSACTION '{self.xid}'"] * is_prepared
        self.statements += [f"COMMIT PREPARED '{self.xid}'" if is_prepared else "COMMIT"]

    def send(self, statement):
        """None: there is no answer."""
        try:
            return self.session.send(statement)
        except (OSError, http.client.HTTPException):
            assert self.life.server.process.wait(30) == -signal.SIGKILL
            self.revive()
            return None

    def run(self, cut_after=None):
        for number, statement in enumerate(self.statements):
            reply = self.send(statement)
            if number == 0 and (reply is None or reply.status != 200) and not self.is_bound():
                return self.check(False)  # chxad has not got that far, as if it had been down
            if number == cut_after:
                self.revive()
        return self.check(reply is not None and reply.status == 200)

    def is_bound(self):
        reply = self.session.send("DROP TABLE IF EXISTS dbnothing.t")
        return "X-Chxa-Error" in reply.headers

    def check(self, has_succeeded):
        life = self.life
        life.arm("")

        def is_settled():
            nonlocal has_succeeded
            reply = self.session.send(self.statements[-1])
            has_succeeded = has_succeeded or reply.status == 200
            return "Retry-After" not in reply.headers

        until(is_settled)
        self.session.run("ROLLBACK")
        found = life.client.get(self.xid)
        is_committed = found.status == 200 and found["state"] == "Committed"
        assert keys(self.engine, self.table) == ([1, 2] if is_committed else [])
        assert is_committed or not has_succeeded
        if found.status == 200 and not is_committed:
            assert found["state"] in ("Aborting", "Aborted") or found["rows"] == 0, found
            life.client.rollback(self.xid).ok()
        return is_committed


@pytest.fixture
def life(engine, lab, home):
    life = Life(home, store_uri("sqlite", lab, home), engine)
    yield life
    life.server.kill()


def visits_of(life, script, heads):
    """Each visit of a place, as a fault without its kind."""
    life.arm("")
    for statement in script.statements:
        script.session.run(statement)
    visits = {name: n for name, n in life.visits().items() if name.startswith(heads) and name.endswith(PLACES)}
    return [(name, nth) for name, n in visits.items() for nth in range(1, n + 1)]


def tell_all(life, engine, is_prepared, faults):
    outcomes = set()
    for fault in faults:
        renew_time_limit()
        print(fault)
        script = Script(life, engine, is_prepared, life.buried)
        life.arm(fault)
        outcomes.add(script.run())
    assert outcomes == {False, True}


def test_sample(life, engine):
    places = visits_of(life, Script(life, engine, False, None), "statement.")
    assert {name.split(":")[0] for name, _ in places} == {s for s in steps_in_code() if s.startswith("statement.")}
    faults = ["statement.reserve:after", "statement.begin:after", "statement.mark:sent", "write.record:after:crash:2"]
    faults += ["statement.forget:after", "statement.end:before", "commit.decide:after", "statement.mark:sent:crash:2"]
    faults += ["statement.reserve:before:error", "statement.mark:before:error", "statement.mark:before:error:2"]
    tell_all(life, engine, False, faults)


@pytest.mark.own_account
def test_sample_of_a_job(life, engine):
    """Only a job's writes have these steps."""
    other, dropped, joined = (engine.make(name, COLUMNS, DEFINITION) for name in ("other", "dropped", "joined"))
    for step in ["", *(name for name in steps_in_code("FOR_SQL") if name.startswith("write."))]:
        script = Script(life, engine, False, life.buried)
        engine.query(f"ALTER TABLE {script.table} MODIFY SETTING non_replicated_deduplication_window = 9")
        script.statements[1:2] = [
            "SET param_one = 'one'",
            f"ALTER TABLE {dropped} DROP PARTITION tuple()",
            *[f"INSERT INTO {script.table} SETTINGS insert_deduplication_token = 'a' VALUES (1)"] * 2,
            f"DELETE FROM {other} WHERE 1 IN (SELECT dummy FROM system.{{one:Identifier}})",
            *(insert(joined, key) for key in range(4)),
        ]
        life.arm(step and f"{step}:before")
        assert script.run() == (not step), step


def test_sample_of_a_claim(life, engine):
    """A job without an id meets a stale claim, dies at a step, and is then run twice more."""
    table = engine.make("t", COLUMNS, f"{DEFINITION} SETTINGS non_replicated_deduplication_window = 9")
    job = "BEGIN", insert(table, 1), "COMMIT"
    Session(life.server).run(*job)
    faults = "write.repeat:after", "commit.decide:before", "taken_claims.memory:after", "commit.decide:sent:crash:2"
    for fault in faults:
        engine.query(f"TRUNCATE TABLE {table}")
        life.arm(fault)
        with pytest.raises((OSError, http.client.HTTPException)):
            Session(life.server).run(*job)
        life.buried()
        life.settle()
        if not keys(engine, table):
            Session(life.server).run(*job)
        Session(life.server).run(*job)
        assert keys(engine, table) == [1], fault


@pytest.mark.slow
@pytest.mark.parametrize("fault", ["commit.decide:sent:crash:1", "commit.decide:after:lost:1"])
def test_sample_of_many_claims(engine, lab, home, fault):
    """ZooKeeper gets them in several requests."""
    life = Life(home, store_uri("zookeeper", lab, home), engine)
    table = engine.make("t", COLUMNS, f"{DEFINITION} PARTITION BY k SETTINGS non_replicated_deduplication_window = 999")
    batches = (", ".join(f"({key})" for key in range(first, first + 60)) for first in (0, 60))
    job = "BEGIN", *(f"INSERT INTO {table} VALUES {rows}" for rows in batches), "COMMIT"
    try:
        life.arm(fault)
        first = Session(life.server)
        first.run(*job[:-1])
        with contextlib.suppress(OSError, http.client.HTTPException):
            until(lambda: first.send("COMMIT").status == 200)
        assert life.fired()
        life.settle()
        until(lambda: not life.client.list(unfinished=1).ok()["transactions"])
        if not keys(engine, table):
            Session(life.server).run(*job)
        Session(life.server).run(*job)
        assert keys(engine, table) == list(range(120))
    finally:
        life.server.kill()


@pytest.mark.big
@pytest.mark.parametrize("is_prepared", [False, True])
def test_matrix(life, engine, is_prepared):
    heads = ("statement.", "begin.", "write.insert", "write.record", "prepare.", "commit.")
    places = visits_of(life, Script(life, engine, is_prepared, None), heads)
    faults = [f"{name}:crash:{nth}" for name, nth in places]
    faults += [f"{name[:-5]}:{how}:{nth}" for name, nth in places if name.endswith(":sent") for how in HOWS]
    tell_all(life, engine, is_prepared, faults)


def test_a_commit_that_is_still_running(engine, lab, home):
    """It goes on after a kill, although it was not decided."""
    life = Life(home, store_uri("sqlite", lab, home), engine)
    try:
        table = engine.make("t", COLUMNS, DEFINITION)
        life.server.options["wait_ms_default"] = 10
        life.restart()
        session = Session(life.server).begin()
        life.arm("prepare.sync:before:delay=600000")
        session.run(insert(table, 1))
        for _ in range(2):
            reply = session.fails("COMMIT", session.xid, "still running", number=319)
            assert reply.headers["X-Chxa-Error"] == "CLICKHOUSE_UNKNOWN"
            session.fails(insert(table, 2), "COMMIT")
        life.server.kill()
        life.buried()
        until(lambda: session.send("COMMIT").status == 200)
        assert (keys(engine, table), markers(engine)) == ([1], [])
    finally:
        life.server.kill()


def test_markers_that_cannot_be_read_yet(life, engine):
    """Before recovery, and then within it."""
    table = engine.make("t", COLUMNS, DEFINITION)
    bound, free = Session(life.server).begin(), Session(life.server)
    life.server.kill()
    life.dead()
    life.arm("recover.sessions:before:delay=600000,bindings.read:before:error:1,bindings.read:before:error:2")
    life.server.spawn()
    until(lambda: life.visits()["recover.sessions:before"])
    assert free.send(insert(table, 1)).headers["X-Chxa-Error"] == "NOT_READY"
    free.run("SELECT 1")
    free.run(insert(table, 2))
    assert bound.send(insert(table, 3)).headers["X-Chxa-Error"] == "NOT_READY"
    assert all(life.visits()[f"{step}:after"] for step in steps_in_code() if step.startswith("bindings."))
    life.server.kill()
    life.dead()
    life.arm("recover.sessions:before:error")
    life.start()
    assert life.fired()
    bound.fails(insert(table, 4), "restarted")
    assert keys(engine, table) == [2]


@pytest.mark.slow
def test_power_cuts(home, engine_name):
    """Right after each answer."""
    machine = Machine(home, engine_name, None)
    try:
        machine.start("sqlite")
        for cut_after, names_first in ((0, False), (0, True), (1, True), (2, False), (3, False)):
            renew_time_limit()
            script = Script(machine.life, machine.engine, False, lambda first=names_first: machine.cut(first))
            machine.disk.sync()
            assert script.run(cut_after) == (cut_after == 3)
            assert markers(machine.engine) == []
    finally:
        machine.remove()
