# SPDX-License-Identifier: Apache-2.0
"""Makes a client's own queries see the changes of its open transaction.

Each read gets the parameter chxa_txn, so the node shows it those changes, or refuses it. Other statements run at once,
outside the transaction, so the node cannot check them. They are refused here if they may read a changed table,
or if they change, move or merge its rows.

A client with a session runs one query at a time, so all its queries belong to its transaction. Threads and tasks may
share any other client. There a query belongs to the transactions that its own context has begun or written to.
"""

import asyncio
import contextvars
import inspect
import re
import weakref
from collections.abc import Callable, Iterable, Mapping
from typing import Any, Protocol

from . import errors
from ._login import intercept, session_of

_STATEMENT_BYTES_MAX = 1 << 20
_URL_TEXT_LENGTH_MAX = 4000
_BLANK = r"(?:--|#)[^\n]*|/\*.*?\*/"
FIRST_WORDS = re.compile(rf"(?:[\s(]|{_BLANK})*(\w*)\s*(\w*)", re.DOTALL)
_NOT_CODE = re.compile(rf"""'(?:[^'\\]|\\.)*+'|`[^`]*`|"[^"]*"|{_BLANK}""", re.DOTALL)
_NAME = r'`[^`]+`|"[^"]+"|\w+'
_QUALIFIED = re.compile(rf"(?:({_NAME})\s*\.\s*)?({_NAME})")
_INSERT = re.compile(r"\bINSERT\s+INTO\b(?:\s+TABLE\b)?", re.IGNORECASE)
_ROWS = re.compile(r"\bFORMAT\s+(?!Values\b)\w", re.IGNORECASE)
_SOURCE = re.compile(r"\b(?:SELECT|CLONE\s+AS|(?:ATTACH|REPLACE)\s+PARTITION)\b", re.IGNORECASE)
_TEMPORARY = re.compile(r"\s*CREATE\s+(?:OR\s+REPLACE\s+)?TEMPORARY\s+TABLE\b", re.IGNORECASE)
_TAKES_NO_ROWS = re.compile(
    r"\s*(?:DESC|DESCRIBE|EXPLAIN|SHOW|CREATE\s+(?:\w+\s+){0,3}?VIEW(?!.*\bPOPULATE\b))\b", re.IGNORECASE | re.DOTALL
)
_CHANGES_ROWS = re.compile(
    r"""\s*(?:DELETE|UPDATE|TRUNCATE|EXCHANGE|RENAME|DROP|OPTIMIZE|REPLACE|CREATE\s+OR\s+REPLACE\s+TABLE
    |ALTER\s+TABLE\b(?=.*?\b(?:DELETE\s+(?:WHERE|IN)|UPDATE\b[^,]*=|(?:DROP|DETACH|MOVE|REPLACE)\s+PART)))""",
    re.IGNORECASE | re.DOTALL | re.VERBOSE,
)
_TARGETS_END = re.compile(r"\b(?:WHERE|SET|AS)\b|\(|$", re.IGNORECASE)
_TABLES = """
    SELECT database, name, database IN (currentDatabase(), ''),
        has_own_data OR engine = 'Memory' OR database = 'system', notEmpty(dependencies_table)
    FROM system.tables
    WHERE (database = currentDatabase() OR has(%(databases)s, database)) AND has(%(names)s, name)"""

Name = tuple[str, str]  # the database is "" if the statement names none


class Open(Protocol):
    """A transaction that has not ended."""

    xid: str

    def _takes_queries(self) -> bool: ...
    def _is_at(self, url: str) -> bool: ...
    def _changes(self) -> tuple[set[Name], bool]: ...
    def _ask(self, query: str, parameters: Mapping[str, object]) -> Iterable[Any]: ...


_joined: contextvars.ContextVar[tuple[weakref.ref[Open], ...]] = contextvars.ContextVar("chxa joined", default=())
_forced: contextvars.ContextVar[Mapping[str, object] | None] = contextvars.ContextVar("chxa forced", default=None)


def _still_open(references: Iterable[weakref.ref[Open]]) -> list[Open]:
    return [txn for reference in references if (txn := reference()) and txn._takes_queries()]


def join_context(txn: Open) -> None:
    """The queries of this thread or task, and of the tasks that it starts, now belong to the transaction."""
    if txn not in (joined := _still_open(_joined.get())):
        _joined.set(tuple(map(weakref.ref, [*joined, txn])))


