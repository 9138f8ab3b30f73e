# SPDX-License-Identifier: Apache-2.0
"""The clients of soak_together.py. They retry as the manual says, as a user who is no operator."""

import contextlib
import http.client
import operator
import subprocess
import time

import servers
from clickhouse_http import ask
from soak_job_tables import WITH_VIEWS
from soak_sinks import COMMIT, Died, Final, NamedSink, Sink
from tables import literal
from tool import CHXA, Tool

USER = "loader"
LOGIN = {"X-ClickHouse-User": USER}
GRANTS = (
    "GRANT SELECT, INSERT, ALTER DELETE, TRUNCATE ON db*.*",
    f"GRANT SELECT, INSERT, ALTER DELETE ON chxa_s_by_{USER}.*",
    "GRANT CREATE TEMPORARY TABLE, CLUSTER ON *.*",
)
SHARED_DAYS = ("2024-05-01", "2024-05-02")
OWN_DAYS = ("2024-06-01", "2024-06-02")
NO_ANSWER = (OSError, http.client.HTTPException)
STILL_RUNNING = 319  # ClickHouse's number for it


class Job(Sink):
    """What all clients share. `tables` is a JobTables."""

    timeouts = (3, 60, 60)
    pauses = (0, 0.5, 2)  # in seconds, after a run

    def __init__(self, name, nodes, tables, ledger, stop):
        super().__init__(name, None, tables, ledger, stop)
        self.name, self.nodes = name, nodes
        self.url = self.random.choice(nodes).url

    def transaction(self):
        self.tables.attempts[self.name] = time.monotonic()
        with contextlib.suppress(Died):  # it is stuck, which the ledger has as a fault
            self.work()
        del self.tables.attempts[self.name]
        self.stop.wait(self.random.choice(self.pauses))

    def call(self, txn, what, do):
        def logged_in(client):
            client.headers = LOGIN
            return do(client)

        return super().call(txn, what, logged_in)

    def ask(self, txn, verb, *arguments, **parameters):
        return self.call(txn, verb, operator.methodcaller(verb, txn.xid, *arguments, **parameters))

    def pause_after(self, failure):
        """Before each retry."""
        self.ledger.note(f"{self.name}: {failure}")
        if not self.ledger.stuck_seconds:
            self.ledger.fault(f"{self.name} is stuck: {failure}")
            raise Died
        time.sleep(0.3 + self.random.random())

    def batch(self, table, day):
        return self.tables.batch(table, self.name, day, self.random.choice((1, 4, 40)))

    def committed(self, xid, kind, new, *removes):
        self.tables.acknowledge(new, *removes)
        self.ledger.count("commits")
        self.ledger.count(f"commits: {kind}")
        self.ledger.note(f"{xid} committed: {kind}, {[batch.numbers for batch in new]}")


class Stream(Job, NamedSink):
    """The named sink of the other soaks, with the records of these tables."""

    pauses = (0, 0.3)

    def work(self):
        self.written = []
        Sink.transaction(self)

    def write(self, txn, write_id):
        batch = self.batch("events", self.random.choice(SHARED_DAYS))
        statement = f"INSERT INTO {self.tables.target('events')} FORMAT JSONEachRow"
        self.ask(txn, "write", statement, self.tables.text(batch).encode(), write_id)
        self.written.append(batch)

    def prepare(self, txn):
        super().prepare(txn)
        self.stop.wait(self.random.choice((0, 1, 4)))  # its checkpoint

    def ended(self, txn):
        super().ended(txn)
        if txn.fate == COMMIT:
            self.committed(txn.xid, "sink", self.written)


