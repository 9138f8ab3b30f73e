# SPDX-License-Identifier: Apache-2.0
"""Tables and settings profiles that resemble those of public projects, and the SQL that makes up their rows.

They follow each project's kinds of columns, keys, codecs and indexes, but are not copies. Every value is a hash of the
row's number, so all runs have the same rows.
"""

import dataclasses
import itertools

# Each becomes the server's default profile, so chxad's account has it too.
PROFILES = {
    # Altinity's operator for Kubernetes
    "altinity": {
        "connect_timeout_with_failover_ms": 1000,
        "distributed_aggregation_memory_efficient": 1,
        "do_not_merge_across_partitions_select_final": 1,
        "load_balancing": "nearest_hostname",
        "log_queries": 1,
        "os_thread_priority": 2,
        "parallel_view_processing": 1,
        "prefer_localhost_replica": 0,
    },
    # Plausible's community edition, for small machines
    "plausible": {
        "input_format_parallel_parsing": 0,
        "max_block_size": 8192,
        "max_download_threads": 1,
        "max_threads": 1,
        "output_format_parallel_formatting": 0,
    },
    # PostHog's containers
    "posthog": {"load_balancing": "random", "max_memory_usage": 10_000_000_000},
    # Sentry's self-hosted edition
    "sentry": {"log_queries": 0, "log_query_threads": 0},
}


@dataclasses.dataclass(frozen=True)
class Column:
    name: str
    type: str
    value: str | None  # None: the writer leaves it out
    more: str = ""  # its default and its codec


@dataclasses.dataclass
class Shape:
    resembles: str
    profile: str
    columns: list
    keys: str
    time: str  # a view counts the rows by the day of this expression,
    kind: str  # and by this one
    indexes: tuple = ()
    engine: str = "MergeTree()"

    def __post_init__(self):
        self.columns = [Column(*column) for column in self.columns]
        self.written = [column for column in self.columns if column.value]

    @property
    def definition(self):
        columns = (f"`{column.name}` {column.type} {column.more}" for column in self.columns)
        return ", ".join([*columns, *(f"INDEX i{number} {index}" for number, index in enumerate(self.indexes))])

    @property
    def names(self):
        return ", ".join(f"`{column.name}`" for column in self.written)

    def count(self, word):
        """Returns how many columns have that word in their type."""
        return sum(word in column.type for column in self.columns)

    def rows(self, count):
        values = ", ".join(f"CAST({column.value} AS {column.type}) AS `{column.name}`" for column in self.written)
        return f"SELECT number, {values} FROM numbers({count})"


# ---- values ----

_salts = itertools.count()


def draw(of="number"):
    return f"cityHash64({of}, {next(_salts)})"


def below(count, of="number"):
    return f"({draw(of)} % {count})"


def skewed(count, of="number"):
    """A number below `count`. Small ones are far more frequent, as a few pages get most visits."""
    return f"toUInt32(pow({count + 1}, {below(10_000, of)} / 10000) - 1)"


def word(number):
    letters = f"translate(hex(intHash32({number})), '0123456789ABCDEF', 'etaoinshrdlucmfw')"
    return f"substring({letters}, 1, 4 + {number} % 5)"


def name(count, prefix="", of="number"):
    return f"concat('{prefix}', {word(skewed(count, of))})"


def prose(words):
    """So many words on average."""
    each = word(skewed(20_000, "number, place"))
    return f"arrayStringConcat(arrayMap(place -> {each}, range(1 + {below(2 * words)})), ' ')"


def one_of(*values):
    return f"{list(values)}[1 + {skewed(len(values))}]"


def sometimes(percent, value, otherwise="''"):
    return f"if({below(100)} < {percent}, {value}, {otherwise})"


def hex_id(length, of="number"):
    return f"lower(substring(hex(sipHash128({draw(of)})), 1, {length}))"


def uuid(of="number"):
    return f"reinterpretAsUUID(sipHash128({draw(of)}))"


