# SPDX-License-Identifier: Apache-2.0
"""Workers: other processes that insert into a transaction, on any machine."""

import os
import re
import secrets
import urllib.parse
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from . import _rows, errors
from ._error import Error
from ._node import Node, as_node
from ._receipts import Receipts
from ._writer import Settings, Writer

if TYPE_CHECKING:
    from clickhouse_connect.driver.client import Client

WRITE_ID_PREFIX = "worker."
_ALLOW_EMPTY = "chxa_allow_empty"  # in a ticket, beside what the session holds
_TICKET = re.compile(r"chxa1/(write|batch|compare|compare-blocks|skip)/([\w.:-]+)/(\d+)/([\w.]+)(?:/(\S+))?", re.ASCII)


def make_ticket(writer: Writer, receipts: Receipts, batch: bool) -> str:
    compare = "compare-blocks" if writer._converts_arrow else "compare"
    mode = (compare if writer._compare else "skip") if writer.replay else ("batch" if batch else "write")
    more = urllib.parse.urlencode({**writer._held, _ALLOW_EMPTY: writer._allow_empty}, doseq=True)
    return f"chxa1/{mode}/{writer.xid}/{writer._epoch}/{receipts.xid}{more and '/'}{more}"


class Worker(Writer):
    """Inserts into a transaction that another process has begun, and will end. It can be pickled."""

    def __init__(self, node: Node, ticket: str) -> None:
        found = _TICKET.fullmatch(ticket) if isinstance(ticket, str) else None
        if found is None:
            raise errors.Misuse(f"{ticket!r} is not the `ticket` of a transaction")
        mode, xid, epoch, receipts_xid, encoded = found.groups("")
        held = urllib.parse.parse_qs(encoded, keep_blank_values=True)
        allowed = held.pop(_ALLOW_EMPTY, [])
        node = node.carrying(held)
        super().__init__(node, xid, int(epoch), held)
        self._allow_empty = allowed
        self.ticket = ticket
        self.replay, self._compare, self._batch = mode not in ("write", "batch"), mode != "skip", mode == "batch"
        self._converts_arrow = mode in ("write", "compare-blocks")
        self._receipts = Receipts(node, xid, receipts_xid)
        self._pid = os.getpid()

    def __reduce__(self) -> tuple[Callable[..., Worker], tuple[Any, ...]]:
        return Worker, (self._node, self.ticket)

    def _write(self, rows: _rows.Rows, settings: Settings, name: str | None) -> None:
        writer = self if os.getpid() == self._pid else Worker(self._node, self.ticket)  # a fork may find the lock held
        Writer._write(writer, rows, settings, name)

    def _admit(self, given_id: str | None) -> str:
        if self._unsettled and given_id is None:
            raise errors.FailedBefore(
                f"the outcome of an earlier insert into {self.xid} is not known; only one with a write_id may follow"
            )
        return given_id or WRITE_ID_PREFIX + secrets.token_hex(12)

    def _stage(self, write_id: str, rows: _rows.Rows, settings: Settings) -> None:
        if self._batch:
            self._receipts.add(write_id, rows, settings)
        super()._stage(write_id, rows, settings)

    def _staged(self, write_id: str, rows: _rows.Rows, settings: Settings) -> None:
        if not self._compare:
            return
        try:
            self._receipts.add(write_id, rows, settings)
        except BaseException as error:
            self._unsettled.add(write_id)
            if isinstance(error, errors.WrongState):
                error.args = (f"{self.xid} takes no more inserts; end it after its workers ({error.args[0]})",)
            if isinstance(error, Error):
                error.outcome_known = False  # the rows are staged
            raise


def join(client: Client | Node, ticket: str) -> Worker:
    """Joins the transaction whose `ticket` this is. The client needs the same node, user and database as its owner."""
    return Worker(as_node(client).detached(), ticket)
