# SPDX-License-Identifier: Apache-2.0
"""What a checkpoint costs once its table is old or its job is large: the processor time of all servers.

Old and new tables have a server each, so the figures include what ClickHouse does in the background. A direct INSERT
pays for that too, so each round prints its time as well.
"""

import time

from backfill import connected
from lab import TICKS, cpu_ticks
from overwrite import post
from replicated import TIME, Site, Target
from rounds import Cell

ROW_BY_ROW = "max_block_size = 1, min_insert_block_size_rows = 1, min_insert_block_size_bytes = 1"
PARTS_AT_ONCE = 200


def add_mutations(target, count):
    """Leaves finished DELETEs that match no row. Each is as long as that of a reload with 30 000 keys."""
    delete = f"ALTER TABLE {target.table.name} DELETE WHERE name = '{'0' * 480_000}'"
    for _ in range(count):
        target.site.clickhouse.query(delete, settings={"mutations_sync": 1, "max_query_size": 1_000_000})


def add_parts(target, count):
    """Each has a date of its own. So they stay active if that is the partition key, and are merged otherwise."""
    query, name = target.site.clickhouse.query, target.table.name
    query(f"ALTER TABLE {name} MODIFY SETTING old_parts_lifetime = 86400, min_parts_to_merge_at_once = 50")  # quicker
    for first in range(0, count, PARTS_AT_ONCE):
        rows = f"SELECT number * 86400 FROM numbers({first}, {PARTS_AT_ONCE})"
        query(f"INSERT INTO {name} (at) {rows} SETTINGS {ROW_BY_ROW}")
        target.stored.append(PARTS_AT_ONCE)
    query(f"ALTER TABLE {name} RESET SETTING min_parts_to_merge_at_once, parts_to_delay_insert, parts_to_throw_insert")
    pending = "SELECT (SELECT count() FROM system.merges) + (SELECT count() FROM system.replication_queue)"
    table = name.split(".")[1]
    crowded = f"SELECT 1 FROM system.parts WHERE active AND table = '{table}' GROUP BY partition HAVING count() > 100"
    while query(crowded) or target.site.clickhouse.value(pending) != "0":
        time.sleep(1)


def processor_ms(site, work):
    """Returns the milliseconds of ClickHouse, ZooKeeper and chxad."""
    servers = site.clickhouse, site.lab.zookeeper, site.node
    before = [cpu_ticks(server) for server in servers]
    work()
    return [1000 * (cpu_ticks(server) - ticks) / TICKS for server, ticks in zip(servers, before, strict=True)]


def side(target, count):
    """Returns a function that gives the processor time of one checkpoint, at up to five a second."""
    site = target.site

    def each_ms(server, send):
        first, *bodies = target.new_bodies(1 + count)

        def send_all():
            started = time.monotonic()
            for number, body in enumerate(bodies, 1):
                send(connection, body)
                time.sleep(max(0, started + number / 5 - time.monotonic()))

        with connected(server) as connection:
            send(connection, first)  # whatever has expired since the last round is made now
            return [round(ms / count, 1) for ms in processor_ms(site, send_all)]

    def run():
        ours, direct = each_ms(site.node, target.checkpoint), each_ms(site.clickhouse, target.insert)
        print(f"    ms of ClickHouse, ZooKeeper and chxad: a checkpoint {ours}, a direct INSERT {direct}", flush=True)
        target.check()
        return sum(ours)

    with connected(site.node) as connection:
        for body in target.new_bodies(2):
            target.checkpoint(connection, body)
    return run


def aged(lab, engine, store, size):
    """A checkpoint into a table with many mutations or parts, against one into a new table."""
    parts, mutations = size.pick(smoke=(PARTS_AT_ONCE, 1), short=(10000, 100), full=(10000, 100))
    count, new = size.pick(smoke=2, short=15, full=150), Site(lab, store)
    tables = [
        ("mutations of 480 kB, replicated", add_mutations, mutations, {}),
        ("inactive parts", add_parts, parts, {"kind": "MergeTree"}),
        ("inactive parts, replicated", add_parts, parts, {}),
        ("partitions", add_parts, parts, {"kind": "MergeTree", "partition": "toDate(at)"}),
    ]
    for x, (what, age, amount, shape) in enumerate(tables):
        old = Target(new if size.name == "smoke" else Site(lab, store), **shape)
        age(old, amount)
        sides = side(old, count), side(Target(new, **shape), count)
        yield Cell("aged", engine, store, f"{amount} {what}", x, *sides, reach=1.3, **TIME)


def wide(lab, engine, store, size):
    """One checkpoint into 250 tables, against a direct INSERT into each."""
    site = Site(lab, store)
    targets = [Target(site, "MergeTree") for _ in range(size.pick(smoke=20, short=250, full=250))]
    (body,) = targets[0].new_bodies(1)

    def checkpoint():
        path = f"/v1/transactions/wide-{next(lab.names)}"
        with connected(site.node) as connection:
            post(connection, path, method="PUT")
            for target in targets:
                post(connection, f"{path}/writes", body, query=target.table.insert())
                target.stored.append(body.count(b"\n"))
            post(connection, f"{path}/prepare")
            post(connection, f"{path}/commit")

    def inserts():
        with connected(site.clickhouse) as connection:
            for target in targets:
                target.insert(connection, body)

    def total_ms(work):
        times = processor_ms(site, work)
        print(f"    ms of ClickHouse, ZooKeeper and chxad: {times}", flush=True)
        for target in targets:
            target.check()
        time.sleep(size.pick(smoke=0, short=10, full=10))  # the other side must not pay for this one's merges
        return sum(times)

    total_ms(checkpoint)  # it makes the scratch tables
    sides = (lambda work=work: total_ms(work) for work in (checkpoint, inserts))
    yield Cell("wide", engine, store, f"{len(targets)} tables", len(targets), *sides, reach=8, **TIME)
