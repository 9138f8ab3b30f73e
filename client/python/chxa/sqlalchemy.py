# SPDX-License-Identifier: Apache-2.0
"""Real transactions for an engine of SQLAlchemy 2 that connects to chxad.

engine = chxa.sqlalchemy.enable(sqlalchemy.create_engine("clickhousedb://localhost:8124/shop"))
with engine.begin() as connection:
    orders.to_sql("orders", connection, if_exists="append", index=False)
    lines.to_sql("lines", connection, if_exists="append", index=False)
"""

import contextlib
import enum
import functools
import logging
import os
import re
import sys
import uuid
from collections.abc import Callable, Iterator
from typing import Any

from sqlalchemy import Engine, event, exc, pool

from ._dialects import ADOPTERS, Link
from ._queries import FIRST_WORDS

__all__ = ["enable"]

_READS = {"SELECT", "FROM", "WITH", "SHOW", "DESCRIBE", "DESC", "EXISTS", "EXPLAIN", "SET", "USE"}
_TABLE_LOSES_ROWS = re.compile(r'\s+(?:[\w.]|`[^`]*`|"[^"]*")+\s+(?:DELETE\s+WHERE|DROP\s+PARTITION)\b', re.IGNORECASE)
_LAST_SETTINGS = re.compile(r"\bSETTINGS\s+\w+\s*=[^()]*$", re.IGNORECASE)


class _Kind(enum.Enum):
    READ = enum.auto()
    INSERT = enum.auto()
    REMOVAL = enum.auto()  # like an INSERT, but with AUTOCOMMIT it needs no transaction
    CREATE = enum.auto()
    BEGIN = enum.auto()
    COMMIT = enum.auto()
    ROLLBACK = enum.auto()
    IRREVERSIBLE = enum.auto()


def _kind_of(statement: str) -> _Kind:
    match = FIRST_WORDS.match(statement)
    first, second = (word.upper() for word in (match.groups() if match else ("", "")))
    if first == "WITH" and re.search(r"\bINSERT\s+INTO\b", statement, re.IGNORECASE):
        return _Kind.INSERT
    if first in _READS:
        return _Kind.READ
    if match and first == "ALTER" and _TABLE_LOSES_ROWS.match(statement, match.end()):
        return _Kind.REMOVAL
    if (first, second) == ("DROP", "TEMPORARY"):
        return _Kind.CREATE
    return {
        "INSERT": _Kind.INSERT,
        "DELETE": _Kind.REMOVAL,
        "TRUNCATE": _Kind.REMOVAL,
        "CREATE": _Kind.IRREVERSIBLE if second == "OR" else _Kind.CREATE,
        "BEGIN": _Kind.BEGIN,
        "START": _Kind.BEGIN,
        "COMMIT": _Kind.COMMIT,
        "PREPARE": _Kind.COMMIT,
        "ROLLBACK": _Kind.ROLLBACK,
    }.get(first, _Kind.IRREVERSIBLE)


def _only_in_transaction(removal: str) -> str:
    """Adds a setting that means nothing to chxad, and that ClickHouse refuses.

    Otherwise the statement would run at once if it missed its session, as after a driver has reconnected.
    """
    text = removal.rstrip("; \t\r\n")
    return f"{text}\n{',' if _LAST_SETTINGS.search(text) else 'SETTINGS'} chxa_batch = 0"


def _is_pandas_failing() -> bool:
    """to_sql commits a transaction of its own even while an exception is leaving it."""
    traceback = sys.exc_info()[2]
    return traceback is not None and traceback.tb_frame.f_globals.get("__name__") == "pandas.io.sql"


