# SPDX-License-Identifier: Apache-2.0
"""A node needs only the disks that get its rows, and finds what it has left on any other."""
import fcntl
import shutil

import pytest

import servers
from rest import Client, until
from sql_session import Session, insert, keys, markers

COLUMNS, DEFINITION = "k UInt64", "ENGINE = MergeTree ORDER BY k"

pytestmark = [pytest.mark.parametrize("engine_name", ["25.8"]), pytest.mark.parametrize("store_name", ["sqlite"])]


@pytest.fixture
def backups(engine):
    """The staging area that a release has made on the disk for backups."""
    area = engine.server.folder / "backups" / "chxa"
    yield area
    shutil.rmtree(area, ignore_errors=True)


def load(client, xid, table, key=1):
    client.begin(xid).ok(201)
    return client.write(xid, f"INSERT INTO {table} FORMAT TSV", b"%d\n" % key)


def test_a_disk_without_rows_is_left_alone(engine, table, node, backups):
    """So it may be full, read-only, or emptied at any time."""
    Session(node).begin().run(insert(table, 1), "COMMIT")
    assert keys(engine, table) == [1]
    assert not backups.exists()
    assert [root.name for root in engine.roots() if (root / "chxa").exists()] == ["data"]


def test_a_shared_disk_has_another_nodes_files(engine, table, store_name, start_node, backups):
    theirs = backups / "t-theirs" / "journal"
    theirs.parent.mkdir(parents=True)
    theirs.write_text("")
    with open(backups / "owner", "w") as owner:
        print("main/n2 7 - another-store sqlite:/elsewhere", file=owner, flush=True)
        fcntl.flock(owner, fcntl.LOCK_EX)
        Session(start_node(engine, store_name)).begin().run(insert(table, 1), "COMMIT")
    assert keys(engine, table) == [1] and theirs.exists()


def test_a_closed_disk_stops_only_its_tables(engine, table, store_name, start_node):
    cold = engine.make("cold", COLUMNS, f"{DEFINITION} SETTINGS disk = 'second'")
    obstacle = engine.roots()[2] / "chxa"
    obstacle.write_text("")
    try:
        client = Client(start_node(engine, store_name).url)
        load(client, "hot", table).ok()
        client.commit("hot").ok()
        message = load(client, "early", cold).fails("IO_FAILED").error["message"]
    finally:
        obstacle.unlink()
    assert str(obstacle) in message and "in a container, mount this disk" in message
    load(client, "late", cold).ok()
    client.commit("late").ok()
    assert keys(engine, table) == keys(engine, cold) == [1]


def test_the_first_rows_lock_a_disk(engine, node, client):
    source = engine.make("source", COLUMNS, "ENGINE = Null")
    table = engine.make("t", COLUMNS, f"{DEFINITION} SETTINGS disk = 'second'")
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('v')} TO {table} AS SELECT k FROM {source}")
    load(client, "x", source).ok()
    with open(engine.roots()[2] / "chxa" / "owner") as owner:
        assert owner.read().startswith("main/n1 ")
        with pytest.raises(BlockingIOError):
            fcntl.flock(owner, fcntl.LOCK_EX | fcntl.LOCK_NB)
    load(client, "y", table, 2).ok()
    node.kill()
    node.start()
    for xid in "xy":
        client.commit(xid).ok()
    assert keys(engine, table) == [1, 2]


def test_rows_on_another_disk_keep_a_wrong_node_out(engine, node, client):
    table = engine.make("t", COLUMNS, f"{DEFINITION} SETTINGS disk = 'second'")
    load(client, "x", table).ok()
    client.prepare("x").ok()
    assert node.stop() == 0
    wrong = servers.Chxad(node.folder / "wrong", "n2", node.store, engine.server)
    wrong.spawn()
    try:
        until(lambda: "has transactions of node main/n1" in wrong.log_tail(), wrong.log_tail)
    finally:
        wrong.stop()
    node.start()
    client.commit("x").ok()
    assert keys(engine, table) == [1]


def test_a_disk_that_comes_back_is_recovered(engine, node, client):
    """Its transaction was rolled back meanwhile."""
    table = engine.make("t", COLUMNS, f"{DEFINITION} SETTINGS disk = 'second'")
    area = engine.roots()[2] / "chxa"
    load(client, "old", table).ok()
    node.kill()
    area.rename(area.with_name("away"))
    node.start()
    client.rollback("old").ok()
    area.with_name("away").rename(area)
    load(client, "new", table, 2).ok()
    until(lambda: client.request("GET", "/readyz").status == 200 and not (area / "t-old").exists(), node.log_tail)
    client.commit("new").ok()
    assert keys(engine, table) == [2]


def test_what_a_release_left_on_the_disk_for_backups(engine, table, node, client, backups):
    """It kept its markers there, and the folders of transactions that begin with a table without a disk."""
    session = Session(node).begin()
    source = engine.make("source", COLUMNS, "ENGINE = Null")
    fed = engine.make("fed", COLUMNS, DEFINITION)
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('v')} TO {fed} AS SELECT k FROM {source} WHERE k > 1")
    load(client, "x", source).ok()
    node.kill()
    shutil.copytree(engine.roots()[0] / "chxa", backups)
    for name in ("sessions", "t-x"):
        shutil.rmtree(engine.roots()[0] / "chxa" / name)
    node.start()
    session.fails(insert(table, 1))
    session.run("ROLLBACK")
    client.write("x", f"INSERT INTO {source} FORMAT TSV", b"2\n").ok()
    client.commit("x").ok()
    assert (keys(engine, table), keys(engine, fed)) == ([], [2])
    until(lambda: [path.name for path in backups.glob("**/*") if path.name != "sessions"] == ["owner"])
    Session(node).begin()
    assert len(markers(engine)) == 1


def test_the_folder_of_the_markers_is_made_again(engine, table, node):
    shutil.rmtree(engine.roots()[0] / "chxa")
    Session(node).begin().run(insert(table, 1), "COMMIT")
    assert keys(engine, table) == [1]
