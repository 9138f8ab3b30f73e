# SPDX-License-Identifier: Apache-2.0
"""chxa, the operator's command: every command, filter and exit code, its document, its questions, a person at a terminal."""
import gzip
import itertools
import os
import re
import signal
import socket
import subprocess
import threading
import time

import openapi_check
import pytest
import servers
from proxies import Relay
from rest import Client, split_url, until
from tool import CHXA, Terminal, Tool

COLUMNS = "day Date, key UInt32"
DEFINITION = "ENGINE = MergeTree PARTITION BY day ORDER BY key"
ROWS = b"2024-01-01\t1\n2024-01-02\t2\n"

# Most of the tool does not depend on the engine or the store.
once = pytest.mark.parametrize("engine_name, store_name", [("26.12", "sqlite")])

_numbers = itertools.count(1)


@pytest.fixture
def tool(node):
    return Tool(node.url)


@pytest.fixture
def make(client, table):
    """make(state, **begin): a transaction in that state with two rows; returns its id."""

    def make(state, table=table, **fields):
        xid = f"op:{next(_numbers)}"
        client.written(xid, table, ROWS, **fields)
        if state in ("Prepared", "Committed"):
            client.prepare(xid).ok()
        if state == "Committed":
            client.commit(xid).ok()
        if state == "Aborted":
            client.rollback(xid).ok()
        assert client.get(xid)["state"] == state
        return xid

    return make


def ids(document):
    return [record["xid"] for record in document["transactions"]]


# ---- list and show ----


def test_list_says_what_is_in_doubt(tool, make, client, engine):
    open_, prepared = make("Initialized"), make("Prepared", sink="job.1", epoch=3)
    done = make("Committed")
    lines = tool("list").out
    assert open_ in lines and prepared in lines and done not in lines
    row = next(line for line in lines.splitlines() if line.startswith(prepared))
    assert re.match(rf"{prepared} +Prepared +\d+s ", row), row
    assert " 2 " in row and "n1" in row and "job.1" in row
    assert f"chxa commit {prepared}" in lines and f"{engine.database}.t" in row
    # What loses rows is told, with the rows, and is nothing to paste.
    told = " ".join(lines.split())
    assert "It holds 2 rows, and has been Prepared for" in told and "A rollback drops the rows" in told
    assert "chxa rollback" not in told
    assert "2 transactions, 1 in doubt, 0 blocked" in lines
    assert "\x1b" not in lines

    document = tool.json("list")
    assert set(ids(document)) == {open_, prepared} and document["in_doubt"] == 1
    entry = next(record for record in document["transactions"] if record["xid"] == prepared)
    assert entry["rows"] == 2 and entry["in_doubt"] and entry["owner_live"] is True
    assert entry["sink"] == "job.1" and "job.1" in entry["next"]
    assert set(ids(tool.json("list", "--all"))) == {open_, prepared, done}


@pytest.mark.slow
@once
def test_filters(tool, make, engine, client):
    assert "--all" in tool("list").out
    other = engine.make("other", COLUMNS, DEFINITION)
    open_, prepared = make("Initialized"), make("Prepared", sink="job.1", epoch=3)
    elsewhere = make("Prepared", table=other)
    done = make("Committed")
    assert ids(tool.json("list", "--state", "Committed")) == [done]
    assert set(ids(tool.json("list", "-s", "Prepared,Initialized"))) == {open_, prepared, elsewhere}
    assert set(ids(tool.json("list", "-s", "Prepared", "-s", "Committed"))) == {done, prepared, elsewhere}
    assert ids(tool.json("list", "--sink", "job.1")) == [prepared]
    assert ids(tool.json("list", "--sink", "job.2")) == []
    assert set(ids(tool.json("list", "--owner", "n1"))) == {open_, prepared, elsewhere}
    assert ids(tool.json("list", "--owner", "n2")) == []
    assert ids(tool.json("list", "--older-than", "1h")) == []
    assert set(ids(tool.json("list", "--older-than", "0ms"))) == {open_, prepared, elsewhere}
    assert set(ids(tool.json("list", "--in-doubt"))) == {prepared, elsewhere}
    assert ids(tool.json("list", "--blocked")) == []
    assert ids(tool.json("list", "--table", f"{engine.database}.other")) == [elsewhere]
    assert ids(tool.json("list", "--table", "other")) == [elsewhere]
    assert ids(tool.json("list", "--in-doubt", "-s", "Prepared,Committed", "--table", "other")) == [elsewhere]
    assert tool("list", "--blocked").out == "no transaction\n"
    assert ids(tool.json("list", "--limit", "1", "--in-doubt")) == [prepared]
    assert set(tool("list", "-q", "--in-doubt").out.split()) == {prepared, elsewhere}
    # What only the library or the node finds wrong is as wrong.
    words = ("load", "--table", f"{engine.database}.other", "--format", "CSV", "--meta")
    assert "INVALID_REQUEST" in tool(*words, "{", exit=2).err
    assert tool.json(*words, "{", exit=2)["error"]["code"] == "INVALID_REQUEST"


@pytest.mark.slow
@once
def test_many_jobs_are_few_questions(tool, client):
    """What each sink committed last is asked for by job; when there are too many jobs, for all at once."""
    for number in range(110):
        client.begin(f"t{number}", sink=f"{number}-job", epoch=1).ok(201)
        client.prepare(f"t{number}").ok()
    assert len(ids(tool.json("list"))) == 110
    asked = re.search(r'chxa_http_requests_total{route="/v1/sinks",status="2xx"} (\d+)', client.request("GET", "/metrics").ok().body.decode())
    assert int(asked[1]) == 101


@pytest.mark.slow
@once
def test_a_long_list_comes_in_pages(tool, client):
    wanted = [f"page:{number:04}" for number in range(1050)]
    client.begin("zz:oldest").ok(201)
    time.sleep(0.01)
    for xid in wanted:
        client.begin(xid, sink="job", epoch=1).ok(201)
    assert "and perhaps more" in tool("recover", "job", exit=8).err  # nobody has looked at all of them
    assert tool("list", "-q", "--limit", "1").out != "zz:oldest\n"  # it is on the second page
    client.rollback(wanted[0]).ok()
    for xid in wanted[1:100]:
        client.rollback(xid).ok()
    assert tool("list", "-q", "--limit", "1").out == "zz:oldest\n"
    client.rollback("zz:oldest").ok()
    for xid in wanted[:100]:
        client.forget(xid).ok()
        client.begin(xid).ok(201)
    assert sorted(tool("list", "-q").out.split()) == wanted
    assert sorted(ids(tool.json("list"))) == wanted
    lines = tool("list", "--sink", "*").out.splitlines()
    assert len([line for line in lines if line.startswith("page:")]) == 1050
    assert lines[-1] == "1050 transactions, 0 in doubt, 0 blocked"
    assert len(ids(tool.json("list", "--limit", "1001"))) == 1001
    # A reader that has seen enough is no error of ours, and no hanging either.
    process = tool.start("list", "-q", stdout=subprocess.PIPE)
    process.stdout.readline()
    process.stdout.close()
    process.wait(20)


