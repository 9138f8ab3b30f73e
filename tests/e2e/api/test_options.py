# SPDX-License-Identifier: Apache-2.0
"""Each option of server/sql/options.def has its effect at each entrance, or is refused there with the reason."""

import collections
import itertools
import re

import pytest

import clickhouse_driver
import servers
from native_clients import PLAIN, driver, keys, port_of, start_native  # noqa: F401
from rest import Client
from sql_session import Session

Option = collections.namedtuple("Option", "of name kind setting header")
ROW = r'^(TXN|WRITE)_OPTION\((\w+), (\w+), "(\w+)", "([\w-]+)"'
OPTIONS = {row[1]: Option(*row) for row in re.findall(ROW, (servers.ROOT / "server/sql/options.def").read_text(), re.M)}

# The port, and where the options stand.
ENTRANCES = [
    ("http", "clause"),
    ("rest", "own"),  # the body of a begin, and the URL of /writes
    ("rest", "header"),
    ("rest", "clause"),
    ("http", "url"),
    ("http", "header"),
    ("native", "setting"),
    ("native", "clause"),
]
BEFORE_THE_STATEMENT = ("txn", "txn_required", "write_id")
# The parameters of /writes.
OF_WRITES = ("write_id", "views", "committed_reads", "overwrite", "delete", "allow_empty", "epoch")

pytestmark = pytest.mark.parametrize("engine_name", ["25.8"])
_numbers = itertools.count(1)


class Entrance:
    """Its requests return their error, or ""."""

    def __init__(self, engine, node, port, place):
        self.engine, self.port, self.place = engine, port, place
        self.client = Client(node.url, headers={"X-ClickHouse-User": "admin"})
        self.http = Session(node, user="admin", database=engine.database)
        self.native = driver(port_of(node), engine, user="admin")

    def send(self, statement, options, **beside):
        """statement: with {} for its SETTINGS. beside: options that stand in the port's usual place."""
        settings = {OPTIONS[name].setting: value for name, value in options.items()}
        listed = ", ".join(f"{name} = {value!r}" for name, value in settings.items())
        statement = statement.format(f"SETTINGS {listed}" if listed and self.place == "clause" else "")
        usual = {OPTIONS[name].setting: value for name, value in beside.items()}
        usual |= settings if self.place in ("url", "setting") else {}
        if self.port == "native":
            try:
                self.native.execute(statement, settings=usual)
            except clickhouse_driver.errors.ServerException as error:
                return error.message
            return ""
        own = [name for name in OF_WRITES if self.place == "own" and name in options]
        in_headers = options.keys() - own if self.place in ("header", "own") else ()
        headers = {OPTIONS[name].header: str(options[name]) for name in in_headers}
        if self.port == "http":
            reply = self.http.send(statement, headers, **usual)
        else:
            xid, url = (options | beside)["txn"], {name: options[name] for name in own}
            reply = self.client.write(xid, statement, headers=headers, database=self.engine.database, **url)
        return "" if reply.status == 200 else reply.body.decode()

    def insert(self, table, options, **beside):
        return self.send(f"INSERT INTO {table} {{}} SELECT 1", options, **beside)

    def begin(self, xid, options):
        if self.port != "rest":
            return self.send(f"BEGIN TRANSACTION '{xid}' {{}}", options, txn_required=1)
        reply = self.client.begin(xid, **options)
        return "" if reply.status == 201 else reply.body.decode()

    def free(self):
        assert self.port == "rest" or self.send("ROLLBACK", {}) == ""

    def begun(self, **fields):
        xid = f"x{next(_numbers)}"
        self.client.begin(xid, **fields).ok(201)
        return xid

    def writes(self, xid):
        return self.client.get(xid).ok()["writes"]


# ---- the effects of a write's options ----


def txn(at):
    xid = at.begun()
    assert at.insert("t", {"txn": xid}) == "" and len(at.writes(xid)) == 1


def txn_required(at):
    assert at.insert("void", {"txn_required": True}, txn=at.begun()) == ""
    if at.port != "rest":  # whose path always has a transaction
        assert "nothing was inserted" in at.insert("void", {"txn_required": 1})


def write_id(at):
    xid = at.begun()
    assert [at.insert("t", {"write_id": "w"}, txn=xid) for _ in range(2)] == ["", ""]
    assert [write["write_id"] for write in at.writes(xid)] == ["w"]


def views(at):
    for value, tables in (("skip", {"source"}), ("apply", {"source", "t"})):
        xid = at.begun()
        assert at.insert("source", {"views": value}, txn=xid) == ""
        assert {write["table"] for write in at.writes(xid)} == tables
        at.client.rollback(xid).ok()


