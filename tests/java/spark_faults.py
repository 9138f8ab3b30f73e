# SPDX-License-Identifier: Apache-2.0
"""The tier spark: a killed driver, a lost answer, two runs at once, and a cluster that loses a worker."""

import contextlib
import json
import os
import signal
import socket
import sys
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

import servers
import spark_session
import spark_victim
from request_wire import Wire
from rest import until
from spark_fixtures import Target, add_file, engine, fails, forwarding, spark, target  # noqa: F401
from spark_session import numbers, troubled

pytestmark = pytest.mark.only_in("spark")
SECONDS = 400  # for what needs JVMs to start


def kill_group(process):
    with contextlib.suppress(ProcessLookupError):
        os.killpg(process.pid, signal.SIGKILL)
    process.wait()


@pytest.mark.big
def test_killed_driver(spark, engine, forwarding, jars, tmp_path):
    """Each job is held at another request when the driver dies. Those of a stream are in its second micro-batch."""
    places = {"write": ("up", "/writes?"), "prepare": ("down", "/prepare"), "commit": ("down", "/commit")}
    cases = []
    for kind in "batch", "stream":
        for place, hold in places.items():
            target, wire = Target(engine, forwarding, f"{kind}_{place}"), Wire(forwarding)
            wire.hold = (*hold, int(kind == "stream" or place == "write"))
            job = {"options": {**target.options, "url": wire.url}}
            if kind == "batch":
                job["options"]["name"] = place
            else:
                job.update(source=str(tmp_path / place), checkpoint=str(tmp_path / f"{place}.checkpoint"))
                for first in 0, 100, 200:
                    add_file(tmp_path / place, first)
            visible = {"batch": (0, 300), "stream": (100, 200)}[kind][place == "commit"]
            cases.append((target, wire, job, visible))

    jobs = json.dumps([job for _, _, job, _ in cases])
    victim = servers.child([sys.executable, "-B", spark_victim.__file__, jars["spark"], tmp_path / "victim", jobs],
                           env={**os.environ, "PYTHONPATH": str(servers.ROOT / "tests" / "lib")})
    try:
        until(lambda: victim.poll() is not None or all(wire.is_holding for _, wire, *_ in cases), seconds=SECONDS)
        assert victim.poll() is None
    finally:
        kill_group(victim)
    assert sorted(record["state"] for record in target.open()) == ["Initialized"] * 2 + ["Prepared"] * 2

    for target, wire, job, visible in cases:
        target.has_exactly(visible)
        wire.hold = None
        spark_victim.run(spark, job)
        wire.close()
        target.has_exactly(300)
    assert target.open() == []


def test_lost_answers(spark, engine, forwarding):
    """The first answer to each kind of request."""

    class Lossy(Wire):
        def passed(self, way, data, source, to):
            if way == "down" and kinds and kinds[0] in self.heads[-1]:
                del kinds[0]
                return False
            return super().passed(way, data, source, to)

    kinds = ["/recover", "PUT ", "/writes?", "/prepare", "/commit"]
    target, wire = Target(engine, forwarding), Lossy(forwarding)
    target.save(numbers(spark, 100, 1), url=wire.url, name="day")
    wire.close()
    assert kinds == []
    target.has_exactly(100)


def waiting_for(path):
    """For troubled(): task 0 makes the file PATH.waiting, and goes on when PATH is there."""

    def wait(task, _):
        if task == 0:
            open(f"{path}.waiting", "w").close()
            while not os.path.exists(path):
                time.sleep(0.05)

    return wait


def test_two_runs_at_once(spark, target, tmp_path):
    with ThreadPoolExecutor() as pool:
        older = pool.submit(target.save, troubled(spark, 10, 1, waiting_for(tmp_path / "go")), name="day")
        try:
            until((tmp_path / "go.waiting").exists, seconds=100)
            target.save(numbers(spark, 100), name="day")
        finally:
            (tmp_path / "go").touch()
        with fails("FENCED"):
            older.result()
    target.has_exactly(100)


def test_table_changes(spark, target, tmp_path):
    """The first task's rows are staged when their column gets another type."""
    with ThreadPoolExecutor() as pool:
        job = pool.submit(target.save, troubled(spark, 20, 2, waiting_for(tmp_path / "go")))
        try:
            until(target.staged_rows, seconds=100)
            target.engine.query(f"ALTER TABLE {target.table} MODIFY COLUMN s FixedString(6)")
        finally:
            (tmp_path / "go").touch()
        with fails("SCHEMA_CHANGED"):
            job.result()
    assert target.rows() == []


