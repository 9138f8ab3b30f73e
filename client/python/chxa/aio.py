# SPDX-License-Identifier: Apache-2.0
"""The same transactions, sinks and workers for asyncio.

client = await clickhouse_connect.get_async_client(dsn=os.environ["CHXA"])
async with chxa.aio.transaction(client, "orders-2026-12-25") as txn:
    await asyncio.gather(txn.insert_df("orders", orders), txn.insert_arrow("lines", lines))

Each call runs in a thread, because encoding rows would stall the event loop. It has a thread of its own: a blocked
commit waits without limit, and must hold up neither the loop's executor nor the end of the program.
Up to 8 inserts of a transaction run at the same time. raw_insert takes no asynchronous iterator.
"""

import asyncio
import concurrent.futures
import contextvars
import functools
import inspect
import threading
from collections.abc import Awaitable, Callable, Coroutine, Generator
from types import EllipsisType, TracebackType
from typing import TYPE_CHECKING, Any, Concatenate, Self

from . import _once, _queries, _rows, _sink, _transaction, _worker
from ._node import Node
from ._writer import AllowEmpty, Settings, Writer

if TYPE_CHECKING:
    from clickhouse_connect.driver.client import Client
    from clickhouse_connect.driver.query import QueryResult

__all__ = ["Sink", "SinkTransaction", "Transaction", "Worker", "join", "sink", "transaction"]

_INSERTS_AT_ONCE_MAX = 8


async def _in_thread[**P, T](function: Callable[P, T], *arguments: P.args, **options: P.kwargs) -> T:
    """If the task is cancelled, the thread still runs to its end."""
    future: concurrent.futures.Future[T] = concurrent.futures.Future()
    context = contextvars.copy_context()

    def run() -> None:
        if future.set_running_or_notify_cancel():
            try:
                future.set_result(context.run(function, *arguments, **options))
            except BaseException as error:
                future.set_exception(error)

    threading.Thread(target=run, name="chxa", daemon=True).start()
    return await asyncio.wrap_future(future)


def _as_node(client: Client | Node) -> Node:
    return client if isinstance(client, Node) else Node(client)


def _awaitable[**P, T](
    insert: Callable[Concatenate[Writer, P], T],
) -> Callable[Concatenate[_Writer, P], Coroutine[Any, Any, T]]:
    @functools.wraps(insert)
    async def method(self: _Writer, /, *arguments: P.args, **options: P.kwargs) -> T:
        writer = self._writer
        self._join_context()
        with writer._counted():  # also while it waits for its turn, so that no commit overtakes it
            async with self._turns:
                try:
                    return await _in_thread(insert, writer, *arguments, **options)
                except asyncio.CancelledError:
                    writer._spoil()
                    raise

    return method


class _Writer:
    """If an insert is cancelled, its rows may still arrive. A transaction can then only be rolled back."""

    def __init__(self, writer: _transaction.Transaction | _worker.Worker) -> None:
        self.xid, self.replay = writer.xid, writer.replay
        self._writer = writer
        self._turns = asyncio.Semaphore(_INSERTS_AT_ONCE_MAX)

    @property
    def ticket(self) -> str:
        return self._writer.ticket

    def __reduce__(self) -> tuple[Callable[..., _worker.Worker], tuple[Any, ...]]:
        """The functions of a process pool are not coroutines, so they get a chxa.Worker."""
        return self._writer.__reduce__()

    def _join_context(self) -> None:
        """The threads that do the work have only a copy of the task's context."""
        if isinstance(self._writer, _transaction.Transaction):
            _queries.join_context(self._writer)

    async def query(
        self, query: str, parameters: _rows.Parameters = None, settings: Settings = None, **options: Any
    ) -> QueryResult:
        return await _in_thread(self._writer.query, query, parameters, settings, **options)

    insert = _awaitable(Writer.insert)
    insert_df = _awaitable(Writer.insert_df)
    insert_arrow = _awaitable(Writer.insert_arrow)
    insert_df_arrow = _awaitable(Writer.insert_df_arrow)
    raw_insert = _awaitable(Writer.raw_insert)
    insert_select = _awaitable(Writer.insert_select)
    delete = _awaitable(Writer.delete)
    overwrite = _awaitable(Writer.overwrite)


