# SPDX-License-Identifier: Apache-2.0
"""Only an ALTER that this test shows harmless may pass a commit (server/tables/schema/table_harmless.def).

Each case has two equal tables. A transaction stages a compact and a wide part for one. Both are altered. Then the
transaction commits, or is converted by chxad or an operator, and the other table gets the same rows from an INSERT.
They must read alike on every replica: after the fetch, after a restart, and after a merge. CHECK TABLE must find
nothing.
"""
import dataclasses
import json
from concurrent.futures import ThreadPoolExecutor

import pytest

import versions
from alter_cases import CASES, COLUMNS, LOSSLESS, settings_cases
from fixtures import renew_time_limit
from rest import until
from servers import ClickHouseError

SAMPLE = ("add column with a default", "add index", "drop index", "drop projection")
BEFORE, COMPACT, WIDE = range(4), range(10, 16), range(20, 36)
LAYOUT = "index_granularity = 2, min_bytes_for_wide_part = 0, min_rows_for_wide_part = 10"
FEATURES = {"allow_experimental_statistics": 1, "allow_suspicious_indices": 1}
WRITTEN = ("k", "day", "b", "c", "s")
ALL_ROWS = "SELECT *, m FROM {t}"


def rows(keys):
    values = ({"k": k, "day": "2020-01-01", "b": 100 + k * 7 % 40, "c": 1000 + k, "s": f"s{k % 3}"} for k in keys)
    return "".join(json.dumps(row) + "\n" for row in values).encode()


def statements(text):
    return [each.strip() for each in text.split(";") if each.strip()]


class Twins:
    """The two tables of a case, on one server or on two replicas."""

    def __init__(self, shards, servers, number, name, case):
        self.shards, self.servers, self.case = shards, servers, case
        self.server, self.client = servers[0], shards.client
        self.converted = False
        self.by_itself = name in LOSSLESS and not shards.is_old  # 18.16 lists no DROP
        self.xid = f"alter-{number}"
        self.staged, self.direct = self.both = [f"{shards.database}.{name}{number}" for name in ("staged", "direct")]
        self.features = {} if shards.is_old else FEATURES

    def create(self):
        case = self.case
        columns = ", ".join(filter(None, (COLUMNS, case.has)))
        pairs = ", ".join(filter(None, (LAYOUT, case.settings))).split(", ")
        settings = ", ".join({pair.split()[0]: pair for pair in pairs}.values())
        if self.shards.is_old:
            settings = pairs[0]
        for table in self.both:
            engine = "MergeTree"
            if len(self.servers) > 1:
                engine = f"ReplicatedMergeTree('/{self.shards.home.name}/{table}', '{{replica}}')"
            for server in self.servers:
                definition = f"({columns}) ENGINE = {engine} {case.keys} SETTINGS {settings}"
                server.query(f"CREATE TABLE {table} {definition}", settings=self.features)
            self.insert(table, BEFORE)

    def insert(self, table, keys):
        """Names the columns that are left: 18.16 gives no default to one that a row omits."""
        names = ", ".join(row[0] for row in self.server.rows(f"DESCRIBE {table}") if row[0] in WRITTEN)
        settings = {"input_format_skip_unknown_fields": 1, **({} if self.shards.is_old else {"async_insert": 0})}
        self.server.query(f"INSERT INTO {table} ({names}) FORMAT JSONEachRow", rows(keys), settings=settings)

    def prepare(self):
        self.client.begin(self.xid).ok(201)
        statement = f"INSERT INTO {self.staged} ({', '.join(WRITTEN)}) FORMAT JSONEachRow"
        for keys in (COMPACT, WIDE):
            self.client.write(self.xid, statement, rows(keys)).ok()
        self.client.prepare(self.xid).ok()

    def run(self, text):
        waits = {"replication_alter_partitions_sync": 2, **({} if self.shards.is_old else {"mutations_sync": 2})}
        for statement in statements(text):
            whole = statement if "{t}" in statement else "ALTER TABLE {t} " + statement
            is_local = " SETTING " in f" {statement}" and "COLUMN" not in statement
            for table in self.both:
                for server in self.servers if is_local else self.servers[:1]:
                    server.query(whole.replace("{t}", table), settings={**waits, **self.features})

    def alter(self):
        self.run(self.case.alter)

    def commit(self):
        answer = self.client.commit(self.xid, wait_ms=60000)
        assert bool(answer.code) == (bool(self.case.blocks) and not self.by_itself), answer
        if answer.code:
            assert self.case.blocks and self.case.blocks in answer.fails("BLOCKED").error["message"], answer
            assert self.client.get(self.xid)["state"] == "Prepared"
            assert self.server.value(f"SELECT count() FROM {self.staged} WHERE k >= {COMPACT[0]}") == "0"
            self.run(self.case.mend)
            answer = self.client.request(
                "POST", self.client.path(self.xid, "resolve", wait_ms=60000), b'{"action": "convert"}'
            )
        self.converted = answer.ok()["converted_to"] is not None
        for keys in (COMPACT, WIDE):
            self.insert(self.direct, keys)

    def alter_later(self):
        self.run(self.case.later)

    def compare(self, asks=""):
        for server in self.servers:
            for ask in statements(f"{ALL_ROWS}; {asks}"):
                got, want = (
                    sorted(server.query(ask.replace("{t}", table), settings=self.features).splitlines())
                    for table in self.both
                )
                assert got == want, f"{server.replica}: {ask}: {len(got)} rows for {len(want)}"

    def compare_fetched(self):
        if not self.case.expires:
            self.compare("" if self.case.later else self.case.asks)

    def compare_restarted(self):
        if not self.case.expires:
            self.compare(self.case.asks)
        self.check()

    def merge(self):
        for table in self.both:
            self.server.query(f"OPTIMIZE TABLE {table} FINAL", settings={"replication_alter_partitions_sync": 0})

    def compare_merged(self):
        self.compare(self.case.asks)
        self.check()
        assert self.converted == bool(self.case.blocks), "it was not blocked"

    def check(self):
        for server in self.servers:
            where = f"database = '{self.shards.database}' AND table = '{self.staged.split('.')[1]}'"
            if not self.shards.is_old:  # 18.16 checks no MergeTree
                settings = {"check_query_single_value_result": 1}
                assert server.value(f"CHECK TABLE {self.staged}", settings=settings) == "1", "CHECK TABLE fails"
                detached = f"SELECT name FROM system.detached_parts WHERE {where} AND reason != 'ignored'"
                assert server.value(detached) == ""  # an ignored part is covered by another


