# SPDX-License-Identifier: Apache-2.0
"""A named load that takes effect once, however often its script runs.

An id that was rolled back cannot be used again, and a node forgets ids. So each name has a sink,
`once:NAME`, whose checkpoint says for good that the load is committed. Each run takes the sink over
and writes all its rows into a transaction of its own: rows of two runs never mix. The meta has a
digest of the writes, with which a later run compares its own. It also says how Arrow's tables
were sent, so that a replay can make the same bytes.
"""

import hashlib
import uuid
from collections.abc import Iterable
from types import EllipsisType
from typing import TYPE_CHECKING, Any

from . import _rows, errors
from ._deleted import DeletedRows
from ._names import as_id
from ._node import Json, Node, as_node, log
from ._sink import take_over
from ._transaction import Phase, Transaction, is_blocked_for_good
from ._writer import AllowEmpty, Settings, allowed_tables

if TYPE_CHECKING:
    from clickhouse_connect.driver.client import Client

NAME_LENGTH_MAX = 250  # leaves room for an epoch in an id
_AS_BLOCKS = "native"


def _sha256(digests: Iterable[str]) -> str:
    """Sorted, because threads and workers write in any order."""
    return hashlib.sha256("".join(sorted(digests)).encode()).hexdigest()


def _digest_of(writes: set[tuple[str, str]]) -> str:
    return _sha256(digest for _, digest in writes)


class _Attempt(Transaction):
    def __init__(self, node: Node, xid: str, sink: str, epoch: int, quorum: int, name: str) -> None:
        super().__init__(node, xid, sink, epoch, quorum)
        self._shown = {} if sink == f"once:{name}" else {"name": name}  # for people, where the id differs

    def _meta(self) -> Any:
        encoding = {"arrow": _AS_BLOCKS} if self._converts_arrow else {}
        return {"sha256": _digest_of(self._writes), **encoding, **self._shown}


class _Unnamed(Transaction):
    """No later run can ask for it, so it has no sink, and its id lets the node forget it early."""

    def __init__(self, node: Node, quorum: int) -> None:
        super().__init__(node, f"chxa-unnamed:{uuid.uuid4()}", "", 0, quorum)

    def _meta(self) -> Any:
        return None


class _Replay(Transaction):
    """Stands for the transaction that an earlier run has prepared or committed."""

    def __init__(self, node: Node, sink: str, earlier: Json, quorum: int, compare: bool, accept_deleted: bool) -> None:
        super().__init__(node, earlier["xid"], sink, earlier["epoch"], quorum)
        self.replay = self._prepared = True
        self._compare, self._state = compare, earlier.get("state", "Committed").lower()
        self._earlier_meta = meta = earlier["meta"]
        self._converts_arrow = isinstance(meta, dict) and meta.get("arrow") == _AS_BLOCKS
        self._deleted = None if accept_deleted or self._state != "committed" else DeletedRows(node, self.xid)
        log.warning("an earlier run has %s %s, so this run is a replay and loads nothing", self._state, self.xid)
        self._stay_alive()  # for the receipts of workers
        if self._state != "committed":
            self._watch_queries()

    def _touch(self) -> bool:
        if self._deleted:
            self._deleted.touch()
        return super()._touch()

    def _stage(self, write_id: str, rows: _rows.Rows, settings: Settings) -> None:
        if repeat := self._deleted and self._deleted.destination():
            self._node.write(rows, {**(settings or {}), **rows.options, "chxa_write_id": write_id, "chxa_txn": repeat})
        else:
            super()._stage(write_id, rows, settings)

    def _meta(self) -> Any:
        earlier = self._earlier_meta if isinstance(self._earlier_meta, dict) else {}
        is_same = earlier.get("sha256") == _digest_of(self._writes)
        rows = self._deleted.fate(same_bytes=is_same) if self._deleted else "kept"
        if rows == "gone":
            raise errors.WriteIdReused(
                f"an earlier run has committed {self.xid}, but its rows in a table have been deleted, dropped or "
                f"truncated since, and nothing of this run was loaded. To load again, remove what is left of that "
                f"run in other tables, free the name with `chxa retire {self._sink}`, and run again. To leave the "
                f"rows deleted, pass accept_deleted=True. A daily job should replace its day with txn.delete or "
                f"txn.overwrite, in a transaction without a name"
            )
        if self._compare and self._writes and not is_same:
            raise errors.WriteIdReused(self._explain(earlier.get("sha256") == _sha256(())))
        if rows != "kept":
            raise errors.WriteIdReused(
                f"an earlier run has committed {self.xid}, but some or all of its rows may have been deleted since, "
                f"and nothing of this run was loaded. chxad cannot tell, so look at the tables. To leave them as they "
                f"are, pass accept_deleted=True. To load again, first delete what is left of that run, and free the "
                f"name with `chxa retire {self._sink}`"
            )
        return self._earlier_meta

    def _explain(self, without_writes: bool) -> str:
        retire = f"`chxa retire {self._sink}`"
        if self._state != "committed":
            rows, advice = "other", "commit it or roll it back first, or pass compare=False to keep the earlier rows"
        elif without_writes or (self._node.find(self.xid) or {}).get("rows") == 0:
            rows, advice = "no", f"free the name with {retire}, and run again"
        else:
            rows = "other"
            advice = (
                f"if these are the same rows, as after an ALTER, pass compare=False, because a new name would double "
                f"them. Use a new name only for new rows. To replace the earlier ones, "
                f"delete them from the tables, free the name with {retire}, and run again"
            )
        earlier = f"an earlier run has {self._state} {self.xid} with {rows} rows"
        return f"{earlier}, and nothing of this run was loaded: {advice}"

    def prepare(self) -> None:
        self._expect("prepare", Phase.OPEN, Phase.PREPARED)
        self._closing_body()
        self._phase = Phase.PREPARED

    def audit(self) -> dict[str, str]:
        return {} if self._state == "committed" else super().audit()

    def rollback(self) -> None:
        if self._state == "committed":
            raise errors.WrongState(f"cannot roll back {self.xid}: an earlier run has committed it")
        super().rollback()

    def _clean_up(self) -> None:
        """This run's exception says nothing about what the earlier run has promised to others."""
        if self._deleted:
            self._deleted.close()
        if self._phase is Phase.OPEN:
            self._drop_receipts()


