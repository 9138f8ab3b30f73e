# SPDX-License-Identifier: Apache-2.0
"""Turns rows into the body of an INSERT that can be sent more than once."""

import contextlib
import dataclasses
import datetime
import decimal
import hashlib
import io
import re
import tempfile
import uuid
from collections.abc import Buffer, Callable, Iterable, Iterator, Mapping, Sequence
from typing import IO, TYPE_CHECKING, Any

from . import errors

if TYPE_CHECKING:
    from clickhouse_connect.driver.httpclient import HttpClient
    from clickhouse_connect.driver.insert import InsertContext

Block = str | bytes | bytearray | memoryview | IO[bytes] | Iterable[bytes]
Parameters = Mapping[str, object] | Sequence[object] | None
_CHUNK_BYTES = 1 << 20
_CLAUSE = re.compile(rb"\s*(ON\s+CLUSTER|IN\s+PARTITION)\b", re.IGNORECASE)
_NAME_PART = re.compile(r'`((?:\\.|[^`\\])*)`|"((?:\\.|[^"\\])*)"|([^.\s]+)')


@dataclasses.dataclass
class Rows:
    table: str  # as in a statement
    column_names: Sequence[str] | None
    query: str | None  # None: the statement is at the head of the body
    chunks: Callable[[], Iterator[bytes]]  # from the beginning, at each call
    encoding: str | None = None  # Content-Encoding
    compress: bool = False  # the chunks are not compressed yet
    count: int | None = None  # of the rows, if the library or the node has told it
    context: str = ""  # what else decides their meaning
    digest: str = ""  # once all chunks were read: the SHA-256 of the context, the statement and the chunks
    failure: Exception | None = None  # why they could not be read
    maybe_staged: bool = False  # the answer to an attempt was lost
    is_removal: bool = False  # its statement deletes
    compared: bytes | None = None  # what the digest has in the place of the chunks
    options: dict[str, object] = dataclasses.field(default_factory=dict)  # of its removal; they change no row
    is_query: bool = False  # ClickHouse computes the rows, and may keep the user's session busy for hours

    def without_rows(self) -> Rows:
        """An INSERT that needs the same grants as this one."""
        return Rows(
            self.table, self.column_names, _statement(self.table, self.column_names, "Native"), lambda: iter(())
        )

    def read(self) -> Iterator[bytes]:
        digest = hashlib.sha256(f"{self.context}\n{self.query}\n".encode() + (self.compared or b""))
        try:
            for chunk in self.chunks():
                if self.compared is None:
                    digest.update(chunk)
                yield chunk
        except Exception as error:
            self.failure = error  # an HTTP library would take an OSError for one of the network
            raise
        self.digest = digest.hexdigest()

    def body(self) -> Iterator[bytes]:
        if not (self.compress and self.encoding):
            yield from self.read()
            return
        from clickhouse_connect.driver.compression import get_compressor

        compressor: Any = get_compressor(self.encoding)
        for chunk in self.read():
            yield compressor.compress_block(chunk)
        if tail := compressor.flush():
            yield tail


def _quoted(name: str) -> str:
    return "`" + name.replace("\\", "\\\\").replace("`", "\\`") + "`"


def full_name(database: str, table: str) -> str:
    return f"{_quoted(database)}.{_quoted(table)}"


def split_name(table: str, database: str | None) -> tuple[str | None, str]:
    """Returns the database and the table of a name as in a statement, without quotes."""
    *others, last = ["".join(part) for part in _NAME_PART.findall(table)] or [""]
    return others[-1] if others else database, last


def _into(table: str, column_names: Sequence[str] | None) -> str:
    columns = f" ({', '.join(map(_quoted, column_names))})" if column_names else ""
    return f"INSERT INTO {table}{columns}"


def _statement(table: str, column_names: Sequence[str] | None, fmt: str) -> str:
    return f"{_into(table, column_names)} FORMAT {fmt}"


def selected(table: str, column_names: Sequence[str] | None, select: str) -> Rows:
    text = f"{_into(table, column_names)} {select}".encode()
    return Rows(table, column_names, None, lambda: iter((text,)), is_query=True)