def moment(rows_a_second):
    return f"addMicroseconds(toDateTime64('2026-03-02 00:00:00', 6), number * {1_000_000 // rows_a_second})"


def pairs(counts):
    """A map with these keys, each with so many different values."""
    return "map(" + ", ".join(f"'{key}', {name(count)}" for key, count in counts.items()) + ")"


def url(pages):
    return f"concat('https://', {name(300)}, '.example/', {name(pages)}, '/', {name(pages)}, '?id=', {below(99_999)})"


def several(prefix, count, type_, value):
    """Columns that differ only in their values. `value` is a function."""
    return [(f"{prefix}{number}", type_, value()) for number in range(1, count + 1)]


LOW = "LowCardinality(String)"
LABELS = f"Map({LOW}, String)"
ZSTD = "CODEC(ZSTD(1))"
DELTA = "CODEC(Delta, ZSTD(1))"
BLOOM = "TYPE bloom_filter(0.01) GRANULARITY 1"
RESOURCE = {"host.name": 200, "k8s.namespace.name": 12, "k8s.pod.name": 900, "service.version": 30}

# ---- tables ----

HITS = Shape(
    "ClickBench's hits",
    "sentry",
    [
        ("site", "Int32", skewed(6000)),
        ("day", "Date", moment(50)),
        ("at", "DateTime", moment(50)),
        ("visitor", "Int64", draw(skewed(100_000))),
        ("title", "String", prose(7)),
        *several("url", 2, "String", lambda: url(5000)),
        *several("hash", 5, "Int64", draw),
        *several("time", 2, "DateTime", lambda: f"{moment(50)} + {below(7200)}"),
        *several("number", 18, "Int32", lambda: skewed(5000)),
        *several("code", 24, "Int16", lambda: skewed(40)),
        *several("flag", 24, "Int16", lambda: sometimes(5, 1, 0)),
        *several("label", 6, "String", lambda: name(20)),
        *several("campaign", 19, "String", lambda: sometimes(4, name(500))),
    ],
    "ORDER BY (site, day, visitor, at, hash1)",
    "at",
    "code1",
)

LOGS = Shape(
    "OpenTelemetry's logs",
    "altinity",
    [
        ("at", "DateTime64(9)", moment(2000), DELTA),
        ("second", "DateTime", None, "DEFAULT toDateTime(at)"),
        ("trace", "String", sometimes(60, hex_id(32, "intDiv(number, 5)")), ZSTD),
        ("span", "String", sometimes(60, hex_id(16)), ZSTD),
        ("flags", "UInt8", below(2)),
        ("severity", LOW, one_of("INFO", "DEBUG", "WARN", "ERROR"), ZSTD),
        ("severity_number", "UInt8", one_of(9, 5, 13, 17)),
        ("service", LOW, name(40), ZSTD),
        ("body", "String", prose(12), ZSTD),
        ("resource_schema", LOW, "'https://schemas.example/1.26.0'", ZSTD),
        ("resource", LABELS, pairs(RESOURCE), ZSTD),
        ("scope_schema", LOW, "''", ZSTD),
        ("scope_name", "String", name(25, "io.library."), ZSTD),
        ("scope_version", LOW, one_of("1.4.0", "2.0.1", ""), ZSTD),
        ("scope", LABELS, "map()", ZSTD),
        ("attributes", LABELS, pairs({"code.function": 400, "thread.name": 30, "user.id": 50_000}), ZSTD),
    ],
    "PARTITION BY toDate(second) ORDER BY (service, second, at) TTL second + INTERVAL 50 YEAR",
    "at",
    "service",
    (
        f"trace {BLOOM}",
        "body TYPE tokenbf_v1(32768, 3, 0) GRANULARITY 8",
        *(f"map{part}({name}) {BLOOM}" for name in ("resource", "scope", "attributes") for part in ("Keys", "Values")),
    ),
)

