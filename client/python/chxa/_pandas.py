# SPDX-License-Identifier: Apache-2.0
"""Lets _columns.py encode the columns of a DataFrame that it can, within an insert of clickhouse-connect.

The body stays the same, byte for byte. So neither a digest nor a repeat depends on whether pyarrow is installed.
"""

import copy
import dataclasses
from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

import numpy as np
import pandas as pd
import pyarrow as pa

from . import _columns

if TYPE_CHECKING:
    from clickhouse_connect.driver.insert import InsertContext

ROWS_MIN = 2048  # fewer gain nothing


@dataclasses.dataclass
class _Values:
    """In the place of a list. clickhouse-connect reads a few values to size its blocks, and then takes slices."""

    column: pa.ChunkedArray

    def __len__(self) -> int:
        return len(self.column)

    def __getitem__(self, place: int | slice) -> Any:
        return self.column[place] if isinstance(place, slice) else self.column[place].as_py()


@dataclasses.dataclass
class _Type:
    """In the place of the type of such a column."""

    kind: _columns.Type

    def __getattr__(self, name: str) -> Any:
        return getattr(self.kind, name)

    def write_column(self, values: _Values | pa.ChunkedArray, dest: bytearray, _: InsertContext) -> None:
        column = values.column if isinstance(values, _Values) else values
        array = column.chunk(0) if column.num_chunks == 1 else column.combine_chunks()
        for piece in _columns.encode(array, self.kind):
            dest += piece


def fill(context: InsertContext, df: pd.DataFrame) -> None:
    """Does what `context.data = df` does."""
    if len(df) < ROWS_MIN or not df.columns.is_unique or len(df.columns) != len(context.column_types):
        context.data = df
        return
    kinds = context.column_types
    columns = [_fitting(series, kind) for (_, series), kind in zip(df.items(), kinds, strict=True)]
    others = iter(_converted(context, df, [place for place, column in enumerate(columns) if column is None]))
    types: list[Any] = [kind if column is None else _Type(kind) for column, kind in zip(columns, kinds, strict=True)]
    context.column_types, context.column_oriented = types, True
    context.data = [next(others) if column is None else _Values(column) for column in columns]


def _converted(context: InsertContext, df: pd.DataFrame, places: Sequence[int]) -> list[Any]:
    """These columns, as clickhouse-connect prepares them for its own encoders."""
    if not places:
        return []
    part = copy.copy(context)
    part.column_names = [context.column_names[place] for place in places]
    part.column_types = [context.column_types[place] for place in places]
    part.req_block_size = len(df)
    part.data = df.iloc[:, places]
    return list(next(part.next_block()).column_data)


def _fitting(series: pd.Series, kind: _columns.Type) -> pa.ChunkedArray | None:
    try:
        values = _as_arrow(series, kind)
    except ValueError, TypeError:  # pyarrow cannot hold a value, such as a text with a surrogate
        return None
    if values is None:
        return None
    column = values if isinstance(values, pa.ChunkedArray) else pa.chunked_array([values])
    return column if _columns.fits(column, kind) else None


def _as_arrow(series: pd.Series, kind: _columns.Type) -> pa.Array | pa.ChunkedArray | None:
    """None: clickhouse-connect has rules of its own for this dtype, or is faster, as it is for Python's objects."""
    dtype = series.dtype
    if isinstance(dtype, np.dtype):
        values = series.to_numpy()
        if not dtype.isnative or dtype.kind not in "biufM" or dtype.itemsize > 8:
            return None
        if dtype.kind == "M" and kind.base_type in ("Date", "Date32"):
            days = values.astype("datetime64[D]").view(np.int64)
            return pa.array(days, mask=np.isnat(values)).cast(pa.int32()).view(pa.date32())
        # A NaN is a null only where the column can have one. A NaT always is.
        return pa.array(values, from_pandas=kind.nullable or dtype.kind == "M")
    if isinstance(series.array, pd.arrays.IntegerArray):
        return pa.array(series.array)
    if isinstance(dtype, pd.DatetimeTZDtype) and kind.base_type in ("DateTime", "DateTime64"):
        return pa.array(series.dt.tz_convert(None))
    if kind.encoding != "utf8":
        return None
    if isinstance(dtype, pd.CategoricalDtype) and dtype.categories.inferred_type == "string":
        return pa.array(series.array)
    if isinstance(series.array, pd.arrays.ArrowExtensionArray) and dtype.type is str:
        column = pa.array(series.array)
        return column.cast(pa.large_string()) if column.type in (pa.string(), pa.large_string()) else None
    return None