class Loads(Job):
    """A scheduler that repeats `chxa load --txn` until it succeeds."""

    def work(self):
        xid, node = self.ledger.new(self.name).xid, self.random.choice(self.nodes)
        batches = [self.batch("events", day) for day in SHARED_DAYS[: self.random.choice((1, 2))]]
        files = [node.folder / f"{batch.numbers[0]}.jsonl" for batch in batches]
        for file, batch in zip(files, batches):
            file.write_text(self.tables.text(batch))
        command = [CHXA, "load", "--user", USER, "--txn", xid, "--table", self.tables.target("events"), *files]
        command += ["--setting", "input_format_skip_unknown_fields=1"]  # a file may have a column that was dropped
        pipes = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
        while True:
            deadline = ["--deadline", self.random.choice(("3s", "60s"))]
            done = subprocess.run(command + deadline, env=Tool(node.url).environment, **pipes)
            if done.returncode == 0:
                break
            assert done.returncode > 0, done
            self.ledger.count(f"loads repeated after status {done.returncode}")
            self.pause_after(f"chxa load --txn {xid} ends with {done.returncode}: {done.stdout}")
        self.committed(xid, "named load", batches)


class Removals(Job):
    """A job that removes rows, by REST or in SQL. After a refusal, it rolls back and runs again.

    draw() returns its kind, its statements, its new batches, and a test for the batches that it removes.
    """

    def work(self):
        kind, statements, new, removes = self.draw()
        attempt, prepares = self.random.choice((self.by_rest, self.in_sql)), self.chance(0.5)
        while True:
            txn, self.url = self.ledger.new(self.name), self.random.choice(self.nodes).url
            self.tables.attempts[self.name] = time.monotonic()
            self.ledger.note(f"{txn.xid} {attempt.__name__} at {self.url}, {prepares=}: {[s for s, _ in statements]}")
            failure = attempt(txn, statements, prepares)
            if not failure:
                break
            self.ledger.count(f"removals repeated after {failure[0]}")
            assert failure[0] != "INTERNAL", failure
            self.pause_after(f"{txn.xid} is rolled back after {failure}")
            self.look()
        self.committed(txn.xid, kind, new, removes)
        self.ledger.count("commits that remove rows")
        self.look()

    def look(self):
        """The next run would hide what this one did wrong. But some runs must meet a replica that lags."""
        is_due = self.chance(0.7)
        while is_due:
            try:
                wrong = list(self.tables.differences(self.name))
            except (*NO_ANSWER, servers.ClickHouseError) as error:
                wrong = [repr(error)]
            if not wrong:
                return
            self.pause_after("; ".join(wrong))

    def rolls_back(self, txn):
        """False if its commit is decided."""
        try:
            self.ask(txn, "rollback")
        except Final as final:
            if final.answer.code not in ("TXN_NOT_FOUND", "WRONG_STATE"):
                raise
            return final.answer.code == "TXN_NOT_FOUND"
        return True

    def by_rest(self, txn, statements, prepares):
        """Returns the name and the text of the error after which it was rolled back, or None after its commit."""

        def commit(client):
            answer = client.commit(txn.xid)
            if answer.code == "BLOCKED" and self.rolls_back(txn):
                raise Final(answer)
            return answer

        try:
            self.ask(txn, "begin")
            for number, (statement, rows) in enumerate(statements):
                self.ask(txn, "write", statement, rows.encode(), f"w{number}")
            if prepares:
                self.ask(txn, "prepare")
            self.call(txn, "commit", commit)
        except Final as final:
            assert self.rolls_back(txn), f"{txn.xid} is decided, after {final}"
            return final.answer.code, final.answer.error["message"]
        return None

    def send(self, txn, statement):
        """Returns the name of the error and its text, or None."""
        session = {"session_id": txn.xid, "chxa_txn_required": 1}
        try:
            reply = ask(self.url, body=statement.encode(), headers=LOGIN, timeout=60, **session)
        except NO_ANSWER as error:
            return "no answer", repr(error)
        return None if reply.status == 200 else (reply.headers.get("X-Chxa-Error"), reply.body.decode())

    def in_sql(self, txn, statements, prepares):
        """Like by_rest."""
        script = [f"BEGIN TRANSACTION '{txn.xid}'", *(f"{statement}\n{rows}" for statement, rows in statements)]
        script += [f"PREPARE TRANSACTION '{txn.xid}'"] * prepares
        failure = next(filter(None, (self.send(txn, statement) for statement in script)), None)
        if not failure:
            failure = self.commit_in_sql(txn, f"COMMIT PREPARED '{txn.xid}'" if prepares else "COMMIT")
        if failure:
            while refusal := self.send(txn, "ROLLBACK"):
                self.pause_after(f"ROLLBACK of {txn.xid}: {refusal}")
            assert self.rolls_back(txn), f"{txn.xid} is decided, after {failure}"  # it may have been prepared
        return failure

    def commit_in_sql(self, txn, statement):
        while failure := self.send(txn, statement):
            name, text = failure
            is_unknown = name == "no answer" or text.startswith(f"Code: {STILL_RUNNING}.")
            if (name == "BLOCKED" or not is_unknown) and self.rolls_back(txn):
                break
            if text.startswith("Code: 649.") and self.ask(txn, "get")["state"] == "Committed":
                return None
            self.pause_after(f"COMMIT of {txn.xid}: {failure}")
        return failure

    def for_each(self, tables, statement):
        return [(statement.replace("{table}", self.tables.everywhere(table)), "") for table in tables]


