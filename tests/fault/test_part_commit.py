# SPDX-License-Identifier: Apache-2.0
"""ClickHouse's own commit of an attached part in ZooKeeper: the request or its answer is lost, or ClickHouse dies then.

The transaction has equal rows in two writes, the table an old ALTER, and deduplication is on or off: every row is
there once, with its own values, on both replicas.
"""
import itertools
import time

import pytest

import versions
from kill_lab import Lab
from proxy import PART_COMMIT
from rest import until
from tables import is_ours

_numbers = itertools.count(1)


@pytest.fixture(scope="module", params=["18.16", "26.12"])
def engine_name(request):
    return request.param


@pytest.fixture(scope="module")
def replicas(folder, engine_name):
    lab = Lab(folder, engine_name, "sqlite", replicated=True)
    yield lab
    lab.stop()


class Story:
    """A prepared transaction, and what the table must have after its commit."""

    def __init__(self, lab, settings="", is_new=False):
        self.lab = lab
        self.name = f"t{next(_numbers)}"
        self.xid = f"part:{self.name}"
        definition = f"ENGINE = ReplicatedMergeTree('/tables/{self.name}', '{{replica}}') PARTITION BY p ORDER BY a {settings}"
        for engine in lab.engines:
            self.table = lab.insist(lambda: engine.make(self.name, "d Date, p UInt16, a UInt64, v UInt64", definition))
        # Most of its rows are its own: else ClickHouse does not load a table with a part that ZooKeeper does not know.
        own_rows = 0 if is_new else 50
        own = "".join(f"2024-01-01,{p},{1000 + n},7\n" for p in (0, 1) for n in range(own_rows))
        if not is_new:
            lab.insist(lambda: lab.clickhouse.query(f"INSERT INTO {self.table} FORMAT CSV", body=own.encode()))
            for change in ("DROP COLUMN v", "ADD COLUMN v UInt64"):
                lab.insist(lambda: lab.clickhouse.query(f"ALTER TABLE {self.table} {change}"))
        self.want = [["2024-01-01", str(p), str(1000 + n), "0"] for p in (0, 1) for n in range(own_rows)]
        lab.client.begin(self.xid).ok((200, 201))
        for number, first in enumerate((0, 10, 10)):
            rows = [["2024-01-01", str(n % 2), str(n), str(3 * n + 1)] for n in range(first, first + 10)]
            body = "".join(",".join(row) + "\n" for row in rows)
            lab.client.write(self.xid, f"INSERT INTO {self.table} FORMAT CSV", body.encode(), write_id=f"w{number}").ok()
            self.want += rows
        lab.client.prepare(self.xid).ok()

    def commit(self, mode):
        """Until ClickHouse's commit of a part, or the answer to it, is swallowed by the proxy."""
        self.lab.proxy.tell(f"{mode}-on {PART_COMMIT}")
        self.lab.client.commit(self.xid, wait_ms=0).ok(202)
        self.lab.proxy.wait_for_trigger(mode)

    def check(self):
        lab = self.lab
        lab.committed(self.xid, restarts=True)
        for engine in lab.engines:
            rows = lambda: sorted(lab.insist(lambda: engine.rows(f"SELECT d, p, a, v FROM {self.table}")))
            until(lambda: rows() == sorted(self.want), lambda: f"{engine.server.folder.name}: {rows()}\n{lab.chxad.log_tail(40)}", 60)
        assert not [part for part in lab.engines[0].staged() if self.name in part]
        assert not [part for part in lab.engines[0].detached(self.name) if is_ours(part)]
        lab.drop(self.table)


def reconnect(lab):
    """ClickHouse finds ZooKeeper again at once, and asks what became of its request."""
    lab.proxy.tell("pass")
    lab.proxy.tell("cut")


def stay_away(lab):
    """ZooKeeper is gone for longer than ClickHouse asks. 26.7 then has the part in memory only, and cannot read the table,
    until it looks into ZooKeeper after five minutes, or starts again."""
    lab.proxy.tell("refuse")
    time.sleep(3)
    lab.proxy.tell("pass")
    if (24, 8) <= versions.numbers(lab.clickhouse.version) < (26, 8):
        time.sleep(1)
        kill(lab)


def ask_less(lab):
    """By default 26.7 asks for minutes."""
    if lab.clickhouse.engine == "26.12" and not lab.clickhouse.flags:
        lab.clickhouse.flags = ("--insert_keeper_max_retries=2",)
        kill(lab)


def kill(lab):
    lab.clickhouse.kill()
    reconnect(lab)
    lab.back(lab.clickhouse)


@pytest.mark.big
@pytest.mark.parametrize("settings", ["", "SETTINGS replicated_deduplication_window = 0"], ids=["deduplicates", "does not"])
@pytest.mark.parametrize("mode", ["drop", "swallow"])
@pytest.mark.parametrize("then", [reconnect, stay_away, kill])
def test_part_commit(replicas, settings, mode, then):
    if then is stay_away:
        ask_less(replicas)
    story = Story(replicas, settings)
    story.commit(mode)
    then(replicas)
    story.check()


@pytest.mark.slow
def test_first_part_of_a_table(replicas):
    """Nothing was in ZooKeeper's lists before: that what is not there was never added is known all the same."""
    ask_less(replicas)
    story = Story(replicas, is_new=True)
    story.commit("drop")
    stay_away(replicas)
    story.check()


def test_read_only_when_the_commit_begins(replicas):
    """It waits until the replica has its ZooKeeper again, and only then gives it parts."""
    story = Story(replicas, is_new=True)
    replicas.proxy.tell("refuse")
    until(lambda: replicas.clickhouse.value(f"SELECT is_readonly FROM system.replicas WHERE table = '{story.name}'") == "1", seconds=60)
    replicas.client.commit(story.xid, wait_ms=0).ok(202)
    time.sleep(1)  # several looks
    replicas.proxy.tell("pass")
    story.check()


def test_one_table_is_done_and_the_next_is_not(replicas):
    """chxad is killed then: it sees that nothing is left to do for the first, and ends the second."""
    first, second = Story(replicas), Story(replicas)
    xid, client = f"both:{first.name}", replicas.client
    client.begin(xid).ok((200, 201))
    for story in (first, second):
        client.write(xid, f"INSERT INTO {story.table} FORMAT CSV", b"2024-01-01,7,7,7\n").ok()
        story.want.append(["2024-01-01", "7", "7", "7"])
    client.prepare(xid).ok()
    replicas.proxy.tell(f"drop-on {PART_COMMIT} /tables/{second.name}/")
    client.commit(xid, wait_ms=0).ok(202)
    replicas.proxy.wait_for_trigger("drop")
    replicas.chxad.kill()
    reconnect(replicas)
    replicas.back(replicas.chxad)
    replicas.committed(xid, restarts=True)
    for story in (first, second):
        client.commit(story.xid).ok()
        story.check()
