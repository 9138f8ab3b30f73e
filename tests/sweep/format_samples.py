# SPDX-License-Identifier: Apache-2.0
"""A body in each input format of system.formats. ClickHouse writes it, if it can write that format."""
import dataclasses
import struct

import large_bodies
import servers

COLUMNS = "k UInt32, s String, n Nullable(Int64), x Float64, t DateTime, a Array(UInt8)"
SELECT = (
    "SELECT toUInt32(number) AS k, concat('ü \"', toString(k), '\",') AS s, nullIf(toInt64(k) - 2, 0) AS n, "
    "k / 10 AS x, toDateTime(1700000000 + k) AS t, [toUInt8(k), 255] AS a FROM numbers(6)"
)
TEXT, PAIR = "s String", "k UInt32, s String DEFAULT 'none'"
TEMPLATE = {"format_template_row": "row", "format_template_rows_between_delimiter": "|"}
SPACED = {"format_custom_field_delimiter": ";", "format_custom_escaping_rule": "CSV"}
DEFAULTS = b"\0\1\0\0\0\0\1a" + b"\0\2\0\0\0\1"


@dataclasses.dataclass(frozen=True)
class Sample:
    columns: str = COLUMNS
    body: bytes = b""  # or else the answer to select, in the format like
    select: str = SELECT
    like: str = ""
    settings: dict = dataclasses.field(default_factory=dict)


def capture() -> bytes:
    """A PCAP file with two empty Ethernet frames."""
    head = struct.pack("<IHH4I", 0xA1B2C3D4, 2, 4, 0, 0, 65535, 1)
    return head + b"".join(struct.pack("<4I", 1700000000 + k, 0, 60, 60) + bytes(60) for k in range(2))


def workbook() -> bytes:
    """An XLS file whose column k has three numbers: BIFF8 records, in a compound file with sectors of 512 bytes."""

    def record(kind: int, layout: str = "", *values: object) -> bytes:
        return struct.pack(f"<HH{layout}", kind, struct.calcsize(f"<{layout}"), *values)

    def entry(name: str, kind: int, child: int, start: int, size: int) -> bytes:
        text = f"{name}\0".encode("utf-16-le")
        return struct.pack("<64sHBB3i36xiQ", text, len(text), kind, 1, -1, -1, child, start, size)

    book = record(0x809, "HH12x", 0x600, 5) + record(0x85, "IHBB1s", 37, 0, 1, 0, b"s") + record(0xA)
    sheet = record(0x809, "HH12x", 0x600, 16) + record(0x204, "4HB1s", 0, 0, 0, 1, 0, b"k")
    sheet += b"".join(record(0x203, "3Hd", row, 0, 0, row * 7) for row in (1, 2, 3)) + record(0xA)
    head = bytes.fromhex("d0cf11e0a1b11ae1") + struct.pack("<16x5H10x", 0x3E, 3, 0xFFFE, 9, 6)
    head += struct.pack("<9i", 1, 1, 0, 4096, -2, 0, -2, 0, 0)
    chains = struct.pack("<10i", -3, -2, *range(3, 10), -2)
    folder = entry("Root Entry", 5, 1, -2, 0) + entry("Workbook", 2, -1, 2, 4096)
    tables = head.ljust(512, b"\xff") + chains.ljust(512, b"\xff") + folder.ljust(512, b"\0")
    return tables + (book + sheet).ljust(4096, b"\0")


OWN = {
    "DWARF": Sample("offset UInt64, size UInt32"),
    "Form": Sample(PAIR, b"k=1&s=a%20b"),
    "Freeform": Sample("c0 UInt32, c1 String", b"1 a\n2 b\n"),
    "GeoJSON": Sample(
        "geometry Geometry",
        b'{"type": "FeatureCollection", "features": [{"type": "Feature", "properties": {},'
        b' "geometry": {"type": "Point", "coordinates": [1.5, 2]}}]}',
    ),
    "JSONAsObject": Sample("j JSON", like="JSONEachRow"),
    "JSONAsString": Sample(TEXT, like="JSONEachRow"),
    "LineAsString": Sample(TEXT, like="CSV"),
    "MySQLDump": Sample(PAIR, b"INSERT INTO `t` (`k`, `s`) VALUES (1,'a'),(2,'b');\n"),
    "Npy": Sample("k UInt32", select=f"SELECT k FROM ({SELECT})"),
    "One": Sample("dummy UInt8", b"anything"),
    "ParquetMetadata": Sample("num_rows UInt64", like="Parquet"),
    "PCAP": Sample("raw String", capture()),
    "ProtobufSingle": Sample(select=f"{SELECT} LIMIT 1"),
    "RawBLOB": Sample(TEXT, b"\0\xff\n\n"),
    "Regexp": Sample(PAIR, b"1 is a\n2 is b\n", settings={"format_regexp": r"(\d+) is (\w+)"}),
    "RowBinaryWithDefaults": Sample(PAIR, DEFAULTS),
    "RowBinaryWithNamesAndTypesAndDefaults": Sample(PAIR, b"\2\1k\1s\6UInt32\6String" + DEFAULTS),
    "Template": Sample(PAIR, b'1;"a"|2;"b"'),
    "TemplateIgnoreSpaces": Sample(PAIR, b'1 ; "a" | 2 ; "b"'),
    "XLS": Sample("k UInt32", workbook()),
}


def of_format(server, name):
    """The sample, with its body. Raises ClickHouseError if there is no way to make one."""
    sample = OWN.get(name, Sample())
    if name == "DWARF":  # any small program with debugging information
        return dataclasses.replace(sample, body=servers.LAUNCHER.read_bytes())
    if name.startswith("CustomSeparatedIgnoreSpaces"):
        sample = Sample(like=name.replace("IgnoreSpaces", ""), settings=SPACED)
    if name.startswith("Template"):  # it is read from a file
        for folder in (server.folder, server.folder / "data" / "format_schemas"):  # of a library, and of a server
            folder.mkdir(exist_ok=True)
            (folder / "row").write_text("${k:CSV};${s:JSON}")
        sample = dataclasses.replace(sample, settings=TEMPLATE)
    select = f"{sample.select} FORMAT {sample.like or name}"
    return dataclasses.replace(sample, body=sample.body or server.query(select, settings=sample.settings, raw=True))


def large(server, name):
    """A sample with a large body and a LowCardinality column."""
    body = server.query(f"SELECT *, {large_bodies.VALUES} FROM ({SELECT}) FORMAT {name}", raw=True)
    return Sample(f"{COLUMNS}, {large_bodies.COLUMNS}", body)


def formats(server):
    return server.query("SELECT name FROM system.formats WHERE is_input ORDER BY name").split()
