# SPDX-License-Identifier: Apache-2.0
"""Two equal sets of tables on every server of a cluster: one takes a direct INSERT, the other a transaction.

In the statements of a set, @name is a table's full name, #name its database and name as a Distributed engine takes
them, and $ the server's place.
"""

import itertools
import re

import servers

KS = "k Int64, s String"
PLAIN = "MergeTree ORDER BY tuple()"
ROWS = "".join(f"{i - 120}\tv{i % 17}\n" for i in range(240)).encode()

_numbers = itertools.count(1)


def tables(key="k", columns=KS, local=None, cluster="weighted", engine=PLAIN):
    """The local table t, and the Distributed table d over it."""
    return [
        f"CREATE TABLE @t ({local or columns}) ENGINE = {engine}",
        f"CREATE TABLE @d ({columns}) ENGINE = Distributed('{cluster}', #t{key and ', ' + key})",
    ]


class Twins:
    def __init__(self, engines, client, statements):
        self.engines, self.client = engines, client
        number = next(_numbers)
        self.direct, self.ours = f"direct{number}_", f"ours{number}_"
        self.run(*statements)

    def fill(self, text, prefix=None, place=0):
        database, prefix = self.engines[0].database, prefix or self.ours
        return (
            re.sub(r"#(\w+)", rf"{database}, {prefix}\1", text)
            .replace("@", f"{database}.{prefix}")
            .replace("$", str(place))
        )

    def run(self, *statements):
        for prefix, (place, engine), statement in itertools.product(
            (self.direct, self.ours), enumerate(self.engines), statements
        ):
            engine.query(self.fill(statement, prefix, place))

    def read(self, select, prefix=None):
        """The sorted rows of each server."""
        return [sorted(engine.query(self.fill(select, prefix)).splitlines()) for engine in self.engines]

    def insert(self, statement, body, **settings):
        self.engines[0].query(
            self.fill(statement, self.direct), body, settings={"insert_distributed_sync": 1, **settings}
        )

    def begin(self):
        xid = f"twins:{next(_numbers)}"
        self.client.begin(xid).ok(201)
        return xid

    def load(self, statement="INSERT INTO @d (k, s) FORMAT TSV", body=ROWS, **settings):
        self.insert(statement, body, **settings)
        xid = self.begin()
        self.client.write(xid, self.fill(statement), body, **settings).ok()
        self.client.prepare(xid).ok(200)
        self.client.commit(xid).ok(200)
        return self

    def same(self, select="SELECT * FROM @t"):
        """Compares server by server, and returns how many rows each has."""
        ours, direct = self.read(select), self.read(select, self.direct)
        assert any(direct), select
        assert ours == direct, self.engines[0].value(self.fill("SHOW CREATE TABLE @d"))
        return [len(rows) for rows in ours]

    def refuses(self, code, words, statement="INSERT INTO @d (k, s) FORMAT TSV", body=ROWS, **settings):
        """The write fails, and leaves a transaction that commits nothing."""
        before = self.read("SELECT * FROM @t")
        xid = self.begin()
        answer = self.client.write(xid, self.fill(statement), body, **settings).fails(code)
        assert re.search(words, answer.json["error"]["message"]), answer
        self.client.commit(xid).ok(200)
        assert self.read("SELECT * FROM @t") == before

    def both_refuse(self, code, words, statement="INSERT INTO @d (k, s) FORMAT TSV", body=ROWS):
        self.refuses(code, words, statement, body)
        try:
            self.insert(statement, body)
        except servers.ClickHouseError:
            return
        raise AssertionError("a direct INSERT takes these rows")