def test_show(tool, make, client, engine):
    xid = make("Prepared", sink="job.1", epoch=3, meta={"offset": 4711})
    text = tool("show", xid).out
    for wanted in (xid, "Prepared", "n1", "job.1, epoch 3", '{"offset":4711}', f"{engine.database}.t", f"chxa commit {xid}"):
        assert wanted in text, text
    parts = tool("show", xid, "--parts").out
    for part in client.get(xid)["writes"][0]["parts"]:
        assert part["name"] in parts and part["name"] not in text
    record = tool.json("show", xid)["transactions"][0]
    assert record["rows"] == 2 and record["writes"][0]["rows"] == 2 and record["meta"] == {"offset": 4711}
    missing = tool("show", "no-such", exit=4)
    assert "TXN_NOT_FOUND" in missing.err and "chxa sinks" in missing.err  # and what may be done about it
    assert ids(tool.json("show", "no-such", xid, exit=4)) == [xid]


# ---- ending ----


def test_commit(tool, make, client, engine, table):
    xid = make("Prepared")
    assert "committed" in tool("commit", xid, "--reason", "checkpoint 7 completed").out
    assert engine.count(table) == 2
    assert client.get(xid)["given_reason"] == "checkpoint 7 completed"
    tool("commit", xid)
    assert tool.json("commit", xid)["results"][0]["state"] == "Committed"
    tool("rollback", xid, "--force", exit=5)
    assert engine.count(table) == 2

    open_ = make("Initialized")
    for words in ((), ("--reason", "x")):
        refused = tool("commit", open_, *words, exit=5)
        assert "Initialized" in refused.err
    assert client.get(open_)["state"] == "Initialized"
    tool("commit", open_, "--one-phase")
    assert engine.count(table) == 4
    tool("commit", make("Aborted"), exit=5)
    assert tool.json("commit", "no-such", exit=4)["results"][0]["error"]["code"] == "TXN_NOT_FOUND"


def test_rollback_of_what_is_prepared_wants_force(tool, make, client, engine, table):
    xid = make("Prepared")
    declined = tool("rollback", xid, exit=8)
    assert "--force" in declined.err and "Prepared" in declined.err
    tool("rollback", xid, "--yes", exit=8)
    assert client.get(xid)["state"] == "Prepared"
    assert tool.json("rollback", xid, exit=8)["results"][0]["error"] is None
    assert "rolled back" in tool("rollback", xid, "--force", "--reason", "checkpoint 8 failed").out
    record = client.get(xid)
    assert record["state"] == "Aborted" and record["given_reason"] == "checkpoint 8 failed"
    assert engine.count(table) == 0 and engine.staged() == []
    tool("rollback", xid)
    # What is still being written was promised nothing.
    open_ = make("Initialized")
    tool("rollback", open_)
    assert client.get(open_)["state"] == "Aborted"
    tool("rollback", "no-such", exit=4)


@once
def test_forget(tool, make, client):
    xid = make("Prepared")
    tool("forget", xid, exit=5)
    done = make("Committed")
    tool("forget", done)
    client.get(done).fails("TXN_NOT_FOUND")
    tool("forget", done, exit=4)
    assert client.get(xid)["state"] == "Prepared"


@pytest.mark.slow
@once
def test_several_and_from_standard_input(tool, make, client, engine, table):
    one, two, open_ = make("Prepared"), make("Prepared"), make("Initialized")
    listed = tool("list", "-q", "--in-doubt").out
    assert set(listed.split()) == {one, two}
    tool("commit", "-", input=listed.encode())
    assert engine.count(table) == 4
    # The worst end of all is the end.
    document = tool.json("commit", one, "no-such", open_, exit=5)
    assert [result["exit"] for result in document["results"]] == [0, 4, 5]
    three = make("Prepared")
    tool("rollback", "-", input=f"{three}\n".encode(), exit=8)
    tool("rollback", "-", "--force", input=f"{three}\n\n  {three}\n".encode())
    tool("commit", "-", input=b"not/an/id\n", exit=2)
    # What writes the list broke off: a part of an id may be another transaction's.
    four = make("Prepared")
    assert "cut short" in tool("commit", "-", input=four.encode(), exit=2).err
    assert client.get(four)["state"] == "Prepared"


@pytest.mark.slow
@once
def test_dry_run_changes_nothing(tool, make, client, node):
    made = [make("Initialized"), make("Prepared", sink="job.1", epoch=3), make("Committed")]

    def records():
        ages = ("age_ms", "in_state_ms")
        sink = client.sink("job.1").json
        found = [*sink.pop("open"), sink, *(client.get(xid).json for xid in made)]
        return [{key: value for key, value in record.items() if key not in ages} for record in found]

    before = records()
    for command, codes in (("commit", [5, 0, 0]), ("rollback", [0, 0, 5]), ("forget", [5, 5, 0])):
        document = tool.json(command, "-n", "-f" if command == "rollback" else "-y", *made, exit=5)
        assert [result["exit"] for result in document["results"]] == codes
    tool("commit", "--one-phase", "--dry-run", made[0])
    tool("resolve", "--discard", "--reason", "x", "-n", "-f", made[1], exit=5)
    tool("abandon", "--reason", "x", "-n", "-f", made[1], exit=5)  # its owner lives
    tool("recover", "job.1", "--epoch", "2", "-n", exit=5)
    plan = tool.json("recover", "job.1", "--dry-run")
    assert plan["plan"] == [{"xid": made[1], "state": "Prepared", "action": "rollback"}] and plan["epoch"] == 4
    tool("load", "--table", "db.t", "--format", "CSV", "-n", "/etc/hostname")
    assert records() == before


# ---- sinks and nodes ----


@pytest.mark.slow
def test_recover(tool, make, client, engine, table):
    done = make("Committed", sink="job.1", epoch=3, meta={"offset": 1})
    keep, drop = make("Prepared", sink="job.1", epoch=3), make("Prepared", sink="job.1", epoch=3)
    open_ = make("Initialized", sink="job.1", epoch=3)
    other = make("Prepared", sink="job.2", epoch=1)

    sink = tool.json("sinks", "job.1")["sink"]
    assert sink["checkpoint"]["xid"] == done and sink["checkpoint"]["meta"] == {"offset": 1}
    assert "offset" in tool("sinks", "job.1").out
    declined = tool("recover", "job.1", "--commit", keep, exit=8)
    assert f"commit    {keep}" in declined.out and f"rollback  {drop}" in declined.out
    assert client.get(drop)["state"] == "Prepared" and client.sink("job.1")["epoch"] == 3

    # Its own epoch fences nobody: all that stays is told as it is.
    same = tool.json("recover", "job.1", "--epoch", "3")
    assert [entry["action"] for entry in same["plan"]] == ["none"] * 3 and "results" not in same

    document = tool.json("recover", "job.1", "--commit", keep, "--force")
    assert document["epoch"] == 4
    states = {xid: client.get(xid)["state"] for xid in (keep, drop, open_, other)}
    assert states == {keep: "Committed", drop: "Aborted", open_: "Aborted", other: "Prepared"}
    assert engine.count(table) == 4
    client.begin("late", sink="job.1", epoch=3).fails("FENCED")
    # An epoch that has passed fences nobody, and is told so.
    fenced = tool("recover", "job.1", "--epoch", "2", "--force", exit=5).err
    assert "FENCED" in fenced and "without --epoch" in fenced and "run the same command again" not in fenced
    # Again: nothing is open.
    assert "nothing was open" in tool("recover", "job.1").out