class Daemon(servers.Server):
    """A master or a worker. Spark runs a speculative twin only on another host, so each has an address of its own."""

    start_seconds = SECONDS
    start_attempts = 1

    def __init__(self, folder, host, role, *arguments):
        self.name, self.host, self.port, self.arguments = role, host, servers.free_port(), arguments
        super().__init__(folder)

    def command(self):
        return [spark_session.HOME / "deps" / "bin" / "spark-class",
                f"org.apache.spark.deploy.{self.name}.{self.name.title()}",
                "--host", self.host, "--port", self.port, "--webui-port", 0, *self.arguments]

    def environment(self):
        return {**os.environ, "SPARK_LOCAL_IP": self.host, "SPARK_LOCAL_HOSTNAME": self.host,
                "SPARK_LOCAL_DIRS": str(self.folder), "SPARK_WORKER_DIR": str(self.folder / "work"),
                "SPARK_DAEMON_MEMORY": "256m", "SPARK_MASTER_OPTS": "-Dspark.master.rest.enabled=false"}

    def is_up(self):
        with socket.socket() as probe:
            return probe.connect_ex((self.host, self.port)) == 0


@pytest.fixture
def cluster(jars, folder, tmp_path):
    """A session on a standalone master, and its two workers by their addresses."""
    spark_session.start(jars["spark"], folder / "spark").stop()
    with contextlib.ExitStack() as stack:

        def start(daemon):
            daemon.spawn()
            stack.callback(kill_group, daemon.process)
            daemon.wait_up()
            return daemon

        url = f"spark://127.0.0.1:{start(Daemon(tmp_path / 'master', '127.0.0.1', 'master')).port}"
        workers = {host: start(Daemon(tmp_path / host, host, "worker", "--cores", 2, "--memory", "512m", url))
                   for host in ("127.0.0.2", "127.0.0.3")}
        session = spark_session.start(jars["spark"], folder / "spark", url, **{
            "spark.executor.memory": "512m", "spark.scheduler.minRegisteredResourcesRatio": "1", "spark.cores.max": "4",
            "spark.scheduler.maxRegisteredResourcesWaitingTime": f"{SECONDS}s", "spark.locality.wait": "0",
            "spark.speculation": "true", "spark.speculation.quantile": "0.5", "spark.speculation.multiplier": "1.1",
            "spark.speculation.efficiency.enabled": "false",
        })
        stack.callback(session.stop)
        yield session, workers


@pytest.mark.big
def test_cluster(cluster, engine, node, tmp_path):
    spark, workers = cluster

    def stall_once(task, attempt):
        """Only a speculative twin can end this job. It starts its last row when the first attempt has stalled."""
        if task == 3 and attempt == 0:
            (tmp_path / "stalled").touch()
            time.sleep(3600)
        while task == 3 and not (tmp_path / "stalled").exists():
            time.sleep(0.05)

    first = Target(engine, node, "speculation")
    first.save(troubled(spark, 80_000, 4, stall_once), write_bytes=100_000)
    first.has_exactly(80_000)
    assert first.staged_rows() > 80_000

    def wait_for_the_kill(task, attempt):
        (tmp_path / f"waiting-{os.environ['SPARK_LOCAL_IP']}").touch()
        while not (tmp_path / "killed").exists():
            time.sleep(0.05)

    second, before = Target(engine, node, "killed"), first.staged_rows()
    with ThreadPoolExecutor() as pool:
        job = pool.submit(second.save, troubled(spark, 80_000, 4, wait_for_the_kill), write_bytes=100_000)
        try:
            until(lambda: (tmp_path / "waiting-127.0.0.3").exists() and staging_tasks(second) == 4, seconds=SECONDS)
            second.has_exactly(0)
            kill_group(workers["127.0.0.3"].process)  # with its executor
        finally:
            (tmp_path / "killed").touch()
        job.result()
    second.has_exactly(80_000)
    assert second.staged_rows() - before > 80_000 and second.open() == []


def staging_tasks(target):
    """How many attempts have staged rows in the open transaction."""
    writes = [write for record in target.open() for write in target.client.get(record["xid"])["writes"]]
    return len({write["write_id"].split(".")[0] for write in writes})
