# SPDX-License-Identifier: Apache-2.0
"""A transaction: its writes, its prepare and its end.

A transaction always belongs to a sink, which fences older runs and remembers the last commit. The
subclasses in _once.py and _sink.py say what its meta is.
"""

from __future__ import annotations

import enum
import itertools
import json
import threading
from collections.abc import Mapping, Sequence
from types import TracebackType
from typing import TYPE_CHECKING, Any, TypeVar

from . import _rows, errors
from ._error import Error
from ._node import Json, Node, log

if TYPE_CHECKING:
    from clickhouse_connect.driver.httpclient import HttpClient

Self = TypeVar("Self", bound="Transaction")
Settings = Mapping[str, object] | None
_CLEANUP_SECONDS = 3  # an unprepared transaction times out anyway


class Phase(enum.Enum):
    OPEN = "open"
    PREPARING = "being prepared"
    PREPARED = "prepared"
    COMMITTING = "being committed"  # the request was sent, and its outcome is not known
    COMMITTED = "committed"
    ROLLED_BACK = "rolled back"


def commit_record(node: Node, xid: str, sink: str, body: Json, quorum: int) -> Json | None:
    """Commits, or waits for a commit. None: it was committed, and the node has removed its record since."""
    try:
        record = node.operate(f"transactions/{xid}/commit", body, decided=True, quorum=quorum or None)
    except errors.TxnNotFound:
        if (node.get(f"sinks/{sink}")["checkpoint"] or {}).get("xid") == xid:
            return None
        raise
    if record["heuristic"]:
        raise errors.Heuristic(
            f"{xid} is committed, but an operator gave up {record.get('discarded_rows')} of its rows "
            f"({record['heuristic']}); see `chxa show {xid}` before you load them again"
        )
    return record