class _Session:
    """The transaction of one DB-API connection. It begins at the first write, so reads cost no record.

    Over HTTP, each statement after the BEGIN names the transaction. So it reaches the right node behind a load
    balancer, and can never join an earlier transaction whose ROLLBACK went to another node.
    """

    def __init__(self, link: Link) -> None:
        self.send, self._unguarded = link.send, link.unguarded
        self._parameters, self._headers = link.parameters, link.headers
        self._is_named = False
        self.pid = os.getpid()
        self._is_running = False
        self.autocommits = self.usually_autocommits = False
        self.is_open = self.has_failed = False
        self.xid: str | None = None  # None if the program has sent its own BEGIN

    def _forget(self) -> None:
        self.is_open = self.has_failed = False
        self.xid = None
        self._stop_naming()

    def _begin(self) -> None:
        self.xid = f"sqlalchemy:{uuid.uuid4()}"
        self.send(f"BEGIN TRANSACTION '{self.xid}'")
        if self._parameters is not None and self._headers is not None:
            self._parameters["chxa_txn"] = self._headers["X-Chxa-Transaction"] = self.xid
            self._is_named = True

    def _stop_naming(self) -> None:
        if self._parameters is not None and self._headers is not None and self._is_named:
            del self._parameters["chxa_txn"], self._headers["X-Chxa-Transaction"]
        self._is_named = False

    def _check_whole(self) -> None:
        """chxad does not learn of an INSERT that fails within the driver."""
        if self.has_failed:
            raise exc.PendingRollbackError("a statement of this transaction has failed, so it can only be rolled back")

    @contextlib.contextmanager
    def running(self, statement: str) -> Iterator[str]:
        """Yields the text to send. Of the dialect's and the cursor's methods that it passes, the outermost counts."""
        was_running, self._is_running = self._is_running, True
        try:
            with contextlib.nullcontext(statement) if was_running else self._in_transaction(statement) as text:
                yield text
        except BaseException:
            if not was_running:
                self.note_failure(statement)
            raise
        finally:
            self._is_running = was_running

    def note_failure(self, statement: str) -> None:
        self.has_failed |= self.is_open and _kind_of(statement) is not _Kind.READ

    @contextlib.contextmanager
    def _in_transaction(self, statement: str) -> Iterator[str]:
        kind = _kind_of(statement)
        if kind is _Kind.REMOVAL and (self.is_open or not self.autocommits):
            kind, statement = _Kind.INSERT, _only_in_transaction(statement)
        if kind is _Kind.IRREVERSIBLE and not self.autocommits:
            raise exc.InvalidRequestError(
                f"ClickHouse could not roll back {statement.strip()[:60]!r}. To run it at once, use "
                'engine.execution_options(isolation_level="AUTOCOMMIT"). A transaction can use DELETE FROM … WHERE'
            )
        if kind in (_Kind.INSERT, _Kind.COMMIT):
            self._check_whole()
        begins = kind is _Kind.INSERT and not self.is_open
        self.is_open |= kind in (_Kind.INSERT, _Kind.BEGIN)  # even a refused BEGIN needs its ROLLBACK
        try:
            if begins:
                self._begin()
            is_at_once = kind in (_Kind.REMOVAL, _Kind.IRREVERSIBLE) and not self.is_open
            with self._unguarded() if is_at_once else contextlib.nullcontext():
                yield statement
            if begins and self.autocommits:
                self.commit()
            elif kind in (_Kind.COMMIT, _Kind.ROLLBACK):
                self._forget()
        finally:
            if begins and self.autocommits:
                self.abandon()

    def _is_committed(self) -> bool:
        """After a lost answer. This statement never commits a transaction that has not got its COMMIT."""
        with contextlib.suppress(Exception):
            self.send(f"COMMIT PREPARED '{self.xid}'")
            return True
        logging.getLogger("chxa").warning("the commit has failed; for its outcome, run: chxa show %s", self.xid)
        return False

    def commit(self) -> None:
        if _is_pandas_failing():
            self.abandon()
            return
        try:
            self._check_whole()
            if self.is_open:
                self.send("COMMIT")
        except Exception:
            if self.has_failed or not (self.xid and self._is_committed()):
                self.abandon()  # SQLAlchemy sends no rollback after a failed commit
                raise
        self._forget()

    def rollback(self) -> None:
        if self.is_open:
            self.reset()

    def reset(self) -> None:
        """Also ends what the driver's own client has begun. If it fails, chxad refuses the session's next BEGIN."""
        try:
            if self._is_named:
                with contextlib.suppress(Exception):  # a session that is free already refuses the name
                    self.send("ROLLBACK")
                    return
        finally:
            self._forget()
        self.send("ROLLBACK")

    def abandon(self) -> None:
        """A rollback whose error would only hide another one. The transaction's time-out does the rest."""
        with contextlib.suppress(Exception):
            self.rollback()


@functools.cache
def _guarded_cursor(base: type) -> type:
    """A subclass, because a cursor that held its own methods would keep its rows until a garbage collection."""

    def guarded(name: str) -> Callable[..., object]:
        def run(cursor: Any, operation: str, *more: Any, **named: Any) -> object:
            with cursor.chxa_session.running(operation) as text:
                return getattr(base, name)(cursor, text, *more, **named)

        return run

    return type(base.__name__, (base,), {name: guarded(name) for name in ("execute", "executemany")})


