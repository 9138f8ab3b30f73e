# SPDX-License-Identifier: Apache-2.0
"""A named load that takes effect once, however often its script runs.

An id that was rolled back cannot be used again, and a node forgets ids. So each name has a sink,
`once:NAME`, whose checkpoint says for good that the load is committed. Each run takes the sink over
and writes all its rows into a transaction of its own: rows of two runs never mix. The meta has a
digest of the writes, with which a later run compares its own.
"""

from __future__ import annotations

import hashlib
from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from . import _rows, errors
from ._node import Json, Node, checked_id
from ._sink import as_node, take_over
from ._transaction import Phase, Transaction

if TYPE_CHECKING:
    from clickhouse_connect.driver.client import Client

NAME_LENGTH_MAX = 250  # leaves room for an epoch in an id


def _sha256(digests: list[str]) -> str:
    """Sorted, because threads write in any order."""
    return hashlib.sha256("".join(sorted(digests)).encode()).hexdigest()


class _Attempt(Transaction):
    def _meta(self) -> Any:
        return {"sha256": _sha256(self._digests)}


class _Replay(Transaction):
    """Stands for the transaction that an earlier run has prepared or committed."""

    def __init__(self, node: Node, sink: str, earlier: Json, quorum: int, compare: bool) -> None:
        super().__init__(node, earlier["xid"], sink, earlier["epoch"], quorum)
        self.replay = self._prepared = True
        self._compare, self._state = compare, earlier.get("state", "Committed").lower()
        self._earlier_meta = earlier["meta"]

    def _stage(self, rows: _rows.Rows, parameters: Mapping[str, object]) -> None:
        for _ in rows.read() if self._compare else ():
            pass

    def _meta(self) -> Any:
        if self._compare and self._digests and self._earlier_meta != {"sha256": _sha256(self._digests)}:
            advice = "use a new name for new rows" if self._state == "committed" else "commit it or roll it back first"
            raise errors.WriteIdReused(
                f"an earlier run has {self._state} {self.xid} with other rows, and nothing of this "
                f"run was loaded: {advice}, or pass compare=False to keep the earlier rows"
            )
        return self._earlier_meta

    def prepare(self) -> None:
        self._expect("prepare", Phase.OPEN, Phase.PREPARED)
        self._closing_body()
        self._phase = Phase.PREPARED

    def rollback(self) -> None:
        if self._state == "committed":
            raise errors.WrongState(f"cannot roll back {self.xid}: an earlier run has committed it")
        super().rollback()

    def _clean_up(self) -> None:
        """This run's exception says nothing about what the earlier run has promised to others."""


def transaction(
    client: Client | Node,
    name: str,
    *,
    compare: bool = True,
    quorum: int = 0,
    batch: bool = False,
    timeout_seconds: float | None = None,
) -> Transaction:
    """Begins the load called `name`, for a `with` block. Of all runs with this name, one commits its rows.

    If an earlier run has prepared or committed it, `replay` is true and the inserts send nothing.
    The end of the block then raises WriteIdReused if this run's rows differ, unless `compare` is false.
    """
    node = as_node(client)
    sink = f"once:{checked_id('the name', name, NAME_LENGTH_MAX)}"
    entry = node.get(f"sinks/{sink}")
    if entry["checkpoint"]:
        return _Replay(node, sink, entry["checkpoint"], quorum, compare)
    epoch, prepared = take_over(node, sink, entry["epoch"], quorum)
    if earlier := prepared[0] if prepared else node.get(f"sinks/{sink}")["checkpoint"]:
        return _Replay(node, sink, earlier, quorum, compare)
    first = node.find(name)
    if first and first["sink"] != sink and first["state"] != "Aborted":
        raise errors.WrongState(f"another client has a transaction {name}, which is {first['state']}: use another name")
    txn = _Attempt(node, f"{name}:{epoch}" if first else name, sink, epoch, quorum)
    txn._begin(None, batch, timeout_seconds, {})
    return txn