TRACES = Shape(
    "OpenTelemetry's traces",
    "altinity",
    [
        ("at", "DateTime64(9)", moment(2000), DELTA),
        ("trace", "String", hex_id(32, "intDiv(number, 8)"), ZSTD),
        ("span", "String", hex_id(16), ZSTD),
        ("parent", "String", sometimes(88, hex_id(16, "intDiv(number, 3)")), ZSTD),
        ("state", "String", "''", ZSTD),
        ("operation", LOW, name(300, "GET /"), ZSTD),
        ("kind", LOW, one_of("Client", "Server", "Internal", "Producer"), ZSTD),
        ("service", LOW, name(40), ZSTD),
        ("resource", LABELS, pairs(RESOURCE), ZSTD),
        ("scope_name", "String", name(25, "io.library."), ZSTD),
        ("scope_version", "String", one_of("1.4.0", "2.0.1"), ZSTD),
        ("attributes", LABELS, pairs({"http.method": 4, "http.route": 300, "net.peer": 200, "url.path": 9000}), ZSTD),
        ("duration", "UInt64", skewed(2_000_000_000), ZSTD),
        ("status", LOW, one_of("Unset", "Ok", "Error"), ZSTD),
        ("status_text", "String", sometimes(3, prose(6)), ZSTD),
        # Two Nested columns, as ClickHouse flattens them.
        ("events.at", "Array(DateTime64(9))", f"arrayWithConstant(number % 5 = 0, {moment(2000)})", ZSTD),
        ("events.name", f"Array({LOW})", f"arrayWithConstant(number % 5 = 0, {name(12)})", ZSTD),
        ("events.attributes", f"Array({LABELS})", f"arrayWithConstant(number % 5 = 0, {pairs({'type': 30})})", ZSTD),
        ("links.trace", "Array(String)", f"arrayWithConstant(number % 50 = 0, {hex_id(32)})", ZSTD),
        ("links.span", "Array(String)", f"arrayWithConstant(number % 50 = 0, {hex_id(16)})", ZSTD),
    ],
    "PARTITION BY toDate(at) ORDER BY (service, operation, toDateTime(at))",
    "at",
    "service",
    (
        f"trace {BLOOM}",
        "duration TYPE minmax GRANULARITY 1",
        *(f"map{part}({name}) {BLOOM}" for name in ("resource", "attributes") for part in ("Keys", "Values")),
    ),
)

LINEITEM = Shape(
    "TPC-H's lineitem",
    "posthog",
    [
        ("order_id", "Int32", "intDiv(number, 4)"),
        ("part", "Int32", below(200_000)),
        ("supplier", "Int32", below(10_000)),
        ("line", "Int32", "1 + number % 4"),
        ("quantity", "Decimal(15, 2)", f"1 + {below(50)}"),
        ("price", "Decimal(15, 2)", f"{below(10_000_000)} / 100"),
        *several("rate", 2, "Decimal(15, 2)", lambda: f"{below(10)} / 100"),
        ("returned", "String", one_of("N", "R", "A")),
        ("status", "String", one_of("O", "F")),
        *several("day", 3, "Date", lambda: f"8036 + {below(2500)}"),
        ("instruction", "String", name(4, "deliver ")),
        ("carrier", "String", name(7)),
        ("comment", "String", prose(4)),
    ],
    "ORDER BY (order_id, line)",
    "toStartOfMonth(day1)",
    "returned",
)

TAXI = Shape(
    "New York's taxi trips",
    "sentry",
    [
        ("trip", "UInt32", "1200000000 + number"),
        ("start", "DateTime", moment(5)),
        ("end", "DateTime", f"{moment(5)} + {skewed(4000)}"),
        *several("degrees", 4, "Nullable(Float64)", lambda: sometimes(98, f"40 + {below(10**6)} / 1e6", "NULL")),
        ("passengers", "UInt8", f"1 + {skewed(6)}"),
        ("miles", "Float32", f"{skewed(3000)} / 100"),
        *several("dollars", 5, "Float32", lambda: f"{skewed(200)} / 2"),
        ("payment", "Enum8('card' = 1, 'cash' = 2, 'free' = 3, 'disputed' = 4)", f"1 + {skewed(4)}"),
        *several("district", 2, LOW, lambda: name(190, "Upper East ")),
    ],
    "ORDER BY (start, end)",
    "start",
    "payment",
)

