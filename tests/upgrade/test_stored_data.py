# SPDX-License-Identifier: Apache-2.0
"""Each released revision leaves data, and today's chxad continues with it."""

import contextlib
import http.client
import itertools
import re
import shutil

import pytest

import old_data
import released
import servers
import stored
from old_data import begun, keys
from rest import Client, until

each_release = pytest.mark.parametrize("revision", released.REVISIONS)
# The store of a later one is used as it is.
each_converted = pytest.mark.parametrize("revision", ["8f42924", "7a0c8d8"])


def ended(client, xid):
    until(lambda: client.get(xid).ok()["state"] in ("Committed", "Aborted"), lambda: client.get(xid), seconds=60)
    return client.get(xid).ok()


@each_release
@pytest.mark.all_pairs
def test_every_state(revision, engine, node_of):
    old_data.make_tables(engine)
    node = node_of(engine)
    old_data.leave(node.run(revision), engine, revision)
    node.run()
    old_data.check(node, engine)


def steps_of(source, operation):
    text = "".join(path.read_text() for path in (source / "server" / "op").rglob("*.c"))
    table = re.search(rf"struct op_step {operation}_steps\[\] = \{{(.*?)\n\}};", text, re.S).group(1)
    return [f"{operation}.{step}" for step in re.findall(r'\{"(\w+)",', table)]


def dies(node, request):
    """Whether the node's fault ends it during this request."""
    try:
        request().ok()
    except OSError:
        node.process.wait(20)
    return node.process.poll() is not None


@each_release
@pytest.mark.big
@pytest.mark.parametrize(("engine_name", "store_name"), [("18.16", "sqlite"), ("26.12", "sqlite")])
def test_killed_within_a_commit(revision, engine, node_of, home):
    """After each step, the first time (the plain table) and the last (the replicated one)."""
    old_data.make_tables(engine)
    node, expected, kills = node_of(engine, attach_parts_max=1), [], 0
    for number, (step, visit) in enumerate(itertools.product(steps_of(released.checkout(revision), "commit"), (1, 4))):
        for path in home.glob("chxa.db*"):
            path.unlink()
        engine.clean_staged()
        client = node.run(revision, f"{step}:after:crash:{visit}")
        rows = [2 * number, 2 * number + 1]
        begun(client, engine, "x", [("t", rows), ("r", rows)])
        client.prepare("x").ok()
        expected += rows
        if dies(node, lambda client=client: client.commit("x")):
            kills += 1
            client = node.run()
            record = client.commit("x", wait_ms=60_000).ok()
            assert (record["state"], record["heuristic"]) == ("Committed", None), (step, visit)
            until(lambda: engine.staged() == [], engine.staged)
        node.kill()
        assert keys(engine, "t") == keys(engine, "r") == expected, (step, visit)
        assert engine.detached("t") == engine.detached("r") == [], (step, visit)
    assert kills >= 12


@each_release
@pytest.mark.parametrize("step", ["write.link:after", "prepare.sync:after", "rollback.decide:after"])
def test_killed_before_a_commit(revision, step, engine, node_of):
    """A write that was never acknowledged leaves a part, which is neither committed nor in the way."""
    old_data.make_tables(engine)
    node = node_of(engine)
    client = node.run(revision, f"{step}:crash:{2 if 'write' in step else 1}")
    begun(client, engine, "x", [("t", [1])])
    requests = {
        "write": lambda: old_data.write(client, engine, "x", "t", [2], "w1"),
        "prepare": lambda: client.prepare("x"),
        "rollback": lambda: client.rollback("x"),
    }
    assert dies(node, requests[step.split(".")[0]])
    client = node.run()
    if "rollback" not in step:
        client.commit("x").ok()
    assert ended(client, "x")["heuristic"] is None
    assert keys(engine, "t") == ([] if "rollback" in step else [1])
    until(lambda: engine.staged() == [], engine.staged)


