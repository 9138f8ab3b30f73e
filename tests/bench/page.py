# SPDX-License-Identifier: Apache-2.0
"""Writes a result into the manual: the tables of measurements.md, and all other figures into a file beside it."""

import re
import statistics

import report
from lab import ENGINES, servers
from public_tables import SHAPES

PATH = servers.ROOT / "deploy" / "docs" / "measurements.md"
MARK = re.compile(r"(<!-- bench: (\w+) -->\n).*?(<!-- bench end -->\n)", re.DOTALL)
LEGEND = """The comparisons that ../measurements.md leaves out, from the same run and with its method.
A title says whether more is better (a speed) or less (a time). The quartiles are in brackets.
"CPU time" is what all servers used on chxa's side, as a multiple of the other side.


"""
PUBLIC_WAYS = {
    "RowBinary": "a large body of RowBinary",
    "CSV": "of CSV",
    "JSON": "of JSONEachRow",
    "load": "`chxa load` of that CSV",
    "SELECT": "a large `INSERT … SELECT`, with a view",
    "pandas": "a large frame of pandas",
    "Arrow": "of Arrow",
    "Polars": "of Polars",
    "small-HTTP": "80 small INSERTs over HTTP",
    "small-replicated": "the same, replicated, with a view",
    "small-native": "80 on the native port",
    "small-SELECT": "20 small `INSERT … SELECT`s",
    "small-load": "`chxa load` of 1000 rows",
    "small-pandas": "a frame of 1000 rows",
}
NARROW = ("points", "ledger")


class Figures:
    """Gives the figures of a result as text, and remembers which cells it has not given."""

    def __init__(self, result):
        self.cells, self.machines = result["cells"], result["machines"]
        self.unused = list(self.cells)

    def _take(self, case, label):
        found = [cell for cell in self.cells if cell["case"] == case and re.fullmatch(label, cell["label"])]
        if not found:
            raise SystemExit(f"The page needs a figure that the result lacks: {case}, {label}")
        self.unused = [cell for cell in self.unused if cell not in found]
        return found

    def speed(self, case, label=".*"):
        """Ours as a multiple of the other side's speed, even if the cell compares times."""
        (cell,) = self._take(case, label)
        speed = cell["median"] if cell["more"] else 1 / cell["median"]
        return f"{speed:.2f}" if speed < 2 else f"{speed:.1f}"

    def ratio(self, case, label):
        """The cell's median as it is."""
        (cell,) = self._take(case, label)
        return f"{cell['median']:.1f}"

    def amount(self, case, label=".*"):
        """Our side's own figure, with its unit; a range if the label matches several cells."""
        cells = self._take(case, label)
        ends = sorted(round(statistics.median(cell["ours"])) for cell in cells)
        return f"{ends[0] if ends[0] == ends[-1] else f'{ends[0]} to {ends[-1]}'} {cells[0]['unit']}"


def table(heads, *rows):
    lines = ["| " + " | ".join(row) + " |" for row in [heads, *rows]]
    return "\n".join([lines[0], "|" + "---|" * len(heads), *lines[1:]])


def checkpoints(figures):
    cells = {
        "MergeTree": ("replicated", "MergeTree"),
        "ReplicatedMergeTree": ("replicated", "ReplicatedMergeTree"),
        "replicated, with a view": ("replicated", ".* summing view"),
        "replicated, with a view that has a `DEFINER`": ("replicated", ".* DEFINER"),
        "replicated, with ten views": ("fanout",),
    }
    rows = ((name, figures.speed(*cell), figures.amount(*cell)) for name, cell in cells.items())
    return table(("the table", "speed", "one checkpoint"), *rows)


def sinks(figures):
    return table(
        ("32 sinks", "measured"),
        ("all together", figures.amount("sinks")),
        ("99 of 100 commits end within", figures.amount("sinks-commit")),
        *((f"{name} uses", figures.amount("sinks-cpu", name)) for name in ("ClickHouse", "chxad", "ZooKeeper")),
    )


