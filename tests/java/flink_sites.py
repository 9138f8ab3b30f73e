# SPDX-License-Identifier: Apache-2.0
"""A table, files for it, and a Flink cluster that runs SQL jobs between them.

The cluster is one JVM, or separate processes if CHXA_FLINK_PROCESSES is set, as in the tier flink-cluster.
"""

import json
import os
import pathlib
import re
import subprocess
from collections.abc import Iterable, Iterator
from typing import Any

import pytest

import servers
from callers import user
from conftest import NEWEST, OLDEST, options, with_options
from flink_clusters import Cluster, FlinkJob, OneJvm, Processes
from rest import Client, until
from tables import Engine

RESTARTS = {
    "restart-strategy.type": "fixed-delay",
    "restart-strategy.fixed-delay.attempts": "1000",
    "restart-strategy.fixed-delay.delay": "200 ms",
}
CHECKPOINTS = {"execution.checkpointing.interval": "200 ms", **RESTARTS}
ONLY_SAVEPOINTS = {**CHECKPOINTS, "execution.checkpointing.interval": "1 h", "execution.checkpointing.min-pause": "1 h"}
BATCH = {"execution.runtime-mode": "batch", "execution.batch.adaptive.auto-parallelism.enabled": "false"}
COPY = "INSERT INTO t SELECT id, CAST(v AS INT) FROM src"
GATED = "INSERT INTO t SELECT gate(id, '{gates}'), CAST(v AS INT) FROM src"


class Site:
    """The table t, and folders with files of ids for it."""

    def __init__(self, cluster: Cluster, engine: Engine, node: servers.Chxad, folder: pathlib.Path) -> None:
        self.cluster, self.engine, self.node, self.folder = cluster, engine, node, folder
        self.client = Client(node.url)
        self.table = engine.table("t")
        self.key = ""
        self.gates = folder / "gates"
        self.gates.mkdir()

    def write(self, ids: range, source: str = "src", last: str = "1") -> pathlib.Path:
        """A file appears in the source."""
        values = {**dict.fromkeys(ids, "1"), ids[-1]: last}
        (self.folder / source).mkdir(exist_ok=True)
        (self.folder / "next").write_text("".join(json.dumps({"id": n, "v": v}) + "\n" for n, v in values.items()))
        return (self.folder / "next").rename(self.folder / source / str(ids[0]))

    def source(self, name: str, **more: str) -> str:
        (self.folder / name).mkdir(exist_ok=True)
        given = {"connector": "filesystem", "path": (self.folder / name).as_uri(), "format": "json", **more}
        return f"CREATE TABLE {name} (id BIGINT NOT NULL, v STRING NOT NULL) {with_options(given)}"

    def sink(self, **more: str) -> str:
        fields = f"id BIGINT NOT NULL, v INT NOT NULL{self.key}"
        return f"CREATE TABLE t ({fields}) {options(self.engine, self.node, 't', **more)}"

    def _submit(self, source: str, insert: str, settings: dict[str, str], sink: dict[str, str]) -> FlinkJob:
        statements = [source, self.sink(**sink), "CREATE TEMPORARY FUNCTION gate AS 'Gate'"]
        settings = {"parallelism.default": "2", "execution.checkpointing.dir": self.folder.as_uri(), **settings}
        return self.cluster.submit([*statements, insert.format(gates=self.gates)], settings)

    def load(self, insert: str, settings: dict[str, str], source: str = "src", **sink: str) -> FlinkJob:
        """A job that ends."""
        return self._submit(self.source(source), insert.replace("FROM src", f"FROM {source}"), settings, sink)

    def stream(self, settings: dict[str, str] = CHECKPOINTS, insert: str = COPY, **sink: str) -> FlinkJob:
        """A job that waits for more files."""
        return self._submit(self.source("src", **{"source.monitor-interval": "100 ms"}), insert, settings, sink)

    def close_gates(self, *ids: int) -> list[pathlib.Path]:
        gates = [self.gates / str(n) for n in ids]
        for gate in gates:
            gate.touch()
        return gates

    def prepared(self) -> list[dict[str, Any]]:
        return self.client.list(state="Prepared").ok()["transactions"]

    def sinks(self) -> set[str]:
        return {sink["sink"] for sink in self.client.sinks().ok()["sinks"]}

    def ids(self) -> list[int]:
        return [int(row[0]) for row in self.engine.rows(f"SELECT id FROM {self.table} ORDER BY id")]

    def gets(self, job: FlinkJob, ids: Iterable[int]) -> None:
        """Waits until the table has these, and checks that it has each once."""
        job.until(lambda: set(self.ids()) >= set(ids))
        assert self.ids() == sorted(ids)
        until(lambda: not self.client.list(unfinished=1).ok()["transactions"])

    def load_half(self, settings: dict[str, str], **sink: str) -> tuple[FlinkJob, pathlib.Path]:
        """Of the files 0 and 100, one subtask has prepared the first. The other waits at the gate that is returned."""
        first, second = self.close_gates(0, 100)
        job = self.load(GATED, settings, **sink)
        job.until(lambda: first.read_text() and second.read_text())
        first.unlink()
        job.until(lambda: self.prepared() or self.ids())
        job.until(lambda: any(task["tasks"]["FINISHED"] for task in job.get()["vertices"]))
        assert self.ids() == []
        return job, second

    def cancel_with_savepoint(self, rows: int, **sink: str) -> dict[str, str]:
        """Leaves that many rows prepared, and returns the setting that restores the savepoint which has them."""
        job = self.stream(ONLY_SAVEPOINTS, **sink)

        def save() -> dict[str, str] | None:
            state = job.savepoint(self.folder)
            return state if sum(record["rows"] for record in self.prepared()) == rows else None

        state = job.until(save)
        job.cancel()
        return state

    def forget_commits(self) -> None:
        """As chxad does an hour later."""
        for record in self.client.list(state="Committed").ok()["transactions"]:
            self.client.forget(record["xid"]).ok()

    def follow(self, error: str, verb: str) -> None:
        """Runs the command that the error, or the manual, gives."""
        command = re.search(rf"chxa {verb} (--force )?\$\(.*?\)", error)[0]
        path = f"{servers.BUILD}:{os.environ['PATH']}"
        environment = {**servers.ENVIRONMENT, "PATH": path, "CHXA_URL": self.node.url}
        subprocess.run(["bash", "-c", command], env=environment, check=True)


