# SPDX-License-Identifier: Apache-2.0
"""A chxad that is started with another store than its rows were staged with; and a store that is lost for good."""
import itertools
import resource
import sqlite3
import time

import pytest

import servers
from rest import Client, until

ROWS = b"2024-01-01\t1\n2024-01-02\t2\n"

_numbers = itertools.count(1)


@pytest.fixture
def make_node(engine, store_name, lab, folder):
    """make_node(): the same node each time, each time with a store of its own."""
    made = []
    port = servers.free_port()

    def make():
        number = next(_numbers)
        home = folder / f"lost-store-{number}"
        home.mkdir()
        store = f"sqlite:{home}/chxa.db"
        if store_name == "zookeeper":
            store = f"zookeeper:{lab.zookeeper.address}/{home.parent.name}-{number}"
        made.append(servers.Chxad(home, "n1", store, engine.server, {"listen": f"127.0.0.1:{port}", "commit_retry_ms": 50}))
        made[-1].address = f"127.0.0.1:{port}"
        return made[-1]

    yield make
    for node in made:
        node.stop()


@pytest.fixture
def table(engine):
    return engine.make("t", "day Date, key UInt32", "ENGINE = MergeTree PARTITION BY day ORDER BY key")


def prepared(client, table, xid, **fields):
    client.written(xid, table, ROWS, **fields)
    client.prepare(xid, meta={"offset": xid}).ok()


def why_not_ready(node, word):
    """What /readyz says, once it has that word in it."""
    client = Client(node.url)
    deadline = time.monotonic() + 20
    while time.monotonic() < deadline:
        try:
            answer = client.request("GET", "/readyz")
        except OSError:
            answer = None
        if answer is not None and answer.status == 503 and word in answer.error["message"]:
            return answer.error["message"]
        time.sleep(0.05)
    raise AssertionError(node.log_tail(20))


def owner_files(engine):
    return [path for root in engine.roots() if (path := root / "chxa" / "owner").exists()]


def test_a_mistyped_store_touches_nothing(engine, table, make_node):
    right, wrong = make_node(), make_node()
    client = Client(right.start().url)
    prepared(client, table, "x")
    held = engine.staged()
    assert right.stop() == 0
    wrong.spawn()
    why = why_not_ready(wrong, "another one")
    assert right.store in why and wrong.store in why and "chxa/owner" in why, why
    client.begin("y").fails("NOT_READY")
    assert engine.staged() == held
    wrong.stop()
    right.start()
    client.commit("x").ok()
    assert engine.count(table) == 2
    assert right.stop() == 0
    # Nothing is held: any store will do, and its log says so.
    wrong.start()
    assert "not the store of the last start" in wrong.log_tail(40)


@pytest.mark.all_pairs
@pytest.mark.sample(2)
def test_a_store_that_is_lost_for_good(engine, table, make_node):
    """The operator says so; what was promised is set aside, brought back, and ended by its writer's own restart."""
    old, new = make_node(), make_node()
    client = Client(old.start().url)
    for number in (1, 2):
        prepared(client, table, f"job:{number}", sink="job", epoch=4)
    client.written("open", table, ROWS)
    old.process.kill()
    old.process.wait()
    new.spawn()
    why_not_ready(new, "another one")
    for path in owner_files(engine):
        path.unlink()
    new.wait_up()
    assert engine.staged_parts() == []
    client.get("job:1").fails("TXN_NOT_FOUND")
    for number in (2, 1):
        answer = client.request("POST", f"/v1/lost?name=t-job:{number}").ok()
        assert (answer["xid"], answer["state"], answer["rows"], answer["sink"], answer["epoch"]) == (
            f"job:{number}", "Prepared", 2, "job", 4)
        assert answer["meta"] == {"offset": f"job:{number}"}
    assert client.request("POST", "/v1/lost?name=t-job:1").ok()["xid"] == "job:1"  # sent again
    for nobody in ("open", "nobody", "a~b"):  # the first was never prepared: its client writes it again
        client.request("POST", f"/v1/lost?name=t-{nobody}").fails("ROUTE_NOT_FOUND")
    assert new.stop() == 0
    new.start()
    state = client.recover("job", 5, ["job:1", "job:2"]).ok()
    assert state["complete"] is True and state["checkpoint"]["xid"] == "job:2"
    assert engine.count(table) == 4
    assert engine.staged() == ["lost"]


def restore(client, xid):
    return client.request("POST", f"/v1/lost?name=t-{xid}")