def _literal(text: bytes) -> bytes:
    return b"'%b'" % text.replace(b"\\", b"\\\\").replace(b"'", b"\\'")


def deleting(table: str, condition: str | bytes, cluster: str | None, views: str) -> Rows:
    """A DELETE. ClickHouse does not know its setting, so it cannot run outside the transaction."""
    encoded = condition.encode() if isinstance(condition, str) else condition
    if cluster is not None:
        encoded = b"ON CLUSTER %b WHERE %b" % (_literal(cluster.encode()), encoded)
    clauses = encoded if _CLAUSE.match(encoded) else b"WHERE " + encoded
    text = b"DELETE FROM %b %b\nSETTINGS chxa_views = %b" % (table.encode(), clauses, _literal(views.encode()))
    # The stored digests of named loads have this spelling.
    compared = b"INSERT INTO %b SETTINGS chxa_delete = %b FORMAT TabSeparated\n" % (table.encode(), _literal(encoded))
    options: dict[str, object] = {"chxa_views": views}
    return Rows(
        table, None, None, lambda: iter((text,)), is_removal=True, compared=compared, options=options, is_query=True
    )


def bind(client: HttpClient | None, sql: str, parameters: Parameters) -> tuple[str | bytes, dict[str, str]]:
    """Binds parameters as client.command does. Returns the text, and the values for the URL.

    Without a client, the server's time zone is unknown, so only plain values for {name:Type} are taken.
    """
    if not parameters:
        return sql, {}
    if client is not None:
        from clickhouse_connect.driver.binding import bind_query

        return bind_query(sql, dict(parameters) if isinstance(parameters, Mapping) else parameters, client.server_tz)
    if not isinstance(parameters, Mapping):
        raise errors.Misuse("parameters for %s need a clickhouse-connect client; with a URL, use {name:Type}")
    return sql, {f"param_{name}": parameter(name, value) for name, value in parameters.items()}


def parameter(name: str, value: object) -> str:
    """The value of {name:Type}, as ClickHouse reads it from a URL."""
    if isinstance(value, str):
        return value.translate({ord("\\"): "\\\\", ord("\t"): "\\t", ord("\n"): "\\n"})
    if isinstance(value, bool):
        return str(int(value))
    if isinstance(value, int | float | decimal.Decimal | uuid.UUID) or type(value) is datetime.date:
        return str(value)
    raise errors.Misuse(f"the parameter {name} is a {type(value).__name__}: give a text, a number, a date or a UUID")


def _described(client: HttpClient, table: str, **options: Any) -> InsertContext:
    """Asks ClickHouse for the types of the columns."""
    from clickhouse_connect.driver.exceptions import OperationalError

    try:
        return client.create_insert_context(table, **options)
    except OperationalError as error:
        raise errors.Unreachable(f"cannot describe {table}: {error}") from error


def native(client: HttpClient, table: str, data: Any, **options: Any) -> Rows:
    """Python values or a DataFrame."""
    from clickhouse_connect.driver import options as libraries
    from clickhouse_connect.driver.transform import NativeTransform

    context = _described(client, table, **options)
    if library_of(data) == "pandas" and libraries.arrow:
        from . import _pandas

        _pandas.fill(context, data)
    else:
        context.data = data

    def chunks() -> Iterator[bytes]:
        context.current_row = context.current_block = 0
        for chunk in NativeTransform.build_insert(context):
            if context.insert_exception:
                raise context.insert_exception
            yield chunk

    if context.empty:
        return Rows(context.table, context.column_names, None, chunks).without_rows()
    encoding, count = client.write_compression, context.row_count
    return Rows(context.table, context.column_names, None, chunks, encoding, compress=True, count=count)


def library_of(df: Any) -> str | None:
    """ "pandas" or "polars" for their DataFrames. Imports neither."""
    names = (kind.__module__.partition(".")[0] for kind in type(df).__mro__ if kind.__name__ == "DataFrame")
    return next((name for name in names if name in ("pandas", "polars")), None)