PAGEVIEWS = Shape(
    "Plausible's events",
    "plausible",
    [
        ("event", "String", one_of("pageview", "engagement", "signup", "download")),
        ("site", "String", name(500, "www.")),
        ("visitor", "UInt64", draw("intDiv(number, 3)")),
        ("session", "UInt64", draw("intDiv(number, 3)")),
        ("host", "String", name(500, "www.")),
        ("path", "String", name(20_000, "/blog/")),
        *several("referrer", 2, "String", lambda: sometimes(40, name(800))),
        ("country", "LowCardinality(FixedString(2))", f"upper(left({name(120)}, 2))"),
        *several("device", 3, LOW, lambda: name(12)),
        ("at", "DateTime", moment(100)),
        *several("campaign", 6, "String", lambda: sometimes(6, name(200))),
        ("meta.key", "Array(String)", f"arrayWithConstant(number % 4 = 0, {name(10)})"),
        ("meta.value", "Array(String)", f"arrayWithConstant(number % 4 = 0, {name(500)})"),
        *several("version", 2, LOW, lambda: f"concat({skewed(130)}, '.0')"),
        *several("region", 2, LOW, lambda: sometimes(70, name(1500))),
        ("city", "UInt32", skewed(3_000_000)),
    ],
    "PARTITION BY toYYYYMM(at) ORDER BY (site, toDate(at), visitor) SAMPLE BY visitor",
    "at",
    "device1",
)

PROPERTIES = {"$browser": 12, "$os": 8, "$pathname": 5000, "$session_id": 90_000, "$group_0": 900}
CLICKS = Shape(
    "PostHog's events",
    "posthog",
    [
        ("id", "UUID", uuid()),
        ("event", "String", name(60, "$")),
        (
            "properties",
            "String",
            f"toJSONString(mapConcat({pairs(PROPERTIES)}, map('$current_url', {url(5000)}, 'text', {prose(30)})))",
            "CODEC(ZSTD(3))",
        ),
        ("at", "DateTime64(6, 'UTC')", moment(500)),
        ("team", "Int64", skewed(300)),
        ("visitor", "String", hex_id(32, skewed(50_000))),
        ("elements", "String", sometimes(30, prose(20))),
        ("person", "UUID", uuid(skewed(50_000))),
        ("person_properties", "String", f"toJSONString({pairs({'email': 50_000, 'plan': 4})})", "CODEC(ZSTD(3))"),
        ("mode", "Enum8('full' = 0, 'anonymous' = 1)", skewed(2)),
        ("session", "String", None, "MATERIALIZED JSONExtractString(properties, '$session_id')"),
        ("company", "String", None, "MATERIALIZED JSONExtractString(properties, '$group_0')"),
        ("received", "DateTime", moment(500)),
        ("offset", "UInt64", "number"),
    ],
    "PARTITION BY toYYYYMM(at) ORDER BY (team, toDate(at), event, cityHash64(visitor), cityHash64(id))",
    "at",
    "event",
    ("session TYPE minmax GRANULARITY 1",),
    "ReplacingMergeTree(received)",
)