def with_parameters[T](client: Any, parameters: Mapping[str, object], query: Callable[[], T]) -> T:
    """Calls `query`, whose requests get just these parameters. The client would refuse some of them as settings."""
    Queries.of(client)
    with _forced.set(parameters):
        return query()


def _code_of(statement: str) -> str:
    """The statement with blanks for its strings, quoted names and comments."""
    return _NOT_CODE.sub(lambda found: " " * len(found[0]), statement)


def is_read(statement: str) -> bool:
    first = FIRST_WORDS.match(statement)
    verb = first[1].upper() if first else ""
    return verb in ("SELECT", "FROM") or (verb == "WITH" and not _INSERT.search(_code_of(statement)))


def _source_and_target(statement: str) -> tuple[str, str]:
    """Returns the part of a statement that reads tables, and the table of an INSERT that names no database; or ""."""
    code = _code_of(statement) if _SOURCE.search(statement) else ""
    source, rows, insert = _SOURCE.search(code), _ROWS.search(code), _INSERT.search(code)
    if source is None or _TAKES_NO_ROWS.match(code) or (rows and rows.start() < source.start()):
        return "", ""
    target = insert and _QUALIFIED.search(statement, insert.end())
    return statement[source.start() :], target[2].strip('`"') if target and not target[1] else ""


def _changed_by(statement: str) -> str:
    """Returns the part of a statement that names the tables whose stored rows it changes, or ""."""
    first = FIRST_WORDS.match(statement)
    code = "" if first is None or first[1].upper() == "INSERT" else _code_of(statement)
    end = _TARGETS_END.search(code)
    return statement[: end.start()] if end and _CHANGES_ROWS.match(code) else ""


def _names_in(text: str) -> set[Name]:
    """All that may be a table."""
    pairs = {(first.strip('`"'), second.strip('`"')) for first, second in _QUALIFIED.findall(text)}
    return {(database, name) for database, name in pairs if not name.isdecimal()}


class _Tables:
    """What ClickHouse says of the names in a statement, for one transaction."""

    def __init__(self, txn: Open, source: str, target: str = "") -> None:
        self.reads_changes = self.names_changed = self.is_temporary = False
        changed, may_lack_views = txn._changes()
        if not changed:
            return
        named = _names_in(source)
        asked = named | changed | {("", target)}
        parameters = {"databases": sorted({one[0] for one in asked}), "names": sorted({one[1] for one in asked})}
        is_blind = reads_any = False
        for database, name, is_usual, has_own_rows, has_views in txn._ask(_TABLES, parameters):
            spellings = {(database, name), ("", name)} if is_usual else {(database, name)}
            is_named, is_changed = bool(spellings & named), bool(spellings & changed)
            self.is_temporary |= (database, name) == ("", target)
            self.names_changed |= is_named and is_changed
            self.reads_changes |= is_named and (is_changed or not has_own_rows)
            reads_any |= is_named and database not in ("", "system")
            is_blind |= is_changed and (not has_own_rows or (may_lack_views and bool(has_views)))
        self.reads_changes |= (is_blind and reads_any) or bool(re.search(r"\b(merge|remote\w*|cluster\w*)\(", source))


def _text_of(part: object) -> str:
    if isinstance(part, tuple):  # a field of an AsyncClient's form
        part = part[1]
    if isinstance(part, bytes | bytearray):
        return part[:_STATEMENT_BYTES_MAX].decode(errors="replace")
    return part[:_STATEMENT_BYTES_MAX] if isinstance(part, str) else ""


def _for_url(form: Mapping[str, object], txn: Open | None) -> dict[str, str]:
    """The node reads no form, so this returns its statement and parameters.

    A proxy may refuse a long URL, so long texts stay in the form, unless the statement needs the transaction's changes.
    """
    texts = {name: _text_of(value) for name, value in form.items() if name == "query" or name.startswith("param_")}
    if sum(map(len, texts.values())) <= _URL_TEXT_LENGTH_MAX:
        return texts
    if txn is None or _Tables(txn, texts.get("query", "")).reads_changes:
        return texts
    return {name: text for name, text in texts.items() if name == "query" and len(text) <= _URL_TEXT_LENGTH_MAX}


