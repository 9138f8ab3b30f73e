# SPDX-License-Identifier: Apache-2.0
"""A table's storage policy gets one more disk while chxad runs: parts lie there, too, and are looked for there."""
import re
import time

import pytest
import servers
from rest import Client
from tables import Engine

TWO = "<disk>first</disk><disk>second</disk>"
ONE = "<disk>first</disk>"
ON_DISKS = "ORDER BY key SETTINGS storage_policy = 'two_disks'"


class Growing(servers.ClickHouse26):
    """Its policy two_disks has one disk, and then two; one_disk has one."""

    def disks(self, disks):
        config = self.folder / "config.xml"
        policies = "".join(
            f"<{name}><volumes><main>{of_it}</main></volumes></{name}>" for name, of_it in (("one_disk", ONE), ("two_disks", disks))
        )
        config.write_text(re.sub("<policies>.*</policies>", f"<policies>{policies}</policies>", config.read_text(), flags=re.S))
        self.kill()
        self.spawn()
        self.wait_up()


@pytest.fixture(scope="module")
def server(folder):
    server = Growing(folder / "growing").start()
    yield server
    server.stop()


@pytest.fixture
def engine(server):
    server.disks(ONE)
    engine = Engine(server, "grown")
    engine.create()
    yield engine
    engine.drop()
    engine.clean_staged()


def load(client, xid, table, first=0):
    """Six writes of a row each, which ClickHouse puts on the disks by turns."""
    for key in range(first, first + 6):
        client.write(xid, f"INSERT INTO {table} FORMAT TSV", b"%d\n" % key).ok()


@pytest.mark.slow
def test_another_disk(engine, start_node, xid):
    """Its parts are found in new transactions. One that was open may have missed some: engines that merge rows within an INSERT
    do not tell how many there must be."""
    table, fed = (engine.make(name, "key UInt64", f"ENGINE = ReplacingMergeTree {ON_DISKS}") for name in ("t", "fed"))
    source = engine.make("source", "key UInt64", "ENGINE = Null")
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('v')} TO {fed} AS SELECT key FROM {source}")
    time.sleep(2.1)  # so that their signs must show it: the description of a younger table expires
    client = Client(start_node(engine, "sqlite", scratch_rows_idle_ms=0).url)  # it keeps the old copies
    open_ones = {f"{xid}.{i}": into for i, into in enumerate((table, source))}
    for open_one, into in open_ones.items():
        client.begin(open_one).ok(201)
        load(client, open_one, into)
    engine.server.disks(TWO)
    time.sleep(10)  # so long the tables may be taken for what they were
    for open_one, into in open_ones.items():
        load(client, open_one, into)
        assert "other disks" in client.prepare(open_one).fails("SCHEMA_CHANGED").error["message"]
    client.begin(xid).ok(201)
    for into in (table, source):
        load(client, xid, into)
    client.commit(xid).ok()
    assert engine.count(table) == engine.count(fed) == 6


def test_and_chxad_starts_anew(engine, start_node, xid):
    """Parts of one transaction count their disks in two ways: it cannot be prepared, and chxad survives that."""
    table = engine.make("t", "key UInt64", f"ENGINE = MergeTree {ON_DISKS}")
    node = start_node(engine, "sqlite")
    Client(node.url).begin(xid).ok(201)
    load(Client(node.url), xid, table)
    engine.server.disks(TWO)
    node.kill()
    node.start()
    client = Client(node.url)
    load(client, xid, table)
    assert "other disks" in client.prepare(xid).fails("SCHEMA_CHANGED").error["message"]
    client.rollback(xid).ok()


def written_through_a_view(engine, start_node, xid, policy):
    """The copies are soon dropped, so a later write needs new ones."""
    source = engine.make("source", "key UInt64", "ENGINE = Null")
    table = engine.make("t", "key UInt64", f"ENGINE = MergeTree ORDER BY key SETTINGS storage_policy = '{policy}'")
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('v')} TO {table} AS SELECT key FROM {source}")
    client = Client(start_node(engine, "sqlite", scratch_idle_ms=100).url)
    client.begin(xid).ok(201)
    load(client, xid, source)
    return client, source, table


def test_a_views_target_gets_another_policy(engine, start_node, xid):
    """The later writes go by the new definition, so the transaction's parts count their disks in two ways."""
    engine.server.disks(TWO)
    client, source, table = written_through_a_view(engine, start_node, xid, "one_disk")
    engine.query(f"ALTER TABLE {table} MODIFY SETTING storage_policy = 'two_disks'")
    load(client, xid, source)
    assert "other disks" in client.prepare(xid).fails("SCHEMA_CHANGED").error["message"]
    client.rollback(xid).ok()
    assert engine.count(table) == 0 and engine.staged() == []


def test_a_views_target_gets_another_disk(engine, start_node, xid):
    """No definition changes, but the new copy has that disk."""
    client, source, _ = written_through_a_view(engine, start_node, xid, "two_disks")
    engine.server.disks(TWO)
    time.sleep(10)  # as above
    answer = client.write(xid, f"INSERT INTO {source} FORMAT TSV", b"7\n").fails("SCHEMA_CHANGED")
    assert "other disks" in answer.error["message"]
    client.rollback(xid).ok()