@pytest.mark.slow
@once
def test_sinks(tool, make):
    assert tool("sinks", "--all").out == "there is no sink\n"
    make("Prepared", sink="job.1", epoch=3)
    make("Initialized", sink="job.2", epoch=1)
    make("Committed", sink="job.3", epoch=1)
    make("Prepared")
    sinks = {entry["sink"]: entry for entry in tool.json("sinks")["sinks"]}
    assert set(sinks) == {"job.1", "job.2"}
    assert (sinks["job.1"]["in_doubt"], sinks["job.2"]["in_doubt"], sinks["job.1"]["epoch"]) == (1, 0, 3)
    every = {entry["sink"]: entry for entry in tool.json("sinks", "--all")["sinks"]}
    assert every["job.3"]["open"] == 0 and every["job.3"]["checkpoint"]["epoch"] == 1
    assert "job.1" in tool("sinks").out
    tool("sinks", "nobody", exit=4)
    assert [entry["sink"] for entry in tool.json("sinks", "job.*")["sinks"]] == ["job.1", "job.2", "job.3"]
    assert [entry["open"] for entry in tool.json("sinks", "*.[23]")["sinks"]] == [1, 0]
    assert "no such sink" in tool("sinks", "nob*").out
    # A wrong name is no new sink.
    assert "--epoch 1" in tool("recover", "nobody", "--force", exit=4).err
    tool("sinks", "nobody", exit=4)


@pytest.mark.slow
@once
def test_retire(tool, make, client):
    open_ = make("Prepared", sink="job.1", epoch=3)
    for name in ("job.2", "job.3", "job.30", "other"):
        make("Committed", sink=name, epoch=2)
    assert "--force" in tool("retire", "job.2", exit=8).err
    assert "would forget it" in tool("retire", "job.2", "--dry-run").out
    assert client.sink("job.2")["checkpoint"]
    tool("retire", "job.2", "--force")
    assert client.sink("job.2")["checkpoint"] is None
    tool("retire", "job.2", "--force")
    refused = tool("retire", "job.*", "--force", exit=5)
    assert open_ in refused.err and "job.3: forgotten" in refused.out and "job.30: forgotten" in refused.out, refused
    assert "1 open transaction" in tool("retire", "job.1", "-n", exit=5).err
    assert [entry["sink"] for entry in tool.json("sinks", "--all")["sinks"]] == ["job.1", "other"]
    for unknown in ("nobody", "nob*"):
        tool("retire", unknown, "--force", exit=4)
    tool("retire", exit=2)
    document = tool.json("retire", "-", "--force", input=b"other\n")
    assert document["results"][0]["exit"] == 0


@pytest.fixture
def pair(start_pair):
    engines, nodes = start_pair()
    for engine in engines:
        engine.make("t", COLUMNS, DEFINITION)
    return engines, nodes


@pytest.mark.slow
def test_show_asks_the_owner(pair):
    """Until the prepare it alone knows the writes."""
    (one, _), (first, second) = pair
    client = Client(first.url)
    client.written("x", one.table("t"), ROWS)
    tool = Tool(second.url)
    assert tool.json("show", "x")["transactions"][0]["rows"] == 2
    load = ("load", "--table", f"{one.database}.t", "--format", "CSV", "--txn", "x")
    assert "none of these files" in tool(*load, input=b"2024-01-01,7\n", exit=5).err
    assert first.stop() == 0
    assert f"({first.url}) does not answer" in tool("show", "x").out
    assert "rows" not in tool.json("show", "x")["transactions"][0]
    first.start()


def wait_dead(tool, name):
    return until(lambda: next((node for node in tool.json("nodes")["nodes"] if node["node"] == name and not node["live"]), None))


@pytest.mark.slow
def test_a_dead_node(pair):
    (one, two), (first, second) = pair
    for xid, node, engine in (("a", first, one), ("b", second, two), ("c", second, two)):
        Client(node.url).prepared(xid, engine.table("t"), ROWS)
    tool = Tool(first.url, second.url)
    nodes = {node["node"]: node for node in tool.json("nodes")["nodes"]}
    assert nodes["n2"]["live"] and nodes["n2"]["ready"] and nodes["n2"]["in_doubt"] == 2
    # Asked at the other node, done by the owner.
    Tool(first.url)("commit", "c")
    assert two.count(two.table("t")) == 2

    second.bury()
    second.process.returncode = 0  # start_node's closing look
    dead = wait_dead(tool, "n2")
    assert dead["in_doubt"] == 1 and not dead["ready"]
    assert "DOWN" in tool("nodes").out
    entry = tool.json("list", "--owner", "n2")["transactions"][0]
    assert entry["owner_live"] is False and "n2 is down" in entry["why"] and "Start node n2 again" in entry["next"]
    # No command to paste that throws away what a node holds that may only be restarting.
    assert "1 transaction in doubt waits for it" in dead["next"] and "2 rows on its disk" in dead["next"]
    for words in (("nodes",), ("list",), ("show", "b")):
        text = tool(*words).out
        assert "DOWN" in text or "is down" in text
        assert "chxa abandon" not in text and "--force" not in text
    # Its owner alone can commit it: nothing was done, and so it says.
    tool("commit", "b", "-n", exit=6)
    tool("commit", "b", "--deadline", "2s", exit=6)
    tool("commit", "a")
    # Any node that lives will do.
    Tool(second.url, first.url)("list")
    tool("abandon", "b", "--reason", "its disk is gone", exit=8)
    tool("abandon", "b", "--reason", "its disk is gone", "-n")
    assert tool.json("show", "b")["transactions"][0]["state"] == "Prepared"
    document = tool.json("abandon", "b", "--reason", "its disk is gone", "--force")
    assert document["results"][0]["state"] == "Aborted"
    assert "2 rows in 1 transaction will not appear. They are on the disk of node n2" in document["given_up"]
    record = tool.json("show", "b")["transactions"][0]
    assert record["given_reason"] == "its disk is gone" and record["abandoned_by"] == "n1"
    # It is no alarm any more.
    assert "Nothing in doubt waits for it" in wait_dead(tool, "n2")["next"]
    assert "DOWN" in tool("nodes").out

    # The node comes back after all: its rows can be published as the answer said.
    second.start()
    name = tool.json("fsck", "--node", "n2", exit=7)["nodes"][0]["findings"][0]["path"].rsplit("/", 1)[1]
    tool("restore", name, "--node", "n2")
    assert "no client knows it" in " ".join(tool("list", "--owner", "n2").out.split())
    tool("commit", "b:restored")
    assert two.count(two.table("t")) == 4


