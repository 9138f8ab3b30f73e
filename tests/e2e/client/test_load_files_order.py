# SPDX-License-Identifier: Apache-2.0
"""client/examples/load_files.*: files that arrive in another order than their names, and the offsets of version 0.1."""
import time

import pytest

from files_job import job  # noqa: F401
from rest import Client


def arrive(job, *numbers, name="part-{}"):
    time.sleep(0.02)  # the clock of the file system is coarse
    for n in numbers:
        (job.files / name.format(n)).write_text(f"n,text\n{n},x\n")


def load(job):
    """What the loader says, and the numbers in the table."""
    process = job.spawn(job.node.url)
    said, _ = process.communicate(timeout=100)
    assert process.returncode == 0, said
    return said.splitlines(), [int(n) for [n] in job.engine.rows(f"SELECT n FROM {job.table} ORDER BY n")]


def commit_offsets(job, number, offsets, rows):
    """As version 0.1 of the loaders did."""
    client, xid = Client(job.node.url), f"{job.name}:1:{number}"
    client.begin(xid, sink=job.name, epoch=1, meta=offsets).ok(201)
    client.write(xid, f"INSERT INTO {job.table} FORMAT CSV", "".join(f"{n},x\n" for n in rows).encode()).ok()
    client.commit(xid).ok()
    return xid


@pytest.mark.sample(1)
def test_late_files_are_loaded(job):
    arrive(job, 8, 9)
    arrive(job, 0, name=".part-{}.tmp")
    (job.files / "done").mkdir()
    assert load(job) == (["loaded part-8", "loaded part-9"], [8, 9])
    arrive(job, 100, 10, 11, 2)
    assert load(job) == ([f"loaded part-{n}" for n in (2, 10, 11, 100)], [2, 8, 9, 10, 11, 100])
    (job.files / "part-9").unlink()
    arrive(job, 12)
    assert load(job)[0] == ["loaded part-12"]
    arrive(job, 9)
    assert load(job) == ([], [2, 8, 9, 10, 11, 12, 100])


@pytest.mark.slow
def test_more_names_than_the_offsets_hold(job):
    name, numbers = "x" * 240 + "-{}", list(range(2, 42))
    arrive(job, *numbers, name=name)
    assert load(job)[1] == numbers
    assert len(Client(job.node.url).sink(job.name).ok()["checkpoint"]["meta"]["recent"]) < len(numbers)
    arrive(job, 1, 100, name=name)
    said, found = load(job)
    assert said[0].startswith(f"skipped {name.format(1)}:") and said[1:] == [f"loaded {name.format(100)}"]
    assert found == load(job)[1] == [*numbers, 100]


@pytest.mark.slow
@pytest.mark.parametrize("records_are_kept", [True, False])
@pytest.mark.sample(1)
def test_offsets_of_version_0_1(job, records_are_kept):
    arrive(job, 10, 8, 9)
    time.sleep(0.02)
    xids = [commit_offsets(job, i, {"file": f"part-{n}"}, [n]) for i, n in enumerate((10, 8, 9))]
    if not records_are_kept:
        Client(job.node.url).forget(xids[0]).ok()
    assert load(job) == ([], [8, 9, 10])
    arrive(job, 11, 90)
    said, found = load(job)
    if records_are_kept:
        assert (said, found) == (["loaded part-11", "loaded part-90"], [8, 9, 10, 11, 90])
    else:
        assert said[0].startswith("skipped part-11:") and found == [8, 9, 10, 90]
    arrive(job, 12)
    assert load(job) == (["loaded part-12"], sorted([*found, 12]))
