# SPDX-License-Identifier: Apache-2.0
"""Column types with values at their edges, for each family in system.data_type_families.

This file knows nothing of the sweep, so that any test can use it. Values are SQL expressions, and every sample has
N_VALUES of them. Not every version has every sample: create the column with permissive(server) to find out.
"""
import dataclasses
import itertools
import re

N_VALUES = 4


@dataclasses.dataclass(frozen=True)
class Sample:
    family: str
    type: str
    values: tuple

    def cast(self, place):
        text = self.type.replace("'", "\\'")
        return f"CAST({self.values[place]}, '{text}')"


def texts(*values):
    return [f"'{value}'" for value in values]


def integers(bits):
    half = 2 ** (bits - 1)
    return {
        f"UInt{bits}": {"": texts(0, 1, half, 2 * half - 1)},
        f"Int{bits}": {"": texts(0, -1, -half, half - 1)},
    }


def decimals(digits, scale):
    most = "9" * (digits - scale) + "." + "9" * scale
    return texts(0, "0." + "1".rjust(scale, "0"), most, f"-{most}")


FLOATS = ["-0.0", "0.1", "nan", "-inf"]
STRINGS = ["''", r"'a\tb\n\\N\0\'\"'", r"'\x80\xFF'", "repeat('grüße ', 60)"]
# The third comes twice in Berlin's night of the change to winter time.
TIMES = ["0", "1711846800", "1729992600", "4294967295"]
FINE_TIMES = texts("1900-01-01 00:00:00", "1969-12-31 23:59:59.999", "2024-02-29 12:00:00.123456789", "2262-01-01")
LINE = "[(0, 0), (1.5, -2), (1e300, 0.1)]"
LINES, AREAS = ["[]", f"[{LINE}]", f"[{LINE}, []]"], ["[]", f"[[{LINE}], []]"]
DOCUMENTS = texts(
    "{}",
    '{"a": 1, "b": {"c": [1, null], "d": "2024-01-02"}, "e": 18446744073709551615}',
    '{"a": 2, "b": {"c": "text"}, "f": [{"g": 0.1}, {"h": true}], "i": "007"}',
    '{"a": 3, "e": -1.0, "j": [], "k": [[1], []]}',
)
MIXED = ["NULL", "toUInt8(7)", "'7'::String", "[toDate('2024-01-02')]"]

