# SPDX-License-Identifier: Apache-2.0
"""Writes a result into the manual: the tables of measurements.md, and all other figures into a file beside it."""

import re
import statistics

import report
from lab import ENGINES, servers

PATH = servers.ROOT / "deploy" / "docs" / "measurements.md"
MARK = re.compile(r"(<!-- bench: (\w+) -->\n).*?(<!-- bench end -->\n)", re.DOTALL)
LEGEND = """The comparisons that ../measurements.md leaves out, from the same run and with its method.
A title says whether more is better (a speed) or less (a time). The quartiles are in brackets.
"CPU time" is what all servers used on chxa's side, as a multiple of the other side.


"""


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


def sql(figures):
    labels = {
        "rows over HTTP": "BEGIN .*",
        "`INSERT … SELECT`": "INSERT … SELECT",
        "the native port": "the native port",
        "the native port, with a view": "the native port, with one view",
        "the native port, with batching": "the native port with chxa_batch",
    }
    return table(("through", "speed"), *((name, figures.speed("entrances", label)) for name, label in labels.items()))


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
        ("`INSERT … SELECT` of 2 million rows", synced, speed("backfill", "no views")),
        ("`INSERT … SELECT` into a table with a view", synced, speed("backfill", "1 view")),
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


def by_version(result, place):
    """A table of speeds. `place` gives a cell's table and column."""
    rows = {}
    for cell in result["cells"]:
        name, column = place(cell)
        rows.setdefault((ENGINES[cell["engine"]], name), {})[column] = f"{1 / cell['median']:.2f}"
    columns = list(next(iter(rows.values())))
    lines = ((*name, *map(row.get, columns)) for name, row in sorted(rows.items()))
    return table(("ClickHouse", "table", *columns), *lines)


def logs(result):
    speeds = by_version(result, lambda cell: ("logs" if cell["case"] == "logs" else "narrow", cell["label"]))
    return f"{speeds}\n\nMeasured on {hardware_of(result['machines'])}."


def frames(result):
    speeds, machines = by_version(result, lambda cell: cell["label"].split(", ")), result["machines"]
    caveat = " The machine was busy with other work, so these figures are rough." if was_busy(machines) else ""
    return f"{speeds}\n\nMeasured on {hardware_of(machines, may_be_busy=True)}.{caveat}"


def public_speeds(result):
    """Returns {(version, way): {table: speed}}."""
    speeds = {}
    for cell in result["cells"]:
        if cell["case"] == "public":
            name, way = cell["label"].split(", ")
            speeds.setdefault((ENGINES[cell["engine"]], way), {})[name] = cell["median"]
    return speeds


def public_summary(result):
    def row(speeds):
        worst = min(speeds, key=speeds.get)
        return str(len(speeds)), f"{statistics.median(speeds.values()):.2f}", f"{speeds[worst]:.2f} ({worst})"

    rows = [(*place, *row(speeds)) for place, speeds in public_speeds(result).items()]
    return ("ClickHouse", "way", "tables", "median", "worst"), rows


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
    for one in (checkpoints, sinks, bursts, writes, sql, days, large, reads, memory, pauses, machine)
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
    for section in logs, frames:  # each has a row for each version, so it is a run of its own
        name = section.__name__
        if all(cell["case"].startswith(name) for cell in result["cells"]):
            before, rest = path.read_text().split(f"<!-- {name} -->\n")
            after = rest[rest.index(f"<!-- {name} end -->") :]
            path.write_text(f"{before}<!-- {name} -->\n{section(result)}\n{after}")
            report.write_json(folder / f"{name}.json", result)
            return
    figures = Figures(result)
    path.write_text(MARK.sub(lambda mark: f"{mark[1]}{SECTIONS[mark[2]](figures)}\n{mark[3]}", path.read_text()))
    report.write_json(folder / "result.json", result)
    folder.joinpath("other.txt").write_text(LEGEND + other_tables(figures.unused, titles) + "\n")
