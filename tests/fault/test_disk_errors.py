# SPDX-License-Identifier: Apache-2.0
"""The disk reports an error once, and works the next time. That must not cost or double a row.

After a failed fsync Linux reports success, which prepare must not believe. A failed lookup does not
prove that a part is gone.
"""
import os
import re
import shutil
import signal
import sqlite3

import pytest

import servers
from fixtures import renew_time_limit
from life import Chxad, Life
from meddling_proxy import Proxy
from rest import Client, until
from crash_stories import dies

ROWS = 3000
CALLS_MAX = 1000
PRELOAD = str(servers.BUILD / "tests" / "refusing_disk.so")


class Refusing:
    """chxad on a disk that refuses when it is told to."""

    def __init__(self, home, store, engine, **options):
        self.server = Chxad(home, "n1", store, engine.server, options)
        self.order = home / "refuse"
        self.server.extra = {
            "LD_PRELOAD": PRELOAD,
            "REFUSING_DISK": str(self.order),
        }

    def start(self):
        self.server.spawn()
        self.server.wait_up()
        return Client(self.server.url, timeout=20)

    def killed(self):
        assert self.server.process.wait(20) == -signal.SIGKILL
        return self.start()


@pytest.fixture
def node(engine, store, home):
    node = Refusing(home, store, engine)
    yield node
    assert node.server.stop() == 0, node.server.log_tail(40)


def staged(node, engine, xid):
    table = engine.make("t", "d Date, a UInt64, s String", "ENGINE = MergeTree PARTITION BY toYYYYMM(d) ORDER BY a")
    client = node.start()
    client.begin(xid).ok(201)
    rows = "".join(f"2024-0{1 + n % 3}-01,{n},{'x' * (n % 50)}\n" for n in range(ROWS)).encode()
    client.write(xid, f"INSERT INTO {table} FORMAT CSV", rows).ok()
    return table, client


@pytest.mark.parametrize("store_name", ["sqlite"])
def test_refused(node, engine):
    """Thrown away at once; the client rolls back and replays."""
    table, client = staged(node, engine, "refused")
    node.order.write_text("refuse")
    client.prepare("refused").fails("PARTS_LOST")
    client.prepare("refused").fails("PARTS_LOST")
    assert not node.order.exists() and not engine.staged_parts()
    client.rollback("refused").ok()
    assert engine.count(table) == 0 and not engine.staged()


@pytest.mark.parametrize("store_name", ["sqlite"])
def test_tables_share_one_sync(engine, store, home):
    """The last table gets no rows. A failed sync takes the parts of all."""
    node = Refusing(home, store, engine, sync_files_max=1)
    tables = [engine.make(name, "k UInt8", "ENGINE = MergeTree ORDER BY k") for name in "abcd"]
    client = node.start()

    def prepare(xid):
        client.begin(xid).ok(201)
        for table in tables:
            client.write(xid, f"INSERT INTO {table} FORMAT CSV", b"" if table == tables[-1] else b"1\n").ok()
        return client.prepare(xid)

    try:
        prepare("kept").ok()
        assert node.server.log_tail(100).count("the disk gets syncfs") == 1
        client.rollback("kept").ok()
        node.order.write_text("refuse")
        prepare("lost").fails("PARTS_LOST")
        assert not engine.staged_parts()
        client.rollback("lost").ok()
    finally:
        node.server.stop()


@pytest.mark.parametrize("store_name", ["sqlite"])
@pytest.mark.parametrize("verb", ["prepare", "commit"])
def test_killed_before_it_learns_of_it(node, engine, verb):
    """No second fsync of the same file is believed: the client rolls back and replays."""
    table, client = staged(node, engine, verb)
    node.order.write_text("kill")
    with pytest.raises(OSError):
        getattr(client, verb)(verb)
    client = node.killed()
    for again in (verb, "prepare", "commit"):
        getattr(client, again)(verb).fails("PARTS_LOST")
        assert client.get(verb).ok()["state"] == "Initialized" and engine.count(table) == 0
    client.rollback(verb).ok()
    assert engine.count(table) == 0 and not engine.staged()


