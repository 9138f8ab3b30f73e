# SPDX-License-Identifier: Apache-2.0
"""libchxa, chxa load and Python leave a node that cannot write. Java's clients are in java/test_fail_over_java.py."""

import pickle
import re
import signal
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest

from c_sink import (
    DEADLINE_MS,
    open_sink,
    start_writer,  # noqa: F401
)
from python_package import chxa, connect
from rest import until
from sickness import SICKNESSES, sick
from takeover import engine_name, pair  # noqa: F401
from tool import Tool
from xa_manager import Tm, no_tm_left, work  # noqa: F401

COPIES = {"copies": 2, "copies_min": 1}
CASES = [(sickness, False) for sickness in SICKNESSES] + [("read-only", True), ("dead", True)]


def lines(first, count=10):
    return "".join(f"{n}\n" for n in range(first, first + count))


def is_clean(pair):  # noqa: F811
    until(lambda: pair.survivor.client.list(unfinished=1).ok()["transactions"] == [])
    until(lambda: set(pair.machines.shards.staged()) <= {"lost"}, pair.machines.shards.staged)
    Tool(*pair.urls)("fsck")


@pytest.mark.slow
@pytest.mark.parametrize(("sickness", "forward"), CASES)
def test_python(pair, sickness, forward):  # noqa: F811
    """Each has a Node of its own, as in a process of its own."""
    table, client = pair.make(), connect(pair.urls[0], pair.gone.engine)

    def node():
        return chxa.Node(client, others=pair.urls[1:], retry_seconds=200)

    def insert(txn, first):
        txn.insert("t", [[n] for n in range(first, first + 10)], column_names=["n"])

    empty, shared = chxa.transaction(node(), "empty", **COPIES), chxa.transaction(node(), "shared")
    written = chxa.Sink(node(), "feed").transaction(1)
    insert(written, 0)
    with sick(pair.gone, sickness, table):
        with empty, ThreadPoolExecutor() as pool:
            list(pool.map(insert, [empty] * 3, (10, 20, 30)))
        with shared:
            insert(pickle.loads(pickle.dumps(shared)), 40)
        with pytest.raises(chxa.errors.SchemaChanged if sickness == "missing" else chxa.errors.WrongState), written:
            written.prepare()
        sink = chxa.Sink(node(), "feed", **COPIES)
        assert sink.offsets is None
        with sink.transaction(1) as txn:
            with pytest.raises(chxa.errors.TargetNotFound):
                txn.raw_insert("nowhere", None, "1\n", fmt="TSV")
            # ClickHouse's own error. It may fail in its search for a similar name: see servers.ClickHouse25.
            with pytest.raises(Exception, match="UNKNOWN_(TABLE|DATABASE)|Connections to mysql failed"):
                txn.insert("nowhere", [[1]])
            insert(txn, 0)
    is_clean(pair)
    pair.has_once(50)


@pytest.mark.slow
@pytest.mark.parametrize(("sickness", "forward"), CASES)
def test_xa_and_a_sink(pair, start_writer, sickness, forward):  # noqa: F811
    """The manager has no copies. The sink has a prepared checkpoint."""
    table, tm = pair.make("key UInt64", "key"), Tm()
    tm.ok("open", f"url={','.join(pair.urls)} write_mode=first deadline_ms={DEADLINE_MS}")
    work(tm, table, "written", 0, 10)
    tm.ok("start", "empty", "b", "0")
    sink = open_sink(start_writer(*pair.urls, deadline_ms=DEADLINE_MS), table)
    sink.write(10, 19).ok()
    sink.snapshot(1).ok()
    with sick(pair.gone, sickness, table):
        sink.write(20, 29).ok()
        sink.snapshot(2).ok()
        sink.complete(2).ok()
        tm.ok("write", table, 30, 10)
        tm.ok("end", "empty", "b", "TMSUCCESS")
        tm.ok("commit", "empty", "b", "TMONEPHASE")
        assert tm("prepare", "written", "b", "0") == ("XA_RBINTEGRITY" if sickness == "missing" else "XA_RBROLLBACK")
        work(tm, table, "again", 0, 10)
        tm.ok("commit", "again", "b", "TMONEPHASE")
        if sickness == "read-only":  # its replica is dropped, so the owner sets the checkpoint's parts aside
            lost = until(lambda: [path for path in pair.gone.engine.staged() if re.fullmatch("lost/[^/]+", path)])
            pair.has_once(40, "key")
            Tool(*pair.urls)("clear", *(path.removeprefix("lost/") for path in lost), "--node", "n1", "--force")
    is_clean(pair)
    pair.has_once(40, "key")


@pytest.mark.sample(1)
@pytest.mark.parametrize("sickness", [*SICKNESSES, "without ZooKeeper"])
def test_a_load_keeps_its_id(pair, sickness):  # noqa: F811
    table, tool = pair.make(), Tool(*pair.urls)
    load = ("load", "--format", "TSV", "--copies", 2, "--copies-min", 1)
    tool("list")  # the node remembers the login, so it takes the begin
    with sick(pair.gone, sickness, table):
        tool(*load, "-t", table, "--txn", "x", input=lines(0).encode())
        assert "nothing was loaded again" in tool(*load, "-t", table, "--txn", "x", input=lines(0).encode()).out
        assert "TARGET_NOT_FOUND" in tool(*load, "-t", f"{pair.database}.nowhere", input=b"1\n", exit=1).err
    is_clean(pair)
    pair.has_once(10)


@pytest.mark.slow
@pytest.mark.parametrize("sickness", SICKNESSES)
def test_a_load_with_writes_begins_again(pair, sickness, tmp_path):  # noqa: F811
    table, files = pair.make(), [tmp_path / f"{n}.tsv" for n in range(100)]
    for n, file in enumerate(files):
        file.write_text(lines(n, 1))
    with Tool(*pair.urls).start("load", "-t", table, *files, stderr=subprocess.PIPE) as running:
        try:
            xid = pair.only("Initialized")["xid"]
            until(lambda: pair.gone.client.get(xid)["rows"], pause=0.005)
            running.send_signal(signal.SIGSTOP)
            with sick(pair.gone, sickness, table):
                running.send_signal(signal.SIGCONT)
                said = running.communicate(timeout=200)[1].decode()
        finally:
            running.kill()
    assert running.returncode == 0 and "begins again at another node" in said, said
    is_clean(pair)
    pair.has_once(100)


@pytest.mark.slow
def test_a_commit_that_waits_for_a_frozen_server(pair):  # noqa: F811
    """Its owner has answered 202, and must drop that promise with the rows."""
    table = pair.make()
    txn = chxa.transaction(chxa.Node(pair.urls), "day", **COPIES)
    txn.raw_insert(table, None, lines(0), fmt="TSV")
    with sick(pair.gone, "frozen", table), pytest.raises(chxa.errors.WrongState):
        txn.commit()
    is_clean(pair)
    pair.has_once(0)