FRAMES = "range(3 + number % 12)"
ERRORS = Shape(
    "Sentry's errors, in Snuba",
    "sentry",
    [
        ("project", "UInt64", skewed(200)),
        ("at", "DateTime", moment(100)),
        ("id", "UUID", uuid(), "CODEC(NONE)"),
        ("platform", LOW, one_of("javascript", "python", "java", "cocoa", "go")),
        *several("release", 5, "LowCardinality(Nullable(String))", lambda: sometimes(80, name(60), "NULL")),
        ("address", "Nullable(IPv4)", sometimes(70, f"toIPv4(toUInt32({draw()}))", "NULL")),
        ("user", "String", sometimes(70, name(50_000, "id:")), "DEFAULT ''"),
        ("user_hash", "UInt64", None, "MATERIALIZED cityHash64(user)"),
        *several("request", 4, "Nullable(String)", lambda: sometimes(50, name(9000), "NULL")),
        ("tags.key", "Array(String)", "['browser', 'handled', 'level', 'os', 'server', 'url']"),
        ("tags.value", "Array(String)", f"arrayMap(place -> {name(200, of='number, place')}, range(6))"),
        ("hashes", "Array(UInt64)", None, "MATERIALIZED arrayMap((k, v) -> cityHash64(k, v), tags.key, tags.value)"),
        ("trace", "Nullable(UUID)", sometimes(60, uuid(), "NULL")),
        ("message", "String", prose(10)),
        ("level", LOW, one_of("error", "warning", "fatal")),
        ("issue", "UInt64", skewed(20_000)),
        *(
            (f"frames.{part}", "Array(Nullable(String))", f"arrayMap(i -> {name(3000, of='number, i')}, {FRAMES})")
            for part in ("file", "function", "module")
        ),
        ("frames.line", "Array(Nullable(UInt32))", f"arrayMap(i -> {skewed(2000, 'number, i')}, {FRAMES})"),
        ("kept_days", "UInt16", "90"),
        ("deleted", "UInt8", "0"),
    ],
    "PARTITION BY (kept_days, toMonday(at)) ORDER BY (project, toStartOfDay(at), issue, cityHash64(id))",
    "at",
    "level",
    (f"hashes {BLOOM}",),
    "ReplacingMergeTree(deleted)",
)

COSTS = f"Map({LOW}, Decimal(18, 12))"
PROMPTS = Shape(
    "Langfuse's observations",
    "plausible",
    [
        ("id", "String", uuid()),
        ("trace", "String", uuid("intDiv(number, 6)")),
        ("project", "String", hex_id(25, skewed(50))),
        ("type", LOW, one_of("SPAN", "GENERATION", "EVENT")),
        ("parent", "Nullable(String)", sometimes(80, f"toString({uuid()})", "NULL")),
        ("start", "DateTime64(3)", moment(50)),
        ("end", "Nullable(DateTime64(3))", f"{moment(50)} + {skewed(30)}"),
        ("step", "String", name(80)),
        ("metadata", LABELS, pairs({"feature": 20, "tenant": 900})),
        ("level", LOW, one_of("DEFAULT", "DEBUG", "ERROR")),
        ("input", "Nullable(String)", prose(120), "CODEC(ZSTD(3))"),
        ("output", "Nullable(String)", prose(50), "CODEC(ZSTD(3))"),
        *several("model", 6, "Nullable(String)", lambda: sometimes(40, name(15), "NULL")),
        *several("tokens", 2, f"Map({LOW}, UInt64)", lambda: f"map('input', {skewed(9000)}, 'output', {skewed(900)})"),
        *several("costs", 2, COSTS, lambda: f"map('input', {skewed(9000)} / 1e6, 'output', {skewed(9000)} / 1e6)"),
        ("cost", "Nullable(Decimal(18, 12))", sometimes(40, f"{skewed(9000)} / 1e6", "NULL")),
        ("created", "DateTime64(3)", moment(50), "DEFAULT now()"),
        ("version", "DateTime64(3)", moment(50)),
        ("deleted", "UInt8", "0"),
    ],
    "PARTITION BY toYYYYMM(start) ORDER BY (project, type, toDate(start), id)",
    "start",
    "type",
    tuple(f"{name} {BLOOM}" for name in ("id", "trace", "project")),
    "ReplacingMergeTree(version, deleted)",
)

