# SPDX-License-Identifier: Apache-2.0
"""The ways that rows take: tables, the INSERTs into them, and the SELECTs that show what arrived.

In a statement, @ stands before a table's name, and # before the names that a Distributed engine takes.
"""
import dataclasses

import large_bodies
import state_samples

PLAIN = "MergeTree ORDER BY k"
REPLICATED = "ReplicatedMergeTree('/sweep/@t', '{replica}')"


@dataclasses.dataclass
class Route:
    name: str
    tables: dict  # each name with its CREATE behind the name, or a view's
    writes: list  # pairs of a statement and a body
    reads: dict  # each table that gets rows, with what to select from it
    n_servers: int = 1
    n_nodes: int = 1
    settings: dict = dataclasses.field(default_factory=dict)  # of the INSERTs
    filling: str = ""  # a statement for the tables that are only read
    batch: bool = False
    converts: bool = False  # the column b of @t gets another type after the prepare
    is_used_once: bool = False  # its tables are made anew, and not truncated


def plain(columns, writes, shown="*", engine=PLAIN, name="plain", **more):
    return Route(name, {"t": f"({columns}) ENGINE = {engine}"}, writes, {"t": shown}, **more)


def replicas(columns, writes, shown, clauses, count=2):
    return plain(columns, writes, shown, f"{REPLICATED} {clauses}", "replicas", n_servers=count)


def convert(columns, writes, shown="*", engine=PLAIN):
    columns += ", b Int32 MATERIALIZED 7"
    return plain(columns, writes, f"b, {shown}", engine, "convert", converts=True, is_used_once=True)


def view(columns, writes, shown="*", engine=PLAIN):
    tables = {
        "t": f"({columns}) ENGINE = {engine}",
        "target": f"({columns}) ENGINE = {engine}",
        "v": "TO @target AS SELECT * FROM @t",
    }
    return Route("view", tables, writes, {"t": shown, "target": shown})


def sharded(columns, key="k", name="t", engine=PLAIN, only_local=""):
    return {
        "local": f"({columns}{only_local}) ENGINE = {engine}",
        name: f"({columns}) ENGINE = Distributed('all', #local, {key})",
    }


def shards(columns, writes, shown="*", key="k", engine=PLAIN, only_local="", **more):
    return Route("shards", sharded(columns, key, "t", engine, only_local), writes, {"local": shown}, 2, 2, **more)


def states_to_shards(columns, states, shown):
    """A view makes the states, and its target is Distributed."""
    tables = sharded(columns, name="d") | {
        "t": f"({state_samples.COLUMNS}) ENGINE = Null",
        "v": f"TO @d AS SELECT k, {states} FROM @t GROUP BY k",
    }
    writes = [("INSERT INTO @t FORMAT TSV", state_samples.ROWS)]
    return Route("view to shards", tables, writes, {"local": shown}, 2, 2)


# ---- for settings: rows that many of them could change ----

COLUMNS = (
    "k UInt32, t DateTime, s String, n Nullable(Int32), x Float64, a Array(UInt8), e Enum8('a' = 1, 'b' = 2), "
    "l LowCardinality(String), o Bool, d String DEFAULT toString(t, 'UTC'), m UInt32 MATERIALIZED toHour(t)"
)
NAMES = "(k, t, s, n, x, a, e, l, o)"
# Some settings together make a direct INSERT store a number that the enumeration lacks, and so cannot show.
AS_NUMBER = "REPLACE (toInt8(e) AS e)"
SHOWN = f"* {AS_NUMBER}, m"
RICH = f"{COLUMNS}, j JSON, y Dynamic, p Map(String, Decimal(9, 2))"
RICH_NAMES = NAMES.replace(")", ", j, y, p)")
RICH_SHOWN = f"{SHOWN}, JSONAllPathsWithTypes(j), dynamicType(y)"
STATE = (
    "g AggregateFunction(sumMap, Array(UInt32), Array(UInt8)) "
    "DEFAULT arrayReduce('sumMapState', [[k], [k]], [[200], [200]])"
)
# Each shard computes this, with functions that obey the settings of formats.
OF_SHARD = (
    ", z String DEFAULT concat(toJSONString((p, x / 0, toUInt64(k))), "
    """toString(JSONAllPathsWithTypes(concat('{"a": "', toString(t), '"}')::JSON)))"""
)


def lines(pattern):
    """Six rows. In every format they have a NULL, a time without a zone, and a text that ends with a blank."""
    values = [(k, f"2024-03-0{k + 1} 23:30:00", f"v{k % 3} ", k - 3, f"{k}.1", f"[{k}]", "ab"[k % 2]) for k in range(6)]
    return "".join(pattern.format(*row) for row in values).encode()


