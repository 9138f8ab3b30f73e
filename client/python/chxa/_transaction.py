# SPDX-License-Identifier: Apache-2.0
"""A transaction: its writes, its prepare and its end.

A transaction belongs to a sink, which fences older runs and remembers the last commit; one without
a name has the sink "" and the epoch 0. The subclasses in _once.py and _sink.py say what its meta is.
"""

import collections
import contextlib
import enum
import itertools
import json
import os
from collections.abc import Callable, Iterable, Mapping
from types import TracebackType
from typing import Any, Self

from . import _queries, _rows, errors
from ._error import Error
from ._keep_alive import KeepAlive
from ._node import Json, Node, log
from ._receipts import Receipts
from ._worker import WRITE_ID_PREFIX, Worker, make_ticket
from ._writer import EVERY_TABLE, GIVEN_ID_PREFIX, Settings, Writer

_CLEANUP_SECONDS = 3  # an unprepared transaction times out anyway
_SESSION_IS_LOCKED = 373
_forks = 0  # of this process; each child may be a worker


def _count_fork() -> None:
    global _forks
    _forks += 1


if hasattr(os, "register_at_fork"):
    os.register_at_fork(before=_count_fork)


class Phase(enum.Enum):
    OPEN = "open"
    PREPARING = "being prepared"
    PREPARED = "prepared"
    COMMITTING = "being committed"  # the request was sent, and its outcome is not known
    COMMITTED = "committed"
    ROLLED_BACK = "rolled back"


def is_blocked_for_good(record: Json) -> bool:
    """Nothing can help an undecided transaction that removes rows, after an ALTER or a change of those rows."""
    removes = record.get("deletes") or record.get("overwrites")
    causes = set(record.get("causes") or ()) - {"table_recreated", "column_renamed"}
    is_blocked = record["state"] == "Prepared" and record["blocked"] if removes else False
    return bool(is_blocked and causes in ({"table_altered"}, {"rows_changed"}))


def commit_record(node: Node, xid: str, sink: str, body: Json, quorum: int, writes: int | None = None) -> Json | None:
    """Commits, or waits for a commit. None: it was committed, and the node has removed its record since."""
    try:
        record = node.operate(
            f"transactions/{xid}/commit",
            body,
            decided=True,
            writes=writes,
            leaves=xid,
            is_final=lambda: sink.startswith("once:") and is_blocked_for_good(node.find(xid) or {}),
            quorum=quorum or None,
        )
    except errors.TxnNotFound:
        if sink and (node.get(f"sinks/{sink}")["checkpoint"] or {}).get("xid") == xid:
            return None
        raise
    if record["heuristic"]:
        raise errors.Heuristic(
            f"{xid} is committed, but an operator gave up {record.get('discarded_rows')} of its rows "
            f"({record['heuristic']}); see `chxa show {xid}` before you load them again"
        )
    return record