@each_release
@pytest.mark.usefixtures("only_26")
def test_a_blocked_commit_and_rows_that_were_given_up(revision, engine, node_of):
    old_data.make_tables(engine)
    node = node_of(engine)
    client = node.run(revision)
    engine.make("u", old_data.COLUMNS, old_data.PLAIN)
    for xid, table, key in (("blocked", "t", 1), ("given-up", "u", 2)):
        begun(client, engine, xid, [("r", [key]), (table, [key])])
        client.prepare(xid).ok()
    obstacle = engine.obstruct("t", client.get("blocked").ok())
    engine.query(f"DETACH TABLE {engine.table('u')}")
    for xid in ("blocked", "given-up"):
        client.commit(xid).fails("BLOCKED")
    client.request("POST", client.path("given-up", "resolve"), b'{"action": "discard", "reason": "x"}').ok()
    engine.query(f"ATTACH TABLE {engine.table('u')}")
    until(lambda: "lost/t-given-up" in engine.staged(), engine.staged)

    client = node.run()
    assert client.get("blocked").ok()["state"] == "Committing"
    assert client.get("given-up").ok()["heuristic"] == "mixed"
    old_data.wait_upgraded(client)
    client.commit("blocked").fails("BLOCKED")  # a request joins the attempt that the start has begun
    obstacle.rmdir()
    client.commit("blocked").ok()
    restored = client.request("POST", "/v1/lost?name=t-given-up").ok()
    assert (restored["xid"], restored["state"], restored["rows"]) == ("given-up:restored", "Prepared", 1)
    client.commit("given-up:restored").ok()
    assert (keys(engine, "r"), keys(engine, "t"), keys(engine, "u")) == ([1, 2], [1], [2])


@each_release
@pytest.mark.usefixtures("only_26")
def test_a_table_that_was_altered(revision, engine, node_of):
    """The structure that the old release recorded still protects the table, and still serves to convert the rows."""
    old_data.make_tables(engine)
    node = node_of(engine)
    client = node.run(revision)
    begun(client, engine, "x", [("t", [1, 2])])
    client.prepare("x").ok()
    engine.query(f"ALTER TABLE {engine.table('t')} MODIFY COLUMN s Nullable(String)")
    client = node.run()
    answer = client.commit("x")
    if answer.code:  # the structures before 0.3.0 say too little for chxad to convert by itself
        assert "the column s was String" in answer.fails("BLOCKED").error["message"]
        client.request("POST", client.path("x", "resolve"), b'{"action": "convert"}').ok((200, 202))
    assert bool(answer.code) == (revision in released.REVISIONS[:3])
    assert (ended(client, "x")["state"], client.get("x")["converted_to"]) == ("Committed", "x:converted")
    assert engine.rows(f"SELECT * FROM {engine.table('t')} ORDER BY k") == [["1", "v"], ["2", "v"]]


@pytest.mark.parametrize(("engine_name", "store_name"), [("26.12", "zookeeper")])
def test_many_writes_and_large_ones(engine, node_of):
    """8f42924 stored each in a znode of its own, and a large one in pieces."""
    engine.make("t", old_data.COLUMNS, "ENGINE = MergeTree PARTITION BY k ORDER BY k")
    node = node_of(engine, entry_bytes_max=4096)
    client = node.run("8f42924")
    begun(client, engine, "large", [("t", range(60))])
    client.prepare("large").ok()
    begun(client, engine, "many", [("t", [])] * 1100)
    client.commit("many").ok()
    del node.options["entry_bytes_max"]
    client = node.run()
    assert client.commit("large").ok()["parts"] == 60
    assert keys(engine, "t") == list(range(60))
    old_data.wait_upgraded(client)
    assert len(client.get("many").ok()["writes"]) == 1100
    with stored.opened(node.store) as store:
        until(lambda: store.old_writes() == 0, store.old_writes)
    client.forget("many").ok()


