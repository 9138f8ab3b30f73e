# SPDX-License-Identifier: Apache-2.0
"""A replica of 26.7 that was killed between renaming a part and telling its ZooKeeper, and needs an operator.

The commit's reason says what to do and keeps saying it, and doing that ends the commit with each row there once.
"""
import concurrent.futures
import itertools
import os
import re
import time

import pytest

from kill_lab import Lab
from rest import until
from soak_strays import Strays
from tables import Engine

_numbers = itertools.count(1)


@pytest.fixture(scope="module")
def replica(folder):
    lab = Lab(folder, "26.12", "sqlite", replicated=True, alone=True)
    lab.clickhouse.kill()
    config = lab.clickhouse.folder / "config.xml"  # so that nobody has to wait 40 s for the end of the old session
    config.write_text(config.read_text().replace("<session_timeout_ms>30000<", "<session_timeout_ms>2000<"))
    lab.back(lab.clickhouse)
    lab.engines.append(Engine(lab.clickhouse, "soak"))
    lab.engines[-1].create()
    yield lab
    lab.stop()


class PreparedRow:
    """A prepared transaction with one row, for a new table."""

    def __init__(self, lab, own_rows=0):
        self.lab, self.engine = lab, lab.engines[-1]
        self.name = f"t{next(_numbers)}"
        definition = f"ENGINE = ReplicatedMergeTree('/tables/{self.name}', 'r1') ORDER BY a"
        definition += " SETTINGS initialization_retry_period = 1"
        self.table = lab.insist(lambda: self.engine.make(self.name, "a UInt64", definition))
        self.engine.query(f"INSERT INTO {self.table} SELECT 0 FROM numbers({own_rows})")
        lab.client.prepared(self.name, f"INSERT INTO {self.table} FORMAT CSV", b"7\n")

    def kill_within(self, add_part):
        """The part is in the table's folder, and ZooKeeper never hears of it."""
        self.lab.proxy.tell(f"drop-on /log/log- /tables/{self.name}/replicas/r1/parts/")
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            pool.submit(add_part)
            self.lab.proxy.wait_for_trigger("drop")
            self.lab.clickhouse.kill()
        self.lab.proxy.tell("pass")
        self.lab.proxy.tell("cut")

    def kill_within_an_insert(self):
        self.kill_within(lambda: self.engine.query(f"INSERT INTO {self.table} VALUES (0)"))
        self.lab.back(self.lab.clickhouse)

    def commit(self):
        return self.lab.client.commit(self.name, wait_ms=0)

    def reason(self):
        return self.lab.client.get(self.name).ok()["reason"] or ""

    def advice(self, pattern):
        return until(lambda: re.search(pattern, self.reason()), self.reason, seconds=60)

    def ends_well(self):
        until(lambda: self.lab.client.commit(self.name, wait_ms=500).status == 200, self.reason, seconds=60)
        assert self.engine.value(f"SELECT count() FROM {self.table} WHERE a = 7") == "1"
        self.engine.query(f"DROP TABLE {self.table} SYNC")


def test_a_part_of_somebody_else_keeps_the_table_from_loading(replica):
    story = PreparedRow(replica)
    story.kill_within_an_insert()
    story.commit().ok(202)
    folder, part, to = story.advice(r"rename (\S+)/(\S+) to (\S+) and run SYSTEM RESTART REPLICA").groups()
    for _ in range(10):  # a client that retries does not hide it
        story.commit()
        time.sleep(0.05)
        assert f"/{part} to" in story.reason()
    os.rename(f"{folder}/{part}", f"{folder}/{to}")
    story.engine.query(story.advice(r"knows all its parts.* run (SYSTEM RESTART REPLICA \S+)\. ").group(1))
    story.ends_well()


@pytest.mark.slow
def test_a_stray_that_clickhouse_never_checks(replica):
    """It loads the table without its ZooKeeper, and then takes the part for a good one."""
    story = PreparedRow(replica, own_rows=100)
    story.kill_within(story.commit)
    replica.proxy.tell("refuse")
    replica.back(replica.clickhouse)
    story.engine.count(story.table)
    replica.proxy.tell("pass")
    story.engine.query(story.advice(r"not in its ZooKeeper.* run (SYSTEM RESTART REPLICA \S+),").group(1))
    story.ends_well()


@pytest.mark.slow
def test_the_soak_mends_it_without_advice(replica):
    story, strays = PreparedRow(replica), Strays(replica.clickhouse)
    story.kill_within_an_insert()
    parts = until(strays.find)
    replica.clickhouse.kill()
    strays.set_aside(parts)
    replica.back(replica.clickhouse)
    story.ends_well()
    assert len(parts) == 1 and strays.tables() == []