class Transaction:
    """Commits at the end of its `with` block, and rolls back if the block raises.

    The inserts take the arguments of clickhouse-connect's. Threads may insert at the same time;
    join them before the end.
    """

    def __init__(self, node: Node, xid: str, sink: str, epoch: int, quorum: int) -> None:
        self.xid = xid
        self.replay = False  # an earlier run has written these rows; the inserts send nothing
        self.rows: int | None = None  # as the node counted them, from the prepare or the commit on
        self._node, self._sink, self._epoch, self._quorum = node, sink, epoch, quorum
        self._phase = Phase.OPEN
        self._prepared = False
        self._lock = threading.Lock()
        self._write_ids = itertools.count(1)
        self._unsettled = 0  # writes that still run, or whose outcome is not known
        self._digests: list[str] = []

    def _begin(self, meta: Any, batch: bool, timeout_seconds: float | None, headers: Mapping[str, str]) -> None:
        body: Json = {"sink": self._sink, "epoch": self._epoch, "meta": meta}
        optional = {
            "batch": batch,
            "quorum": self._quorum,
            "timeout_ms": timeout_seconds and round(1000 * timeout_seconds),
        }
        self._node.begin(self.xid, body | {name: value for name, value in optional.items() if value}, headers)

    def _meta(self) -> Any:
        raise NotImplementedError

    # ---- writes ----

    def insert(
        self,
        table: str,
        data: Sequence[Sequence[Any]],
        column_names: str | Sequence[str] = "*",
        database: str | None = None,
        *,
        column_type_names: Sequence[str] | None = None,
        column_oriented: bool = False,
        settings: Settings = None,
    ) -> None:
        """Stages rows of Python values."""
        client = self._client()
        rows = self._node.retry(
            lambda: _rows.native(
                client,
                table,
                data,
                column_names=column_names,
                database=database,
                column_type_names=column_type_names,
                column_oriented=column_oriented,
            ),
            self._node.retry_seconds,
        )
        if rows:
            self._write(rows, settings)

    def insert_df(
        self,
        table: str,
        df: Any,
        database: str | None = None,
        settings: Settings = None,
        column_names: Sequence[str] | None = None,
        *,
        column_type_names: Sequence[str] | None = None,
    ) -> None:
        """Stages a pandas DataFrame, without its index."""
        names = list(df.columns if column_names is None else column_names)
        if len(names) != len(df.columns):
            raise errors.Misuse(f"{len(names)} column names for a DataFrame of {len(df.columns)} columns")
        self.insert(table, df, names, database, column_type_names=column_type_names, settings=settings)

    def insert_arrow(
        self, table: str, arrow_table: Any, database: str | None = None, settings: Settings = None
    ) -> None:
        """Stages a pyarrow Table."""
        self._write(_rows.arrow(self._client(), table, arrow_table, database), settings)

    def raw_insert(
        self,
        table: str,
        column_names: Sequence[str] | None = None,
        insert_block: _rows.Block = b"",
        settings: Settings = None,
        fmt: str = "Native",
        compression: str | None = None,
    ) -> None:
        """Stages text, bytes, a binary file or chunks in the format `fmt`, which may come with a `compression`."""
        with _rows.raw(table, column_names, insert_block, fmt, compression) as rows:
            self._write(rows, settings)

    def _client(self) -> HttpClient:
        if self._node.client is None:
            raise errors.Misuse("this insert needs a clickhouse-connect client; with a URL, use raw_insert")
        return self._node.client

    def _write(self, rows: _rows.Rows, settings: Settings) -> None:
        with self._lock:
            self._expect("write into", Phase.OPEN)
            self._unsettled += 1
            write_id = next(self._write_ids)
        # The same bytes are other rows in another database, or under other settings.
        client = self._node.client
        rows.context = repr((client and client.database, sorted((k, str(v)) for k, v in (settings or {}).items())))
        try:
            self._stage(rows, {**(settings or {}), "chxa_write_id": write_id})
        except Exception as error:
            # If the rows may be staged after all, the write stays unsettled.
            if error is rows.failure or (isinstance(error, Error) and error.outcome_known):
                with self._lock:
                    self._unsettled -= not rows.maybe_staged
            raise
        with self._lock:
            self._digests.append(rows.sha256)
            self._unsettled -= 1

    def _stage(self, rows: _rows.Rows, parameters: Mapping[str, object]) -> None:
        self._node.write(rows, {**parameters, "chxa_txn": self.xid, "chxa_epoch": self._epoch})

    # ---- the end ----

    def prepare(self) -> None:
        """Makes the rows durable, still invisible. From now on the transaction never times out."""
        self._expect("prepare", Phase.OPEN, Phase.PREPARING, Phase.PREPARED)
        body = self._closing_body()
        self._phase = Phase.PREPARING
        self.rows = self._node.operate(f"transactions/{self.xid}/prepare", body)["rows"]
        self._phase, self._prepared = Phase.PREPARED, True

    def commit(self) -> None:
        """Makes the rows visible. After an error whose outcome is not known, call it again."""
        if self._phase is Phase.COMMITTED:
            return
        self._expect("commit", Phase.OPEN, Phase.PREPARING, Phase.PREPARED, Phase.COMMITTING)
        body, before = self._closing_body(), self._phase
        self._phase = Phase.COMMITTING
        try:
            record = commit_record(self._node, self.xid, self._sink, body, self._quorum)
        except errors.Heuristic:
            self._committed()
            raise
        except Error as error:
            if error.outcome_known and not error.retryable and not self._prepared:
                self._phase = before  # refused: it may be rolled back
            raise
        self.rows = record["rows"] if record else self.rows
        self._committed()

    def _committed(self) -> None:
        self._phase = Phase.COMMITTED

    def rollback(self) -> None:
        """Removes the rows. The `with` block then ends without a commit."""
        self._expect("roll back", *(set(Phase) - {Phase.COMMITTED}))
        self._rollback(None)

    def _rollback(self, seconds: float | None) -> None:
        if self._phase is not Phase.ROLLED_BACK:
            # Until the answer, nothing may commit it.
            self._unsettled += self._phase is not Phase.COMMITTING
            try:
                self._node.operate(f"transactions/{self.xid}/rollback", {}, decided=self._prepared, seconds=seconds)
            except errors.TxnNotFound:
                if self._phase is Phase.COMMITTING:
                    raise
            self._phase = Phase.ROLLED_BACK

    def _closing_body(self) -> Json:
        if self._unsettled:
            raise errors.FailedBefore(
                f"a write or a rollback of {self.xid} still runs, or its outcome is not known; roll it back"
            )
        return {"meta": json.loads(json.dumps(self._meta(), allow_nan=False))}

    def _expect(self, verb: str, *phases: Phase) -> None:
        if self._phase not in phases:
            raise errors.Misuse(f"cannot {verb} {self.xid}: it is {self._phase.value}")

    def __enter__(self: Self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        try:
            if kind is None and self._phase is not Phase.ROLLED_BACK:
                self.commit()
        finally:
            self._clean_up()

    def _clean_up(self) -> None:
        """Rolls back, unless a commit may have been decided. Its own error must not hide the caller's."""
        if self._phase in (Phase.OPEN, Phase.PREPARING, Phase.PREPARED):
            try:
                self._rollback(_CLEANUP_SECONDS if self._phase is Phase.OPEN else None)
            except Error as error:
                log.warning("%s is not rolled back yet: %s", self.xid, error)
