# SPDX-License-Identifier: Apache-2.0
"""Encodes a column of pyarrow in ClickHouse's format Native, without a Python object for each value.

A column *fits* a type if ClickHouse and clickhouse-connect would both take it without a rule of their own: for a null
in a column that has none, a number out of range, an unknown label. Only such a column may be encoded.

The bytes are those that clickhouse-connect makes of the same values. They do not depend on an array's offset, on what
is hidden behind its nulls, or on the order of its dictionary.
"""

import struct
from collections.abc import Buffer, Iterator
from typing import Any

import pyarrow as pa
import pyarrow.compute as pc

from clickhouse_connect.driver.options import np  # None without numpy, which Polars does not bring

Type = Any  # a ClickHouseType of clickhouse-connect, which has a class with other attributes for each type
_SLICE_ROWS = 1 << 15  # limits the size of copies
_INTEGERS = {f"{sign}Int{bits}" for sign in ("", "U") for bits in (8, 16, 32, 64)}
_TEXTS = (pa.string(), pa.large_string())
_BYTES = (*_TEXTS, pa.binary(), pa.large_binary())
_FLOAT32_MAX = 3.4e38
_OWN_DICTIONARY = 0x600  # in the head of a LowCardinality column; the low bits give the width of its indices

_SECOND_NS = 10**9
_DAY_NS = 86_400 * _SECOND_NS
_UNIT_NS = {"s": _SECOND_NS, "ms": 10**6, "us": 10**3, "ns": 1}
_RANGES_NS = {
    "Date": (0, 65_535 * _DAY_NS),
    "Date32": (-25_567 * _DAY_NS, 120_529 * _DAY_NS),  # 1900 to 2299
    "DateTime": (0, (2**32 - 1) * _SECOND_NS),
    "DateTime64": (-25_567 * _DAY_NS, 106_751 * _DAY_NS),  # 1900 to 2262
}


def fits(column: pa.ChunkedArray, kind: Type) -> bool:
    return all(_is_valid(chunk) and _fits(chunk, kind) for chunk in column.chunks)


def _is_valid(array: pa.Array) -> bool:
    """Checks its offsets, the digits of its decimals, and its UTF-8. For ASCII, the last is a waste of time."""
    if array.type in _TEXTS and len(array) and array.buffers()[2] and _is_ascii(array):
        array = array.view(pa.binary() if array.type == pa.string() else pa.large_binary())
    try:
        array.validate(full=True)
    except pa.ArrowInvalid:
        return False
    return True


def _is_ascii(texts: pa.Array) -> bool:
    _, offsets, data = texts.buffers()
    offset_type = pa.int32() if texts.type == pa.string() else pa.int64()
    ends = pa.Array.from_buffers(offset_type, len(texts) + 1, [None, offsets], offset=texts.offset)
    all_bytes = pa.Array.from_buffers(pa.uint8(), len(data), [None, data])
    return _within(all_bytes[ends[0].as_py() : ends[-1].as_py()], 0, 0x7F)


def _fits(array: pa.Array, kind: Type) -> bool:
    source, name = array.type, kind.base_type
    if (array.null_count and not kind.nullable) or (kind.low_card and name != "String"):
        return False
    if pa.types.is_dictionary(source):
        labels = array.dictionary
        is_plain = labels.type in _TEXTS and pc.count_distinct(labels).as_py() == len(labels)  # so none is null
        return is_plain and _fits(labels, kind)
    match name:
        case "String":
            return source in _BYTES
        case "Enum8" | "Enum16":
            return source in _TEXTS and "\\" not in kind.name and _codes(array, kind).null_count == array.null_count
        case "Bool":
            return bool(source == pa.bool_())
        case "Float64":
            return source in (pa.float32(), pa.float64())
        case "Float32":
            return source == pa.float32() or (source == pa.float64() and _within(array, -_FLOAT32_MAX, _FLOAT32_MAX))
        case "Decimal":
            is_alike = pa.types.is_decimal128(source) and source.scale == kind.scale and kind.byte_size <= 16
            most = 10**kind.prec - 1
            return is_alike and (source.precision <= kind.prec or _within(_unscaled(array), -most, most))
        case "Array" | "Map":
            is_list = pa.types.is_list(source) or pa.types.is_large_list(source)
            is_alike = is_list if name == "Array" else pa.types.is_map(source)
            return is_alike and all(_fits_inside(*part) for part in _parts(array, kind))
        case _ if name in _RANGES_NS:
            return _time_fits(array, kind)
        case _ if name in _INTEGERS and pa.types.is_integer(source):
            size = 1 << 8 * kind.byte_size
            low = 0 if name.startswith("U") else -size // 2
            return source == pa.type_for_alias(name) or _within(array, low, low + size - 1)
    return False


