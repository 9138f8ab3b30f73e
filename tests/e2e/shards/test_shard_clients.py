# SPDX-License-Identifier: Apache-2.0
"""Every way in writes to a Distributed table as to any other. Java's are in java/test_shard_sinks.py."""

import subprocess

import pytest

from c_driver import FIRST, driver  # noqa: F401
from clickhouse_http import ask
from servers import BUILD
from tool import Tool
from xa_manager import Tm, no_tm_left, work  # noqa: F401

COLUMNS = "key UInt64, text String"


def rows(first, last):
    return "".join(f"{key}\trow {key}\n" for key in range(first, last)).encode()


def make(shards, name="t", columns=COLUMNS, cluster="all"):
    return shards.make(name, columns, "ORDER BY key", "key", cluster)


def check(shards, count, name="t"):
    """The keys below count, each once: the even ones on the first shard."""
    found = shards.query_all(f"SELECT groupArray(key) FROM (SELECT key FROM {{db}}.{name}_local ORDER BY key)")
    assert found == [str(list(range(shard, count, 2))).replace(" ", "") for shard in (0, 1)]


@pytest.mark.slow
def test_clickhouses_interface(start_shards):
    shards = start_shards(implicit_transactions="true")
    url, insert = shards.nodes[0].url, f"INSERT INTO {make(shards)} FORMAT TSV"
    for _ in range(2):
        assert (
            '"written_rows":"10"'
            in ask(url, body=rows(0, 10), query=insert, query_id="implicit").ok().headers["X-ClickHouse-Summary"]
        )
    check(shards, 10)
    assert ask(url, body=rows(10, 20) + b"bad\n", query=insert).status >= 400
    for name, batch in (("named", False), ("batched", True)):
        shards.client.begin(name, batch=batch).ok(201)
        for first in range(10, 20, 2):
            ask(url, body=rows(first + 10 * batch, first + 10 * batch + 2), query=insert, chxa_txn=name).ok()
        shards.client.prepare(name).ok(200)
    check(shards, 10)
    assert [shards.client.commit(name).ok(200)["rows"] for name in ("named", "batched")] == [10, 10]
    check(shards, 30)


def test_libchxa_and_its_streams(shards, driver):  # noqa: F811
    insert = f"INSERT INTO {make(shards)} FORMAT TabSeparated"
    driver("open", shards.nodes[1].url, FIRST, 20000).ok()
    driver("start", "c").ok()
    written = driver("write", insert, 0, 100, "a").ok()
    assert not written["replay"] and driver("write", insert, 0, 100, "a").ok()["replay"]
    driver("write_from", insert, 100, 200, True).ok()
    driver("stream_open", insert, None, 500).ok()
    driver("append", 200, 1200, 25).ok()
    driver("stream_close").ok()
    driver("end").ok()
    driver("prepare", "c").ok()
    assert driver("get", "c").ok()["record"]["writes"] == 4
    check(shards, 0)
    driver("commit", "c").ok()
    check(shards, 1200)


def test_xa(shards):
    """A branch whose rows are all on another server is not read-only."""
    both, elsewhere = make(shards, columns="key UInt64"), make(shards, "far", "key UInt64", "last")
    tm = Tm()
    tm.ok("open", f"url={shards.nodes[0].url} deadline_ms=20000")
    for name, table, n in (("both", both, 10), ("far", elsewhere, 5), ("undone", both, 20), ("empty", elsewhere, 0)):
        work(tm, table, name, n=n)
        assert tm("prepare", name, "b", "0") == ("XA_OK" if n else "XA_RDONLY")
    assert len(tm.recover(10, "TMSTARTRSCAN")) == 3
    tm.ok("rollback", "undone", "b", "0")
    for name in ("both", "far"):
        tm.ok("commit", name, "b", "0")
    check(shards, 10)
    assert shards.counts("far_local") == [0, 5]


def test_load(shards, tmp_path):
    """Its second run finds the first one's writes."""
    make(shards)
    files = [tmp_path / f"{i}.tsv" for i in range(3)]
    for i, path in enumerate(files):
        path.write_bytes(rows(100 * i, 100 * i + 100))
    load = ("load", "--table", f"{shards.database}.t", "--txn", "files", *files)
    tool = Tool(shards.nodes[0].url)
    assert tool.json(*load)["rows"] == 300
    tool(*load)
    check(shards, 300)


@pytest.mark.slow
def test_a_sink_of_libchxa(shards, tmp_path):
    source = tmp_path / "rows.tsv"
    insert = f"INSERT INTO {make(shards)} FORMAT TSV"
    for count in (50, 120):
        source.write_bytes(rows(0, count))
        command = [
            BUILD / "examples" / "file_sink",
            shards.nodes[0].url,
            "file",
            insert,
            source,
            tmp_path / "checkpoint",
            "20",
        ]
        subprocess.run(command, check=True, timeout=60)
        check(shards, count)


@pytest.mark.slow
def test_the_python_package(only_26, shards):
    from python_package import chxa, connect, library  # noqa: PLC0415

    make(shards)
    client = connect(shards.nodes[0].url, shards.engines[0])
    frame = library("pandas").DataFrame({"key": range(100), "text": "row"})
    for replay in (False, True):
        with chxa.transaction(client, "python") as txn:
            txn.insert_df("t", frame)
            txn.insert("t", [(100, "a"), (101, "b")], ["key", "text"])
            txn.raw_insert("t", ["key", "text"], rows(102, 110), fmt="TSV")
        assert (txn.replay, txn.rows) == (replay, 110)
        check(shards, 110)