@pytest.mark.parametrize(("engine_name", "store_name"), [("18.16", "sqlite")])
def test_rows_without_a_record(engine, node_of, home):
    """The store is lost at the upgrade: the rows are set aside. They come back with the store."""
    old_data.make_tables(engine)
    node = node_of(engine)
    client = node.run("8f42924")
    begun(client, engine, "x", [("t", [1, 2, 3])])
    client.prepare("x").ok()
    node.stop()
    (home / "chxa.db").rename(home / "backup")
    client = node.run()
    assert sum(bool(re.fullmatch(r"lost/t-x/\d+", path)) for path in engine.staged()) == 2
    assert "never prepared" not in client.request("POST", "/v1/lost?name=t-x").error["message"]
    node.stop()
    (home / "backup").rename(home / "chxa.db")
    node.run().commit("x").ok()
    assert keys(engine, "t") == [1, 2, 3]


@pytest.mark.parametrize(("engine_name", "store_name"), [("26.12", "zookeeper")])
def test_through_both_releases(engine, node_of):
    """7a0c8d8 does not see the writes of 8f42924. What it did not commit is whole; what it did is reported."""
    old_data.make_tables(engine)
    node = node_of(engine)
    client = node.run("8f42924")
    for xid, key in (("waited", 1), ("emptied", 2)):
        begun(client, engine, xid, [("t", [key])])
        client.prepare(xid).ok()
    node.run("7a0c8d8").commit("emptied").ok()
    client = node.run()
    assert client.commit("waited").ok()["heuristic"] is None
    assert keys(engine, "t") == [1]
    old_data.wait_upgraded(client)
    record = client.get("emptied").ok()
    assert (record["heuristic"], record["rows"]) == ("hazard", 1)


@pytest.mark.parametrize(("engine_name", "store_name"), [("26.12", "zookeeper")])
def test_writes_of_both_releases(engine, node_of):
    """A transaction was open when 7a0c8d8 took over, and that revision saw only what came later."""
    old_data.make_tables(engine)
    node = node_of(engine)
    xids = {"prepared": 10, "open": 20, "halved": 30, "repeated": 40}
    client = node.run("8f42924")
    for xid, key in xids.items():
        begun(client, engine, xid, [("t", [key]), ("r", [key])])
    client = node.run("7a0c8d8")
    for xid, key in xids.items():
        old_data.write(client, engine, xid, "r", [key + 1], "later").ok()
    old_data.write(client, engine, "repeated", "t", [40], "w0").ok()
    for xid in ("prepared", "repeated"):
        client.prepare(xid).ok()
    client.commit("halved").ok()

    client = node.run()
    for xid in ("prepared", "repeated"):
        record = client.commit(xid).ok()
        assert (record["rows"], record["heuristic"]) == (3, None)
    assert [write["write_id"] for write in client.get("prepared").ok()["writes"]] == ["w0", "w1", "later"]
    client.commit("open").fails("ROLLBACK_ONLY")
    client.rollback("open").ok()
    assert (keys(engine, "t"), keys(engine, "r")) == ([10, 40], [10, 11, 31, 40, 41])
    old_data.wait_upgraded(client)
    assert client.get("halved").ok()["heuristic"] == "hazard"
    until(lambda: engine.staged() == [], engine.staged)


@each_release
@pytest.mark.parametrize(("engine_name", "store_name"), [("18.16", "sqlite")])
def test_the_old_process_still_runs(revision, engine, node_of):
    old, new = node_of(engine), node_of(engine)
    client = old.run(revision)
    if revision in released.REVISIONS[2:]:  # the schema is the same, so the new one only waits for the lock
        new.choose()
        new.spawn()
        until(lambda: "another process holds the lock of node n1" in new.log_tail(5), new.log_tail)
        new.kill()
    else:
        with pytest.raises(servers.ServerFailed, match="older chxad of node n1 still uses it"):
            new.run()
    client.begin("x").ok(201)