def _fits_inside(field: pa.Field, array: pa.Array, kind: Type) -> bool:
    return (field.nullable or not array.null_count) and not pa.types.is_dictionary(array.type) and _fits(array, kind)


def _time_fits(array: pa.Array, kind: Type) -> bool:
    source = array.type
    if kind.base_type in ("Date", "Date32"):
        is_alike = source == pa.date32()
    else:  # ClickHouse refuses a time zone that it does not know
        is_alike = pa.types.is_timestamp(source) and (source.tz in (None, "UTC") or f"'{source.tz}'" in kind.name)
    if not is_alike or (kind.base_type == "DateTime64" and kind.scale not in (3, 6, 9)):
        return False
    ticks, tick_ns = _ticks(array)
    low_ns, high_ns = _RANGES_NS[kind.base_type]
    if tick_ns < _tick_ns(kind):
        low_ns = 0  # before 1970, numpy would round down and pyarrow up
    return _within(ticks, low_ns // tick_ns, high_ns // tick_ns)


def _within(numbers: pa.Array, low: float, high: float) -> bool:
    """Nulls and NaNs are within any range."""
    least, most = pc.min_max(numbers).as_py().values()
    return least is None or not (least < low or most > high)


def _ticks(times: pa.Array) -> tuple[pa.Array, int]:
    """Returns the ticks since 1970, and the nanoseconds of one."""
    if times.type == pa.date32():
        return times.view(pa.int32()), _DAY_NS
    return times.view(pa.int64()), _UNIT_NS[times.type.unit]


def _tick_ns(kind: Type) -> int:
    if kind.base_type == "DateTime64":
        return int(10 ** (9 - kind.scale))
    return _SECOND_NS if kind.base_type == "DateTime" else _DAY_NS


def _unscaled(decimals: pa.Array) -> pa.Array:
    return decimals.view(pa.decimal128(38, 0))


def _codes(labels: pa.Array, kind: Type) -> pa.Array:
    """The numbers of an Enum. An unknown label gets a null."""
    places = pc.index_in(labels, pa.array(kind.type_def.keys, labels.type))
    return pa.array(kind.type_def.values, pa.int16()).take(places)


def _parts(array: pa.Array, kind: Type) -> list[tuple[pa.Field, pa.Array, Type]]:
    """The elements of all lists, or the keys and the values of all maps."""
    offsets = array.offsets
    elements = array.values[offsets[0].as_py() : offsets[-1].as_py()] if len(array) else array.values[:0]
    if kind.base_type == "Array":
        return [(array.type.value_field, elements, kind.element_type)]
    return list(zip(elements.type, elements.flatten(), (kind.key_type, kind.value_type), strict=True))


def varint(number: int) -> bytes:
    return bytes([number]) if number < 0x80 else bytes([number & 0x7F | 0x80]) + varint(number >> 7)


def encode(array: pa.Array, kind: Type) -> Iterator[Buffer]:
    """The column's data in a block. The array must have rows, and fit the type."""
    prefix = bytearray()
    kind.write_column_prefix(prefix)
    yield prefix
    yield from _data(array, kind)


def _data(array: pa.Array, kind: Type) -> Iterator[Buffer]:
    if not len(array):
        return
    if kind.low_card:
        yield from _low_cardinality(array, kind.nullable)
    elif kind.base_type in ("Array", "Map"):
        offsets = array.offsets
        yield _memory(pc.subtract(offsets[1:], offsets[0]), pa.uint64())
        for _, elements, element_kind in _parts(array, kind):
            yield from _data(elements, element_kind)
    else:
        if kind.nullable:
            yield _memory(array.is_null(), pa.uint8())
        for start in range(0, len(array), _SLICE_ROWS):
            yield _values(array.slice(start, _SLICE_ROWS), kind)


def _values(array: pa.Array, kind: Type) -> Buffer:
    name = kind.base_type
    if pa.types.is_dictionary(array.type):
        array = array.dictionary.cast(pa.large_string()).take(array.indices)
    if name == "String":
        return _strings(array)
    if name in ("Float32", "Float64"):
        return _memory(array, pa.type_for_alias(name))
    if name in ("Enum8", "Enum16"):
        array = _codes(array, kind)
    elif name == "Decimal":
        array = _unscaled(array)
    elif name in _RANGES_NS:
        array, tick_ns = _ticks(array)
        if tick_ns < _tick_ns(kind):
            array = pc.divide(array, _tick_ns(kind) // tick_ns)
        elif tick_ns > _tick_ns(kind):
            array = pc.multiply(array, tick_ns // _tick_ns(kind))
    # Each value is in range, so its low bytes are right for a type with or without a sign.
    return _memory(array, array.type if kind.byte_size == 16 else pa.type_for_alias(f"int{8 * kind.byte_size}"))


def _memory(array: pa.Array, as_type: pa.DataType) -> Buffer:
    """The values in a type of fixed width, with a zero for each null."""
    array = array.cast(as_type, safe=False)
    if array.null_count:
        array = array.fill_null(0)
    return memoryview(array.buffers()[1].slice(array.offset * as_type.byte_width, len(array) * as_type.byte_width))


def _strings(array: pa.Array) -> Buffer:
    """Each value after its length. A null is empty."""
    array = array.cast(pa.large_binary())
    if array.null_count:
        array = array.fill_null(b"")
    lengths = pc.binary_length(array)
    if np and pc.max(lengths).as_py() < 0x80:  # a length is one byte; this takes a third of the time
        joined = pc.binary_replace_slice(array, 0, 0, b"\0")
        _, starts, data = joined.buffers()
        np.frombuffer(data, np.uint8)[np.frombuffer(starts, np.int64, len(array))] = lengths.to_numpy()
    else:
        distinct = lengths.dictionary_encode()
        heads = pa.array(map(varint, distinct.dictionary.to_pylist()), array.type).take(distinct.indices)
        joined = pc.binary_join_element_wise(heads, array, pa.scalar(b"", array.type))
    return memoryview(joined.buffers()[2].slice(0, joined.total_values_length))


def _low_cardinality(array: pa.Array, is_nullable: bool) -> Iterator[Buffer]:
    """The dictionary has the values in the order of their first rows. Before them, one entry may stand for null."""
    if pa.types.is_dictionary(array.type):
        used = array.indices.dictionary_encode()
        labels = array.dictionary.take(used.dictionary)
    else:
        used = array.dictionary_encode()
        labels = used.dictionary
    indices = used.indices
    if is_nullable:
        labels, indices = pa.concat_arrays([pa.nulls(1, labels.type), labels]), pc.add(indices, 1)
    width_log2 = (len(labels).bit_length() - 1) // 8
    yield struct.pack("<QQ", _OWN_DICTIONARY | width_log2, len(labels))
    yield _strings(labels)
    yield struct.pack("<Q", len(indices))
    yield _memory(indices, pa.type_for_alias(f"uint{8 << width_log2}"))
