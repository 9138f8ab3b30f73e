# SPDX-License-Identifier: Apache-2.0
"""Asks the node whether the rows of a committed load were deleted since.

After a DELETE or a copy, the node may need the rows themselves to tell. The replay's inserts then go into a
transaction of their own, which is rolled back.
"""

import contextlib
import secrets
import threading

from . import errors
from ._error import Error
from ._node import Json, Node

_CLEANUP_SECONDS = 3  # it times out anyway


class DeletedRows:
    def __init__(self, node: Node, xid: str) -> None:
        self._node, self._xid = node, xid
        self._begin: Json = {"meta": {"repeats": xid}, "copies": 1}
        self._lock = threading.Lock()
        self._has_asked = False
        self._repeat: str | None = None  # the transaction that takes the inserts
        self._answer: str | None = None

    def _ask(self, xid: str, body: Json) -> str:
        try:
            return str(self._node.post(f"transactions/{xid}/check-rows", body)["rows"])
        except errors.TxnNotFound:  # the record has expired
            return "unsure" if body else "kept"

    def destination(self) -> str | None:
        """The transaction that the inserts must stage their rows in. None: the node does not need them."""
        with self._lock:
            if not self._has_asked and self._ask(self._xid, {}) == "unstaged":
                repeat = f"repeat.{secrets.token_hex(12)}"
                self._node.begin(repeat, self._begin, {})
                self._repeat = repeat
            self._has_asked = True
            return self._repeat

    def touch(self) -> None:
        if repeat := self._repeat:
            self._node.touch(repeat, self._begin, {})

    def fate(self, *, same_bytes: bool) -> str:
        """The node's word for the rows. Call it after the last insert: the block itself may have deleted them."""
        if self._answer is None:
            body: Json = {"repeats": self._xid, "same_bytes": same_bytes}
            self._answer = self._ask(self._repeat, body) if self._repeat else self._ask(self._xid, {})
            self.close()
        return self._answer

    def close(self) -> None:
        repeat, self._repeat = self._repeat, None
        if repeat:
            with contextlib.suppress(Error):
                reason = {"reason": "it only served a comparison"}
                self._node.operate(f"transactions/{repeat}/rollback", reason, seconds=_CLEANUP_SECONDS)