def bursts(figures):
    def row(subtasks, which):
        label = f"{subtasks}, {which}"
        ratios = (figures.ratio(case, label) for case in ("bursts", "bursts-cpu"))
        return str(subtasks), which, figures.amount("bursts", label), *ratios, figures.ratio("bursts-requests", label)

    rows = [row(subtasks, which) for subtasks in (16, 64, 256) for which in ("first", "later")]
    rows.insert(4, row(64, "after a pause"))
    heads = ("subtasks", "checkpoint", "takes", "time ÷ INSERTs", "processor time ÷ INSERTs", "requests for each")
    return table(heads, *rows)


def writes(figures):
    ways = ("chxa", "chxa with batch", "INSERTs with fsync", "experimental transaction", "staging table")
    shapes = ("1 × 1000", "100 × 1000", "10 × 100 000")
    rows = ((shape, *(figures.speed("rivals", f"{shape}, {way}") for way in ways)) for shape in shapes)
    return table(("writes × rows", "chxa", "with batching", *ways[2:]), *rows)


def days(figures):
    cases = {
        "[`DELETE` and INSERT](load-again.md)": "delete",
        "[overwrite](overwrite.md)": "overwrite",
    }
    kinds = ("MergeTree", "ReplicatedMergeTree")
    rows = ((name, *(figures.speed(case, f".*, {kind}") for kind in kinds)) for name, case in cases.items())
    on_shards = ("`DELETE` and INSERT on two shards", "", figures.speed("reload-shards"))
    return table(("speed", *kinds), *rows, on_shards)


def large(figures):
    speed, synced = figures.speed, "the same with `fsync_after_insert`"
    return table(
        ("work", "compared with", "speed"),
        ("`INSERT … SELECT` of 2 million rows", synced, speed("backfill")),
        ("1 GB from clickhouse-client", synced, speed("native")),
        ("writes of 100 000 rows to two shards", "synchronous INSERTs", speed("shards-large", "2 shards")),
        ("writes of 100 000 rows to four shards", "synchronous INSERTs", speed("shards-large", "4 shards")),
        ("100 MB of TSV with [two copies](copies.md)", "one copy", speed("copies", ".* TSV")),
        ("500 MB with TLS", "the same without TLS", speed("tls")),
        ("`chxa load` of 100 MiB of CSV", "the same with `--as-is`", speed("files", ".* CSVWithNames")),
    )


def reads(figures):
    return table(
        ("SELECT", "speed"),
        ("1000 rows over HTTP", figures.speed("proxied")),
        ("1 GB on the native port", figures.speed("native-select", ".* uncompressed")),
        ("1 GB on the native port, with LZ4", figures.speed("native-select", ".* LZ4")),
    )


def memory(figures):
    return table(
        ("chxad's memory", "measured"),
        ("in all, during a write of 1 GB", figures.amount("body-memory")),
        ("for each of 10 000 open transactions", figures.amount("memory-open")),
        ("for each of 5000 idle connections", figures.amount("memory-connections")),
    )


def pauses(figures):
    return table(
        ("at the job's node", "until its next commit"),
        ("the table is read-only or gone", figures.amount("failover", ".*, the table is .*")),
        ("ClickHouse is killed or frozen", figures.amount("failover", ".*, ClickHouse is .*")),
        ("the whole machine is lost", figures.amount("copies-takeover")),
    )


def was_busy(machines):
    return any(one["load_average"] > one["cores"] for one in machines)


def hardware_of(machines, may_be_busy=False):
    hardware = {f"{one['cores']} cores ({one['model']}) and {one['memory_gb']} GB" for one in machines}
    if len(hardware) != 1:
        raise SystemExit(f"The page is of one machine, but the result has {hardware}")
    if was_busy(machines) and not may_be_busy:
        raise SystemExit("The machine was busy with other things, so these times prove nothing")
    return hardware.pop()


def public_speeds(result):
    """Returns {(version, way): {table: speed}}."""
    speeds = {}
    for cell in result["cells"]:
        if cell["case"] == "public":
            name, way = cell["label"].split(", ")
            speeds.setdefault((ENGINES[cell["engine"]], way), {})[name] = cell["median"]
    return speeds


def median_and_worst(speeds):
    worst = min(speeds, key=speeds.get)
    return f"{statistics.median(speeds.values()):.2f}", f"{speeds[worst]:.2f} ({worst})"


