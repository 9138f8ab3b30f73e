# SPDX-License-Identifier: Apache-2.0
"""Cases beside the matrix of test_back.py: copies of half a commit, forgotten records, and what the clients see."""
import shutil

import pytest

from crash_stories import rows_of
from evidence import answer_doubts, folder_of
from half_committed import COLUMNS, DEFINITION, Half
from life import Life
from power import BOOT_ID, EARLIER_BOOT_ID
from python_package import chxa, library
from rest import until
from tool import Tool

pytestmark = [pytest.mark.slow, pytest.mark.parametrize("engine_name,store_name", [("26.12", "sqlite")])]


def replace_by_copy(path):
    """Without inodes and without hard links."""
    original = path.rename(path.with_name("original"))
    shutil.copytree(original, path)
    shutil.rmtree(original)


@pytest.fixture
def life(engine, store, home):
    life = Life(home, store, engine)
    yield life
    life.stop()


@pytest.mark.parametrize("fault", ["commit.decide:after", "commit.clone:after", "commit.move:after"])
def test_a_copy_from_before_the_attach_commits(engine, store, home, fault):
    half = Half(engine, store, home, fault=fault)
    engine.query(f"INSERT INTO {half.table} FORMAT CSV", body=rows_of(1000, 3))
    engine.query(f"OPTIMIZE TABLE {half.table} FINAL")
    replace_by_copy(folder_of(half))
    replace_by_copy(engine.paths(half.name)[0] / "detached")
    half.start()
    half.ends_well()


def test_a_copy_from_after_the_attach_is_not_attached_again(engine, store, home):
    """After a reboot, it looks like a power cut that has destroyed the parts."""
    half = Half(engine, store, home, fault="commit.attach:after")
    replace_by_copy(folder_of(half))
    for part in list(engine.paths(half.name)[0].glob("2024*")):
        replace_by_copy(part)
    journal = folder_of(half) / "journal"
    journal.write_bytes(journal.read_bytes().replace(BOOT_ID, EARLIER_BOOT_ID))
    half.start()
    answer_doubts(half, "done")
    half.ends_well()


def test_an_interrupted_copy_decides_nothing(life, engine):
    table = engine.make("t", COLUMNS, DEFINITION)
    life.client.prepared("a", f"INSERT INTO {table} FORMAT CSV", rows_of(0, 20))
    folder = engine.roots()[0] / "chxa" / "t-a"
    replace_by_copy(folder)
    data = min(folder.glob("*/data.bin"))
    whole = data.read_bytes()
    data.write_bytes(whole[:-1])
    life.client.commit("a").fails("BLOCKED")
    assert (life.client.get("a")["state"], engine.count(table)) == ("Prepared", 0)
    data.write_bytes(whole)
    until(lambda: life.client.commit("a").status == 200)
    assert engine.count(table) == 20


def test_unprepared_rows_outlive_the_record_of_their_commit(engine, store, home):
    life = Life(home, store, engine, retention_ms=1000)
    table = engine.make("t", COLUMNS, DEFINITION)
    life.client.written("a", f"INSERT INTO {table} FORMAT CSV", rows_of(0, 20))
    folder = engine.roots()[0] / "chxa" / "t-a"
    shutil.copytree(folder, home / "backup")
    life.client.commit("a").ok()
    until(lambda: life.client.get("a").code == "TXN_NOT_FOUND")
    life.stop()
    engine.query(f"TRUNCATE TABLE {table}")
    shutil.copytree(home / "backup", folder)
    life.start()
    life.client.commit(life.client.request("POST", "/v1/lost?name=t-a").ok()["xid"]).ok()
    assert engine.count(table) == 20
    life.stop()


@pytest.mark.parametrize("prepared", [False, True])
def test_a_restarted_writer_is_stopped(life, engine, prepared):
    table = engine.make("t", COLUMNS, DEFINITION)
    begin = life.client.prepared if prepared else life.client.written
    begin("job:1:0", f"INSERT INTO {table} FORMAT CSV", rows_of(0, 20), sink="job", epoch=1)
    life.stop()
    shutil.rmtree(engine.roots()[0] / "chxa" / "t-job:1:0")
    life.start()
    host, port = life.server.address.split(":")
    with pytest.raises(chxa.errors.WrongState, match="may have been committed"):
        chxa.Sink(library("clickhouse_connect").get_client(host=host, port=int(port)), "job")
    tool = Tool(life.server.url)
    assert "may have been committed" in str(tool("recover", "job", "--force", exit=5))
    assert "hazard" in tool("rollback", "job:1:0", "--force").out
    tool("recover", "job", "--force")
