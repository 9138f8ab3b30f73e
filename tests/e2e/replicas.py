# SPDX-License-Identifier: Apache-2.0
"""Two replicas of a table on one server, for tests of quorums."""
from rest import until

COLUMNS = "d Date, k UInt32"
DEFINITION = "ENGINE = ReplicatedMergeTree({}) PARTITION BY toYYYYMM(d) ORDER BY k"
INSERT = "INSERT INTO {} FORMAT CSV"
ROW = b"2024-01-01,1\n"


def waits(client, xid):
    """Commits, until the commit waits for the second replica."""
    until(lambda: "on 1 of 2 replicas" in (client.commit(xid, wait_ms=100).ok(202)["reason"] or ""))


class Pair:
    """The tests write into `here`. `there` fetches nothing until it is told to."""

    def __init__(self, engine, definition=DEFINITION):
        self.engine = engine
        path = f"/quorum/{engine.server.folder.name}/{engine.database}"
        self.here, self.there = (
            engine.make(name, COLUMNS, definition.format(f"'{path}', '{name}'")) for name in ("here", "there")
        )
        engine.query(f"SYSTEM STOP REPLICATION QUEUES {self.there}")

    def fetch(self):
        self.engine.query(f"SYSTEM START REPLICATION QUEUES {self.there}")

    def holds_up(self, client, xid, rows=1):
        """The commit succeeds when the other replica has the rows, and no sooner."""
        waits(client, xid)
        assert client.get(xid)["state"] == "Committing"
        assert (self.engine.count(self.here), self.engine.count(self.there)) == (rows, 0)
        self.fetch()
        assert client.commit(xid, wait_ms=30000).ok()["state"] == "Committed"
        assert self.engine.count(self.there) == rows