class Transaction(Writer):
    """Commits at the end of its `with` block, and rolls back if the block raises.

    Other processes may insert too: a forked one through its copy, any other through the Worker that
    a pickled transaction or its `ticket` becomes. Wait for all threads and workers before the end.
    """

    # Its client may be streaming the rows that it inserts. Unlike a worker, it is no task that may run twice.
    _codes_for_arrow_file = (*Writer._codes_for_arrow_file, _SESSION_IS_LOCKED)

    def __init__(self, node: Node, xid: str, sink: str, epoch: int, quorum: int) -> None:
        super().__init__(node, xid, epoch, node.held())
        self.rows: int | None = None  # as the node counted them, from the prepare or the commit on
        self.repeats = 0  # inserts that the node has dropped, because their rows were stored before
        self._sink, self._quorum = sink, quorum
        self._phase = Phase.OPEN
        self._prepared = self._entered = False
        self._write_ids = itertools.count(1)
        self._writes: set[tuple[str, str]] = set()  # id and digest of each insert that has returned
        self._begun: tuple[Json, Mapping[str, str]] | None = None  # body and headers; a replay has none
        self._keep_alive: KeepAlive | None = None
        self._receipts = Receipts(node, xid)
        self._pid, self._forks_before, self._ticket_given = os.getpid(), _forks, False
        self._forked_workers: dict[int, Worker] = {}  # by pid
        self._is_audited = self._is_left = False  # the second: its block has ended

    def _begin(
        self,
        meta: Any,
        batch: bool,
        compact: bool,
        timeout_seconds: float | None,
        copies: tuple[int, int],
        headers: Mapping[str, str],
    ) -> None:
        body: Json = {"meta": json.loads(json.dumps(meta))}
        optional = {
            "sink": self._sink,
            "epoch": self._epoch,
            "batch": batch,
            "compact": bool(compact),
            "quorum": self._quorum,
            "copies": copies[0],
            "copies_min": copies[1],
            "timeout_ms": timeout_seconds and round(1000 * timeout_seconds),
        }
        self._begun = body | {name: value for name, value in optional.items() if value}, headers
        self._converts_arrow = not batch  # blocks could join a batch, where no repeat is recognized
        self._node.begin(self.xid, *self._begun)
        self._stay_alive()
        self._watch_queries()

    def _meta(self) -> Any:
        raise NotImplementedError

    # ---- the client's own queries: see _queries.py ----

    def _watch_queries(self) -> None:
        if self._node.queries:
            self._node.queries.add(self)

    def _takes_queries(self) -> bool:
        """An audit is meant to be compared with the committed rows."""
        return self._phase in (Phase.OPEN, Phase.PREPARING, Phase.PREPARED) and not (self._is_audited or self._is_left)

    def _is_at(self, url: str) -> bool:
        return self._node.url == url

    def _changes(self) -> tuple[set[_queries.Name], bool]:
        """Returns the changed tables, and whether those of views may be missing, as they are for a running batch."""
        record = self._node.find(self.xid) or {}
        recorded = {(write["database"], write["table"]) for write in record.get("writes", ())}
        sent = {_rows.split_name(table, "") for table in list(self._inserted)} if record.get("batch") else set()
        return recorded | {(database or "", table) for database, table in sent}, bool(sent)

    def _ask(self, query: str, parameters: Mapping[str, object]) -> Iterable[Any]:
        return self._node.query(None, query, parameters=parameters).result_rows

    # ---- the idle time-out ----

    def _stay_alive(self) -> None:
        self._keep_alive = KeepAlive(self._node, self.xid, self._touch)

    def _touch(self) -> bool:
        try:
            is_open = self._begun is None or self._node.touch(self.xid, *self._begun)
        except errors.PartsLost:
            self._spoil()
            return False
        if self._may_have_workers():
            self._receipts.touch()
        return is_open

    def _stop_keeping_alive(self) -> None:
        if self._keep_alive is not None and os.getpid() == self._pid:
            self._keep_alive.stop()

    # ---- writes ----

    def _write(self, rows: _rows.Rows, settings: Settings, name: str | None) -> None:
        _queries.join_context(self)
        if (pid := os.getpid()) == self._pid:
            super()._write(rows, settings, name)
        else:
            self._expect("write into", Phase.OPEN)
            self._forked_workers.setdefault(pid, Worker(self._node, self.ticket))._write(rows, settings, name)

    def _admit(self, given_id: str | None) -> str:
        with self._lock:
            self._expect("write into", Phase.OPEN)
            return given_id or str(next(self._write_ids))

    def _staged(self, write_id: str, rows: _rows.Rows, settings: Settings) -> None:
        self._writes.add((write_id, rows.digest))

    # ---- workers ----

    @property
    def ticket(self) -> str:
        """A short text with which a worker joins: `chxa.join(client, ticket)`. It holds no password."""
        self._ticket_given = True
        return make_ticket(self, self._receipts, self._begun is not None and "batch" in self._begun[0])

    def __reduce__(self) -> tuple[Callable[..., Worker], tuple[Any, ...]]:
        return Worker, (self._node, self.ticket)

    def _may_have_workers(self) -> bool:
        return self._compare and (self._ticket_given or _forks != self._forks_before)

    def _collect_from_workers(self) -> None:
        """Adds their writes to ours. A write without a receipt must not be committed: its task may have run again."""
        receipts = self._receipts.collect()
        self._writes |= {(one.write_id, one.digest) for one in receipts if one.digest}
        if receipts and self._node.held() != self._held:
            raise errors.Misuse(
                f"the client's session has changed since {self.xid} began, and its workers did not see that; "
                f"roll it back. Send USE and SET before the transaction"
            )
        record = None if self.replay else self._node.find(self.xid)
        if record is None or record["state"] != "Initialized":
            return
        staged = {write["write_id"] for write in record.get("writes", ())} | {one.write_id for one in receipts}
        unconfirmed = staged - {write_id for write_id, _ in self._writes}
        if any(write_id.startswith((WRITE_ID_PREFIX, GIVEN_ID_PREFIX)) for write_id in unconfirmed):
            raise errors.FailedBefore(
                f"{self.xid} may have rows of an insert that has not returned: a worker still runs, was killed, or "
                f"got an error; roll it back. Wait for all workers, and give a write_id to inserts that may be repeated"
            )
        inserts = [one for one in receipts if one.digest and one.has_rows]
        times = collections.Counter(one.digest for one in inserts)
        if any(times[one.digest] > 1 and one.write_id.startswith(WRITE_ID_PREFIX) for one in inserts):
            raise errors.FailedBefore(
                f"workers have inserted the same rows twice into {self.xid}, so a task may have run again; roll it "
                f"back. Give each insert a write_id: the same one for a repeat, and another for rows that count twice"
            )

    # ---- the end ----

    def prepare(self) -> None:
        """Makes the rows durable, still invisible. From now on the transaction never times out."""
        self._expect("prepare", Phase.OPEN, Phase.PREPARING, Phase.PREPARED)
        body = self._closing_body()
        self._phase = Phase.PREPARING
        path = f"transactions/{self.xid}/prepare"
        self._take_totals(self._node.operate(path, body, writes=len(self._writes), leaves=self.xid))
        self._phase, self._prepared = Phase.PREPARED, True
        self._stop_keeping_alive()

    def audit(self) -> dict[str, str]:
        """Shows the prepared rows as tables, and returns {"database.table": the quoted name of its audit table}.

        They last until the transaction ends. In the replay of a committed load there are none.
        From now on, the client's queries read the committed rows of all other tables.
        """
        if self._phase is Phase.OPEN:
            raise errors.Misuse(f"cannot audit {self.xid}: call prepare() first")
        self._expect("audit", Phase.PREPARED)
        answer = self._node.post(f"transactions/{self.xid}/audit", {})
        self._is_audited = True
        for one in answer["left_out"]:
            log.warning("the audit of %s leaves out %s.%s: %s", self.xid, one["database"], one["table"], one["reason"])
        return {
            f"{one['database']}.{one['table']}": _rows.full_name(one["audit_database"], one["audit_table"])
            for one in answer["tables"]
        }

    def commit(self) -> None:
        """Makes the rows visible. After an error whose outcome is not known, call it again."""
        if self._phase is Phase.COMMITTED:
            return
        self._expect("commit", Phase.OPEN, Phase.PREPARING, Phase.PREPARED, Phase.COMMITTING)
        body, before = self._closing_body(), self._phase
        self._phase = Phase.COMMITTING
        try:
            writes = None if self.replay else len(self._writes)
            record = commit_record(self._node, self.xid, self._sink, body, self._quorum, writes)
        except errors.Heuristic:
            self._committed()
            raise
        except Error as error:
            if error.outcome_known and not error.retryable and not self._prepared:
                self._phase = before  # refused: it may be rolled back
            raise
        if record:
            self._take_totals(record)
        self._committed()

    def _take_totals(self, record: Json) -> None:
        self.rows, repeats = record["rows"], record.get("repeats")
        if repeats and not self.repeats:
            self.repeats, first = repeats["count"], repeats["writes"][0]
            said = "%s drops %d of its inserts as repeats: %s has the rows of the first in %s"
            log.warning(said, self.xid, self.repeats, first["earlier"], first["table"])

    def _committed(self) -> None:
        self._phase = Phase.COMMITTED
        self._stop_keeping_alive()

    def rollback(self) -> None:
        """Removes the rows. The `with` block then ends without a commit."""
        self._expect("roll back", *(set(Phase) - {Phase.COMMITTED}))
        self._rollback(None)

    def _rollback(self, seconds: float | None) -> None:
        if self._phase is not Phase.ROLLED_BACK:
            # Until the answer, nothing may commit it.
            if self._phase is not Phase.COMMITTING:
                self._spoil()
            self._stop_keeping_alive()
            try:
                self._node.operate(f"transactions/{self.xid}/rollback", {}, decided=self._prepared, seconds=seconds)
            except errors.TxnNotFound:
                if self._phase is Phase.COMMITTING:
                    raise
            was_open, self._phase = self._phase is Phase.OPEN, Phase.ROLLED_BACK
            if was_open:
                self._drop_receipts()

    def _drop_receipts(self) -> None:
        if self._may_have_workers():
            with contextlib.suppress(Error):  # they time out
                self._receipts.close(_CLEANUP_SECONDS)

    def _closing_body(self) -> Json:
        if self._running or self._unsettled:
            raise errors.FailedBefore(
                f"a write or a rollback of {self.xid} still runs, or its outcome is not known; roll it back"
            )
        if self._phase is Phase.OPEN and self._may_have_workers():
            self._collect_from_workers()
        if self._phase is Phase.OPEN and not self.replay and self._may_lack_rows():
            # The prepare or the commit says what has become of a transaction that is not open.
            with contextlib.suppress(errors.WrongState, errors.TxnNotFound):
                self._node.post(f"transactions/{self.xid}/check-reload", {"every_table": True})
        return {"meta": json.loads(json.dumps(self._meta(), allow_nan=False))}

    def _may_lack_rows(self) -> bool:
        """Whether an insert after a `delete` may have been empty. The node gets no such insert, so it must be told.

        If each insert has brought rows, a table that only loses some is meant to, as when a job moves them.
        """
        if self._may_only_delete or EVERY_TABLE in self._allow_empty:
            return False
        return self._may_have_workers() or (self._deletes and not self._inserted <= self._filled)

    def _expect(self, verb: str, *phases: Phase) -> None:
        if self._phase not in phases:
            raise errors.Misuse(f"cannot {verb} {self.xid}: it is {self._phase.value}")

    def __enter__(self) -> Self:
        if self._entered and os.getpid() != self._pid:
            raise errors.Misuse(f"the process that has begun {self.xid} will end it; a worker needs no `with`")
        self._entered = True
        _queries.join_context(self)
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        if kind is not None and os.getpid() != self._pid:
            return  # a forked worker is leaving, perhaps by sys.exit()
        try:
            if kind is None and self._phase is not Phase.ROLLED_BACK:
                self.commit()
        finally:
            self._is_left = True
            self._stop_keeping_alive()
            self._clean_up()

    def _clean_up(self) -> None:
        """Rolls back, unless a commit may have been decided. Its own error must not hide the caller's."""
        if self._phase in (Phase.OPEN, Phase.PREPARING, Phase.PREPARED):
            try:
                self._rollback(_CLEANUP_SECONDS if self._phase is Phase.OPEN else None)
            except Error as error:
                log.warning("%s is not rolled back yet: %s", self.xid, error)