class Worker(_Writer):
    """A chxa.Worker whose inserts are awaited."""


class Transaction(_Writer):
    """A chxa.Transaction whose methods are awaited. A commit that is cancelled continues."""

    def __init__(self, txn: _transaction.Transaction) -> None:
        super().__init__(txn)
        self._txn = txn
        self._join_context()

    @property
    def rows(self) -> int | None:
        return self._txn.rows

    @property
    def repeats(self) -> int:
        return self._txn.repeats

    async def prepare(self) -> None:
        await _in_thread(self._txn.prepare)

    async def audit(self) -> dict[str, str]:
        return await _in_thread(self._txn.audit)

    async def commit(self) -> None:
        await _in_thread(self._txn.commit)

    async def rollback(self) -> None:
        await _in_thread(self._txn.rollback)

    async def __aenter__(self) -> Self:
        self._join_context()
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        await _in_thread(self._txn.__exit__, kind, error, trace)


class SinkTransaction(Transaction):
    _txn: _sink.SinkTransaction

    @property
    def offsets(self) -> Any:
        return self._txn.offsets

    @offsets.setter
    def offsets(self, offsets: Any) -> None:
        self._txn.offsets = offsets


class _Beginning[AnyTransaction: Transaction]:
    """Begins a transaction when it is awaited, or entered with `async with`."""

    def __init__(self, begin: Callable[[], Awaitable[AnyTransaction]]) -> None:
        self._begin = begin

    def __await__(self) -> Generator[Any, None, AnyTransaction]:
        return self._begin().__await__()

    async def __aenter__(self) -> AnyTransaction:
        self._txn = await self
        return self._txn

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        await self._txn.__aexit__(kind, error, trace)


class Sink:
    """A chxa.Sink whose transactions are awaited. `sink` creates it."""

    def __init__(self, opened: _sink.Sink) -> None:
        self.name, self.epoch = opened.name, opened.epoch
        self._sink = opened

    @property
    def offsets(self) -> Any:
        return self._sink.offsets

    def transaction(
        self,
        offsets: Any = None,
        *,
        allow_empty: AllowEmpty = False,
        batch: bool = False,
        compact: bool = False,
        timeout_seconds: float | None = None,
    ) -> _Beginning[SinkTransaction]:
        async def begin() -> SinkTransaction:
            txn = await _in_thread(
                self._sink.transaction,
                offsets,
                allow_empty=allow_empty,
                batch=batch,
                compact=compact,
                timeout_seconds=timeout_seconds,
            )
            return SinkTransaction(txn)

        return _Beginning(begin)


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
) -> _Beginning[Transaction]:
    """As chxa.transaction, for `async with` or `await`."""
    node = _as_node(client)

    async def begin() -> Transaction:
        txn = await _in_thread(
            _once.transaction,
            node,
            name,
            compare=compare,
            accept_deleted=accept_deleted,
            allow_empty=allow_empty,
            quorum=quorum,
            copies=copies,
            copies_min=copies_min,
            batch=batch,
            compact=compact,
            timeout_seconds=timeout_seconds,
        )
        return Transaction(txn)

    return _Beginning(begin)


async def sink(
    client: Client | Node,
    name: str,
    *,
    quorum: int = 0,
    copies: int = 0,
    copies_min: int = 0,
    prepared: Callable[[str, Any], bool | Awaitable[bool]] | None = None,
) -> Sink:
    """As chxa.Sink. `prepared` may be a coroutine function; a plain one is called in a thread."""
    loop = asyncio.get_running_loop()

    def decide(xid: str, offsets: Any) -> bool:
        decision: Any = prepared is not None and prepared(xid, offsets)
        if inspect.isawaitable(decision):
            decision = asyncio.run_coroutine_threadsafe(asyncio.wait_for(decision, None), loop).result()
        return bool(decision)

    node = _as_node(client)
    return Sink(
        await _in_thread(_sink.Sink, node, name, quorum=quorum, copies=copies, copies_min=copies_min, prepared=decide)
    )


def join(client: Client | Node, ticket: str) -> Worker:
    """As chxa.join."""
    return Worker(_worker.join(_as_node(client), ticket))