# For each family: its arguments, and the values of that type.
FAMILIES = {
    **{name: kinds for bits in (8, 16, 32, 64, 128, 256, 512) for name, kinds in integers(bits).items()},
    "Float32": {"": FLOATS},
    "Float64": {"": FLOATS},
    "BFloat16": {"": FLOATS},
    "Bool": {"": ["false", "true"]},
    "Decimal": {"(10, 2)": decimals(10, 2)},
    "Decimal32": {"(4)": decimals(9, 4)},
    "Decimal64": {"(6)": decimals(18, 6)},
    "Decimal128": {"(20)": decimals(38, 20)},
    "Decimal256": {"(40)": decimals(76, 40)},
    "Decimal512": {"(80)": decimals(153, 80)},
    "String": {"": STRINGS},
    "FixedString": {"(3)": ["''", "'abc'", r"'\0a'", r"'\xFF\n'"]},
    "UUID": {"": texts("00000000-0000-0000-0000-000000000000", "61f0c404-5cb3-11e7-907b-a6006ad3dba0")},
    "IPv4": {"": texts("0.0.0.0", "192.0.2.1", "255.255.255.255")},
    "IPv6": {"": texts("::", "2001:db8::1", "::ffff:192.0.2.1")},
    "Date": {"": texts("1970-01-01", "2024-02-29", "2149-06-06")},
    "Date32": {"": texts("1900-01-01", "1969-12-31", "2299-12-31")},
    "DateTime": {"": TIMES, "('Europe/Berlin')": TIMES},
    "DateTime32": {"": TIMES},
    "DateTime64": {"(3)": FINE_TIMES, "(9, 'Asia/Kolkata')": FINE_TIMES},
    "Time": {"": texts("00:00:00", "-999:59:59", "999:59:59")},
    "Time64": {"(6)": texts("00:00:00", "-12:00:00.000001", "999:59:59.999999")},
    "Enum": {"('a' = 1, 'b' = 2)": texts("a", "b")},
    "Enum8": {"('' = -128, '1' = 0, 'a, b' = 127)": texts("", "1", "a, b")},
    "Enum16": {"('low' = -32768, 'hoch ü' = 32767)": texts("low", "hoch ü")},
    "Nothing": {"": ["NULL"]},
    "Nullable": {"(String)": ["NULL", "''", r"'\\N'", "'NULL'"], "(Tuple(a UInt8))": ["NULL", "tuple(1)"]},
    "LowCardinality": {"(Nullable(String))": ["NULL", "''", "'a'"]},
    "Array": {"(Array(Nullable(Int8)))": ["[]", "[[]]", "[[NULL, -1], []]"]},
    "Tuple": {
        "(UInt8, String)": ["(0, '')", "(1, 'a')"],
        "(a DateTime('Asia/Tokyo'), `b c` Tuple(d Nullable(UInt8)))": ["(0, tuple(NULL))", "(86399, tuple(1))"],
        "()": ["tuple()"],
    },
    "Map": {
        "(String, Array(UInt8))": ["map()", "map('b', [1], 'a', [], 'b', [2])"],
        "(LowCardinality(String), Nullable(Float32))": ["map()", "map('', NULL, 'a', 0.1)"],
    },
    "Nested": {"(a UInt8, b Nullable(String))": ["[]", "[(1, 'x'), (2, NULL)]"]},
    "Variant": {"(UInt8, String, Array(Date))": MIXED},
    "Dynamic": {"": MIXED, "(max_types = 1)": MIXED},
    "JSON": {"": DOCUMENTS, "(max_dynamic_paths = 1, a UInt32, SKIP j)": DOCUMENTS},
    "Object": {"('json')": texts('{"a": 1}', '{"a": 2, "b": {"c": "x"}}')},
    "QBit": {"(Float32, 3)": ["[0., 0., 0.]", "[0.1, -1., 1e30]"]},
    "Point": {"": ["(0, 0)", "(0.1, -1e300)"]},
    "MultiPoint": {"": ["[]", LINE]},
    "Ring": {"": ["[]", LINE]},
    "LineString": {"": ["[]", LINE]},
    "MultiLineString": {"": LINES},
    "Polygon": {"": LINES},
    "MultiPolygon": {"": AREAS},
    "Geometry": {"": ["NULL", "(1, 2)::Point", f"CAST({LINE}, 'Ring')", f"CAST({LINE}, 'LineString')"]},
    "SimpleAggregateFunction": {
        "(sum, UInt64)": ["0", "18446744073709551615"],
        "(anyLast, Nullable(DateTime('Asia/Tokyo')))": ["NULL", "86399"],
    },
    "AggregateFunction": {
        "(avg, UInt8)": [f"arrayReduce('avgState', range(toUInt8({n})))" for n in (0, 200)],
        "(sumMap, Array(UInt8), Array(UInt8))": ["arrayReduce('sumMapState', [[1], [1]], [[200], [200]])"],
    },
}
INTERVAL = {"": ["0", "-1", "9223372036854775807"]}


def sample(family, type_, values):
    return Sample(family, type_, tuple(itertools.islice(itertools.cycle(values), N_VALUES)))


def of_family(family, alias_to=""):
    """The samples of one row of system.data_type_families; none if this file does not know it."""
    kinds = INTERVAL if family.startswith("Interval") else FAMILIES.get(alias_to or family, {})
    samples = [sample(family, family + arguments, values) for arguments, values in kinds.items()]
    return samples[:1] if alias_to else samples


def wrapped(inner):
    """The sample inside each type that holds another. ClickHouse refuses some of these."""
    if inner.family in ("Nothing", "Object"):  # one has no values, the other is obsolete
        return []
    values = [inner.cast(place) for place in range(N_VALUES)]
    return [
        sample(inner.family, f"Nullable({inner.type})", ["NULL", *values[1:]]),
        sample(inner.family, f"LowCardinality({inner.type})", values),
        sample(inner.family, f"Array({inner.type})", [f"arraySlice([{', '.join(values)}], 1, {n})" for n in (0, 4)]),
        sample(inner.family, "Dynamic", values),
    ]


def families(server):
    """Pairs of a name and what it is an alias to, or ""."""
    return server.rows("SELECT name, alias_to FROM system.data_type_families ORDER BY name")


def permissive(server):
    """The settings with which this server creates every column that it can."""
    pattern = r"allow_(suspicious|experimental)_.*(types?|functions?)|enable_.*_type|allow_introspection_functions"
    names = server.query("SELECT name FROM system.settings WHERE NOT is_obsolete").split()
    return {name: 1 for name in names if re.fullmatch(pattern, name)} | {"flatten_nested": 0}