def committed_reads(at):
    xid = at.begun()
    assert at.insert("t", {}, txn=xid) == ""
    assert "chxa_committed_reads = 1" in at.insert("reader", {"committed_reads": 0}, txn=xid)
    assert at.insert("reader", {"committed_reads": 1}, txn=xid) == ""


def overwrite(at):
    xid, table = at.begun(), at.engine.table("t")
    at.engine.query(f"INSERT INTO {table} VALUES (7)")
    assert at.insert("t", {"overwrite": "all"}, txn=xid) == ""
    at.client.commit(xid).ok()
    assert keys(at.engine, table) == [1]


def delete(at):
    xid, table = at.begun(), at.engine.table("t")
    at.engine.query(f"INSERT INTO {table} VALUES (7), (8)")
    assert at.insert("t", {"delete": "k < 8"}, txn=xid) == ""
    at.client.commit(xid).ok()
    assert keys(at.engine, table) == [1, 8]


def allow_empty(at):
    table, emptying = at.engine.table("t"), "INSERT INTO t {} SELECT 1 WHERE 0"
    at.engine.query(f"INSERT INTO {table} VALUES (7)")
    for value, status in (0, 422), (1, 200):
        xid = at.begun()
        assert at.send(emptying, {"overwrite": "all", "allow_empty": value}, txn=xid) == ""
        assert at.client.commit(xid).status == status
    assert keys(at.engine, table) == []


def epoch(at):
    xid = at.begun(sink="job", epoch=2)
    assert "newer epoch" in at.insert("void", {"epoch": 1}, txn=xid)
    assert at.insert("void", {"epoch": 2}, txn=xid) == ""


EFFECTS = {
    effect.__name__: effect
    for effect in (txn, txn_required, write_id, views, committed_reads, overwrite, delete, allow_empty, epoch)
}


def check_of_write(at, option):
    if at.place == "clause" and at.port != "native" and option.name in BEFORE_THE_STATEMENT:
        assert f"send the header {option.header}" in at.insert("void", {option.name: 1}, txn=at.begun())
    else:
        EFFECTS[option.name](at)
    if at.port != "rest" and at.place == "clause":
        assert "those of a whole transaction" in at.begin("never", {option.name: 1})
        at.free()


# ---- a transaction's options end up in its record ----

# By the option's kind, or its name: what a begin asks for, what a write may demand, and what demands nothing.
SAMPLES = {"FLAG": (True, 1, False), "copies": (2, 2, 1), "copies_min": (1, 2, 1)}
BESIDE = {"copies": {"copies_min": 1}, "copies_min": {"copies": 2}}


def check_of_transaction(at, option):
    name, xid, plain = option.name, f"x{next(_numbers)}", at.begun()
    value, more, nothing = SAMPLES.get(name) or SAMPLES[option.kind]
    asked = {name: value, **BESIDE.get(name, {})}
    assert at.begin(xid, asked) == "" and at.client.get(xid).ok()[name] == value
    assert at.insert("void", asked, txn=xid) == ""
    at.free()
    assert f"{name} must be" in at.begin("never", {name: 7})
    at.free()
    assert f"BEGIN TRANSACTION SETTINGS {option.setting} = {more}" in at.insert("void", {name: more}, txn=plain)
    assert at.insert("void", {name: nothing}, txn=plain) == ""
    if at.port != "rest":
        at.free()  # after an error, the native driver has a new connection
        assert at.insert("void", asked) == ""
        [implicit] = at.client.list(prefix="insert:").ok()["transactions"]
        assert implicit.get(name, False) == (name != "batch" and value), implicit
        assert at.client.request("DELETE", at.client.path(implicit["xid"])).status == 200


@pytest.mark.slow
@pytest.mark.sample(1)
@pytest.mark.parametrize(("port", "place"), ENTRANCES)
def test_every_option_at_every_entrance(engine, start_native, port, place):  # noqa: F811
    assert {option.of for option in OPTIONS.values()} == {"TXN", "WRITE"}
    table, source = (engine.make(name, "k UInt8", PLAIN) for name in ("t", "source"))
    # The rows of `void` make no parts, so they need no second machine for their copies.
    void, end = (engine.make(name, "k UInt8", "ENGINE = Null") for name in ("void", "end"))
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('v')} TO {table} AS SELECT k FROM {source}")
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('w')} TO {end} AS SELECT k FROM {void}")
    reader, merged = engine.make("reader", "k UInt8", "ENGINE = Null"), f"merge('{engine.database}', '^t$')"
    select = f"SELECT k FROM {reader} WHERE k IN (SELECT k FROM {merged})"
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('r')} TO {end} AS {select}")
    at = Entrance(engine, start_native(implicit_transactions="true"), port, place)
    for option in OPTIONS.values():
        (check_of_write if option.of == "WRITE" else check_of_transaction)(at, option)