@pytest.mark.parametrize("store_name", ["sqlite"])
@pytest.mark.usefixtures("only_26")
def test_an_old_backup(engine, table, make_node, store_name):
    """The store is set back to a copy from before the prepares, without a restart in between. No promised row is lost."""
    node = make_node()
    client = Client(node.start().url)
    file = node.store.partition(":")[2]
    other, away = engine.make("other", "day Date, key UInt32", "ENGINE = MergeTree ORDER BY key"), engine.table("away")
    for xid in ("open", "other", "young", "writing"):
        client.begin(xid, **({} if xid == "writing" else {"timeout_ms": 99999})).ok(201)
    client.write("open", f"INSERT INTO {table} FORMAT TabSeparated", ROWS).ok()
    client.write("other", f"INSERT INTO {other} FORMAT TabSeparated", ROWS).ok()
    with sqlite3.connect(file) as store, sqlite3.connect(file + ".copy") as copy:
        store.backup(copy)
    for xid in ("young", "writing"):  # their first
        client.write(xid, f"INSERT INTO {table} FORMAT TabSeparated", ROWS).ok()
    for xid in ("open", "other", "young"):
        client.prepare(xid, meta={"offset": xid}).ok()
    engine.query(f"RENAME TABLE {other} TO {away}")  # it cannot be prepared again at the next starts
    for xid in ("x", "again", "done"):
        prepared(client, table, xid)
    client.commit("done").ok()
    done_ms = client.get("done").ok()["changed_ms"]
    node.kill()
    with sqlite3.connect(file + ".copy") as copy, sqlite3.connect(file) as store:
        copy.backup(store)
        store.execute("""UPDATE txns SET record = replace(record, '"timeout_ms":99999', '"timeout_ms":1')""")  # long ago
    node.start()
    assert "the store has lost records" in node.log_tail(40)
    # What was committed since is not in the store either, and its client must not take that for "rolled back".
    assert client.get("done").fails("TXN_NOT_FOUND")["history_starts_ms"] > done_ms
    client.begin("again").ok(201)  # another transaction with the same id, whose end must not take these rows along
    assert restore(client, "again").ok()["xid"] == "again:restored"
    client.rollback("again").ok()
    client.commit("again:restored").ok()
    assert restore(client, "x").ok()["state"] == "Prepared"
    client.commit("x").ok()
    for xid in ("open", "young"):
        client.prepare(xid).ok()
        record = client.get(xid).ok()
        assert (record["state"], record["meta"]) == ("Prepared", {"offset": xid})
    client.write("writing", f"INSERT INTO {table} FORMAT TabSeparated", ROWS).ok()
    node.kill()
    node.start()
    for xid in ("open", "young", "writing"):
        client.commit(xid).ok()
    assert engine.count(table) == 14
    node.kill()
    node.start()
    time.sleep(0.5)  # time-outs are looked at
    engine.query(f"RENAME TABLE {away} TO {other}")
    client.prepare("other").ok()
    assert client.commit("other").ok()["meta"] == {"offset": "other"}
    assert engine.count(other) == 2
    assert engine.staged() == ["lost"]


@pytest.mark.parametrize("store_name", ["sqlite"])
def test_a_new_store_counts_parts_anew(engine, table, make_node, store_name):
    """Another transaction has the same id, and its parts the same numbers: it is not mistaken for the old one."""
    old, new = make_node(), make_node()
    client = Client(old.start().url)
    prepared(client, table, "x")
    assert old.stop() == 0
    for path in owner_files(engine):
        path.unlink()
    new.start()
    prepared(client, table, "x")
    assert restore(client, "x").ok()["xid"] == "x:restored"
    client.commit("x").ok()
    client.commit("x:restored").ok()
    assert engine.count(table) == 4


@pytest.mark.parametrize("store_name", ["sqlite"])
def test_a_commit_that_the_disk_forgot(engine, table, make_node, store_name):
    """Without fsync a power cut may leave the parts staged, though the store says Committed: they can be brought back."""
    node = make_node()
    client = Client(node.start().url)
    prepared(client, table, "x")
    assert node.stop() == 0
    with sqlite3.connect(node.store.partition(":")[2]) as store:
        store.execute("""UPDATE txns SET unfinished = 0, record = replace(record, '"Prepared"', '"Committed"')""")
    node.start()
    assert "compare its tables with their source" in node.log_tail(40)
    assert restore(client, "x").ok()["xid"] == "x:restored"
    client.commit("x:restored").ok()
    assert engine.count(table) == 2


def given_up(engine, client, table, xid, alter):
    """Its commit is blocked by an ALTER, or whatever, and an operator gives the rows up."""
    engine.query(alter)
    client.commit(xid).fails("BLOCKED")
    client.request("POST", f"/v1/transactions/{xid}/resolve?reason=gone", b'{"action": "discard"}').ok()


