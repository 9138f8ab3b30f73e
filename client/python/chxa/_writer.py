# SPDX-License-Identifier: Apache-2.0
"""The inserts, which a transaction and its workers have in common."""

import contextlib
import threading
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any, Literal

from . import _queries, _rows, _session, errors
from ._error import Error
from ._names import as_id
from ._node import NO_TABLE, Node, has_code

if TYPE_CHECKING:
    from clickhouse_connect.driver.httpclient import HttpClient
    from clickhouse_connect.driver.query import QueryResult

Settings = Mapping[str, object] | None
AllowEmpty = bool | str | Iterable[str]
EVERY_TABLE = "*"
GIVEN_ID_PREFIX = "id."
_WRITE_ID_LENGTH_MAX = 200  # leaves room for a digest in a receipt
_RESULT_TOO_LARGE = 396
_ACCESS_DENIED = 497


class RowCount(int):
    """The number of rows of an insert."""

    @property
    def written_rows(self) -> int:
        """The same, under its name in the result of clickhouse-connect's inserts."""
        return int(self)


def allowed_tables(allow_empty: AllowEmpty) -> list[str]:
    if isinstance(allow_empty, str):
        return [allow_empty]
    if not isinstance(allow_empty, Iterable):
        return [EVERY_TABLE] if allow_empty else []
    tables = list(allow_empty)
    if not all(isinstance(table, str) for table in tables):
        raise errors.Misuse(f"allow_empty takes True or a list of tables, and not {tables!r}")
    return tables


def _overwrite_value(partitions: str | Iterable[str | int]) -> str:
    """In a list, "all" and "written" would be taken for the words."""
    if isinstance(partitions, str):
        return partitions
    if isinstance(partitions, (bytes, bytearray, memoryview)):  # b"1" would be the partition 49
        raise errors.Misuse("overwrite takes partition ids as text or numbers, and not as bytes")
    ids = sorted({str(one) for one in partitions})
    if not ids or any(one in ("all", "written") or "," in one for one in ids):
        raise errors.Misuse(f'overwrite takes a list of partition ids, "written" or "all", and not {ids!r}')
    return ",".join(ids)


def _removes_rows(client: HttpClient | None, settings: Settings) -> bool:
    """Whether an insert overwrites or deletes. It must then be sent even without rows."""
    headers, parameters = (client.headers, client.params) if client else ({}, {})
    has_header = any(name.lower() in ("x-chxa-overwrite", "x-chxa-delete") for name in headers)
    given = {**parameters, **(settings or {})}
    return has_header or any(given.get(name) is not None for name in ("chxa_overwrite", "chxa_delete"))


def _bound(client: HttpClient | None, select: str, parameters: Mapping[str, object] | None) -> dict[str, str]:
    """Plain values do not depend on the client, so a replay compares the same texts with any."""
    try:
        return _rows.bind(None, select, parameters)[1]
    except errors.Misuse:
        if client is None:
            raise
    return _rows.bind(client, select, parameters)[1]


