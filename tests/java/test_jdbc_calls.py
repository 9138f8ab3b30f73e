# SPDX-License-Identifier: Apache-2.0
"""chxa-jdbc as an ordinary user, beside the official driver. The programs are in jdbc_calls/."""

import json
import re
import socket

import pytest

import servers
from certificates import Authority
from flink_kinds import SEED
from jdbc_servers import *  # noqa: F403
from jdbc_servers import as_user, nothing_open, steps_at
from proxies import Relay
from rest import Client, split_url, until

XA = {"OK": 0, "-": -7, "RMERR": -3, "NOTA": -4, "PROTO": -6, "RMFAIL": -7, "DUPID": -8}
XA |= {"HEURMIX": 5, "HEURRB": 6, "HEURCOM": 7, "HEURHAZ": 8, "RB": 100, "RBINTEGRITY": 103, "RBTIMEOUT": 106}
CALLS = ("start", "join", "prepare", "commit", "commit_one", "rollback", "forget")
HEURISTICS = {"XA_OK": "", "XA_HEURRB": "rolled_back", "XA_HEURMIX": "mixed", "XA_HEURHAZ": "hazard"}


@pytest.mark.slow
def test_local_transactions(calls, secured_node):
    node = secured_node(idle_timeout_ms=6000)
    cases = "stateLasts beginsWithTheFirstWrite irreversibleStatements logins expressions abortsHaveReasons"
    cases += " sessionTimeZone timesThatDoNotFit addresses lateRollback binaryAfterAlter readsOfChangedTables"
    calls(node.url, "Local", *cases.split(), "outlastsTheIdleTime", steps=steps_at(node))
    nothing_open(node)


def test_equal_writes_of_the_row_binary_writer(calls, node):
    calls(node.url, "Local", "binaryEqualWrites")


@pytest.mark.slow
def test_branches(calls, engine, secured_node):
    node = secured_node(idle_timeout_ms=3000)
    calls(node.url, "Xa", "cases", steps=steps_at(node))
    assert engine.value(f"SELECT arraySort(groupArray(n)) FROM {engine.table('a')}") == "[2,3,3]"
    nothing_open(node)


@pytest.mark.slow
def test_each_option_of_a_transaction_is_a_property(calls, engine, secured_node):
    node = secured_node(batch_idle_ms=20_000, batch_age_ms=20_000)
    properties = calls(node.url, "Options").lower().split()
    options = re.findall(r"^TXN_OPTION\((\w+)", (servers.ROOT / "server/sql/options.def").read_text(), re.M)
    assert options and {name.replace("_", "") for name in options} <= set(properties)
    committed = Client(node.url).list(state="Committed").ok()["transactions"]
    assert [(each["batch"], each["compact"]) for each in committed] == [(True, True)] * 3
    assert Client(node.url).metrics("batched_writes_total") == [22]
    assert engine.rows(f"SELECT count(), sum(n) FROM {engine.table('a')}") == [["15", "45"]]
    nothing_open(node)


@pytest.mark.slow
def test_bound_values(calls, node):
    output = calls(node.url, "Values", "suited")
    assert int(re.search(r"^stored: (\d+)", output, re.M)[1]) >= 60


MORE_SEEDS = [(first, 4, 300) for first in (3, 7, 11)]


@pytest.mark.parametrize("seeds", [(0, 3, 150), *MORE_SEEDS], ids=str)
@pytest.mark.slow
def test_random_calls(calls, node, seeds):
    output = calls(node.url, "Compare", *seeds)
    assert int(re.search(r"^rows: (\d+)", output, re.M)[1]) >= 10 * seeds[1]
    nothing_open(node)


@pytest.mark.slow
def test_large_batch(calls, node):
    calls(node.url, "Local", "largeBatch")


@pytest.mark.slow
def test_tls_and_only_reads(calls, secured_node, tmp_path):
    authority = Authority(tmp_path)
    certificate, key = authority.issue()
    node = secured_node(tls_certificate=certificate, tls_key=key, proxy="reads")
    calls(node.url, f"-Dauthority={authority.certificate}", "Local", "guardedNode")


class Losing(Relay):
    """Ends the connection of the next INSERT, before its request or before its answer; or before the next commit."""

    lose = None
    loses_from = None

    def passed(self, way, data, source, to):
        if way == "up" and self.lose and (b"/commit" if self.lose == "commit" else b"INSERT INTO") in data:
            lose, self.lose, self.loses_from = self.lose, None, to
            if lose != "answer":
                return False
        return source is not self.loses_from and super().passed(way, data, source, to)


@pytest.mark.slow
def test_lost_answers(calls, secured_node):
    relay = Losing()
    node = secured_node(advertise=relay.url)
    relay.target = split_url(node.url)
    losses = ("request", "answer", "commit")
    steps = {f"lose the next {what}": lambda what=what: setattr(relay, "lose", what) for what in losses}
    try:
        calls(relay.url, "Local", "lostAnswers", "refusalAfterLostCommit", steps=steps)
    finally:
        relay.close()
    nothing_open(node)


class Altering(Relay):
    """Runs a function before it passes the next INSERT on."""

    before = None

    def passed(self, way, data, source, to):
        if way == "up" and self.before and b"query=INSERT" in data:
            before, self.before = self.before, None
            before()
        return super().passed(way, data, source, to)