class Reloads(Removals):
    """Replaces its own rows of a day, in partitions that the sinks and the loads are filling."""

    table, days = "events", SHARED_DAYS
    kinds = ("DELETE", "DELETE IN PARTITION", "ALTER DELETE", "chxa_delete")

    def draw(self):
        kind, day = self.random.choice(self.kinds), self.random.choice(self.days)
        where, partition = f"writer = '{self.name}' AND day = '{day}'", day.replace("-", "")
        removal, settings = {
            "DELETE": (f"DELETE FROM {{table}} WHERE {where}", ""),
            "DELETE IN PARTITION": (f"DELETE FROM {{table}} IN PARTITION '{day}' WHERE {where}", ""),
            "ALTER DELETE": (f"ALTER TABLE {{table}} DELETE WHERE {where}", ""),
            "chxa_delete": (f"DELETE FROM {{table}} WHERE {where}", f"SETTINGS chxa_delete = {literal(where)}"),
            "DROP PARTITION": (f"ALTER TABLE {{table}} DROP PARTITION ID '{partition}'", ""),
            "overwrite": ("", f"SETTINGS chxa_overwrite = '{partition}', chxa_views = 'overwrite'"),
            "overwrite written": ("", "SETTINGS chxa_overwrite = 'written'"),
            "overwrite all": ("", "SETTINGS chxa_overwrite = 'all'"),
            "TRUNCATE": ("TRUNCATE TABLE {table}", ""),
        }[kind]
        tables = [table for table in WITH_VIEWS[self.table] if removal and (table != self.table or not settings)]
        new = self.batch(self.table, day)
        insert = f"INSERT INTO {self.tables.target(self.table)} {settings} FORMAT JSONEachRow"
        statements = [*self.for_each(tables, removal), (insert, self.tables.text(new))]
        days = self.days if kind in ("TRUNCATE", "overwrite all") else (day,)
        return kind, statements, [new], lambda batch: batch.writer == self.name and batch.day in days


class Partitions(Reloads):
    days, kinds = OWN_DAYS, ("DROP PARTITION", "overwrite")


class Snapshots(Reloads):
    table, kinds = "snapshot", ("TRUNCATE", "TRUNCATE", "overwrite all", "overwrite written", "chxa_delete")


class Erasures(Removals):
    """Erases a batch that a sink or a load has committed, in all tables, and adds no row."""

    pauses = (1, 4)

    def draw(self):
        notes = [batch.note for batch in self.tables.batches if CLIENTS[batch.writer] in (Stream, Loads)]
        note = self.random.choice(notes or ["none"])
        statements = self.for_each(WITH_VIEWS["events"], f"ALTER TABLE {{table}} DELETE WHERE note = '{note}'")
        return "erasure", statements, [], lambda batch: batch.note == note

    def look(self):
        """Nothing hides its result."""


CLIENTS = {
    "clicks": Stream,
    "orders": Stream,
    "loads": Loads,
    "days": Reloads,
    "partitions": Partitions,
    "snapshots": Snapshots,
    "erasures": Erasures,
}
