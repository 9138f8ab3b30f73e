# SPDX-License-Identifier: Apache-2.0
"""The tests that need a Flink cluster of separate processes. Their tier also runs test_flink_stories.py on one."""

import pytest

from flink_clusters import Processes
from flink_sites import *  # noqa: F403
from flink_sites import BATCH, COPY, GATED, RESTARTS, Site
from rest import until

pytestmark = [pytest.mark.only_in("flink-cluster"), pytest.mark.big, pytest.mark.parametrize("engine_name", ["25.8"])]


def test_a_killed_task_manager_in_batch_mode(site: Site, cluster: Processes) -> None:
    """It takes a part of the shuffle with it, so Flink also runs the writer again that had ended."""
    for first in range(0, 400, 100):
        site.write(range(first, first + 100))
    (gate,) = site.close_gates(150)
    insert = "INSERT INTO t SELECT gate(id + 0 * COUNT(*), '{gates}'), CAST(COUNT(*) AS INT) FROM src GROUP BY id"
    job = site.load(insert, {**BATCH, **RESTARTS, "parallelism.default": "4"})
    job.until(lambda: gate.read_text() and (len(site.prepared()) == 3 or site.ids()))
    job.until(lambda: len(cluster.running_on(job)) == 1)
    cluster.running_on(job)[0].kill()
    job.until(job.failures)
    gate.unlink()
    job.finishes()
    site.gets(job, range(400))


def test_a_killed_task_manager_of_a_stream(site: Site, cluster: Processes) -> None:
    site.write(range(100))
    job = site.stream()
    site.gets(job, range(100))
    site.write(range(100, 200))
    cluster.running_on(job)[0].kill()
    site.write(range(200, 300))
    job.until(job.failures)
    site.gets(job, range(300))


def test_a_script_with_two_inserts(site: Site, cluster: Processes) -> None:
    """The client submits the second without waiting for the first."""
    site.write(range(2000))
    site.write(range(2000, 4000), "more")
    (gate,) = site.close_gates(50)
    statements = [site.source("src"), site.source("more"), site.sink(), "CREATE TEMPORARY FUNCTION gate AS 'Gate'"]
    statements += [GATED.format(gates=site.gates), COPY.replace("src", "more")]
    script = site.folder / "load.sql"
    script.write_text("".join(f"{statement};\n" for statement in statements))
    jobs = cluster.run_script(script)
    assert len(jobs) == 2
    until(lambda: gate.read_text() and site.ids())
    gate.unlink()
    for job in jobs:
        job.finishes()
    site.gets(jobs[0], range(4000))