GITHUB = Shape(
    "GitHub's events",
    "altinity",
    [
        ("type", "Enum8('push' = 1, 'create' = 2, 'pull' = 3, 'star' = 4, 'comment' = 5)", f"1 + {skewed(5)}"),
        ("actor", LOW, name(200_000)),
        ("repository", LOW, name(300_000, "team/")),
        ("at", "DateTime", moment(40)),
        *several("time", 4, "DateTime", lambda: sometimes(15, f"toDateTime({moment(40)})", "toDateTime(0)")),
        *several("state", 4, "Enum8('none' = 0, 'open' = 1, 'closed' = 2)", lambda: skewed(3)),
        ("title", "String", sometimes(20, prose(6))),
        ("body", "String", sometimes(20, prose(50))),
        *several("labels", 3, f"Array({LOW})", lambda: f"arrayWithConstant({below(12)} = 0, {name(2000)})"),
        *several("login", 4, LOW, lambda: sometimes(15, name(50_000))),
        *several("branch", 3, LOW, lambda: sometimes(40, name(5000, "refs/heads/"))),
        *several("commit", 6, "String", lambda: sometimes(10, hex_id(32))),
        *several("count", 14, "UInt32", lambda: sometimes(15, skewed(5000), 0)),
        *several("flag", 5, "UInt8", lambda: sometimes(5, 1, 0)),
    ],
    "ORDER BY (type, repository, at)",
    "at",
    "type",
)

AUDIT = Shape(
    "Twenty's events",
    "posthog",
    [
        ("event", LOW, name(40, "record.")),
        ("at", "DateTime64(3)", moment(100)),
        ("user", "String", uuid(skewed(5000)), "DEFAULT ''"),
        ("workspace", "String", uuid(skewed(300)), "DEFAULT ''"),
        ("properties", "JSON", f"toJSONString({pairs({'object': 30, 'field': 200, 'locale': 12, 'page': 5000})})"),
    ],
    "ORDER BY (event, workspace, at)",
    "at",
    "event",
)

SAMPLES = Shape(
    "SigNoz's samples",
    "altinity",
    [
        ("environment", LOW, one_of("production", "staging"), "DEFAULT 'default'"),
        ("temporality", LOW, one_of("Cumulative", "Unspecified", "Delta"), "DEFAULT 'Unspecified'"),
        ("metric", LOW, name(400, "http_server_", "number % 20000")),
        ("series", "UInt64", draw("number % 20000"), DELTA),
        ("time_ms", "Int64", "1772409600000 + intDiv(number, 20000) * 30000", "CODEC(DoubleDelta, ZSTD(1))"),
        ("value", "Float64", f"{skewed(100_000)} / 8", "CODEC(Gorilla, ZSTD(1))"),
    ],
    "PARTITION BY toDate(time_ms / 1000) ORDER BY (environment, temporality, metric, series, time_ms)",
    "time_ms / 1000",
    "metric",
)

POINTS = Shape(
    "Graphite's points",
    "plausible",
    [
        ("path", "String", f"concat({name(200, 'servers.', 'number % 20000')}, '.cpu.', {word('number % 20000')})"),
        ("value", "Float64", f"{skewed(100_000)} / 8"),
        ("time", "UInt32", "1772409600 + intDiv(number, 20000) * 60"),
        ("day", "Date", "'2026-03-02'"),
        ("version", "UInt32", "1772409600 + intDiv(number, 300)"),
    ],
    "PARTITION BY toYYYYMM(day) ORDER BY (path, time)",
    "day",
    "left(path, 10)",
)

LEDGER = Shape(
    "a ledger",
    "posthog",
    [
        ("entry", "UInt64", "number"),
        ("account", "UInt32", skewed(100_000)),
        ("at", "DateTime", moment(200)),
        ("amount", "Decimal(18, 2)", f"({skewed(1_000_000)} - 500) / 100"),
        ("stored", "DateTime", None, "DEFAULT now()"),
    ],
    "PARTITION BY toYYYYMM(at) ORDER BY (account, entry)",
    "at",
    "account % 10",
)

SHAPES = {
    "logs": LOGS,
    "traces": TRACES,
    "github": GITHUB,
    "pageviews": PAGEVIEWS,
    "errors": ERRORS,
    "prompts": PROMPTS,
    "taxi": TAXI,
    "audit": AUDIT,
    "samples": SAMPLES,
    "hits": HITS,
    "lineitem": LINEITEM,
    "clicks": CLICKS,
    "points": POINTS,
    "ledger": LEDGER,
}
