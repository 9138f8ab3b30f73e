# SPDX-License-Identifier: Apache-2.0
"""The tier spark: a killed driver, a lost answer, and two runs at once."""

import contextlib
import json
import os
import signal
import sys
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

import servers
import spark_victim
from rest import until
from spark_fixtures import Target, Wire, add_file, engine, fails, forwarding, spark, target  # noqa: F401
from spark_session import numbers, troubled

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
