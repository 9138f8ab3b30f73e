# SPDX-License-Identifier: Apache-2.0
"""What a transaction over several shards costs, beside synchronous INSERTs into the same Distributed table."""
import os
import pathlib
import sys

from lab import COLUMNS, ENGINES, MANY_PARTS, NO_MERGES, LoadFailed, load, with_settings
from parts import BODY_COLUMNS, MB
from rounds import Cell

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "e2e" / "fixtures"))
from shards import ClickHouses, Shards

COUNTED = 20  # transactions whose requests are counted
CLIENT_REQUESTS = 4  # of each: begin, write, prepare, commit
REQUESTS = r'http_requests_total\{route="/v1/'
CHANGES = r'store_operations_total\{kind="(?:create|cas|remove)"'


def start_shards(lab, engine, n_shards, zookeeper=None, **own):
    name = f"shards{next(lab.names)}"
    home = lab.folder / name
    store = lab.store("zookeeper", name)
    clickhouses = ClickHouses(home, zookeeper, ENGINES[engine], n_shards, **own)
    lab.running.update({f"{name} {server.replica}": server for server in clickhouses.start().servers})
    shards = Shards(clickhouses, home, store, "bench").start_nodes(log_level="warn", session_timeout_ms=10000)
    lab.running.update({f"{name} {node.node}": node for node in shards.nodes})
    return shards


class Cluster:
    """So many shards of one server each. Both sides talk to the first server."""

    def __init__(self, lab, engine, n_shards):
        self.shards = start_shards(lab, engine, n_shards)
        self.shards.make("rows", COLUMNS, f"ORDER BY key SETTINGS {MANY_PARTS}", "intHash64(key)")
        self.shards.make("body", BODY_COLUMNS, f"ORDER BY tuple() SETTINGS {MANY_PARTS}, {NO_MERGES}", "rand()")
        self.node_url = self.shards.nodes[0].url
        self.direct_url = with_settings(self.shards.servers[0].url, {"insert_distributed_sync": 1})
        for kind in ("direct", "write", "batched"):  # whatever is made at a first use is made now
            self.seconds(kind, batches=2, rows=1000)

    def _load(self, kind, table, text, expected, **size):
        self.shards.query_all(f"TRUNCATE TABLE bench.{table}_local")
        os.sync()  # what the other side left unwritten is not this one's to wait for
        url = self.direct_url if kind == "direct" else self.node_url
        times = load(kind, url, f"INSERT INTO bench.{table} FORMAT {text}", **size)
        counts = self.shards.counts(f"{table}_local")
        if sum(counts) != expected or not all(counts):
            raise LoadFailed(f"the shards of {table} hold {counts} rows, of {expected}")
        return times["seconds"]

    def seconds(self, kind, batches, rows, transactions=1):
        """With begin, prepare and commit."""
        size = {"transactions": transactions, "batches": batches, "rows": rows}
        return self._load(kind, "rows", "TabSeparated", transactions * batches * rows, **size)

    def peak_mib(self, bytes_):
        self._load("txn-body", "body", "RowBinary", bytes_ // 128, bytes=bytes_ // 128 * 128)
        return max(node.memory_peak_bytes() for node in self.shards.nodes) / (1 << 20)

    def per_transaction(self, metric):
        """How much all nodes count for a transaction with one write."""

        def total():
            return sum(sum(client.metrics(metric)) for client in self.shards.clients)

        before = total()
        self.seconds("write", batches=1, rows=1000, transactions=COUNTED)
        return (total() - before) / COUNTED - (CLIENT_REQUESTS if metric == REQUESTS else 0)


def speed_cells(cluster, n_shards, cell, size):
    large = {"batches": size.pick(smoke=1, short=20, full=50), "rows": 100_000}
    small = {"batches": size.pick(smoke=5, short=300, full=1000), "rows": 1000}
    rows = small["batches"] * small["rows"]
    yield cell("shards-large", n_shards, lambda: cluster.seconds("write", **large),
               lambda: cluster.seconds("direct", **large), unit="s", reach=1.5, more=False)  # fmt: skip
    yield cell("shards-batched", n_shards, lambda: rows / cluster.seconds("batched", **small),
               lambda: rows / cluster.seconds("direct", **small), reach=2.0)  # fmt: skip


def count_cells(clusters, case, metric, unit, cell):
    """Each further shard adds the same, so two sizes give the figure for any other."""
    found = {}

    def measure(n_shards):
        found[n_shards] = clusters[n_shards].per_transaction(metric)
        return found[n_shards]

    for n_shards in clusters:
        yield cell(case, n_shards, lambda n=n_shards: measure(n), unit=unit, more=False)
    yield cell(case, 100, lambda: found[4] + (100 - 4) * (found[4] - found[2]) / 2, unit=unit, more=False,
               label="100 shards, calculated")  # fmt: skip


def shards(lab, engine, store, size):
    """Writes into a Distributed table of 2 and 4 shards, against synchronous INSERTs; memory and requests."""

    def cell(case, n_shards, ours, theirs=None, label=None, **more):
        return Cell(case, engine, store, label or f"{n_shards} shards", n_shards, ours, theirs, **more)

    clusters = {n_shards: Cluster(lab, engine, n_shards) for n_shards in (2, 4)}
    for n_shards, cluster in clusters.items():
        yield from speed_cells(cluster, n_shards, cell, size)
    bytes_ = size.pick(smoke=4 * MB, short=1000 * MB, full=1000 * MB)
    yield cell("shards-memory", 2, lambda: clusters[2].peak_mib(bytes_), unit="MiB", reach=64, more=False,
               label=f"{bytes_ / 1000 / MB:g} GB, 2 shards")  # fmt: skip
    yield from count_cells(clusters, "shards-requests", REQUESTS, "requests", cell)
    yield from count_cells(clusters, "shards-changes", CHANGES, "changes", cell)
