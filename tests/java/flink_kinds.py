# SPDX-License-Identifier: Apache-2.0
"""Flink's types, with seeded values for each."""

import base64
import dataclasses
import datetime
import decimal
import ipaddress
import json
import os
import struct
import uuid
from collections.abc import Callable

SEED = int(os.environ.get("CHXA_SEED", "1"))
ROWS = 40
NESTED_COLUMNS = 30
LETTERS = "ab \"'\\/\n\t\0\x7f{}[],:äß€\u2028😀"


@dataclasses.dataclass
class Kind:
    """A value is a pair: as Flink's format json reads it, and as ClickHouse does."""

    column: str
    field: str
    draw: Callable
    odd: tuple = ()  # texts that ClickHouse may take or refuse


def same(draw):
    return lambda rng: (draw(rng),) * 2


def integer(column, field, low, high):
    return Kind(column, field, same(lambda rng: rng.choice([low, high, 0, rng.randint(low, high)])))


def fixed_point(precision, scale):
    digits = min(precision, 38)

    def draw(rng):
        number = rng.choice([-1, 1]) * rng.randrange(10 ** rng.randint(1, digits))
        return format(decimal.Decimal(f"{number}e-{scale}"), "f")

    return Kind(f"Decimal({precision}, {scale})", f"DECIMAL({digits}, {scale})", same(draw))


def floating(column, field, code):
    def draw(rng):
        number = struct.unpack(code, rng.randbytes(struct.calcsize(code)))[0]
        return number if abs(number) < float("inf") else 0.0

    return Kind(column, field, same(draw))


def text(rng, length=8):
    return "".join(rng.choices(LETTERS, k=rng.randint(0, length)))


def binary(rng):
    value = text(rng)
    return base64.b64encode(value.encode()).decode(), value


def moment(rng, first_year, last_year):
    """At noon: ClickHouse and Java read a time that a clock shows twice, or never, in different ways."""
    day = datetime.datetime(rng.randint(first_year, last_year), 1, 1, 12) + datetime.timedelta(days=rng.randrange(365))
    return day + datetime.timedelta(microseconds=rng.randrange(3600 * 10**6))


def timestamp(column, first_year, last_year, zone=""):
    def draw(rng):
        value = moment(rng, first_year, last_year).isoformat(" ", "microseconds") + zone
        return value, value

    return Kind(column, "TIMESTAMP_LTZ(6)" if zone else "TIMESTAMP(6)", draw)


def scalars():
    kinds = [Kind("Bool", "BOOLEAN", same(lambda rng: rng.random() < 0.5))]
    fields = {8: "TINYINT", 16: "SMALLINT", 32: "INT", 64: "BIGINT", 128: "DECIMAL(38, 0)", 256: "DECIMAL(38, 0)"}
    for bits, field in fields.items():
        half = min(2 ** (bits - 1), 10**38 - 1)
        kinds.append(integer(f"Int{bits}", field, -half, half - 1))
        kinds.append(integer(f"UInt{bits}", fields.get(2 * bits, field), 0, min(2**bits, 10**38) - 1))
    short = "61f0c404-5cb3-11e7-907b-a6006ad3"
    return [
        *kinds,
        fixed_point(9, 2),
        fixed_point(18, 18),
        fixed_point(38, 10),
        fixed_point(76, 20),
        floating("Float32", "FLOAT", "f"),
        floating("Float64", "DOUBLE", "d"),
        floating("BFloat16", "FLOAT", "f"),
        Kind("String", "STRING", same(text)),
        Kind("String", "BYTES", binary),
        Kind("FixedString(8)", "STRING", same(lambda rng: text(rng, 2)), ("nine bytes", "😀😀a")),
        Kind(
            "UUID",
            "STRING",
            same(lambda rng: str(uuid.UUID(int=rng.getrandbits(128)))),
            (short, short.replace("-", "") + "DBA0", short + "dbaz", "1-2-3-4-5", ""),
        ),
        Kind(
            "IPv4",
            "STRING",
            same(lambda rng: str(ipaddress.IPv4Address(rng.getrandbits(32)))),
            ("1.2.3", "010.0.0.1", "256.0.0.1", "::ffff:1.2.3.4", "localhost"),
        ),
        Kind(
            "IPv6",
            "STRING",
            same(lambda rng: str(ipaddress.IPv6Address(rng.getrandbits(128)))),
            ("1.2.3.4", "::", ":::", "fe80::1%1", "[::1]"),
        ),
        Kind(
            "Enum8('a' = 1, 'it\\'s\\n' = -2)", "STRING", same(lambda rng: rng.choice(["a", "it's\n"])), ("1", "b", "")
        ),
        Kind("Date", "DATE", same(lambda rng: str(moment(rng, 1970, 2148).date()))),
        Kind("Date32", "DATE", same(lambda rng: str(moment(rng, 1900, 2299).date()))),
        timestamp("DateTime", 1970, 2105),
        timestamp("DateTime('America/New_York')", 1970, 2105),
        timestamp("DateTime('Asia/Tokyo')", 1970, 2105, "Z"),
        timestamp("DateTime64(3)", 1900, 2299),
        timestamp("DateTime64(6, 'Europe/Berlin')", 1970, 2200),
        timestamp("DateTime64(9)", 1900, 2261, "Z"),
        Kind("Time", "TIME", same(lambda rng: moment(rng, 2000, 2000).strftime("%H:%M:%S"))),
        Kind("Time64(6)", "TIME", same(lambda rng: moment(rng, 2000, 2000).strftime("%H:%M:%S"))),
    ]