@pytest.mark.slow
@once
def test_a_job_is_one_row(tool, make):
    """Its dead subtasks are alike; --sink tells them one by one."""
    alike = [make("Prepared", sink=f"clicks-job.{number}", epoch=1) for number in range(6)]
    open_, other = make("Initialized", sink="clicks-job.7", epoch=1), make("Prepared", sink="clicks.1", epoch=1)
    lines = tool("list").out
    row = next(line for line in lines.splitlines() if line.startswith("6 of clicks-job.*"))
    assert " 12 " in row and "Prepared" in row
    assert "chxa list --sink 'clicks-job.*'" in lines and sum(xid in lines for xid in alike) == 1  # in its command
    assert open_ in lines and other in lines and "8 transactions, 7 in doubt" in lines
    each = tool("list", "--sink", "clicks-job.*").out
    assert all(xid in each for xid in (*alike, open_)) and other not in each and "7 transactions, 6 in doubt" in each
    assert set(ids(tool.json("list", "--sink", "clicks-job.*", "--in-doubt"))) == set(alike)
    assert set(tool("list", "-q").out.split()) == {*alike, open_, other}
    assert set(tool("list", "-q", "--sink", "clicks?1").out.split()) == {other}
    tool("commit", *alike)
    committed = tool("list", "--all").out.split("6 of clicks-job.*")[1]
    assert " 12 " in committed.splitlines()[0] and "next:" not in committed.split("\nop:")[0]
    assert "each: chxa list --all --sink 'clicks-job.*'" in committed


@pytest.mark.own_account  # nobody asks the stopped ClickHouse for a login
@pytest.mark.slow
def test_list_has_the_reason_that_show_has(start_pair):
    """What a commit waits for is known to its owner only: every node's list says it, in the words of show and of the log."""
    (one, _), (first, second) = start_pair()
    one.make("t", COLUMNS, DEFINITION)
    Client(first.url).prepared("a", one.table("t"), ROWS)
    assert first.stop() == 0
    first.options["clickhouse_timeout_ms"] = 2000
    first.options["session_timeout_ms"] = 120_000  # after that time it would step aside
    first.start()
    one.server.process.send_signal(signal.SIGSTOP)
    try:
        Client(first.url).commit("a", wait_ms=0).ok(202)
        reason = until(lambda: Client(first.url).get("a").json["reason"])
        assert "waiting for ClickHouse" in reason
        assert Client(first.url).list().ok()["transactions"][0]["reason"] == reason
        for node in (first, second):
            tool = Tool(node.url)
            listed, shown = tool.json("list")["transactions"][0], tool.json("show", "a")["transactions"][0]
            assert listed["why"] == shown["why"] and "waiting for ClickHouse" in listed["why"]
            assert "finishes by itself" not in listed["next"]
            assert "waiting for ClickHouse" in tool("list").out
            waits = tool("commit", "a", "--deadline", "5s", exit=3).err
            assert "continues by itself" in waits and "waiting for ClickHouse" in waits, waits
        assert 'msg="transaction waits" xid=a' in first.log_path.read_text()
    finally:
        one.server.process.send_signal(signal.SIGCONT)
    Tool(first.url)("commit", "a")


@once
def test_an_owner_that_lives_is_not_abandoned(tool, make, client):
    xid = make("Prepared")
    refused = tool.json("abandon", xid, "--reason", "in haste", "--force", exit=5)
    assert refused["results"][0]["error"]["code"] in ("OWNER_ALIVE", "UNKNOWN_CODE")
    assert client.get(xid)["state"] == "Prepared"


# ---- a commit that is blocked ----


@pytest.mark.slow
def test_blocked(tool, make, client, engine, table):
    xid = make("Prepared")
    engine.query(f"DROP TABLE {table}")
    for _ in ("it becomes blocked", "it was blocked before"):
        failed = tool("commit", xid, "--deadline", "1h", exit=3)  # it does not wait for that
        assert "BLOCKED" in failed.err and f"the table {engine.database}.t does not exist" in failed.err
    # A table without a UUID may have been renamed, too.
    assert ("If it was renamed, rename it back" in failed.err) == engine.is_old
    assert "does not exist" in tool("commit", xid, "-n", exit=3).err
    record = tool.json("list", "--blocked")["transactions"][0]
    assert record["xid"] == xid and record["blocked"] and record["why"]
    assert f"chxa commit {xid}" in record["next"] and "--force" not in record["next"]
    assert "nothing of it is visible yet" in record["next"] and "2 rows, and has been Prepared for" in record["next"]
    assert "--convert" not in record["next"]  # there is no table to convert them for
    assert "Prepared, blocked" in tool("list").out
    assert "chxa commit" in tool("resolve", xid, exit=2).err
    tool("resolve", xid, "--convert", "--discard", exit=2)
    tool("resolve", xid, "--discard", exit=2)
    tool("resolve", xid, "--discard", "--reason", "the table is gone", exit=8)
    told = tool("resolve", xid, "--discard", "--reason", "the table is gone", "--force").out
    assert "2 rows in 1 transaction will not appear. What is left of them is in lost/ on node n1" in told
    document = tool.json("show", xid)["transactions"][0]
    assert document["state"] == "Committed" and document["heuristic"] == "rolled_back"
    assert document["given_reason"] == "the table is gone" and "gave rows up" in document["why"]
    assert "given up" in tool("show", xid, "--parts").out
    # What was given up is kept, and fsck says so, until it is cleared.
    found = tool("fsck", exit=7).out
    assert "set_aside" in found and "chxa clear " in found
    finding = tool.json("fsck", exit=7)["nodes"][0]["findings"][0]
    name = finding["path"].rsplit("/", 1)[1]
    tool("clear", name, exit=8)
    assert " old)" in tool("clear", name, "--dry-run").out
    tool("clear", name + "x", "--dry-run", exit=4)
    tool("fsck", exit=7)
    assert tool.json("clear", name, "--force")["results"][0]["exit"] == 0
    tool("fsck")
    tool("clear", name, "--force", exit=4)
    tool("clear", name, "--node", "nobody", exit=2)
    tool("resolve", xid, "--convert", exit=5)


