# SPDX-License-Identifier: Apache-2.0
"""The usual column types of MySQL and PostgreSQL, what they are in Flink and ClickHouse, and seeded values for them."""

import dataclasses
import datetime
import uuid
from collections.abc import Callable


@dataclasses.dataclass(frozen=True)
class Column:
    """In the expressions, {} is its name."""

    source: str
    flink: str
    mirror: str
    draw: Callable  # a literal
    in_source: str = "{}"  # the same text, as the source and as ClickHouse print it
    in_mirror: str = "{}"
    selected: str = "{}"  # by Flink
    in_topic: tuple = ()  # flink and selected, if they differ for debezium-json


def time_after(year, days, digits):
    def draw(chance):
        moment = datetime.datetime(year, 1, 1) + datetime.timedelta(days=chance.random() * days)
        return f"'{moment.isoformat(' ', 'microseconds')[: 20 + digits if digits else 19]}'"

    return draw


def text(chance):
    return f"'Grüße \"😀\" it''s {chance.random()}'"


def long_text(chance):
    """PostgreSQL stores the long ones outside of their rows."""
    return f"'{chance.randbytes(4000 if chance.random() < 0.02 else 4).hex()}'"


def maybe(draw):
    return lambda chance: draw(chance) if chance.random() < 0.6 else "NULL"


def between(least, most):
    return lambda chance: chance.randint(least, most)


def day(chance):
    return f"'{datetime.date(1950, 1, 1) + datetime.timedelta(days=chance.randrange(40_000))}'"


def clock(chance):
    return f"'{chance.randrange(24):02}:{chance.randrange(60):02}:{chance.randrange(1, 60):02}'"


def cents(chance):
    return f"{chance.randint(-(10**9), 10**9)}.{chance.randrange(100):02}"


def document(chance):
    return f"'{{\"k\": {chance.randrange(100)}}}'"


# Those of the manual's table.
ON_THE_PAGE = {
    "customer": Column("", "STRING NOT NULL", "String", text),
    "amount": Column("", "DECIMAL(12, 2)", "Nullable(Decimal(12, 2))", maybe(cents), "{}", "toDecimalString({}, 2)"),
}
OF_BOTH = {
    "maybe": Column("int DEFAULT 5", "INT", "Nullable(Int32)", maybe(between(-(2**31), 2**31 - 1))),
    "small": Column("smallint NOT NULL", "SMALLINT NOT NULL", "Int16", between(-(2**15), 2**15 - 1)),
    "ratio": Column(
        "double precision NOT NULL",
        "DOUBLE NOT NULL",
        "Float64",
        lambda chance: chance.randint(1, 10**6) / 64,
        "CAST({} * 64 AS decimal(20, 0))",
        "{} * 64",
    ),
    "story": Column("text", "STRING", "Nullable(String)", maybe(long_text)),
    "born": Column(
        "date NOT NULL",
        "DATE NOT NULL",
        "Date32",
        day,
        in_topic=("INT NOT NULL", "TIMESTAMPADD(DAY, {}, DATE '1970-01-01')"),
    ),
}
OF_MYSQL = {
    **ON_THE_PAGE,
    **OF_BOTH,
    "flag": Column(
        "boolean NOT NULL",
        "BOOLEAN NOT NULL",
        "Bool",
        between(0, 1),
        in_mirror="toUInt8({})",
        in_topic=("INT NOT NULL", "{} = 1"),
    ),
    "positive": Column("int unsigned NOT NULL", "BIGINT NOT NULL", "UInt32", between(0, 2**32 - 1)),
    "hashed": Column(
        "bigint unsigned NOT NULL",
        "DECIMAL(20, 0) NOT NULL",
        "UInt64",
        between(0, 2**64 - 1),
        in_topic=("BIGINT NOT NULL", f"{{0}} + CAST(IF({{0}} < 0, '{2**64}', '0') AS DECIMAL(20, 0))"),
    ),
    "state": Column(
        "enum('new', 'paid') NOT NULL",
        "STRING NOT NULL",
        "Enum8('new' = 1, 'paid' = 2)",
        lambda chance: chance.choice(["'new'", "'paid'"]),
    ),
    "seen": Column(
        "datetime(3) NOT NULL",
        "TIMESTAMP(3) NOT NULL",
        "DateTime64(3)",
        time_after(1960, 30_000, 3),
        in_topic=("BIGINT NOT NULL", "COALESCE(CAST(TO_TIMESTAMP_LTZ({}, 3) AS TIMESTAMP(3)), LOCALTIMESTAMP)"),
    ),
    "zoned": Column(
        "timestamp(6) NULL", "TIMESTAMP_LTZ(6)", "Nullable(DateTime64(6))", maybe(time_after(2024, 900, 6))
    ),
    "clock": Column(
        "time NOT NULL",
        "TIME(0) NOT NULL",
        "String",
        clock,
        selected="CAST({} AS STRING)",
        in_topic=(
            "BIGINT NOT NULL",
            "CAST(TIMESTAMPADD(SECOND, CAST({} / 1000000 AS INT), TIME '00:00:00') AS STRING)",
        ),
    ),
    "blob1": Column(
        "varbinary(16) NOT NULL",
        "BYTES NOT NULL",
        "String",
        lambda chance: f"x'{chance.randbytes(16).hex()}'",
        "hex({})",
        "hex({})",
    ),
    "doc": Column("json NOT NULL", "STRING NOT NULL", "JSON", document, "{}->>'$.k'", "{}.k"),
}
OF_POSTGRES = {
    **ON_THE_PAGE,
    **OF_BOTH,
    "flag": Column("boolean NOT NULL", "BOOLEAN NOT NULL", "Bool", lambda chance: chance.random() < 0.5, "{}::text"),
    "token": Column(
        "uuid NOT NULL", "STRING NOT NULL", "UUID", lambda chance: f"'{uuid.UUID(bytes=chance.randbytes(16))}'"
    ),
    "seen": Column(
        "timestamp NOT NULL",
        "TIMESTAMP(6) NOT NULL",
        "DateTime64(6)",
        time_after(1960, 30_000, 6),
        "to_char({}, 'YYYY-MM-DD HH24:MI:SS.US')",
    ),
    "zoned": Column(
        "timestamptz",
        "TIMESTAMP_LTZ(6)",
        "Nullable(DateTime64(6, 'Asia/Tokyo'))",
        maybe(time_after(2024, 900, 6)),
        "to_char({} AT TIME ZONE 'Asia/Tokyo', 'YYYY-MM-DD HH24:MI:SS.US')",
    ),
    "clock": Column("time(0) NOT NULL", "TIME(0) NOT NULL", "String", clock, selected="CAST({} AS STRING)"),
    "blob1": Column(
        "bytea NOT NULL",
        "BYTES NOT NULL",
        "String",
        lambda chance: f"'\\x{chance.randbytes(16).hex()}'",
        "upper(encode({}, 'hex'))",
        "hex({})",
    ),
    "doc": Column("jsonb NOT NULL", "STRING NOT NULL", "JSON", document, "{}->>'k'", "{}.k"),
}
ADDED = Column("varchar(100)", "STRING", "Nullable(String)", maybe(text))
