# SPDX-License-Identifier: Apache-2.0
"""Tables with a local first volume and cold ones in object storage, and tables with disks of their own.

The cold disk is ClickHouse's local object storage. With CHXA_TEST_S3=1 (the tier `s3`) it is a real S3 server.
"""

import os

import pytest

import s3
from rest import Client, until
from sql_session import Session
from tables import Engine
from tiered_tables import Tiered

pytestmark = pytest.mark.versions

COLUMNS = "k UInt32, d Date"
BY_MONTH = "PARTITION BY toYYYYMM(d) ORDER BY k"
MOVES = "TTL d + INTERVAL 1 YEAR TO VOLUME 'cold'"
OLD, NEW = b"1,2001-01-01\n2,2001-02-01\n", b"3,2100-01-01\n"


@pytest.fixture(scope="module")
def server(folder, lab):
    server = Tiered(folder / "tiered", lab.zookeeper)
    started = []
    try:
        if os.environ.get("CHXA_TEST_S3"):
            started.append(s3.Seaweed(folder / "s3").start())
            server.cold = started[0].disk
        started.append(server.start())
        yield server
    finally:
        for each in reversed(started):
            each.stop()


@pytest.fixture
def engine(server):
    engine = Engine(server, "tiers")
    engine.create()
    yield engine
    engine.drop()
    engine.clean_staged()


@pytest.fixture
def node(engine, start_node):
    return start_node(engine, "sqlite")


def make(engine, name, policy="tiered", ttl=MOVES, kind="MergeTree"):
    return engine.make(
        name, COLUMNS, f"ENGINE = {kind.format(name)} {BY_MONTH} {ttl} SETTINGS storage_policy = '{policy}'"
    )


def insert(table):
    return f"INSERT INTO {table} FORMAT CSV"


def placed(engine, name):
    """Each row, and whether it is in object storage."""
    cold = f"SELECT name FROM system.parts WHERE database = 'tiers' AND table = '{name}' AND active"
    cold += " AND disk_name IN ('cold', 'cached')"
    return engine.rows(f"SELECT *, _part IN ({cold}) FROM {engine.table(name)} ORDER BY k")


def assert_as_direct(engine, node, name):
    """Also after the copies are gone, which must share no blob with the table."""
    engine.query(f"SYSTEM START MOVES {engine.table(name)}")  # ends the pause of an idle table's mover
    until(lambda: placed(engine, name) == placed(engine, "direct"), "the old rows move", pause=0.2)
    assert node.stop() == 0
    assert [row[-1] for row in placed(engine, name)] == ["1", "1", "0"]
    assert engine.value(f"CHECK TABLE {engine.table(name)} SETTINGS check_query_single_value_result = 1") == "1"


def slow(*values):
    return pytest.param(*values, marks=pytest.mark.slow)


@pytest.mark.parametrize(
    ("policy", "ttl", "kind"),
    [
        ("tiered", MOVES, "MergeTree"),
        slow("tiered", MOVES, "ReplicatedMergeTree('/tiers/{}', 'r')"),
        slow(
            "wide",
            "TTL d + INTERVAL 1 YEAR TO VOLUME 'cold', d + INTERVAL 40 YEAR DELETE WHERE k = 0",
            "ReplacingMergeTree",
        ),
        slow(
            "three",
            "TTL d + INTERVAL 1 DAY TO DISK 'first', d + INTERVAL 1 YEAR TO VOLUME IF EXISTS 'cold'",
            "MergeTree",
        ),
    ],
)
def test_old_rows_move(engine, node, client, xid, policy, ttl, kind):
    table, direct = (make(engine, name, policy, ttl, kind) for name in ("t", "direct"))
    engine.query(insert(direct), OLD + NEW)
    client.prepared(xid, insert(table), OLD + NEW)
    assert (
        engine.value(
            "SELECT count() FROM system.parts WHERE database = 'chxa' AND disk_name NOT IN ('first', 'second')"
        )
        == "0"
    )
    assert engine.count(table) == 0
    client.commit(xid).ok()
    assert_as_direct(engine, node, "t")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("policy", "kind"),
    [("tiered", "ReplacingMergeTree"), ("three", "ReplicatedReplacingMergeTree('/compact/{}', 'r')")],
)
def test_compact(engine, node, client, xid, policy, kind):
    """The merge does not put old rows on the cold volume, where they could not be staged."""
    table, direct = (make(engine, name, policy, kind=kind) for name in ("t", "direct"))
    engine.query(insert(direct), OLD + NEW)
    client.begin(xid, compact=True).ok(201)
    for _ in range(2):
        client.write(xid, insert(table), OLD + NEW).ok()
    assert client.commit(xid).ok()["parts"] == 3
    assert_as_direct(engine, node, "t")


@pytest.mark.slow
def test_compact_when_another_disk_has_the_most_room(engine, node, xid):
    table, config = make(engine, "t", "wide", ""), engine.server.folder / "config.xml"
    text, reserve = config.read_text(), f"<keep_free_space_bytes>{500 << 20}</keep_free_space_bytes>"

    def restart(fuller):
        assert node.stop() == 0
        engine.server.kill()
        config.write_text(text.replace(f"<{fuller}>", f"<{fuller}>{reserve}"))
        engine.server.spawn()
        engine.server.wait_up()
        return Client(node.start().url)

    client = restart(fuller="first")
    for each, n_writes in ((xid, 2), (f"{xid}.split", 1)):
        client.begin(each, compact=True).ok(201)
        for _ in range(n_writes):
            client.write(each, insert(table), NEW).ok()
    client = restart(fuller="second")
    client.write(f"{xid}.split", insert(table), NEW).ok()
    assert client.commit(xid).ok()["parts"] == 1
    client.prepare(f"{xid}.split").fails("TARGET_UNSUPPORTED")
    client.rollback(f"{xid}.split").ok()
    assert engine.count(table) == 2
    restart(fuller="none")