def public_summary(result):
    rows = [(*place, str(len(speeds)), *median_and_worst(speeds)) for place, speeds in public_speeds(result).items()]
    return ("ClickHouse", "way", "tables", "median", "worst"), rows


def public(result):
    """The page's section, for a run of all ways on 25.8 and on the newest ClickHouse."""
    speeds, machines = public_speeds(result), result["machines"]
    groups = ([name for name, shape in SHAPES.items() if shape.count("LowCardinality")], NARROW)

    def row(way):
        usual, newest = speeds[ENGINES["25"], way], speeds[ENGINES["26"], way]
        medians = (statistics.median(usual[name] for name in group if name in usual) for group in groups)
        return *median_and_worst(usual), *(f"{median:.2f}" for median in medians), *median_and_worst(newest)

    heads = ("job", "median", "worst", "`LowCardinality`", "narrow", f"{ENGINES['26']}: median", "worst")
    peak = max(cell["median"] for cell in result["cells"] if cell["case"] == "public-memory")
    caveat = "\nThe machine was busy with other work, so these figures are rough." if was_busy(machines) else ""
    return (
        f"{table(heads, *((text, *row(way)) for way, text in PUBLIC_WAYS.items()))}\n\n"
        f"Measured on {hardware_of(machines, may_be_busy=True)}. chxad needed at most {peak:.0f} MB.{caveat}"
    )


def public_details(result):
    """Each table, and each of its speeds."""
    speeds = public_speeds(result)
    shapes = [
        (name, shape.resembles, str(len(shape.columns)), str(shape.count("LowCardinality")), shape.profile)
        for name, shape in SHAPES.items()
    ]
    parts = [report.plain_table(("table", "resembles", "columns", "with LowCardinality", "profile"), shapes)]
    for version in sorted({version for version, _ in speeds}):
        rows = [
            (way, *(f"{speeds[version, way][name]:.2f}" if name in speeds[version, way] else "–" for name in SHAPES))
            for way in PUBLIC_WAYS
        ]
        parts.append(report.plain_table((f"speed on {version}", *SHAPES), rows))
    return "\n\n".join(parts) + "\n"


def machine(figures):
    engines = {ENGINES[cell["engine"]] for cell in figures.cells}
    if len(engines) != 1:
        raise SystemExit(f"The page is of one ClickHouse, but the result has {engines}")
    text = f"Unless a table says otherwise, it is from ClickHouse {engines.pop()}, on {hardware_of(figures.machines)}."
    if any(one.get("lacks_journal") for one in figures.machines):
        text += "\nIts disk has ext4 without a journal, which creates files slowly."
    return text


SECTIONS = {
    one.__name__: one
    for one in (checkpoints, sinks, bursts, writes, days, large, reads, memory, pauses, machine)
}


def other_tables(cells, titles):
    """A plain table for each title, without the targets."""
    shown = [report.HEADS.index(head) for head in ("load", "store", "measured", "CPU time")]
    tables = {}
    for row in report.rows_of(cells, titles):
        tables.setdefault(row[0], []).append([row[column] for column in shown])
    heads = [report.HEADS[column] for column in shown]
    return "\n".join(f"{title}\n\n{report.plain_table(heads, rows)}\n\n" for title, rows in tables.items()).rstrip()


def write(path, result, titles):
    """Replaces the text between the page's marks, and the files in the folder measured/ beside it."""
    folder = path.parent / "measured"
    folder.mkdir(exist_ok=True)
    if all(cell["case"].startswith("public") for cell in result["cells"]):  # it has two versions, so it runs alone
        before, rest = path.read_text().split("<!-- public -->\n")
        path.write_text(f"{before}<!-- public -->\n{public(result)}\n{rest[rest.index('<!-- public end -->') :]}")
        report.write_json(folder / "public.json", result)
        folder.joinpath("public.txt").write_text(public_details(result))
        return
    figures = Figures(result)
    path.write_text(MARK.sub(lambda mark: f"{mark[1]}{SECTIONS[mark[2]](figures)}\n{mark[3]}", path.read_text()))
    report.write_json(folder / "result.json", result)
    folder.joinpath("other.txt").write_text(LEGEND + other_tables(figures.unused, titles) + "\n")