@pytest.mark.usefixtures("only_26")
def test_restored_rows_do_not_suit_their_table(engine, make_node):
    """Also if the write that has the table's structure brought no rows."""
    table = engine.make("w", "day Date, key UInt32", "ENGINE = MergeTree ORDER BY day")
    client = Client(make_node().start().url)
    client.begin("x").ok(201)
    for rows in (b"", ROWS):
        client.write("x", f"INSERT INTO {table} FORMAT TabSeparated", rows).ok()
    client.prepare("x").ok()
    given_up(engine, client, table, "x", f"ALTER TABLE {table} MODIFY COLUMN key Int32")
    assert restore(client, "x").ok()["rows"] == 2
    client.commit("x:restored").fails("BLOCKED")
    engine.query(f"ALTER TABLE {table} MODIFY COLUMN key UInt32")
    client.commit("x:restored").ok()
    assert engine.count(table) == 2


@pytest.mark.parametrize("engine_name", ["26.12"])
@pytest.mark.parametrize("store_name", ["sqlite"])
def test_a_new_disk_has_no_owner(engine, make_node, store_name):
    """chxad is restarted because ClickHouse got a disk. That ends no transaction: the store is the same, and the machine ran on."""
    table = engine.make("n", "key UInt32", "ENGINE = MergeTree ORDER BY key SETTINGS storage_policy = 'two_disks'")
    node = make_node()
    client = Client(node.start().url)
    client.begin("x").ok(201)
    for key in range(4):  # the disks take turns
        client.write("x", f"INSERT INTO {table} FORMAT TabSeparated", b"%d\n" % key).ok()
    node.kill()
    (engine.roots()[2] / "chxa" / "owner").unlink()
    node.start()
    client.commit("x").ok()
    assert engine.count(table) == 4


@pytest.mark.parametrize("engine_name", ["26.12"])
@pytest.mark.parametrize("store_name", ["sqlite"])
def test_a_restore_is_cut_between_two_disks(engine, make_node, store_name):
    """The same request completes it, whichever of the disks has failed."""
    table = engine.make("d", "key UInt32", "ENGINE = MergeTree ORDER BY key SETTINGS storage_policy = 'two_disks'")
    client = Client(make_node().start().url)
    for number, root in enumerate(engine.roots()[1:]):
        xid = f"x{number}"
        client.begin(xid).ok(201)
        for key in range(4):  # the disks take turns
            client.write(xid, f"INSERT INTO {table} FORMAT TabSeparated", b"%d\n" % key).ok()
        client.prepare(xid).ok()
        given_up(engine, client, table, xid, f"RENAME TABLE {table} TO {engine.table('away')}")
        engine.query(f"RENAME TABLE {engine.table('away')} TO {table}")
        in_the_way = [root / "chxa" / folder / f"t-{xid}:restored" for folder in (".", "lost")]
        for path in in_the_way:
            path.mkdir()
        restore(client, xid).fails("IO_FAILED")
        for path in in_the_way:
            path.rmdir()
        assert restore(client, xid).ok()["rows"] == 4
        client.commit(f"{xid}:restored").ok()
        assert engine.count(table) == 4 * (number + 1)
    assert engine.staged() == ["lost", "lost"]


def test_promised_rows_of_views_alone(engine, make_node):
    """The first table of the transaction keeps nothing: what its view made of the rows is promised all the same."""
    source = engine.make("events", "day Date, key UInt32", "ENGINE = Null")
    target = engine.make("kept", "day Date, key UInt32", "ENGINE = MergeTree ORDER BY key")
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('view')} TO {target} AS SELECT day, key FROM {source}")
    old, new = make_node(), make_node()
    client = Client(old.start().url)
    prepared(client, source, "x")
    assert old.stop() == 0
    for path in owner_files(engine):
        path.unlink()
    new.start()
    assert client.request("POST", "/v1/lost?name=t-x").ok()["state"] == "Prepared"
    client.commit("x").ok()
    assert engine.count(target) == 2