def whole_columns():
    """These cannot be Nullable."""
    number = same(lambda rng: rng.choice([None, rng.randint(-(2**40), 2**40)]))
    word = same(lambda rng: rng.choice([None, "1", "2024-01-01", text(rng)]))
    document = same(lambda rng: {"a": rng.randrange(9), "b": {"c": text(rng)}})
    return [
        Kind("Variant(String, Int64)", "BIGINT", number),
        Kind("Variant(String, Int64)", "STRING", word),
        Kind("Dynamic", "BIGINT", number),
        Kind("Dynamic(max_types=8)", "STRING", word),
        Kind("JSON(max_dynamic_paths=16)", "ROW<a INT, b ROW<c STRING>>", document),
        Kind("JSON", "STRING", lambda rng: (json.dumps(value := document(rng)[0]), value), ("oops", "[1]", '{"a":')),
        Kind("LowCardinality(String)", "STRING", same(text)),
    ]


def nested(rng, depth):
    if depth == 0:
        kind = rng.choice(scalars())
        maybe = Kind(f"Nullable({kind.column})", kind.field, lambda rng: rng.choice([(None, None), kind.draw(rng)]))
        return rng.choice([kind, kind, maybe, rng.choice(whole_columns())])
    a, b = nested(rng, depth - 1), nested(rng, rng.randrange(depth))

    def some(rng):
        return [a.draw(rng) for _ in range(rng.randrange(3))]

    def array(rng):
        pairs = some(rng)
        return [pair[0] for pair in pairs], [pair[1] for pair in pairs]

    def mapping(rng):
        pairs = {text(rng): pair for pair in some(rng)[:1]}  # one entry, for Flink's maps have no order
        return {key: pair[0] for key, pair in pairs.items()}, {key: pair[1] for key, pair in pairs.items()}

    def record(rng, has_names):
        x, y = a.draw(rng), b.draw(rng)
        return {"x": x[0], "y": y[0]}, {"x": x[1], "y": y[1]} if has_names else [x[1], y[1]]

    return rng.choice(
        [
            Kind(f"Array({a.column})", f"ARRAY<{a.field}>", array),
            Kind(f"Map(String, {a.column})", f"MAP<STRING, {a.field}>", mapping),
            Kind(f"Tuple(x {a.column}, y {b.column})", f"ROW<y {b.field}, x {a.field}>", lambda rng: record(rng, True)),
            Kind(f"Tuple({a.column}, {b.column})", f"ROW<x {a.field}, y {b.field}>", lambda rng: record(rng, False)),
        ]
    )
