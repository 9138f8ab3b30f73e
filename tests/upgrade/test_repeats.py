# SPDX-License-Identifier: Apache-2.0
"""Writes and loads of a released revision are repeated after the upgrade."""

import gzip
import random
import subprocess
import zlib

import pytest

import old_data
import released
from loading import NAMED, Loader
from old_data import keys

pytestmark = pytest.mark.parametrize(("engine_name", "store_name"), [("26.12", "sqlite")])


def test_a_compressed_write(engine, node_of):
    """8f42924 fingerprinted the bytes as they were sent, and the decoded ones only in ClickHouse's interface."""
    table = engine.make("t", old_data.COLUMNS, old_data.PLAIN)
    statement = f"INSERT INTO {table} FORMAT TabSeparated"
    rows = b"1\t" + random.Random(1).randbytes(500_000).hex().encode() + b"\n"  # arrives in many pieces
    codings = {"gzip": lambda data: gzip.compress(data, mtime=0), "deflate": zlib.compress}
    node = node_of(engine)
    client = node.run("8f42924")

    def rest(coding, data):
        return client.write("x", statement, codings[coding](data), coding, {"Content-Encoding": coding})

    def clickhouse(coding, data, write_id=None):
        body = codings[coding](f"{statement}\n".encode() + data)
        target = f"/?chxa_txn=x&chxa_write_id=c-{write_id or coding}"
        return old_data.PlainClient(node.url).request("POST", target, body, {"Content-Encoding": coding})

    client.begin("x").ok(201)
    for coding in codings:
        rest(coding, rows).ok()
        assert clickhouse(coding, rows).status == 200
    assert clickhouse("gzip", b"", "empty").status == 200
    client = node.run()
    assert b"another body" in clickhouse("gzip", b"2\tv\n", "empty").body
    for _ in ("open", "committed"):
        for coding in codings:
            assert rest(coding, rows).ok()["replay"]
            assert clickhouse(coding, rows).status == 200
            for other in (b"2" + rows[1:], b""):
                rest(coding, other).fails("WRITE_ID_REUSED")
            assert b"another body" in clickhouse(coding, b"2\tv\n").body
        client.commit("x").ok()
        old_data.wait_upgraded(client)
    assert keys(engine, "t") == [1] * 4


@pytest.mark.parametrize("revision", released.REVISIONS[released.REVISIONS.index("c4d4f8c") :])
@pytest.mark.parametrize("state", ["Initialized", "Prepared", "Committed"])
def test_a_load(revision, state, engine, node_of, tmp_path):
    node = node_of(engine)
    client = node.run(revision)
    table = Loader(engine, node, tmp_path, "t", "k UInt32")

    def file(name, key):
        data = f"k\n{key}\n".encode()
        return table.file(name, gzip.compress(data, mtime=0) if name.endswith(".gz") else data)

    names = ["a.csv.gz", "z.csv.gz", "at 12:00.csv", "b.csv", "c.csv.gz"]
    paths = [file(name, key) for key, name in enumerate(names)]
    load = (*table.words, *NAMED, "--txn", "x")
    if state == "Initialized":
        file("b.csv", "no number")
    options = ["--prepare-only"] if state == "Prepared" else []
    old_tool = released.checkout(revision) / "build" / "chxa"
    subprocess.run([old_tool, *load, *options, *paths], env=table.tool.environment, check=False)
    assert client.get("x").ok()["state"] == state
    file("b.csv", 3)

    node.run()
    for key in (0, 2):
        file(names[key], 9)
        assert f"{names[key]} differs" in table.tool(*load, *paths, exit=5).err
        file(names[key], key)
    table.tool(*load, *paths[:2], exit=5)
    table.tool(*load, *reversed(paths[1:]), exit=5)
    files = table.tool.json(*load, *paths)["files"]
    assert [each["replay"] for each in files] == [True] * 3 + [state != "Initialized"] * 2
    assert "nothing was loaded again" in table.tool(*load, *paths).out
    assert keys(engine, "t") == [0, 1, 2, 3, 4]