def test_behind_a_view(engine, node, client, xid):
    source = make(engine, "source", "hot", "")
    table, direct = make(engine, "t"), make(engine, "direct")
    engine.query(f"CREATE MATERIALIZED VIEW tiers.v TO {table} AS SELECT * FROM {source}")
    engine.query(insert(direct), OLD + NEW)
    client.written(f"{xid}.undone", insert(source), OLD)
    client.rollback(f"{xid}.undone").ok()
    client.prepared(xid, insert(source), OLD + NEW)
    client.commit(xid).ok()
    assert_as_direct(engine, node, "t")


@pytest.mark.sample(1)
@pytest.mark.parametrize(
    ("policy", "kind"),
    [("tiered", "MergeTree"), ("cold_first", "MergeTree"), slow("tiered", "ReplicatedMergeTree('/added/{}', 'r')")],
)
def test_a_volume_is_added(engine, client, xid, policy, kind):
    """A prepared transaction commits. An open one may have missed parts, had its copy got the volume, too."""
    table = make(engine, "t", "hot", "", kind)
    client.prepared(xid, insert(table), OLD + NEW)
    client.written(f"{xid}.open", insert(table), NEW)
    engine.query(f"ALTER TABLE {table} MODIFY SETTING storage_policy = '{policy}'")
    assert "other disks" in client.prepare(f"{xid}.open").fails("SCHEMA_CHANGED").error["message"]
    client.commit(xid).ok()
    assert engine.count(table) == 3


def test_rows_are_converted(engine, client, xid):
    table = make(engine, "t", "hot", "")
    client.prepared(xid, insert(table), OLD + NEW)
    engine.query(f"ALTER TABLE {table} MODIFY SETTING storage_policy = 'wide'")
    engine.query(f"ALTER TABLE {table} MODIFY {MOVES}")
    assert client.commit(xid).ok()["converted_to"]
    assert engine.count(table) == 3


def test_disks_that_are_refused(engine, client, xid):
    client.begin(xid).ok(201)
    for policy, why in (
        ("remote", "not local"),
        ("cold_first", "first volume is not local"),
        ("encrypted", "encrypted"),
    ):
        table = make(engine, policy, policy, "")
        assert why in client.write(xid, insert(table), NEW).fails("TARGET_UNSUPPORTED").error["message"]
        assert engine.count(table) == 0


def test_a_disk_of_its_own(engine, node, client, xid):
    """ClickHouse hides the disk's path. The disk is new to the node, which is killed in between."""
    disk = f"disk(type = 'local', path = '{engine.server.folder}/own/t/')"
    table = engine.make("t", COLUMNS, f"ENGINE = MergeTree {BY_MONTH} SETTINGS disk = {disk}")
    client.written(xid, insert(table), OLD)
    client.prepared(f"{xid}.prepared", insert(table), NEW)
    node.kill()
    client = Client(node.start().url)
    for each in (xid, f"{xid}.prepared"):
        client.commit(each).ok()
    assert engine.query(f"SELECT k, toString(d) FROM {table} ORDER BY k FORMAT TSV") == (OLD + NEW).decode().replace(
        ",", "\t"
    )


@pytest.mark.slow
def test_a_view_sees_staged_rows_unless_the_table_has_cold_parts(engine, client, xid):
    known, source, seen = (make(engine, name, ttl="") for name in ("known", "source", "seen"))
    select = f"SELECT * FROM {source} WHERE k IN (SELECT k FROM {known})"
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('v')} TO {seen} AS {select}")
    engine.query(insert(known), OLD)
    client.begin(xid).ok(201)
    client.write(xid, insert(known), NEW).ok()
    client.write(xid, insert(source), OLD + NEW).ok()
    engine.query(f"ALTER TABLE {known} MOVE PARTITION 200101 TO VOLUME 'cold'")
    assert "another disk" in client.write(xid, insert(source), OLD).fails("TARGET_HAS_VIEWS").error["message"]
    client.write(xid, insert(source), OLD, committed_reads=1).ok()
    client.commit(xid).ok()
    assert engine.query(f"SELECT k FROM {seen} ORDER BY k").split() == ["1", "1", "2", "2", "3"]


@pytest.mark.slow
def test_a_preview_has_only_the_first_volume(engine, node):
    table = make(engine, "t", ttl="")
    engine.query(insert(table), body=OLD + NEW)
    engine.query(f"ALTER TABLE {table} MOVE PARTITION 200101 TO VOLUME 'cold'")
    session = Session(node).begin()
    session.run(f"INSERT INTO {table} VALUES (4, '2100-01-02')")
    session.fails(f"SELECT sum(k) FROM {table}", "another disk", number=48)
    assert session.run(f"SELECT sum(k) FROM {table} WHERE d > '2001-01-31'").body == b"9\n"
    session.run("ROLLBACK")
