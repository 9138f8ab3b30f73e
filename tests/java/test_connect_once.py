# SPDX-License-Identifier: Apache-2.0
"""Every record of a topic becomes one row or a dead letter, whatever happens to the task."""

import os
import random

import pytest

from connect_driver import BY_N, DEAD_LETTERS, DriverError, connect  # noqa: F401
from proxies import CuttingProxy
from rest import Client

PARTITIONS = [f"t-{p}" for p in range(3)]
SEEDS = range(int(os.environ.get("CHXA_CONNECT_SEEDS", "2")))


def numbers(engine, table):
    return [int(row[0]) for row in engine.rows(f"SELECT n FROM {table} ORDER BY n")]


def records(*bounds):
    return [{"n": n} for n in range(*bounds)]


class TwoWorkers:
    """Random steps of two workers. `rows` and `bad` are what must be in the tables and the dead letter queue."""

    def __init__(self, seed, connect, proxy, tolerant):
        self.random, self.connect, self.proxy, self.tolerant = random.Random(seed), connect, proxy, tolerant
        self.options = {
            "test.route": "to",
            "sink.table.topic": "transformed",
            "transforms": "route",
            "sink.buffer.bytes": 1 << 16,
            "sink.commit.interval.ms": 60_000,
            **(DEAD_LETTERS if tolerant else {}),
        }
        self.ends = dict.fromkeys(PARTITIONS, 0)
        self.rows, self.bad = {"a": [], "b": []}, set()
        self.owners = {partition: self.random.randrange(2) for partition in PARTITIONS}
        self.tasks = [self.start(0), self.start(1)]

    def owned(self, worker):
        return [partition for partition, owner in self.owners.items() if owner == worker]

    def start(self, worker):
        return self.connect.start(self.proxy, self.options, self.owned(worker))

    def produce(self, _):
        partition, batch = self.random.choice(PARTITIONS), []
        for offset in range(self.ends[partition], self.ends[partition] + self.random.choice([1, 5, 80])):
            n, table, luck = (
                PARTITIONS.index(partition) * 1_000_000 + offset,
                self.random.choice("ab"),
                self.random.random(),
            )
            if luck < (0.03 if self.tolerant else 0.004):
                # Refused by the connector, by ClickHouse's parser, by a constraint.
                batch.append({"to": table, "n": n, **self.random.choice([{"x": 1}, {"u": "no uuid"}, {"n": -1}])})
                self.bad.add((partition, offset))
            elif luck < 0.1:
                batch.append(self.random.choice([None, "drop"]))
            else:
                batch.append({"to": table, "n": n})
                self.rows[table].append(n)
        self.connect.append(batch, partition)
        self.ends[partition] += len(batch)

    def poll(self, worker):
        self.check(worker, self.tasks[worker].send("poll", records=self.random.choice([3, 40, 500])))

    def check(self, worker, status):
        """An operator skips the record that has ended a task."""
        if status["failure"]:
            offset, _, partition = status["failure"].split("the record at offset ")[1].split(":")[0].split()
            assert not self.tolerant and (partition, int(offset)) in self.bad, status
            self.connect.send("alter", config=self.connect.config(self.proxy), offsets={partition: int(offset) + 1})
            self.tasks[worker] = self.start(worker)

    def commit(self, worker):
        self.tasks[worker].send("commit")

    def restart(self, worker):
        self.tasks[worker].send("kill")
        self.tasks[worker] = self.start(worker)

    def rebalance(self, _):
        """Sometimes the old owner has not heard of it, and goes on for a while."""
        partition = self.random.choice(PARTITIONS)
        old = self.tasks[self.owners[partition]]
        self.owners[partition] = 1 - self.owners[partition]
        new = self.tasks[self.owners[partition]]
        if self.tolerant and self.random.random() < 0.5:
            new.open([partition])
            assert not old.send("poll", records=100)["failure"]
            old.send("commit")
            old.send("close", partitions=[partition], commit=False)
        else:
            old.send("close", partitions=[partition], commit=self.random.random() < 0.5)
            new.open([partition])

    def cut(self, _):
        self.proxy.cut_after(self.random.choice(["up", "down"]), self.random.randrange(4000))

    def tell(self, steps):
        kinds = [self.produce] * 4 + [self.poll] * 6 + [self.commit] * 2 + [self.restart, self.rebalance, self.cut]
        for _ in range(steps):
            self.random.choice(kinds)(self.random.randrange(2))
        for partition in PARTITIONS:  # after a dropped record at its end, the group of an empty partition stays behind
            self.connect.append([None], partition)
        self.options["sink.commit.interval.ms"] = 50
        for worker in range(2):
            self.restart(worker)
            while (status := self.tasks[worker].send("run", seconds=100))["failure"]:
                self.check(worker, status)
            assert status["done"], status


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.sample(1)
def test_random_story(engine, node, connect, seed):
    """Even seeds have a dead letter queue. With odd ones a bad record ends the task, and an operator skips it."""
    tables = {name: engine.make(name, "n Int64, u UUID, CONSTRAINT positive CHECK n >= 0", BY_N) for name in "ab"}
    proxy = CuttingProxy(("127.0.0.1", int(node.address.split(":")[1])))
    node.stop()
    node.options["advertise"] = proxy.url
    node.start()
    story = TwoWorkers(seed, connect, proxy, tolerant=seed % 2 == 0)
    story.tell(150)
    assert {name: numbers(engine, table) for name, table in tables.items()} == {
        k: sorted(v) for k, v in story.rows.items()
    }
    assert story.bad
    assert {(partition, offset) for partition, offset, _ in connect.send("dead")} == (
        story.bad if story.tolerant else set()
    )
    connect.send("reset")
    proxy.close()