@pytest.mark.slow
@pytest.mark.parametrize("case", ["binaryDuringAlter", "binaryForms", "binarySetters"])
def test_row_binary_writer(calls, engine, secured_node, case):
    def alter():
        engine.query(f"ALTER TABLE {engine.table('money')} MODIFY COLUMN d Decimal(9, 4)")

    relay = Altering()
    node = secured_node(advertise=relay.url)
    relay.target = split_url(node.url)
    try:
        calls(relay.url, "Local", case, steps={"alter before the next INSERT": lambda: setattr(relay, "before", alter)})
    finally:
        relay.close()
    nothing_open(node)


@pytest.mark.slow
def test_large_batches_as_blocks(calls, engine, secured_node):
    def alter():
        engine.query(f"ALTER TABLE {engine.table('large')} DROP COLUMN c0, ADD COLUMN c0 LowCardinality(String)")

    relay = Altering()
    node = secured_node(advertise=relay.url)
    relay.target = split_url(node.url)
    steps = {"alter before the next INSERT": lambda: setattr(relay, "before", alter)}
    try:
        calls(relay.url, f"-Dseed={SEED}", "Large", steps=steps)
    finally:
        relay.close()
    nothing_open(node)


class Stoppable(Relay):
    """Another address of a node."""

    stopped = False

    def stop(self):
        self.stopped = True
        self.close()

    def passed(self, way, data, source, to):
        return not self.stopped and super().passed(way, data, source, to)


@pytest.mark.slow
def test_next_node(calls, node):
    relays = [Stoppable(split_url(node.url)) for _ in range(2)]
    running = iter(relays)
    with socket.socket() as nobody:
        nobody.bind(("127.0.0.1", 0))
        urls = [f"http://127.0.0.1:{nobody.getsockname()[1]}", *(relay.url for relay in relays)]
        calls(",".join(urls), "Local", "nextNode", steps={"stop a node": lambda: next(running).stop()})


# ---- XA's codes ----


def libchxas_table(pattern):
    """Rows of the tables that the unit test of libchxa has: the groups of the pattern, and the cells."""
    text = (servers.ROOT / "tests" / "unit" / "client" / "test_xa_table.c").read_text()
    return {row[:-1]: json.loads(f"[{row[-1]}]") for row in re.findall(pattern + r", \{(.*?)\}", text)}


STATES = {
    (state.title(), HEURISTICS[heuristic], "idle time-out" if timed_out == "true" else ""): cells
    for (state, heuristic, timed_out), cells in libchxas_table(r"\{CHXA_STATE_(\w+), (\w+), (\w+)").items()
}


def test_xa_table_is_libchxas(calls):
    known = (servers.ROOT / "client/java/core/src/main/java/chxa/client/ErrorCode.java").read_text()
    errors = {
        name: cells
        for (name,), cells in libchxas_table(r"\{CHXA_ERR_(\w+), \w+, \w+").items()
        if f" {name}(" in known and name != "TXN_NOT_FOUND"  # which is the state Unknown
    }
    assert len(STATES) == 11 and len(errors) == 11
    rows = {",".join(state): cells for state, cells in STATES.items()} | errors
    got = re.findall(r"^= (.*)", calls("none", "chxa.jdbc.XaCodes", *rows), re.M)
    assert dict(zip(rows, got)) == {row: " ".join(str(XA[cell]) for cell in cells) for row, cells in rows.items()}


def branch_id(name):
    return f"xa1:{name.encode().hex()}:"


def put_branch(client, operator, engine, name, state, heuristic, reason):
    xid, table = branch_id(name), name.encode().hex()
    if state == "Unknown":
        return
    tables = [engine.make(table, "n Int64", "ENGINE = MergeTree ORDER BY n")]
    if heuristic == "mixed":
        tables.append(f"INSERT INTO {engine.table('a')} (n) FORMAT TSV")
    client.written(xid, tables, b"1\n", **({"timeout_ms": 2000} if reason else {}))
    if state in ("Prepared", "Committing", "Committed"):
        client.prepare(xid).ok()
    if state == "Committing":
        engine.obstruct(table, client.get(xid).json)
    if heuristic:
        engine.query(f"DROP TABLE {tables[0]} SYNC")
    if state == "Committing" or heuristic:
        client.commit(xid).fails("BLOCKED")
    if heuristic:
        operator.request("POST", client.path(xid, "resolve"), b'{"action": "discard", "reason": "gone"}').ok()
    elif state == "Committed":
        client.commit(xid).ok()
    elif state == "Aborted" and not reason:
        client.rollback(xid).ok()


@pytest.mark.slow
def test_xa_table_at_a_node(calls, engine, node):
    """Every cell, but for Aborting, which passes too quickly, and a hazard, which takes a lost node."""
    client, wanted = as_user(node), {}
    for (state, heuristic, reason), cells in STATES.items():
        if state == "Aborting" or heuristic == "hazard":
            continue
        for call, cell in zip(CALLS, cells):
            name = f"{state}-{heuristic}{len(reason)}/{call}"
            put_branch(client, Client(node.url), engine, name, state, heuristic, reason)
            is_taken = cell == "-"
            starts_anew = call == "start" and state in ("Initialized", "Aborted")  # as Flink does after a restart
            wanted[name] = (state, 0 if is_taken or starts_anew else XA[cell])
    for name, (state, _) in wanted.items():
        assert state == "Unknown" or until(lambda name=name, state=state: client.get(branch_id(name))["state"] == state)
    got = dict(re.findall(r"^= (\S+) (\S+)", calls(node.url, "Xa", *wanted), re.M))
    assert got == {name: str(code) for name, (_, code) in wanted.items()}