def transaction(
    client: Client | Node,
    name: str | EllipsisType = ...,
    *,
    compare: bool = True,
    accept_deleted: bool = False,
    allow_empty: AllowEmpty = False,
    quorum: int = 0,
    copies: int = 0,
    copies_min: int = 0,
    batch: bool = False,
    compact: bool = False,
    timeout_seconds: float | None = None,
) -> Transaction:
    """Begins the load called `name`, for a `with` block. Of all runs with this name, one commits its rows.

    If an earlier run has prepared or committed it, `replay` is true and the inserts send nothing.
    The end of the block then raises WriteIdReused if this run's rows differ, unless `compare` is false.
    It also does if committed rows may have been deleted since, unless `accept_deleted` is true.

    The end raises EmptyReload if an overwrite would empty a partition that it names, or its whole table, or if a delete
    matches rows and the inserts have none. `allow_empty` lists the tables for which that is meant; True is all.

    Without a name, each run commits its rows, but for the inserts that their table would drop as repeats. `repeats`
    counts those, and Repeated is raised if that is unsure. None is refused, because it may be a name that went missing.
    """
    node, allowed = as_node(client), allowed_tables(allow_empty)
    if isinstance(name, EllipsisType):
        unnamed = _Unnamed(node, quorum)
        unnamed._allow_empty = allowed
        unnamed._begin(None, batch, compact, timeout_seconds, (copies, copies_min), {})
        return unnamed
    xid = as_id("the name", name, NAME_LENGTH_MAX)
    sink = f"once:{xid}"
    entry = node.get(f"sinks/{sink}")
    if entry["checkpoint"]:
        return _Replay(node, sink, entry["checkpoint"], quorum, compare, accept_deleted)
    epoch, prepared = take_over(node, sink, entry["epoch"], quorum)
    if prepared and is_blocked_for_good(prepared[0]):
        reason = {"reason": "its commit is blocked for good, and a newer run starts over"}
        node.operate(f"transactions/{prepared.pop(0)['xid']}/rollback", reason, decided=True)
    if earlier := prepared[0] if prepared else node.get(f"sinks/{sink}")["checkpoint"]:
        return _Replay(node, sink, earlier, quorum, compare, accept_deleted)
    first = node.find(xid)
    if first and first["sink"] != sink and first["state"] != "Aborted":
        raise errors.WrongState(f"another client has a transaction {xid}, which is {first['state']}: use another name")
    txn = _Attempt(node, f"{xid}:{epoch}" if first else xid, sink, epoch, quorum, name)
    txn._allow_empty = allowed
    txn._begin(None, batch, compact, timeout_seconds, (copies, copies_min), {})
    return txn