def test_bad_record_ends_the_task(engine, node, connect):
    """The records before it are committed, once. When the table has the column, the task goes on with that record."""
    table = engine.make("t", "n Int64", BY_N)
    connect.append([*records(10), {"n": 10, "x": 1}, {"n": 11}])
    for _ in range(2):
        assert "offset 10 of t-0: the table has no column for [x]" in connect.start(node).failure()
        assert numbers(engine, table) == list(range(10))
    engine.query(f"ALTER TABLE {table} ADD COLUMN x Int8")
    connect.start(node).finish()
    assert numbers(engine, table) == list(range(12))
    assert not Client(node.url).list(unfinished=1).ok()["transactions"]


def test_dead_letter_at_the_end_is_sent_once(engine, node, connect):
    engine.make("t", "n Int64", BY_N)
    assert list(connect.load(node, [{"n": "bad"}])) == [0]
    connect.send("group", offsets={"t-0": 0})
    assert list(connect.load(node, [{"n": 1}])) == [0]


def test_group_offsets_count_only_at_the_first_start(engine, node, connect):
    table = engine.make("t", "n Int64", BY_N)
    connect.send("group", offsets={"t-0": 3})
    connect.load(node, records(10))
    for end, group in ((15, 0), (20, 18)):
        connect.send("group", offsets={"t-0": group})
        connect.load(node, records(end - 5, end))
    assert numbers(engine, table) == list(range(3, 20))


def test_alter_offsets(engine, node, connect):
    table = engine.make("t", "n Int64", BY_N)
    connect.load(node, records(5))
    for offsets, again in (({"t-0": 3}, 2), ({"t-0": None}, 5)):
        engine.query(f"TRUNCATE TABLE {table}")
        assert connect.send("alter", config=connect.config(node), offsets=offsets)
        connect.load(node, [])
        assert numbers(engine, table) == list(range(5 - again, 5))
    node.stop()
    with pytest.raises(DriverError, match="cannot change the offsets at chxad"):
        connect.send("alter", config=connect.config(node), offsets={"t-0": 0})


@pytest.mark.parametrize("count", [30, 100, 150])
@pytest.mark.sample(1)
def test_topic_that_was_created_again(engine, node, connect, count):
    table = engine.make("t", "n Int64", BY_N)
    connect.load(node, records(100))
    connect.send("delete")
    connect.append(records(100, 100 + count))
    for _ in range(2):
        assert "The topic was probably created again" in connect.start(node).failure()
    connect.send("alter", config=connect.config(node), offsets={})  # a reset, when the group has no offsets
    connect.load(node, [])
    assert numbers(engine, table) == list(range(100 + count))


def test_nodes_without_a_common_store(lab, engine, node, start_node, connect):
    engine.make("t", "n Int64", BY_N)
    other = start_node(lab.beside(engine.name), "sqlite", "n2", group=1)
    with pytest.raises(DriverError, match="store"):
        connect.start([node, other])


def test_old_owner_gives_up_one_partition(engine, node, connect):
    table = engine.make("t", "n Int64", BY_N)
    old = connect.start(node, partitions=["t-0", "t-1"])
    new = connect.start(node, partitions=["t-0"])
    connect.append(records(5), "t-0")
    connect.append(records(5, 10), "t-1")
    while not (status := old.run(0.3))["paused"] or engine.count(table) < 5:
        pass
    assert status["paused"] == 1
    new.finish()
    assert numbers(engine, table) == list(range(10))


def test_longest_names(engine, node, connect):
    table = engine.make("t", "n Int64", BY_N)
    partitions = ["t" * 248 + "a-0", "t" * 248 + "b-0", "t" * 177 + "-0"]
    for n, partition in enumerate(partitions):
        connect.append([{"n": n}], partition)
    connect.start(node, {"name": "c" * 100, "table": "t"}, partitions).finish()
    assert numbers(engine, table) == [0, 1, 2]