class Queries:
    """The open transactions of one client. It stays with that client, and does nothing while there are none."""

    _of_clients: weakref.WeakKeyDictionary[object, Queries] = weakref.WeakKeyDictionary()

    @classmethod
    def of(cls, client: Any) -> Queries:
        made = cls(client)
        if (queries := cls._of_clients.setdefault(client, made)) is made:
            intercept(client, made._around)
        return queries

    def __init__(self, client: Any) -> None:
        self._client, self._url = weakref.ref(client), client.url.rstrip("/")
        self._begun: dict[weakref.ref[Open], None] = {}  # in order

    def add(self, txn: Open) -> None:
        for reference in list(self._begun):
            if not _still_open([reference]):
                self._begun.pop(reference, None)
        self._begun[weakref.ref(txn)] = None
        join_context(txn)

    def _around(self, send: Callable[..., Any]) -> Callable[..., Any]:
        """Wraps the method through which the client sends each request."""

        def request(sender: Any, data: Any, params: dict[str, Any], *more: Any, **named: Any) -> Any:
            params, named = self._amend(self._candidates(), data, params, named)
            return send(sender, data, params, *more, **named)

        async def awaited(sender: Any, data: Any, params: dict[str, Any], *more: Any, **named: Any) -> Any:
            if candidates := self._candidates():
                params, named = await asyncio.to_thread(self._amend, candidates, data, params, named)
            return await send(sender, data, params, *more, **named)

        return awaited if inspect.iscoroutinefunction(send) else request

    def _candidates(self) -> list[Open]:
        """The transactions to which a query of this context may belong, oldest first."""
        begun, joined, client = _still_open(list(self._begun)), _still_open(_joined.get()), self._client()
        return [txn for txn in begun if txn in joined] or (begun if begun and client and session_of(client) else [])

    def _amend(
        self, candidates: list[Open], data: Any, params: dict[str, Any], named: dict[str, Any]
    ) -> tuple[dict[str, Any], dict[str, Any]]:
        """Returns the URL parameters and the keyword arguments to send."""
        more, txn = _forced.get(), None
        if more is None and (not candidates or "chxa_txn" in params):
            return params, named
        key = "files" if "files" in named else "fields"
        form = named.get(key) or {}
        statement = _text_of(form.get("query")) or f"{_text_of(params.get('query'))}\n{_text_of(data)}"
        if more is None:
            values = [_text_of(value) for name, value in (params | form).items() if name.startswith("param_")]
            types = re.findall(r"\{\s*\w+\s*:\s*(\w+)", statement) if values else []
            txn = self._choose(candidates, statement, values if "Identifier" in types else [])
            more = {"chxa_txn": txn.xid} if txn else {}
        moved = _for_url(form, txn) if "chxa_txn" in more else {}
        if moved:
            named = named | {key: {name: value for name, value in form.items() if name not in moved} or None}
        return {**params, **more, **moved}, named

    def _choose(self, candidates: list[Open], statement: str, names: list[str]) -> Open | None:
        """Returns the transaction that the statement must name; None if it needs none."""
        can_name = is_read(statement) or bool(_TEMPORARY.match(_code_of(statement[:1000])))
        if can_name and len(candidates) == 1 and candidates[0]._is_at(self._url):
            return candidates[0]
        targets = "" if can_name else _changed_by(statement)
        for txn in candidates:
            if targets and _Tables(txn, " ".join([targets, *names])).names_changed:
                raise errors.Misuse(
                    f"this statement would run at once, and miss what {txn.xid} has changed in its table. "
                    f"Use txn.delete or txn.overwrite, or send it before or after the block"
                )
        source, target = (statement, "") if can_name else _source_and_target(statement)
        if not source:
            return None
        text = " ".join([source, *names])
        readers = [(txn, tables) for txn in candidates if (tables := _Tables(txn, text, target)).reads_changes]
        if not readers:
            return candidates[-1] if can_name and candidates[-1]._is_at(self._url) else None
        txn, tables = readers[-1]
        if not can_name and not tables.is_temporary:
            raise errors.Misuse(
                f"this statement would run at once, outside of {txn.xid}, and may read a table without that "
                f"transaction's changes. Use txn.insert_select or txn.delete, or send it before or after the block"
            )
        if readers[1:] or not txn._is_at(self._url):
            other = f"as has {readers[0][0].xid}" if readers[1:] else "at another node than this client's"
            raise errors.Misuse(
                f"this query may read what {txn.xid} has changed, {other}. "
                f"Use txn.query, or for the committed rows another client"
            )
        return txn