class Matrix:
    """Takes all cases through one phase after the other. A case that fails is left behind."""

    def __init__(self, shards, replicated, cases):
        self.shards = shards
        self.servers = shards.servers[: 1 + replicated]
        self.twins = {name: Twins(shards, self.servers, i, name, case) for i, (name, case) in enumerate(cases.items())}
        self.failures = []

    def take(self, name, phase):
        try:
            phase(self.twins[name])
        except (AssertionError, ClickHouseError) as failure:
            self.failures.append(f"{name}: {phase.__name__}: {str(failure)[:400]}")
            del self.twins[name]

    def each(self, *phases):
        """Several cases at a time: a replica's ALTER mostly waits."""
        for phase in phases:
            renew_time_limit()
            with ThreadPoolExecutor(6) as pool:
                list(pool.map(lambda name: self.take(name, phase), list(self.twins)))
        self.settle()

    def settle(self):
        """Waits for fetches, merges and mutations. If one never ends, a comparison says which."""
        here = f"database = '{self.shards.database}'"
        busy = (
            f"SELECT table FROM system.mutations WHERE {here} AND NOT is_done UNION ALL SELECT table FROM "
            f"system.replicas WHERE {here} AND (is_readonly OR queue_size OR log_pointer <= log_max_index)"
        )
        try:
            until(lambda: not any(server.value(busy) for server in self.servers), seconds=300, pause=0.2)
        except AssertionError:
            self.failures.append(f"still busy: {[server.value(busy).split() for server in self.servers]}")

    def restart(self):
        for server in self.servers:
            server.stop()
        self.shards.clickhouses.start()
        self.settle()

    def part_types(self):
        where = f"database = '{self.shards.database}' AND table = 'staged0' AND level = 0 AND rows > {len(BEFORE)}"
        return self.servers[-1].query(f"SELECT DISTINCT part_type FROM system.parts WHERE {where} ORDER BY 1").split()

    def run(self, restarts):
        self.each(Twins.create, Twins.prepare, Twins.alter)
        self.each(Twins.commit)
        assert self.shards.is_old or self.part_types() == ["Compact", "Wide"], self.failures
        self.each(Twins.compare_fetched, Twins.alter_later)
        if restarts:
            self.restart()
        self.each(Twins.compare_restarted, Twins.merge)
        self.each(Twins.compare_merged)
        if self.failures:
            pytest.fail("\n".join(self.failures), pytrace=False)


def cases_for(shards):
    server = shards.servers[0]
    cases = {**CASES, **({} if shards.is_old else settings_cases(server))}
    version = versions.numbers(server.version)
    for name, case in cases.items():
        if case.harmless_since and versions.numbers(case.harmless_since) <= version:
            cases[name] = dataclasses.replace(case, blocks="")
        if shards.is_old and name != "drop column" and case.alter.startswith(("ADD", "MODIFY", "DROP COLUMN")):
            cases[name] = dataclasses.replace(case, blocks="written anew")
    return {
        name: case
        for name, case in cases.items()
        if versions.numbers(case.since) <= version < versions.numbers(case.refused_since)
    }


@pytest.mark.slow
@pytest.mark.big
@pytest.mark.versions
@pytest.mark.parametrize("replicated", [False, True], ids=["plain", "replicas"])
def test_every_alter(shards, replicated):
    Matrix(shards, replicated, cases_for(shards)).run(restarts=True)


@pytest.mark.usefixtures("only_26")
@pytest.mark.slow
def test_a_sample(shards):
    Matrix(shards, True, {name: CASES[name] for name in SAMPLE}).run(restarts=False)