def arrow_table_of(df: Any) -> Any:
    library = library_of(df)
    if library is None:
        raise errors.Misuse(f"expected a DataFrame of Polars or pandas, not {type(df).__name__}")
    import pyarrow

    if library == "polars":
        return df.rechunk().to_arrow()
    import pandas

    if others := [str(name) for name, kind in df.dtypes.items() if not isinstance(kind, pandas.ArrowDtype)]:
        raise errors.Misuse(f"use insert_df: these columns do not have Arrow's types: {', '.join(others)}")
    return pyarrow.Table.from_pandas(df, preserve_index=False)


def copied(arrow_table: Any) -> Any:
    """Chunks, padding and the bytes behind nulls depend on how a frame was read. Copies of equal rows are equal."""
    import pyarrow

    try:
        return arrow_table.take(pyarrow.array(range(arrow_table.num_rows), pyarrow.int64()))
    except pyarrow.ArrowNotImplementedError, pyarrow.ArrowInvalid:  # a rare type, or too large for one chunk
        return arrow_table


def qualified(table: str, database: str | None) -> str:
    from clickhouse_connect.driver.binding import quote_identifier

    return table if "." in table else ".".join(quote_identifier(name) for name in (database, table) if name)


def arrow_file(client: HttpClient, table: str, arrow_table: Any) -> Rows:
    from clickhouse_connect.driver.query import arrow_buffer

    # The metadata names the versions of libraries, which must not make equal rows differ.
    column_names, buffer = arrow_buffer(arrow_table.replace_schema_metadata(None))
    head = f"{_statement(table, column_names, 'Arrow')}\n".encode()
    pieces: list[Any] = [buffer]
    return Rows(table, column_names, None, lambda: _chunks(head, pieces), client.write_compression, compress=True)


def arrow_blocks(client: HttpClient, table: str, arrow_table: Any, settings: dict[str, object]) -> Rows | None:
    """None: only ClickHouse can convert these columns, or say what is wrong with them."""
    from clickhouse_connect.driver.exceptions import InternalError, ProgrammingError

    from . import _arrow

    names = arrow_table.column_names
    try:
        kinds = _described(client, table, column_names=names, settings=settings).column_types
    except InternalError, ProgrammingError:  # an unknown type or column
        return None
    except KeyError, TypeError:  # a setting such as describe_compact_output has changed the answer's columns
        return None
    if not _arrow.fits(arrow_table, kinds):
        return None
    head = f"{_statement(table, names, 'Native')}\n".encode()
    encoding = client.write_compression
    return Rows(table, names, None, lambda: _chunks(head, _arrow.blocks(arrow_table, kinds)), encoding, compress=True)


def _chunks(head: bytes, pieces: Iterable[Buffer]) -> Iterator[bytes]:
    """Cuts large pieces, and joins small ones."""
    views, size = [memoryview(head)], len(head)
    for piece in pieces:
        whole = memoryview(piece).cast("B")
        for start in range(0, len(whole), _CHUNK_BYTES):
            views.append(whole[start : start + _CHUNK_BYTES])
            size += len(views[-1])
            if size >= _CHUNK_BYTES:
                yield b"".join(views)
                views, size = [], 0
    if size:
        yield b"".join(views)


@contextlib.contextmanager
def raw(
    table: str, column_names: Sequence[str] | None, block: Block, fmt: str, compression: str | None
) -> Iterator[Rows]:
    """Text or bytes in one of ClickHouse's formats. What can be read only once is copied to a temporary file first."""
    source: Any = block.encode() if isinstance(block, str) else block
    with contextlib.ExitStack() as stack:
        if isinstance(source, io.TextIOBase):
            raise errors.Misuse('open the file in binary mode, "rb"')
        if isinstance(source, bytes | bytearray | memoryview):
            file: IO[bytes] = io.BytesIO(source)
        elif hasattr(source, "seekable") and source.seekable():
            file = source
        else:
            file = stack.enter_context(tempfile.SpooledTemporaryFile(16 * _CHUNK_BYTES))
            for chunk in iter(lambda: source.read(_CHUNK_BYTES), b"") if hasattr(source, "read") else source:
                file.write(chunk)
            file.seek(0)
        start = file.tell()

        def chunks() -> Iterator[bytes]:
            file.seek(start)
            yield from iter(lambda: file.read(_CHUNK_BYTES), b"")

        yield Rows(table, column_names, _statement(table, column_names, fmt), chunks, compression)