@pytest.mark.parametrize("store_name", ["sqlite"])
def test_killed_and_stopped(node, engine):
    """Nobody asks before the next restart: it is remembered."""
    table, client = staged(node, engine, "again")
    node.order.write_text("kill")
    with pytest.raises(OSError):
        client.prepare("again")
    node.killed()
    assert node.server.stop() == 0
    client = node.start()
    client.prepare("again").fails("PARTS_LOST")
    client.rollback("again").ok()
    assert engine.count(table) == 0 and not engine.staged()


@pytest.mark.parametrize("store_name", ["sqlite"])
def test_a_sink_goes_on_after_a_failed_sync_and_a_restart(node, engine):
    """Rows that chxad itself has thrown away are no sign of a forgotten commit."""
    table = engine.make("t", "k UInt8", "ENGINE = MergeTree ORDER BY k")
    client = node.start()
    client.recover("s", 1).ok()
    client.begin("x", sink="s", epoch=1).ok(201)
    client.write("x", f"INSERT INTO {table} FORMAT CSV", b"1\n").ok()
    node.order.write_text("refuse")
    client.prepare("x").fails("PARTS_LOST")
    node.server.process.kill()
    client = node.killed()
    client.prepare("x").fails("PARTS_LOST")
    client.recover("s", 2, commit=[]).ok()
    ended = client.get("x").ok()
    assert (ended["state"], ended["heuristic"]) == ("Aborted", None)
    assert engine.count(table) == 0 and not engine.staged()


@pytest.mark.parametrize("store_name", ["sqlite"])
def test_killed_while_it_prepares_again(node, engine, store):
    """The store has lost a prepare. The promised rows stay until the operator decides."""
    table, client = staged(node, engine, "x")
    file, copy = store.partition(":")[2], sqlite3.connect(":memory:")
    sqlite3.connect(file).backup(copy)
    client.prepare("x").ok()
    node.server.stop()
    node.start()  # a newer epoch on the disk shows that the store was set back
    node.server.stop()
    copy.backup(sqlite3.connect(file))
    node.order.write_text("kill")
    node.server.spawn()
    client = node.killed()
    assert "cannot prepare again" in client.prepare("x").fails("PARTS_LOST").error["message"]
    [marker] = [path for root in engine.roots() for path in root.glob("chxa/t-x/syncing")]
    marker.unlink()
    client.commit("x").ok()
    assert engine.count(table) == ROWS


def call_numbers():
    """1, 2, 3 …, each with a time limit of its own."""
    for nth in range(1, CALLS_MAX):
        renew_time_limit()
        yield nth
    raise AssertionError("the calls do not end")


@pytest.mark.big
@pytest.mark.parametrize("store_name", ["sqlite"])
@pytest.mark.parametrize("replicated", [False, True])
@pytest.mark.parametrize("death", [None, "commit.send:after", "commit.attach:after"])
def test_each_call_fails_once(engine, store, home, replicated, death):
    """Fails the 1st, 2nd, 3rd … call of a whole transaction, or of the recovery after `death`."""
    kind = f"ReplicatedMergeTree('/tables/{home.name}', '{{replica}}')" if replicated else "MergeTree"
    table = engine.make("t", "a UInt64", f"ENGINE = {kind} ORDER BY a")
    insert, countdown = f"INSERT INTO {table} FORMAT CSV", home / "countdown"
    life = Life(home, store, engine)
    life.server.extra.update(LD_PRELOAD=PRELOAD, REFUSING_DISK_COUNTDOWN=str(countdown))
    life.restart()
    for nth in call_numbers():
        xid, row = f"x{nth}", b"%d\n" % nth
        if death:
            life.client.prepared(xid, insert, row)
            life.arm(death)
            dies(life, lambda client: client.commit(xid))
        countdown.write_bytes(bytes(nth))
        if death:
            life.start()
        else:
            life.client.begin(xid).ok(201)
            life.call(lambda client: client.write(xid, insert, row, write_id="w")).ok()
            if life.call(lambda client: client.prepare(xid)).code == "PARTS_LOST":
                life.client.rollback(xid).ok()
                xid += ":again"
                life.client.prepared(xid, insert, row)
        until(lambda: life.client.commit(xid).status == 200, life.server.log_tail, pause=0.01)
        got = engine.value(f"SELECT count(), uniqExact(a) FROM {table}").split()
        assert got == [str(nth)] * 2 and engine.detached("t") == [], life.server.log_tail(30)
        if countdown.stat().st_size:
            break
    print(f"{nth - 1} calls failed")
    assert nth > 10, "the calls are not intercepted"
    countdown.unlink()
    life.restart()
    assert not engine.staged()
    life.stop()


