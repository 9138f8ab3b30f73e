# SPDX-License-Identifier: Apache-2.0
"""Sinks: a named writer whose source offsets are committed together with its rows."""

import copy
import itertools
import json
import secrets
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from . import errors
from ._error import Error
from ._names import as_id
from ._node import Json, Node, as_node, log
from ._transaction import Phase, Transaction, commit_record
from ._writer import AllowEmpty, allowed_tables

if TYPE_CHECKING:
    from clickhouse_connect.driver.client import Client


def take_over(node: Node, sink: str, last_epoch: int, quorum: int) -> tuple[int, list[Json]]:
    """Fences older writers, and ends what they left, but for prepared transactions. Returns the new epoch and those."""
    node.require_one_cluster()
    # Two processes that start together read the same epoch. The random step lets one fence the other.
    epoch = last_epoch + 1 + secrets.randbelow(1 << 20)
    # Only after the fence is it certain that an unprepared transaction stays unprepared.
    left = node.operate(f"sinks/{sink}/recover", {"epoch": epoch, "rollback": []})["transactions"]
    prepared = []
    for found in left:
        xid = found["xid"]
        record = node.find(xid)
        if record is None or record["state"] in ("Committed", "Aborted"):
            continue
        if record["epoch"] >= epoch:
            raise errors.Fenced(f"another writer of {sink} has started at the same time")
        if record["state"] == "Prepared":
            prepared.append(record)
        elif record["state"] == "Committing":
            commit_record(node, xid, sink, {}, quorum)
        else:
            try:
                node.operate(f"transactions/{xid}/rollback", {"reason": "a newer run has taken over"}, seconds=0)
            except errors.WrongState:  # it may have been committed, so the offsets may be outdated
                raise
            except Error as error:
                # Its owner may be down. It is fenced, so it can never commit, and it times out.
                log.warning("%s is fenced, but not rolled back yet: %s", xid, error)
    return epoch, sorted(prepared, key=lambda record: record["sink_number"])


class SinkTransaction(Transaction):
    """Set `offsets` before the prepare or the commit, if the begin did not have the final ones."""

    _may_only_delete = True  # a batch of changes may well have only deletes

    def __init__(self, sink: Sink, xid: str, offsets: Any) -> None:
        super().__init__(sink.node, xid, sink.name, sink.epoch, sink.quorum)
        self.offsets = offsets
        self._parent = sink
        self._sent: Any = offsets

    def _meta(self) -> Any:
        if self._phase is Phase.OPEN:
            self._sent = json.loads(json.dumps(self.offsets, allow_nan=False))
        elif json.loads(json.dumps(self.offsets)) != self._sent:
            raise errors.Misuse(f"the offsets of {self.xid} were changed after the prepare")
        return self._sent

    def _committed(self) -> None:
        super()._committed()
        self._parent.offsets = self._sent


class Sink:
    """A writer that continues where its last commit ended. Creating it fences older writers of this name.

    `offsets` are those of the last commit, or None. If an earlier run left a prepared transaction,
    `prepared(xid, offsets)` decides: True commits it, False rolls it back. Without `prepared` it is
    rolled back, and the source replays its rows.
    """

    def __init__(
        self,
        client: Client | Node,
        name: str,
        *,
        quorum: int = 0,
        copies: int = 0,
        copies_min: int = 0,
        prepared: Callable[[str, Any], bool] | None = None,
    ) -> None:
        self.node = as_node(client)
        self.name = name = as_id("the sink's name", name, 280)
        self.quorum, self._copies = quorum, (copies, copies_min)
        self.epoch, in_doubt = take_over(self.node, name, self.node.get(f"sinks/{name}")["epoch"], quorum)
        for record in in_doubt:
            if prepared is not None and prepared(record["xid"], record["meta"]):
                commit_record(self.node, record["xid"], name, {}, quorum)
            else:
                self.node.operate(f"transactions/{record['xid']}/rollback", {}, decided=True)
        self.offsets: Any = (self.node.get(f"sinks/{name}")["checkpoint"] or {}).get("meta")
        self._numbers = itertools.count()
        self._last: SinkTransaction | None = None

    def transaction(
        self,
        offsets: Any = None,
        *,
        allow_empty: AllowEmpty = False,
        batch: bool = False,
        compact: bool = False,
        timeout_seconds: float | None = None,
    ) -> SinkTransaction:
        """Begins the next transaction. `offsets` is any JSON value; None keeps the sink's."""
        if self._last is not None and self._last._phase not in (Phase.COMMITTED, Phase.ROLLED_BACK):
            raise errors.Misuse(
                f"{self._last.xid} is {self._last._phase.value}: end it first, or create the Sink again"
            )
        txn = SinkTransaction(
            self,
            f"{self.name}:{self.epoch}:{next(self._numbers)}",
            copy.deepcopy(self.offsets) if offsets is None else offsets,
        )
        txn._allow_empty = allowed_tables(allow_empty)
        # Its record may go early: the checkpoint tells whether it was committed.
        txn._begin(txn.offsets, batch, compact, timeout_seconds, self._copies, {"X-Chxa-Retention": "checkpoint"})
        self._last = txn
        return txn
