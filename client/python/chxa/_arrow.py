# SPDX-License-Identifier: Apache-2.0
"""Turns a table of pyarrow into Native blocks, which cost ClickHouse less than an Arrow file.

Each record batch becomes one block, as it does in ClickHouse, so views and parts get the rows of a direct INSERT.

A named load's digest covers these bytes, and its meta says that it has sent them: see _once.py. So a release that
converts other tables, or gives other bytes, needs a new word there.
"""

from collections.abc import Buffer, Iterator, Sequence

import pyarrow as pa

from . import _columns

ROWS_MIN = 16_384  # fewer do not pay for the query for the types
BATCH_ROWS_MIN = 1024  # on average


def may_gain(table: pa.Table | pa.RecordBatch) -> bool:
    if not isinstance(table, pa.Table) or table.num_rows < ROWS_MIN:
        return False
    return 0 < max((column.num_chunks for column in table.columns), default=0) <= table.num_rows / BATCH_ROWS_MIN


def fits(table: pa.Table, kinds: Sequence[_columns.Type]) -> bool:
    """Whether ClickHouse would store the same rows from an Arrow file."""
    return all(map(_column_fits, table.schema, table.columns, kinds, strict=True))


def _column_fits(field: pa.Field, column: pa.ChunkedArray, kind: _columns.Type) -> bool:
    if "." in field.name or (column.null_count and not field.nullable):  # a dot may mean Nested
        return False
    if pa.types.is_dictionary(field.type):  # a file has only one for each column
        if any(chunk.dictionary != column.chunk(0).dictionary for chunk in column.chunks[1:]):
            return False
    return _columns.fits(column, kind)


def blocks(table: pa.Table, kinds: Sequence[_columns.Type]) -> Iterator[Buffer]:
    for batch in filter(len, table.to_batches()):
        yield _columns.varint(batch.num_columns) + _columns.varint(batch.num_rows)
        for name, array, kind in zip(batch.schema.names, batch.columns, kinds, strict=True):
            yield _text(name) + _text(kind.insert_name)
            yield from _columns.encode(array, kind)


def _text(text: str) -> bytes:
    encoded = text.encode()
    return _columns.varint(len(encoded)) + encoded