@each_release
@pytest.mark.parametrize(("engine_name", "store_name"), [("26.12", "sqlite")])
def test_going_back_with_a_backup(revision, engine, node_of, home):
    """Today's chxad was stopped before it had removed the folder of a commit. Those rows must not come again."""
    old_data.make_tables(engine)
    node, area = node_of(engine), engine.roots()[0] / "chxa"
    node.run(revision)
    node.stop()
    shutil.copy(home / "chxa.db", home / "backup")
    client = node.run()
    begun(client, engine, "new", [("t", [1])])
    client.prepare("new").ok()
    shutil.copytree(area / "t-new", home / "spent")
    client.commit("new").ok()
    node.stop()
    shutil.move(home / "spent", area / "spent-7")
    for path in home.glob("chxa.db*"):
        path.unlink()
    (home / "backup").rename(home / "chxa.db")

    client = node.run(revision)
    begun(client, engine, "old", [("t", [2])])
    client.commit("old").ok()
    assert list(old_data.listed(node.run())) == ["old"]
    until(lambda: engine.staged() == [] and not any(area.glob("spent-*")), engine.staged)
    assert keys(engine, "t") == [1, 2]


# ---- the migration itself is cut off ----


def start_until_upgraded(node):
    """Whether it got so far. It is not waited for: it may die at any moment."""
    node.address = node.address or f"127.0.0.1:{servers.free_port()}"
    seen = node.log_path.stat().st_size
    node.spawn()

    def outcome():
        """A start after a kill in the sync of the last change has nothing to convert, so only its metric tells."""
        is_dead = node.process.poll() is not None
        if b"the store is upgraded" in node.log_path.read_bytes()[seen:]:
            return "upgraded"
        if is_dead:
            return "dead"
        with contextlib.suppress(OSError, http.client.HTTPException):
            if b"\nchxa_store_upgraded 1\n" in Client(f"http://{node.address}").request("GET", "/metrics").body:
                return "upgraded"
        return None

    return until(outcome, node.log_tail, seconds=60, pause=0.02) == "upgraded"


@each_converted
@pytest.mark.big
@pytest.mark.parametrize("fault", ["crash", "lost", "error"])
def test_a_fault_in_each_step(revision, fault, engine, node_of):
    """Each start meets the next fault, so every step also runs on what an earlier attempt left."""
    old_data.make_tables(engine)
    node = node_of(engine)
    old_data.leave(node.run(revision), engine, revision)
    steps = [*steps_of(servers.ROOT, "upgrade_node"), *steps_of(servers.ROOT, "upgrade_store")]
    if revision != "8f42924":  # its folders and open records are read as they are
        steps = steps_of(servers.ROOT, "upgrade_store")
    if fault == "crash":
        for step, place in itertools.product(steps, ("before", "after")):
            node.choose(fault=f"{step}:{place}:crash")
            if not start_until_upgraded(node):
                assert node.process.returncode == -9, node.log_tail()
            else:
                assert (step, place) == ("upgrade_store.end", "after")
        node.run()
    else:
        node.run(fault=",".join(f"{step}:{'after' if fault == 'lost' else 'before'}:{fault}" for step in steps))
    old_data.check(node, engine, was_killed=fault == "crash")


@each_converted
@pytest.mark.big
@pytest.mark.parametrize(("engine_name", "store_name"), [("26.12", "sqlite")])
@pytest.mark.parametrize("calls", ["fsync,fdatasync", "renameat,renameat2"])
def test_killed_at_each_system_call(revision, calls, engine, node_of):
    """Within the steps, and within the change of SQLite's tables. strace counts the calls of each thread."""
    old_data.make_tables(engine)
    node = node_of(engine, threads=1)
    old_data.leave(node.run(revision), engine, revision)
    node.choose()
    for nth in itertools.count(1):
        inject = f"inject={calls}:signal=KILL:when={nth}"
        node.wrapper = [shutil.which("strace"), "-D", "-f", "-o/dev/null", f"-etrace={calls}", "-e", inject]
        if start_until_upgraded(node):
            break
    assert nth > 1 or (revision, calls) == ("7a0c8d8", "renameat,renameat2")
    node.wrapper = ()
    node.run()
    old_data.check(node, engine)