def test_a_store_that_is_lost_within_a_commit(engine, table, make_node):
    """Half of the rows are in their table already: the other half joins them, and none comes twice."""
    other = engine.make("u", "day Date, key UInt32", "ENGINE = MergeTree PARTITION BY day ORDER BY key")
    old, new = make_node(), make_node()
    client = Client(old.start().url)
    client.begin("half").ok(201)
    for target in (table, other):
        client.write("half", f"INSERT INTO {target} FORMAT TabSeparated", ROWS).ok()
    client.prepare("half").ok()
    # ClickHouse refuses the second table's parts, until their files are whole again.
    spoilt = {}
    for root in engine.roots():
        for part in sorted((root / "chxa" / "t-half").glob("1*"), key=lambda path: int(path.name))[2:]:
            checksums = part / "checksums.txt"
            spoilt[checksums.relative_to(root / "chxa" / "t-half")] = checksums.read_bytes()
            checksums.write_bytes(b"spoilt")
    assert len(spoilt) == 2
    client.commit("half").fails("BLOCKED")
    assert (engine.count(table), engine.count(other)) == (2, 0)
    assert old.stop() == 0
    for path in owner_files(engine):
        path.unlink()
    new.start()
    # Before the restore, for the node goes on with the commit by itself.
    for root in engine.roots():
        for path, content in spoilt.items():
            if (root / "chxa" / "lost" / "t-half" / path).exists():
                (root / "chxa" / "lost" / "t-half" / path).write_bytes(content)
    assert client.request("POST", "/v1/lost?name=t-half").ok()["state"] == "Committing"
    assert client.commit("half").ok()["state"] == "Committed"
    assert (engine.count(table), engine.count(other)) == (2, 2)


def test_converted_rows_are_not_restored(engine, make_node):
    """They are in the table already, written again for its new structure; the lost store was not the only one to know."""
    table = engine.make("v", "day Date, key UInt32", "ENGINE = MergeTree ORDER BY day")
    old, new = make_node(), make_node()
    client = Client(old.start().url)
    prepared(client, table, "job:1")
    engine.query(f"ALTER TABLE {table} MODIFY COLUMN key Int32")
    client.commit("job:1").fails("BLOCKED")
    client.request("POST", "/v1/transactions/job:1/resolve", b'{"action": "convert"}').ok()
    assert engine.count(table) == 2
    old.process.kill()
    old.process.wait()
    for path in owner_files(engine):
        path.unlink()
    new.start()
    refused = client.request("POST", "/v1/lost?name=t-job:1").fails("WRONG_STATE")
    assert "were converted" in refused["error"]["message"]
    client.request("DELETE", "/v1/lost?name=t-job:1").ok()
    assert engine.count(table) == 2


def test_the_right_store_comes_back(engine, table, make_node):
    """It was taken for lost, and was not: at its next start everything is where it was."""
    right, wrong = make_node(), make_node()
    client = Client(right.start().url)
    prepared(client, table, "x")
    assert right.stop() == 0
    for path in owner_files(engine):
        path.unlink()
    wrong.start()
    assert engine.staged_parts() == []
    assert wrong.stop() == 0
    right.start()
    assert client.get("x").ok()["state"] == "Prepared"
    client.commit("x").ok()
    assert engine.count(table) == 2
    assert engine.staged() == ["lost"]


class Limited(servers.Chxad):
    """chxad whose files may be kept from growing, as on a full disk."""

    def command(self):
        return ["env", "--ignore-signal=XFSZ", *super().command()]


@pytest.mark.parametrize("engine_name", ["26.12"])
@pytest.mark.parametrize("store_name", ["sqlite"])
def test_a_store_that_takes_no_changes(engine, table, folder, store_name):
    """What is wrong is in /readyz, in the errors and in the log; reads go on; it is over without anybody asking."""
    home = folder / f"full-{next(_numbers)}"
    home.mkdir()
    node = Limited(home, "n1", f"sqlite:{home}/chxa.db", engine.server, {"store_timeout_ms": 3000})
    client = Client(node.start().url)
    try:
        prepared(client, table, "x")
        for _ in range(2):  # the second probe must write, too
            size = (home / "chxa.db-wal").stat().st_size
            _, hard = resource.prlimit(node.process.pid, resource.RLIMIT_FSIZE, (size, resource.RLIM_INFINITY))
            answer = client.begin(f"y{next(_numbers)}")
            while answer.status == 201:  # the file had room left
                answer = client.begin(f"y{next(_numbers)}")
            assert answer.status == 503 and "the store accepts no changes: " in answer.error["message"], answer
            assert f"{home}/chxa.db" in why_not_ready(node, "the store accepts no changes: ")
            assert client.get("x").ok()["state"] == "Prepared"
            time.sleep(2.5)  # the node probes the disk meanwhile
            assert client.request("GET", "/readyz").status == 503
            assert "the store accepts no changes" in node.log_tail(40)
            resource.prlimit(node.process.pid, resource.RLIMIT_FSIZE, (hard, hard))
            until(lambda: client.request("GET", "/readyz").status == 200, node.log_tail)
        client.commit("x").ok()
        assert engine.count(table) == 2
    finally:
        node.stop()