@once
def test_retry_after_mending(tool, make, engine, table):
    xid = make("Prepared")
    engine.query(f"RENAME TABLE {table} TO {engine.table('away')}")
    tool("commit", xid, "--deadline", "5s", exit=3)
    engine.query(f"RENAME TABLE {engine.table('away')} TO {table}")
    tool("commit", xid)
    assert engine.count(table) == 2


@pytest.mark.slow
@once
@pytest.mark.own_account  # nobody asks the stopped ClickHouse for a grant
def test_restore(tool, make, engine, table):
    xid, away = make("Prepared"), engine.table("away")
    engine.query(f"RENAME TABLE {table} TO {away}")
    tool("commit", xid, exit=3)
    engine.server.process.send_signal(signal.SIGSTOP)
    try:
        waits = tool("resolve", xid, "--discard", "--reason", "the table is gone", "--force", "--deadline", "5s", exit=3).err
    finally:
        engine.server.process.send_signal(signal.SIGCONT)
    assert "not finished yet" in waits and "waits for it" in waits, waits
    assert "gave up some of its rows" in tool("commit", xid, exit=5).err
    engine.query(f"RENAME TABLE {away} TO {table}")
    name = tool.json("fsck", exit=7)["nodes"][0]["findings"][0]["path"].rsplit("/", 1)[1]
    restored = tool("restore", name).out
    assert f"chxa commit {xid}:restored" in restored and "No client knows" in restored
    assert "no client knows it" in tool.json("list")["transactions"][0]["why"]
    tool.json("restore", name, "-n", exit=4)
    tool("commit", f"{xid}:restored")
    assert engine.count(table) == 2
    again = tool("restore", name).out
    assert "Committed" in again and "client" not in again and "chxa commit" not in again


@pytest.mark.slow
@pytest.mark.skipif(
    "convert" not in openapi_check.spec()["components"]["schemas"]["Resolve"]["properties"]["action"]["enum"],
    reason="this chxad does not convert",
)
def test_convert(tool, make, engine):
    table = engine.make("by_day", COLUMNS, "ENGINE = MergeTree PARTITION BY day ORDER BY day")
    xid = make("Prepared", table=table)
    engine.query(f"ALTER TABLE {table} ADD COLUMN more UInt8 DEFAULT 7, MODIFY COLUMN key String")
    tool("commit", xid, "--deadline", "5s", exit=3)
    assert f"chxa resolve {xid} --convert" in tool("list").out
    # A dry run asks all that the real one asks, and leaves nothing.
    staged = engine.staged_parts()
    assert "would convert it" in tool("resolve", xid, "--convert", "-n").out
    engine.query(f"RENAME TABLE {table} TO {engine.table('away')}")
    assert "cannot convert the staged rows" in tool("resolve", xid, "--convert", "-n", exit=3).err
    tool("resolve", xid, "--convert", exit=3)
    engine.query(f"RENAME TABLE {engine.table('away')} TO {table}")
    record = tool.json("show", xid)["transactions"][0]
    assert record["state"] == "Prepared" and record["blocked"] and record["converted_to"] is None
    assert engine.staged_parts() == staged and engine.count(table) == 0
    tool("resolve", xid, "--convert", "--reason", "key is a String now")
    record = tool.json("show", xid)["transactions"][0]
    assert record["state"] == "Committed" and record["heuristic"] is None
    assert record["converted_to"] == f"{xid}:converted"
    assert engine.rows(f"SELECT key, more FROM {table} ORDER BY key") == [["1", "7"], ["2", "7"]]
    assert "converted" in tool("show", xid, "--parts").out
    tool("commit", xid)


# ---- fsck ----


@pytest.mark.slow
def test_fsck(tool, make, engine):
    make("Prepared")
    assert "nothing out of order" in tool("fsck").out
    assert tool.json("fsck")["nodes"][0]["findings"] == []
    tool("fsck", "--node", "n1")
    tool("fsck", "--node", "nobody", exit=2)
    root = engine.roots()[0]
    victim = next(path for path in engine.staged_parts() if (root / "chxa" / path).is_dir())
    (root / "chxa" / victim).rename(root / "stolen")
    try:
        found = tool("fsck", exit=7)
        assert "means:" in found.out and "fix it:" in found.out
        assert tool.json("fsck", exit=7)["nodes"][0]["findings"]
        # Looking mends nothing.
        assert not (root / "chxa" / victim).exists()
    finally:
        (root / "stolen").rename(root / "chxa" / victim)
    tool("fsck")


# ---- what is wrong from the start ----


@pytest.mark.slow
@once
def test_usage(tool):
    nowhere = Tool("http://127.0.0.1:1")  # nothing is sent
    for words in (
        (),
        ("lst",),
        ("list", "--no-such"),
        ("list", "x"),
        ("commit",),
        ("commit", "a/b"),
        ("commit", ".."),
        ("list", "--older-than", "soon"),
        ("list", "--deadline", "0"),
        ("list", "--state", "Prepard"),
        ("list", "-s", "Prepared,"),
        ("list", "-s", ""),
        ("list", "--json", "-s", "prepared"),
        ("recover", "job.1", "--blocked"),
        ("clear", "../t-x"),
        ("clear", "x", "--dry-run"),
        ("rollback", "x", "--reason", "two\nlines"),
        ("rollback", "x", "--reason", "x" * 1025),
        ("abandon", "x"),
        ("load", "x"),
        ("load", "--table", "t", "x.what"),
        ("recover",),
        ("recover", "--force"),
        ("recover", "a/b"),
        ("help", "nothing"),
        ("list", "-u", "ftp://x"),
        ("list", "--password-file", "/no/such/file"),
    ):
        done = nowhere(*words, exit=2)
        assert done.err.startswith("chxa: "), done
    for command in ("list", "load", "help"):
        assert f"chxa {command}" in nowhere("help", command).out
        assert nowhere("help", command).out == nowhere(command, "--help").out
    assert "A stuck checkpoint" in nowhere("--help").out
    assert nowhere("--version").out.startswith("chxa ")


@pytest.mark.slow
@once
def test_nobody_there(tool, engine):
    port = servers.free_port()
    nowhere = Tool(f"http://127.0.0.1:{port}")
    for words in (("list",), ("show", "x"), ("commit", "x"), ("nodes",), ("fsck",), ("sinks", "s"), ("recover", "s", "-f")):
        done = nowhere(*words, "--deadline", "1s", exit=6)
        assert "UNREACHABLE" in done.err, done
    assert nowhere.json("list", "--deadline", "1s", exit=6)["error"]["code"] == "UNREACHABLE"
    assert nowhere.json("commit", "x", "--deadline", "1s", exit=6)["results"][0]["exit"] == 6
    # A ClickHouse is no chxad, and that is said.
    wrong = Tool(engine.server.url)("list", exit=1)
    assert "--url" in wrong.err or "not chxad" in wrong.err
    # --url wins over the environment; a URL may do without its scheme.
    nowhere("list", "--url", tool.environment["CHXA_URL"].removeprefix("http://"))