TSV = lines('{0}\t{1}\t{2}\t{3}\t{4}\t{5}\t{6}\tl\t1\t{{"a":{0},"b":"2024-01-02"}}\t{3}\t{{\'a\':{4}}}\n')
TSV = TSV.replace(b"\t-3\t0.1", b"\t\\N\t0.1")
CSV = lines('{0},{1},{2},{3},{4},"{5}",{6},l,1\n').replace(b",-3,", b",\\N,")
VALUES = lines("({0},'{1}','{2}',{3},{4},{5},'{6}','l',true)").replace(b",-3,", b",NULL,")
JSON = lines('{{"k":{0},"t":"{1}","s":"{2}","n":{3},"x":{4},"a":{5},"e":"{6}"}}\n').replace(b":-3,", b":null,")
RICH_WRITES = [(f"INSERT INTO @t {RICH_NAMES} FORMAT TSV", TSV)]


def views():
    """Blocks may differ from a direct INSERT's, so the rows of the view that adds up are added up again."""
    tables = {
        "src": f"({COLUMNS}) ENGINE = {PLAIN}",
        "lookup": f"(k UInt32, name String) ENGINE = {PLAIN}",
        "joined": f"(k UInt32, name Nullable(String), day String) ENGINE = {PLAIN}",
        "sums": f"(k UInt32, total Int64) ENGINE = {PLAIN}",
        "v1": "TO @joined AS SELECT DISTINCT k, name, toString(toDate(t)) AS day FROM @src AS a "
        "LEFT JOIN @lookup AS b USING k WHERE k NOT IN (SELECT k + 2 FROM @lookup) ORDER BY k",
        "v2": "TO @sums AS SELECT k % 2 AS k, count() AS total FROM @joined GROUP BY k",
    }
    reads = {"src": SHOWN, "joined": "*", "sums": "DISTINCT k, sum(total) OVER (PARTITION BY k)"}
    writes = [(f"INSERT INTO @src {NAMES} FORMAT Values", VALUES)]
    return Route("views", tables, writes, reads, filling="INSERT INTO @lookup VALUES (0, 'zero'), (1, 'one')")


def large(has_view):
    """Rows in three formats, each in a large body. Limits on reading need a table without a view."""
    columns = f"{COLUMNS}, pad String, u LowCardinality(Nullable(String)) DEFAULT 'none'"
    pad = b"p" * large_bodies.PAD_BYTES
    bodies = {
        "CSV": CSV.replace(b"\n", b",%s, u \n" % pad),
        "TSV": CSV.replace(b"\n", b",%s,\\N\n" % pad).replace(b",", b"\t").replace(b'"', b""),
        "JSONEachRow": JSON.replace(b"}\n", b',"pad":"%s"}\n' % pad),
    }
    writes = [(f"INSERT INTO @t {NAMES[:-1]}, pad, u) FORMAT {name}", body) for name, body in bodies.items()]
    shown = f"* EXCEPT pad {AS_NUMBER}, m, cityHash64(pad)"
    if has_view:
        return dataclasses.replace(view(columns, writes, shown), name="large with a view")
    return plain(columns, writes, f"_part_offset, {shown}", "MergeTree ORDER BY tuple()", "large")


def for_profiles():
    partitioned = "PARTITION BY k % 2 ORDER BY k"
    halves = [(f"INSERT INTO @t {NAMES} FORMAT CSV", half) for half in (CSV, CSV.replace(b"v", b"w"))]
    return [
        plain(COLUMNS, halves, SHOWN, name="batch", batch=True),
        replicas(COLUMNS, [("INSERT INTO @t FORMAT JSONEachRow", JSON)], SHOWN, partitioned, 1),
        views(),
        large(has_view=False),
        large(has_view=True),
        shards(f"{RICH}, {STATE}", RICH_WRITES, RICH_SHOWN, key="intHash32(k)", only_local=OF_SHARD),
        convert(RICH, RICH_WRITES, RICH_SHOWN),
    ]


def for_table_settings(settings):
    columns = f"{RICH}, INDEX i s TYPE bloom_filter GRANULARITY 1, PROJECTION by_s (SELECT s, count() GROUP BY s)"
    clauses = f"PARTITION BY k % 2 ORDER BY k {'SETTINGS' if settings else ''} {', '.join(settings)}"
    engine = f"MergeTree {clauses}"
    chosen = [
        view(columns, RICH_WRITES, RICH_SHOWN, engine),
        replicas(columns, RICH_WRITES, RICH_SHOWN, clauses),
        convert(columns, RICH_WRITES, RICH_SHOWN, engine),
    ]
    return [dataclasses.replace(route, is_used_once=True) for route in chosen]  # a setting may forbid a TRUNCATE
