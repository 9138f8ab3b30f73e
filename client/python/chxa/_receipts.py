# SPDX-License-Identifier: Apache-2.0
"""How the process that ends a transaction learns which inserts of its workers have returned.

Workers may share nothing with it but the node. So before its insert returns, a worker leaves a *receipt* there: a
write without rows, whose id has the id and the digest of the real write. Receipts go into a transaction of their own,
because a replay has no open one. The first worker begins it. It is rolled back before it is read, so the list is final.

A write without a receipt shows in the real transaction's record. That does not list batched writes, so a worker
announces those first, with a receipt that has no digest. The receipt of a write without rows has a mark.
"""

import secrets
from collections.abc import Mapping
from typing import NamedTuple

from . import _rows, errors
from ._node import Json, Node

_REASON = "it only held the receipts of workers"
_NO_ROWS = "-"


class Receipt(NamedTuple):
    write_id: str
    digest: str  # "": an announcement
    has_rows: bool  # or may have


class Receipts:
    def __init__(self, node: Node, of_xid: str, xid: str | None = None) -> None:
        self.xid = xid or f"receipts.{secrets.token_hex(12)}"
        self._node = node
        self._begin: Json = {"meta": {"receipts_of": of_xid}}

    def add(self, write_id: str, rows: _rows.Rows, settings: Mapping[str, object] | None) -> None:
        """Before the rows were read, this announces the write."""
        receipt = f"{write_id}:{rows.digest}{_NO_ROWS if rows.count == 0 else ''}"
        parameters = {**(settings or {}), "chxa_txn": self.xid, "chxa_write_id": receipt}
        parameters.pop("decompress", None)  # an empty body is not compressed
        parameters.pop("chxa_delete", None)  # its subqueries would run again
        try:
            self._node.write(rows.without_rows(), parameters)
        except errors.TxnNotFound:
            self._node.begin(self.xid, self._begin, {}, alone=False)
            self._node.write(rows.without_rows(), parameters)

    def touch(self) -> None:
        self._node.touch(self.xid, self._begin, {})

    def close(self, seconds: float | None = None) -> bool:
        """From now on the inserts of workers raise. False: there was none."""
        try:
            self._node.operate(f"transactions/{self.xid}/rollback", {"reason": _REASON}, seconds=seconds)
        except errors.TxnNotFound:
            return False
        return True

    def collect(self) -> list[Receipt]:
        """Closes them, and returns them."""
        writes = self._node.get(f"transactions/{self.xid}")["writes"] if self.close() else []
        found = {write["write_id"].rpartition(":") for write in writes}  # a view repeats its write's id
        return [Receipt(write_id, end.removesuffix(_NO_ROWS), not end.endswith(_NO_ROWS)) for write_id, _, end in found]