@pytest.fixture
def engine(lab: Any, engine_name: str, home: pathlib.Path) -> Iterator[Engine]:
    """On a server whose user boss manages other users."""

    def make() -> servers.Server:
        server = servers.clickhouse(engine_name, lab.folder / f"stories-{engine_name}", lab.zookeeper)
        server.users += user("boss", more="<access_management>1</access_management>")
        return server

    engine = Engine(lab._once(f"stories {engine_name}", make), home.name.replace("home-", "db"))
    engine.clean_staged()
    engine.create()
    yield engine
    engine.drop()


@pytest.fixture
def node(engine: Engine, store_name: str, start_node: Any) -> servers.Chxad:
    return start_node(engine, store_name, access_cache_ms=0)


@pytest.fixture(scope="module", params=[OLDEST, pytest.param(NEWEST, marks=pytest.mark.slow)])
def cluster(request: pytest.FixtureRequest, jars: dict[str, pathlib.Path], folder: pathlib.Path) -> Iterator[Cluster]:
    is_real = os.environ.get("CHXA_FLINK_PROCESSES") or request.node.get_closest_marker("only_in")
    home = folder / f"{request.module.__name__}-{request.param}"
    cluster = (Processes if is_real else OneJvm)(home, request.param, jars["flink"])
    yield cluster
    cluster.kill()


@pytest.fixture
def site(cluster: Cluster, engine: Engine, node: servers.Chxad, tmp_path: pathlib.Path) -> Iterator[Site]:
    cluster.start()
    path = f"/flink/{os.getpid()}/{engine.database}"
    engine.make("t", "id Int64, v Int32", f"ENGINE = ReplicatedMergeTree('{path}', 'r1') ORDER BY id")
    yield Site(cluster, engine, node, tmp_path)
    cluster.cancel_all()