@pytest.mark.big
@pytest.mark.parametrize("store_name", ["sqlite"])
@pytest.mark.parametrize("backup_before", ["begin", "write", "prepare", "restart"])
def test_each_call_fails_once_after_a_backup(engine, store, home, backup_before):
    """The store is set back, so only the disk knows of the prepare. Or ("restart") the right store
    is back, and the rows are in lost/."""
    table = engine.make("t", "a UInt64", "ENGINE = MergeTree ORDER BY a")
    file, copy, countdown = store.partition(":")[2], sqlite3.connect(":memory:"), home / "countdown"
    life = Life(home, store, engine)
    life.server.extra.update(LD_PRELOAD=PRELOAD, REFUSING_DISK_COUNTDOWN=str(countdown))
    steps = {
        "begin": lambda: life.client.begin(xid).ok(201),
        "write": lambda: life.client.write(xid, f"INSERT INTO {table} FORMAT CSV", b"%d\n" % nth).ok(),
        "prepare": lambda: life.client.prepare(xid, meta={"offset": nth}).ok(),
        "restart": life.restart,  # a newer epoch on the disk shows that the store was set back
    }
    for nth in call_numbers():
        xid = f"x{nth}".ljust(201, "x")  # too long for a folder's name: a file has it
        for name, step in steps.items():
            if name == backup_before:
                sqlite3.connect(file).backup(copy)
            step()
        life.stop()
        copy.backup(sqlite3.connect(file))
        [folder] = [folder for root in engine.roots() for folder in root.glob("chxa/t-*")]
        if backup_before == "restart":
            os.renames(folder, folder.parent / "lost" / folder.name)
        countdown.write_bytes(bytes(nth))
        life.start()
        if backup_before == "begin":
            life.call(lambda client: client.request("POST", f"/v1/lost?name={folder.name}")).ok()
        if life.call(lambda client: client.prepare(xid)).code == "PARTS_LOST":
            (folder / "syncing").unlink()  # as lost-store.md says
        unused = countdown.stat().st_size
        countdown.unlink()
        meta = life.call(lambda client: client.commit(xid)).ok().json.get("meta")
        assert (engine.count(table), meta) == (nth, {"offset": nth}), life.server.log_tail(30)
        if unused:
            break
    assert nth > 5, "the calls are not intercepted"
    life.stop()


@pytest.mark.parametrize("store_name", ["sqlite"])
def test_a_lookup_fails_after_a_refusal(engine, store, home):
    """A part was stolen from detached/. It must not count as attached, and the operator can have it sent again."""
    table = engine.make("t", "a UInt64", "ENGINE = MergeTree ORDER BY a")
    detached = engine.paths("t")[0] / "detached"
    proxy = Proxy(engine.server.http_port, b"ATTACH PART", lambda: shutil.rmtree(next(detached.iterdir())))
    life = Life(home, store, engine, "commit.verify:before:error", clickhouse=proxy.url)
    life.client.prepared("x", f"INSERT INTO {table} FORMAT CSV", b"1\n")
    message = life.client.commit("x").fails("BLOCKED").error["message"]
    assert life.fired() and engine.count(table) == 0 and "the rows are still staged" in message
    with open(re.search(r"the file (\S+/journal)", message)[1], "a") as journal:
        print(re.search(r"'(back \d+ ;)'", message)[1], file=journal)
    until(lambda: life.client.commit("x").status == 200, life.server.log_tail)
    assert engine.count(table) == 1
    life.stop()
    proxy.close()
    engine.clean_staged()