class Writer:
    """The inserts take the arguments of clickhouse-connect's, and return the number of their rows.

    Inserts with one `write_id` count once, so give one to a task that may run twice. Threads may
    insert at the same time.
    """

    _may_only_delete = False
    # After these errors of the query for its types, a table is sent as a file; the write may need fewer grants.
    # None is a passing fault, because a task that runs twice is recognized by its bytes.
    _codes_for_arrow_file: tuple[int, ...] = (*NO_TABLE, _RESULT_TOO_LARGE, _ACCESS_DENIED)

    def __init__(self, node: Node, xid: str, epoch: int, held: _session.Held) -> None:
        self.xid = xid
        self.replay = False  # an earlier run has written these rows; the inserts send nothing
        self._node, self._epoch = node, epoch
        self._held = held  # by the session of the transaction's client, at the begin
        self._compare = True  # a replay needs the digests of its rows
        self._converts_arrow = False  # to Native blocks, where that is known to give the same rows
        self._lock = threading.Lock()
        self._inserted: set[str] = set()  # the tables of its inserts, even without rows
        self._filled: set[str] = set()  # those that are known to get rows
        self._deletes = False  # it has tried to, with `delete`
        self._allow_empty: list[str] = []  # the tables that may lose rows, and get none
        self._running = 0  # inserts
        self._unsettled: set[str] = set()  # ids of the writes that have raised, and whose rows may be staged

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
        write_id: str | None = None,
    ) -> RowCount:
        """Stages rows of Python values."""
        client = self._client()
        rows = self._node.query_with(
            lambda client, in_session: _rows.native(
                client,
                table,
                data,
                column_names=column_names,
                database=database,
                column_type_names=column_type_names,
                column_oriented=column_oriented,
                settings=in_session,
            )
        )
        self._inserted.add(rows.table)
        if rows.count or _removes_rows(client, settings):
            self._write(rows, settings, write_id)
        return RowCount(rows.count or 0)

    def insert_df(
        self,
        table: str,
        df: Any,
        database: str | None = None,
        settings: Settings = None,
        column_names: Sequence[str] | None = None,
        *,
        column_type_names: Sequence[str] | None = None,
        write_id: str | None = None,
    ) -> RowCount:
        """Stages a pandas DataFrame, without its index."""
        if _rows.library_of(df) == "polars":
            raise errors.Misuse("insert_df takes a DataFrame of pandas; for Polars, use insert_df_arrow")
        names = list(df.columns if column_names is None else column_names)
        if len(names) != len(df.columns):
            raise errors.Misuse(f"{len(names)} column names for a DataFrame of {len(df.columns)} columns")
        return self.insert(
            table, df, names, database, column_type_names=column_type_names, settings=settings, write_id=write_id
        )

    def insert_arrow(
        self,
        table: str,
        arrow_table: Any,
        database: str | None = None,
        settings: Settings = None,
        *,
        write_id: str | None = None,
    ) -> RowCount:
        """Stages a pyarrow Table."""
        return self._insert_arrow(table, arrow_table, database, settings, write_id, needs_copy=False)

    def insert_df_arrow(
        self,
        table: str,
        df: Any,
        database: str | None = None,
        settings: Settings = None,
        *,
        write_id: str | None = None,
    ) -> RowCount:
        """Stages a DataFrame of Polars, or one of pandas whose columns all have Arrow's types."""
        arrow_table = _rows.arrow_table_of(df)
        if any(column.num_chunks != 1 for column in arrow_table.columns):  # a frame is one block, however it was read
            return self.insert_arrow(table, _rows.copied(arrow_table), database, settings, write_id=write_id)
        return self._insert_arrow(table, arrow_table, database, settings, write_id, needs_copy=True)

    def _insert_arrow(
        self,
        table: str,
        arrow_table: Any,
        database: str | None,
        settings: Settings,
        write_id: str | None,
        *,
        needs_copy: bool,  # if it is sent as a file
    ) -> RowCount:
        client, table = self._client(), _rows.qualified(table, database)
        rows = self._arrow_blocks(table, arrow_table, settings)
        if rows is None:
            rows = _rows.arrow_file(client, table, _rows.copied(arrow_table) if needs_copy else arrow_table)
        self._inserted.add(table)
        self._write(rows, settings, write_id)
        return RowCount(arrow_table.num_rows)

    def _arrow_blocks(self, table: str, arrow_table: Any, settings: Settings) -> _rows.Rows | None:
        """None: send an Arrow file."""
        from . import _arrow

        may_mean_another_table = any(name in (settings or {}) for name in ("database", "session_id"))
        if not self._converts_arrow or may_mean_another_table or not _arrow.may_gain(arrow_table):
            return None
        try:
            return self._node.query_with(lambda client, held: _rows.arrow_blocks(client, table, arrow_table, held))
        except Exception as error:
            if has_code(error, *self._codes_for_arrow_file):
                return None
            raise

    def raw_insert(
        self,
        table: str,
        column_names: Sequence[str] | None = None,
        insert_block: _rows.Block = b"",
        settings: Settings = None,
        fmt: str = "Native",
        compression: str | None = None,
        *,
        write_id: str | None = None,
    ) -> RowCount | None:
        """Stages text, bytes, a binary file or chunks in the format `fmt`, which may come with a `compression`.

        Only ClickHouse can count these rows, so the result is None in a replay and for a batched write.
        """
        self._inserted.add(table)
        with _rows.raw(table, column_names, insert_block, fmt, compression) as rows:
            self._write(rows, settings, write_id)
        return None if rows.count is None else RowCount(rows.count)

    def insert_select(
        self,
        table: str,
        select: str,
        column_names: Sequence[str] | None = None,
        parameters: Mapping[str, object] | None = None,
        settings: Settings = None,
        *,
        write_id: str | None = None,
    ) -> RowCount | None:
        """Stages the rows of a SELECT, which runs with the user's own rights. `parameters` fill its {name:Type}.

        It waits as long as the transaction lasts, whatever the client's time-outs are. A replay compares the
        statement, does not run it, and returns None.
        """
        self._inserted.add(table)
        rows = _rows.selected(table, column_names, select)
        self._write(rows, {**(settings or {}), **_bound(self._node.connect(), select, parameters)}, write_id)
        return None if rows.count is None else RowCount(rows.count)

    def delete(
        self,
        table: str,
        where: str,
        parameters: _rows.Parameters = None,
        settings: Settings = None,
        *,
        cluster: str | None = None,
        views: Literal["apply"] | None = None,
    ) -> None:
        """Makes the commit delete the table's old rows that match `where`. `parameters` are as for client.command.

        It may match no row of an earlier insert. A replay compares the condition, and deletes nothing.
        For shards, name the Distributed table, or their own table with the `cluster` of an ON CLUSTER.
        If the inserts feed materialized views, delete from their tables too, or pass views="apply" to only add rows.
        """
        if not isinstance(where, str) or not where.strip():
            raise errors.Misuse(f"delete takes a condition in SQL, as after WHERE, and not {where!r}")
        if views not in (None, "apply"):
            raise errors.Misuse('delete takes views="apply". To skip them, give chxa_views = "skip" to each insert')
        condition, values = _rows.bind(self._node.connect(), where, parameters)
        rows = _rows.deleting(table, condition, cluster, views or "skip")
        self._deletes = True
        self._write(rows, {**(settings or {}), **values, "chxa_views": "skip"}, None)

    def overwrite(self, table: str, partitions: str | Iterable[str | int], *, views: str | None = None) -> None:
        """Makes the commit replace partitions of the table by all the transaction's rows for it.

        `partitions` are ids as in system.parts.partition_id, "written" for those that get rows, or "all".
        A partition loses all its rows: in a monthly table, those of the whole month.
        A table with materialized views needs `views`: "overwrite", "apply" or "skip".
        """
        settings = {"chxa_overwrite": _overwrite_value(partitions)} | ({"chxa_views": views} if views else {})
        with _rows.raw(table, None, b"", "TabSeparated", None) as rows:
            self._write(rows, settings, None)

    def query(
        self, query: str, parameters: _rows.Parameters = None, settings: Settings = None, **options: Any
    ) -> QueryResult:
        """Runs a SELECT that sees the transaction's changes. The arguments and the result are those of client.query."""
        if self._node.connect() is None:
            raise errors.Misuse("query needs a clickhouse-connect client, and not a URL")
        if not _queries.is_read(query):
            raise errors.Misuse("query takes a SELECT. To change rows, use insert, insert_select or delete")
        return self._node.query(self.xid, query, parameters=parameters, settings=settings, **options)

    def _client(self) -> HttpClient:
        client = self._node.connect()
        if client is None:
            raise errors.Misuse("this insert needs a clickhouse-connect client; with a URL, use raw_insert")
        return client

    def _write(self, rows: _rows.Rows, settings: Settings, name: str | None) -> None:
        given_id = None if name is None else GIVEN_ID_PREFIX + as_id("the write_id", name, _WRITE_ID_LENGTH_MAX)
        # The same bytes are other rows in another database, or under other settings.
        client = self._node.connect()
        default = client.database if client else None
        database = self._held["database"][0] if "database" in self._held else default
        rows.context = repr((database, sorted((k, str(v)) for k, v in (settings or {}).items())))
        if rows.is_removal or _removes_rows(client, settings):
            rows.options |= self._empty_option(rows, settings, database)
        with self._counted():
            write_id = self._admit(given_id)
            try:
                self._stage(write_id, rows, settings)
            except BaseException as error:
                refused = error is rows.failure or (isinstance(error, Error) and error.outcome_known)
                if rows.maybe_staged or not refused:
                    self._unsettled.add(write_id)
                raise
            self._staged(write_id, rows, settings)
            self._unsettled.discard(write_id)
            if rows.count:
                self._filled.add(rows.table)

    def _empty_option(self, rows: _rows.Rows, settings: Settings, database: str | None) -> dict[str, object]:
        """A node that does not check reloads refuses the option, so no overwrite goes unchecked."""
        allowed = {_rows.split_name(table, database) for table in self._allow_empty}
        if EVERY_TABLE in self._allow_empty or _rows.split_name(rows.table, database) in allowed:
            return {"chxa_allow_empty": 1}
        return {} if rows.is_removal or "chxa_allow_empty" in (settings or {}) else {"chxa_allow_empty": 0}

    def _spoil(self) -> None:
        """No repeated write can settle this."""
        self._unsettled.add("")

    @contextlib.contextmanager
    def _counted(self) -> Iterator[None]:
        with self._lock:
            self._running += 1
        try:
            yield
        finally:
            with self._lock:
                self._running -= 1

    def _stage(self, write_id: str, rows: _rows.Rows, settings: Settings) -> None:
        if not self.replay:
            ours = {"chxa_write_id": write_id, "chxa_txn": self.xid}
            fence = {"chxa_epoch": self._epoch} if self._epoch else {}
            self._node.write(rows, {**(settings or {}), **rows.options, **ours, **fence})
        elif self._compare:
            for _ in rows.read():
                pass

    def _admit(self, given_id: str | None) -> str:
        """Returns the id of the next write, or raises if there may be none."""
        raise NotImplementedError

    def _staged(self, write_id: str, rows: _rows.Rows, settings: Settings) -> None:
        raise NotImplementedError