def _take_over(connection: Any, session: _Session) -> None:
    """Programs also use the DB-API connection itself, as with engine.raw_connection()."""
    make_cursor = connection.cursor

    def cursor(*more: Any, **named: Any) -> Any:
        made = make_cursor(*more, **named)
        made.__class__, made.chxa_session = _guarded_cursor(made.__class__), session
        return made

    connection.chxa_session = session
    connection.cursor, connection.commit, connection.rollback = cursor, session.commit, session.rollback


class _Hooks:
    """Takes the place of some methods of one engine's dialect, and listens to its pool."""

    def __init__(self, dialect: Any, adopt: Callable[[Any], Link]) -> None:
        self._adopt = adopt
        dialect.do_commit = lambda connection: self._session(connection).commit()
        dialect.do_rollback = lambda connection: self._session(connection).rollback()
        dialect.get_isolation_level_values = lambda _: ["AUTOCOMMIT", "READ COMMITTED"]
        dialect.set_isolation_level = self._set_level
        dialect.reset_isolation_level = self._reset_level
        for name in ("do_execute", "do_executemany", "do_execute_no_params"):
            setattr(dialect, name, self._guarded(getattr(dialect, name)))

    def _session(self, connection: Any) -> _Session:
        connection = getattr(connection, "dbapi_connection", connection)
        if not hasattr(connection, "chxa_session"):
            _take_over(connection, _Session(self._adopt(connection)))
        session: _Session = connection.chxa_session
        return session

    def _guarded(self, execute: Callable[..., None]) -> Callable[..., None]:
        def guarded(cursor: Any, statement: str, *more: Any, **named: Any) -> None:
            context = named.get("context") or more[-1]
            with self._session(context.root_connection.connection).running(statement) as text:
                execute(cursor, text, *more, **named)

        return guarded

    def _set_level(self, connection: Any, level: str) -> None:
        self._session(connection).autocommits = level == "AUTOCOMMIT"

    def _reset_level(self, connection: Any) -> None:
        session = self._session(connection)
        session.autocommits = session.usually_autocommits

    def connect(self, connection: Any, _record: object) -> None:
        session = self._session(connection)
        session.usually_autocommits = session.autocommits

    def checkout(self, connection: Any, record: Any, borrowed: Any) -> None:
        """After a fork, the session is still the parent's. The pool then makes a new one, and leaves that open."""
        if self._session(connection).pid != os.getpid():
            record.dbapi_connection = borrowed.dbapi_connection = None
            raise exc.DisconnectionError("the connection belongs to another process")

    def reset(self, connection: Any, _record: object, _state: object) -> None:
        self._session(connection).reset()

    def close(self, connection: Any, _record: object) -> None:
        self._session(connection).abandon()

    def handle_error(self, context: Any) -> None:
        connection = context.connection
        if context.statement and connection and not (connection.closed or connection.invalidated):
            self._session(connection.connection).note_failure(context.statement)


def enable(engine: Engine) -> Engine:
    """Makes the engine's begin, commit and rollback real, and its pool safe. Returns the engine.

    Call it before the engine is used. A statement that could not be rolled back, such as UPDATE or DROP TABLE, then
    needs isolation_level="AUTOCOMMIT". The CREATE of an empty table runs at once, and is not undone.
    """
    dialect: Any = engine.dialect
    name = f"{dialect.name}+{dialect.driver}"
    if name not in ADOPTERS or dialect.is_async:
        raise ValueError(f"chxa knows the synchronous dialects {', '.join(ADOPTERS)}, and not {name}")
    if isinstance(engine.pool, (pool.StaticPool, pool.SingletonThreadPool)):
        raise ValueError(
            f"{type(engine.pool).__name__} lends a connection to several borrowers at once, and one would end "
            "another's transaction: use the default pool, or NullPool"
        )
    if not hasattr(dialect, "chxa_hooks"):
        engine.dispose()
        dialect.chxa_hooks = _Hooks(dialect, ADOPTERS[name])
        for hook in ("connect", "checkout", "reset", "close", "handle_error"):
            event.listen(engine, hook, getattr(dialect.chxa_hooks, hook))
    return engine