def test_every_node_that_was_tried_is_named():
    ports = [servers.free_port() for _ in range(3)]
    error = Tool(*(f"http://127.0.0.1:{port}" for port in ports))("list", "--deadline", "1s", exit=6).err
    assert all(error.count(f"http://127.0.0.1:{port}: ") == 1 for port in ports), error


@pytest.mark.parametrize("store_name", ["sqlite"])
def test_a_node_that_is_not_ready_has_its_row(lonely):
    """It waits for its ClickHouse, so nobody can list the nodes: those that were named say how they are."""
    nobody = f"http://127.0.0.1:{servers.free_port()}"
    tool = Tool(lonely.url, nobody)
    done = tool("nodes", "--deadline", "1s", exit=6)
    lines = [line.split() for line in done.out.splitlines()]
    assert [line[1:3] + line[5:6] for line in lines if line[0] == "?"] == [["?", "no", lonely.url], ["?", "no", nobody]]
    why = [line for line in done.out.splitlines() if "why:" in line]
    assert "NOT_READY: cannot reach ClickHouse" in why[0] and f"UNREACHABLE: {nobody}" in why[1]
    assert done.err.startswith("chxa: nodes: ") and "ClickHouse" not in done.err  # each reason is told once
    nodes = tool.json("nodes", "--deadline", "1s", exit=6)["nodes"]
    assert [(node["url"], node["live"], node["ready"]) for node in nodes] == [(lonely.url, None, False), (nobody, None, False)]
    assert "ClickHouse" in nodes[0]["why"] and nodes[0]["in_doubt"] is None


@pytest.mark.slow
@once
def test_nothing_of_a_record_reaches_the_terminal(tool, client, make):
    nasty = "\x1b]0;owned\x07 \x9b31m \u202e \x1b[2J"
    xid = make("Prepared", meta={"key\x1b[31m": nasty}, sink="job.1", epoch=1)
    for words in (("show", xid), ("list",), ("sinks", "job.1")):
        out = tool(*words).out
        assert not any(character in out for character in "\x1b\x07\x9b\u202e"), repr(out)
    tool("rollback", "x\x1b[31m", exit=2)
    assert "\x1b" not in tool("show", "x\x1b[31m", exit=2).err
    record = tool.json("show", xid)["transactions"][0]
    assert record["meta"] == {"key\x1b[31m": nasty}


# ---- load ----


@pytest.mark.slow
def test_load(tool, client, engine, table, tmp_path):
    path = tmp_path / "rows.tsv"
    path.write_bytes(ROWS * 1000)
    done = tool("load", "--table", f"{engine.database}.t", path)
    assert "committed" in done.out and "2 000 rows" in done.out and done.err == ""
    assert engine.count(table) == 2000
    (tmp_path / "more.tsv.gz").write_bytes(gzip.compress(ROWS))
    document = tool.json("load", "--table", f"{engine.database}.t", path, tmp_path / "more.tsv.gz", "--meta", '{"a": 1}')
    assert document["rows"] == 2002 and len(document["files"]) == 2 and document["state"] == "Committed"
    assert engine.count(table) == 4002
    record = client.get(document["xid"]).ok()
    assert record["meta"] == {"a": 1} and len(record["writes"]) == 2
    # From standard input, with the whole statement.
    tool("load", "--query", f"INSERT INTO {table} (key, day) FORMAT CSV", input=b"7,2024-01-01\n")
    assert engine.value(f"SELECT count() FROM {table} WHERE key = 7") == "1"
    # Prepared only: nobody sees it before the commit.
    prepared = tool.json("load", "--table", f"{engine.database}.t", path, "--prepare-only", "--txn", "nightly:1")
    assert prepared["state"] == "Prepared" and prepared["xid"] == "nightly:1"
    assert engine.count(table) == 4003
    tool("commit", "nightly:1")
    assert engine.count(table) == 6003
    # The same again: done is done.
    again = tool.json("load", "--table", f"{engine.database}.t", path, "--txn", "nightly:1")
    assert again["state"] == "Committed"
    assert engine.count(table) == 6003
    # Another file under that id is another load.
    tool("load", "--table", f"{engine.database}.t", tmp_path / "more.tsv.gz", "--txn", "nightly:1", exit=5)
    # One that batches keeps no file's write id: a load that was repeated would double its rows.
    client.begin("nightly:2", batch=True).ok(201)
    refused = tool("load", "--table", f"{engine.database}.t", path, "--txn", "nightly:2", exit=5)
    assert "batch" in refused.err
    client.rollback("nightly:2").ok()


