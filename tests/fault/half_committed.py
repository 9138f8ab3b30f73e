# SPDX-License-Identifier: Apache-2.0
"""A commit that has died halfway."""

import http.client
import itertools
import signal

import pytest

from crash_stories import rows_of
from life import Life
from rest import until

_numbers = itertools.count(1)
COLUMNS = "d Date, a UInt64, s String"
DEFINITION = "ENGINE = MergeTree PARTITION BY toYYYYMM(d) ORDER BY a"


def forgets_soon(engine):
    """Settings that remove a replica's outdated parts within seconds. 26.7 would wait longer after each idle
    cleanup."""
    settings = " SETTINGS old_parts_lifetime = 1, cleanup_delay_period = 1, cleanup_delay_period_random_add = 0"
    return settings if engine.is_old else f"{settings}, max_cleanup_delay_period = 1"


class Half:
    """A transaction whose commit was killed: when its parts stood in detached/, not yet attached, unless `fault` says
    else."""

    def __init__(self, engine, store, folder, definition=DEFINITION, fault="commit.move:after"):
        self.engine = engine
        self.name = f"half{next(_numbers)}"
        self.table = engine.make(self.name, COLUMNS, definition)
        self.xid = f"half:{self.name}"
        self.life = Life(folder / "chxad", store, engine, fault=fault)
        self.life.client.prepared(self.xid, f"INSERT INTO {self.table} FORMAT CSV", rows_of(0, 20))
        self.die(lambda: self.life.client.commit(self.xid))

    def die(self, call):
        """Makes the call that kills chxad; leaves it dead."""
        with pytest.raises((OSError, http.client.HTTPException)):
            call()
        assert self.life.server.process.wait(30) == -signal.SIGKILL

    def start(self, fault=None):
        """Starts chxad again; with a fault it must die of it while it recovers."""
        self.life.server.extra = {"CHXA_FAULT": fault} if fault else {}
        if fault:
            self.life.server.spawn()
            assert self.life.server.process.wait(30) == -signal.SIGKILL, self.life.server.log_tail(30)
        else:
            self.life.start()

    def replace(self, columns, definition):
        self.engine.query(f"RENAME TABLE {self.table} TO {self.engine.table(self.name + '_away')}")
        self.engine.query(f"CREATE TABLE {self.table} ({columns}) {definition}")

    def put_back(self):
        self.engine.query(f"DROP TABLE {self.table}" + ("" if self.engine.is_old else " SYNC"))
        self.engine.query(f"RENAME TABLE {self.engine.table(self.name + '_away')} TO {self.table}")

    def state(self):
        return self.life.client.get(self.xid).ok()["state"]

    def ends_well(self):
        until(lambda: self.life.client.commit(self.xid).status == 200, seconds=30)
        assert self.state() == "Committed", self.life.server.log_tail(40)
        got = self.engine.value(f"SELECT count(), uniqExact(a), sum(a) FROM {self.table} WHERE a < 1000").split()
        assert got == ["20", "20", "190"], self.life.server.log_tail(40)
        assert self.engine.detached(self.name) == []
        assert [path for path in self.engine.staged() if path != "owner"] == []
        self.life.stop()