def test_a_load_of_a_part_of_a_file_leaves_nothing(tool, client, engine, table, tmp_path):
    """Cut inside its compression; written to while it is read; begun in its middle."""
    load = ("load", "--table", f"{engine.database}.t")
    for suffix, command in {".gz": ("gzip",), ".zst": ("zstd", "-q"), ".lz4": ("lz4", "-q"), ".br": ("brotli",)}.items():
        whole = subprocess.run([*command, "-c"], input=ROWS * 100_000, stdout=subprocess.PIPE, check=True).stdout
        path = tmp_path / f"cut.tsv{suffix}"
        for length in (len(whole) * 9 // 10, 0):
            path.write_bytes(whole[:length])
            assert "BODY_TRUNCATED" in tool(*load, path, exit=1).err
        path.write_bytes(whole)
        assert "200 000 rows" in tool(*load, path).out
    before = engine.count(table)
    path, done = tmp_path / "growing.tsv", threading.Event()
    path.write_bytes(ROWS * 300_000)

    def grow():
        with open(path, "ab", buffering=0) as file:
            while not done.wait(0.001):
                file.write(ROWS)

    writer = threading.Thread(target=grow)
    writer.start()
    try:
        assert "while it was being read" in tool(*load, path, exit=1).err
    finally:
        done.set()
        writer.join()
    assert engine.count(table) == before


@once
def test_a_pipe_that_breaks_off_is_not_committed(tool, client, engine, table):
    """The manual's way: what is behind && runs only when every command before it has succeeded."""
    rows = "printf '2024-01-01\\t1\\n'"
    load = f"{CHXA} load --table {engine.database}.t --format TSV --prepare-only --txn"
    for xid, producer, state in (("broken", f"{rows}; false", "Prepared"), ("whole", rows, "Committed")):
        pipe = f"set -o pipefail; {{ {producer}; }} | {load} {xid} && {CHXA} commit {xid}"
        done = subprocess.run(["bash", "-c", pipe], env=tool.environment, stdout=subprocess.PIPE)
        assert (done.returncode == 0) is (state == "Committed") and client.get(xid)["state"] == state
    assert engine.count(table) == 1
    tool("rollback", "--force", "broken")


@pytest.mark.sample(1)
@once
@pytest.mark.parametrize("state", ["Prepared", "Committed"])
def test_a_load_is_known_by_its_files(tool, client, engine, table, tmp_path, state):
    """The same --txn again is a success only for the same files, in any order; and never loads twice."""
    one, two = tmp_path / "one.csv", tmp_path / "two.csv"
    one.write_bytes(b"2024-01-01,1\n")
    two.write_bytes(b"2024-01-01,2\n")
    load = ("load", "--table", f"{engine.database}.t", "--txn", "x")
    tool(*load, one, two, *(["--prepare-only"] if state == "Prepared" else []))
    word = state.lower()

    def refused(*words, says):
        before = engine.count(table)
        done = tool(*words, exit=5)
        assert f"x was {word} at 2" in done.err and says in done.err and "Nothing was loaded" in done.err, done
        assert tool.json(*words, exit=5)["error"]["code"] == "WRONG_STATE"
        assert engine.count(table) == before and client.get("x")["state"] == state

    one.write_bytes(b"2024-01-01,7\n")  # as long as it was
    refused(*load, one, two, says="one.csv differs")
    one.write_bytes(b"2024-01-01,1\n")
    refused("load", "--table", f"{engine.database}.other", "--txn", "x", one, two, says="one.csv differs")
    refused(*load, "--format", "TSV", one, two, says="one.csv differs")
    (tmp_path / "more.csv").write_bytes(b"2024-01-01,3\n")
    refused(*load, one, two, tmp_path / "more.csv", says="without")
    done = tool(*load, one, exit=5)
    assert "two.csv" in done.err and "none of these files" in done.err
    assert "one.csv" in tool(*load, two, one.rename(tmp_path / "renamed.csv"), exit=5).err

    (tmp_path / "renamed.csv").rename(one)
    again = tool.json(*load, two, one)
    assert again["state"] == "Committed" and again["rows"] == 2 and [file["replay"] for file in again["files"]] == [True, True]
    assert engine.count(table) == 2
    assert "x: was committed at 2" in tool(*load, one, two).out
    assert engine.count(table) == 2


@pytest.mark.slow
@once
def test_a_load_goes_on_with_its_own_transaction_only(tool, client, engine, table, tmp_path):
    one, bad = tmp_path / "one.csv", tmp_path / "bad.csv"
    one.write_bytes(b"2024-01-01,1\n")
    bad.write_bytes(b"no date\n")
    load = ("load", "--table", f"{engine.database}.t", "--txn", "x")
    tool(*load, one, bad, exit=1)
    # Staged, and changed since; or not to be loaded any more.
    one.write_bytes(b"2024-01-01,7\n")
    assert "one.csv differs from what x has staged" in tool(*load, one, exit=5).err
    bad.write_bytes(b"2024-01-01,2\n")
    assert "one.csv" in tool(*load, "--write-id", "bad.csv", bad, exit=5).err
    one.write_bytes(b"2024-01-01,1\n")
    assert "one.csv" in tool(*load, one.rename(tmp_path / "renamed.csv"), bad, exit=5).err
    (tmp_path / "renamed.csv").rename(one)
    assert tool.json(*load, bad, one)["rows"] == 2
    assert engine.count(table) == 2

    # Somebody else's: with rows in it, or a sink's.
    client.begin("theirs").ok(201)
    client.write("theirs", f"INSERT INTO {table} FORMAT TabSeparated", ROWS, write_id="w1").ok()
    client.begin("sinks", sink="job.1", epoch=1).ok(201)
    for xid, why in (("theirs", "w1"), ("sinks", "job.1")):
        assert why in tool("load", "--table", f"{engine.database}.t", "--txn", xid, bad, exit=5).err
        assert client.get(xid)["state"] == "Initialized"
    client.rollback("theirs").ok()
    assert "theirs was rolled back at 2" in tool("load", "--table", f"{engine.database}.t", "--txn", "theirs", bad, exit=5).err
    assert engine.count(table) == 2


@once
def test_a_load_that_fails_leaves_nothing(tool, client, engine, table, tmp_path):
    good, bad = tmp_path / "good.csv", tmp_path / "bad.csv"
    good.write_bytes(b"2024-01-01,1\n")
    bad.write_bytes(b"2024-01-01,1\nnot a date,2\n")
    failed = tool.json("load", "--table", f"{engine.database}.t", good, bad, exit=1)
    assert failed["error"]["code"] == "CLICKHOUSE_REJECTED"
    assert client.get(failed["xid"])["state"] == "Aborted"
    tool("load", "--table", f"{engine.database}.no_such", good, exit=1)
    # What cannot be read is found before anything is begun.
    begun = len(tool.json("list", "--all")["transactions"])
    for words in ((good, tmp_path / "missing.csv"), ("--format", "CSV", good, tmp_path), ("-n", tmp_path / "missing.csv")):
        refused = tool("load", "--table", f"{engine.database}.t", *words, exit=1)
        assert "cannot read" in refused.err and "nothing was loaded" in refused.err
    tool.json("load", "--table", f"{engine.database}.t", tmp_path / "missing.csv", exit=1)
    assert len(tool.json("list", "--all")["transactions"]) == begun
    assert engine.count(table) == 0 and engine.staged() == []

    # With an id it is resumed where it was: what is staged is not staged again.
    words = ("load", "--table", f"{engine.database}.t", good, bad, "--txn", "two-files")
    tool(*words, exit=1)
    assert client.get("two-files")["state"] == "Initialized"
    bad.write_bytes(b"2024-01-01,2\n")
    document = tool.json(*words)
    assert [entry["replay"] for entry in document["files"]] == [True, False]
    assert engine.count(table) == 2
    # Rolled back is rolled back.
    client.begin("gone").ok(201)
    client.rollback("gone").ok()
    tool("load", "--table", f"{engine.database}.t", good, "--txn", "gone", exit=5)


@pytest.mark.slow
@once
def test_ctrl_c_rolls_back(tool, client, engine, table):
    process = tool.start(
        "load", "--table", f"{engine.database}.t", "--format", "TSV", "--txn", "stopped",
        stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
    )
    process.stdin.write(ROWS * 10000)
    process.stdin.flush()
    until(lambda: client.get("stopped").status == 200)
    time.sleep(0.3)
    process.send_signal(signal.SIGINT)
    # It hears it at its next read.
    out, err = process.communicate(ROWS, timeout=30)
    assert process.returncode == 130, (out, err)
    assert b"rolled back" in err
    assert client.get("stopped")["state"] == "Aborted"
    assert engine.count(table) == 0


# ---- a person at a terminal ----


class Slow(Relay):
    """Before a node: lets only so many bytes through per second."""

    rate = 2_000_000

    def passed(self, way, data, source, to):
        to.sendall(data)
        if way == "up":
            time.sleep(len(data) / self.rate)
        return True


@pytest.fixture
def terminal(tool):
    terminal = Terminal(tool)
    yield terminal
    terminal.close()


@pytest.mark.slow
@once
def test_a_person_lists_shows_and_rolls_back(terminal, make, client):
    xid, other = make("Prepared", sink="orders.3", epoch=2, meta={"offset": 17}), make("Prepared")
    code, screen = terminal.run("chxa list")
    assert code == 0 and xid in screen and f"chxa commit {xid}" in screen and "2 in doubt" in screen
    assert max(map(len, screen.splitlines())) <= 100
    assert "\x1b[33m" in terminal.screen(colours=True)
    assert "\x1b[33m" not in (terminal.run("chxa list --no-color") and terminal.screen(colours=True))
    assert "\x1b[33m" not in (terminal.run("NO_COLOR=1 chxa list") and terminal.screen(colours=True))
    code, screen = terminal.run(f"chxa show {xid}")
    assert code == 0 and '"offset":17' in screen

    # It asks; a wrong answer, no answer and a Ctrl-D all leave it alone.
    for answer in ("yes", "", xid[:-1]):
        terminal.begin(f"chxa rollback {xid}")
        terminal.wait(rf"{xid}: it is Prepared, 2 rows.*\n?.*Type the id to roll it back:")
        terminal.type(answer)
        assert terminal.end() == 8
        assert client.get(xid)["state"] == "Prepared"
    terminal.begin(f"chxa rollback {xid}")
    terminal.wait(r"Type the id")
    terminal.key("C-d")
    assert terminal.end() == 8
    assert client.get(xid)["state"] == "Prepared"

    # The right one does it.
    terminal.begin(f"chxa rollback {xid} --reason 'the job is gone'")
    terminal.wait(r"Type the id")
    terminal.type(xid)
    assert terminal.end() == 0
    assert f"{xid}: rolled back" in terminal.screen()
    assert client.get(xid)["given_reason"] == "the job is gone"
    assert client.get(other)["state"] == "Prepared"


@pytest.mark.slow
def test_a_person_who_waits_is_told():
    silent = socket.create_server(("127.0.0.1", 0))  # accepts, and never answers
    url = f"http://127.0.0.1:{silent.getsockname()[1]}"
    terminal = Terminal(Tool(url), columns=140)
    try:
        terminal.begin("chxa list --deadline 5s")
        terminal.wait(rf"^chxa: no answer yet from {url}; waiting for 5s at most")
        assert terminal.end() == 3
        assert terminal.screen().count("no answer yet") == 1
        assert "no answer yet" not in terminal.run("chxa list --deadline 4s 2> /dev/null")[1].replace("2> /dev/null", "")
    finally:
        terminal.close()
        silent.close()


@pytest.mark.slow
@once
def test_a_narrow_terminal(tool, make, client):
    long = "a-transaction-with-a-long-name." + "x" * 60
    client.begin(long, sink="a-sink-with-a-long-name.11", epoch=1).ok(201)
    make("Prepared", sink="s", epoch=1)
    terminal = Terminal(tool, columns=48)
    try:
        code, screen = terminal.run("chxa list")
        assert code == 0
        assert long in screen.replace("\n", ""), screen
        assert max(len(line) for line in screen.splitlines()) <= 48
    finally:
        terminal.close()


@pytest.mark.slow
@pytest.mark.parametrize("engine_name", ["26.12"])
def test_a_load_shows_its_progress(engine, table, start_node, tmp_path):
    path = tmp_path / "rows.tsv"
    path.write_bytes(ROWS * 400_000)
    slow = Slow()
    node = start_node(engine, "sqlite", advertise=slow.url)
    slow.target = split_url(node.url)
    terminal = Terminal(Tool(slow.url))
    try:
        terminal.begin(f"chxa load --table {engine.database}.t {path}")
        terminal.wait(r"rows\.tsv \[#+\.+\] +[1-9]\d?%  [\d.]+ [kM]B  [\d.]+ [kM]B/s  \d+s left")
        assert terminal.end(60) == 0
        screen = terminal.screen()
        assert "800 000 rows" in screen and "%" not in screen
        assert engine.count(table) == 800_000

        # Ctrl-C: gone, and the line with it.
        terminal.begin(f"chxa load --table {engine.database}.t {path}")
        terminal.wait(r"\d+%")
        terminal.key("C-c")
        assert terminal.end(60) == 130
        assert "rolled back; nothing was loaded" in terminal.screen()
        assert engine.count(table) == 800_000
        assert Tool(node.url).json("list")["transactions"] == []
    finally:
        terminal.close()
        slow.close()


# ---- completion ----


@pytest.mark.slow
@once
def test_bash_completion(tool, make):
    xid = make("Prepared")

    def complete(*words):
        script = f"""
            source {servers.ROOT}/deploy/completion/chxa.bash
            COMP_WORDS=("$@") COMP_CWORD=$(($# - 1))
            _chxa
            printf '%s\\n' "${{COMPREPLY[@]}}"
        """
        environment = {**tool.environment, "PATH": f"{servers.BUILD}:{os.environ['PATH']}"}
        done = subprocess.run(["bash", "-c", script, "-", *words], capture_output=True, text=True, env=environment)
        assert done.stderr == ""
        return done.stdout.split()

    assert complete("chxa", "ro") == ["rollback"]
    assert "--in-doubt" in complete("chxa", "list", "--")
    assert complete("chxa", "list", "--state", "Prep") == ["Prepared"]
    assert complete("chxa", "list", "--state", "=", "Comm") == ["Committing", "Committed"]
    assert complete("chxa", "forget", "--fo") == []
    assert complete("chxa", "commit", xid[:3]) == [xid]
    assert complete("chxa", "list", "--owner", "n") == []


@pytest.mark.slow
@once
def test_zsh_completion(tool, make):
    xid = make("Prepared")
    terminal = Terminal(tool, shell="zsh -f")
    try:
        terminal.type(f"fpath=({servers.ROOT}/deploy/completion $fpath); autoload -U compinit; compinit -D -u; clear")
        terminal.wait(r"\A\$ *\n*\Z")
        for typed, wanted in (
            ("chxa rollb", "chxa rollback"),
            ("chxa list --in-d", "chxa list --in-doubt"),
            ("chxa list --state Prep", "chxa list --state Prepared"),
            (f"chxa show {xid[:3]}", f"chxa show {xid}"),
        ):
            terminal.type(typed, enter=False)
            terminal.key("Tab")
            terminal.wait(rf"^\$ {wanted}")
            terminal.key("C-u")
    finally:
        terminal.close()


@pytest.mark.slow
@once
def test_the_manual_formats(tool, tmp_path):
    for page in ("chxa.1", "chxad.8", "chxad.conf.5"):
        done = subprocess.run(
            ["man", "--warnings", "-l", servers.ROOT / "deploy" / "man" / page],
            capture_output=True, text=True, env={**servers.ENVIRONMENT, "MANWIDTH": "80", "MANROFFOPT": "-ww"},
        )
        assert done.returncode == 0 and done.stderr == "", done.stderr
        assert max(map(len, done.stdout.splitlines())) <= 80
