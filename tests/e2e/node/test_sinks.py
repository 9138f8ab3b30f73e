# SPDX-License-Identifier: Apache-2.0
"""Sinks: a writer with an old epoch is fenced, what was committed last is known, recovery in one request; and a late
retry of what is forgotten."""
import contextlib
import http.client
import itertools
import threading
import time

import pytest

from clickhouse_http import ask
from days import insert
from rest import Client, at_once, read_response, until

COLUMNS = "day Date, key UInt32"
DEFINITION = "ENGINE = MergeTree PARTITION BY day ORDER BY key"
ROWS = b"2024-01-01\t1\n2024-01-02\t2\n"

_numbers = itertools.count(1)


@pytest.fixture
def sink():
    return f"job.{next(_numbers)}:0"


def begin(client, sink, xid, epoch, **fields):
    return client.begin(xid, sink=sink, epoch=epoch, **fields)


def written(client, table, sink, xid, epoch, prepare=False, **fields):
    (client.prepared if prepare else client.written)(xid, table, ROWS, sink=sink, epoch=epoch, **fields)


def listed(answer):
    return {entry["xid"]: entry for entry in answer["transactions"]}


# ---- fencing ----


def test_a_zombie_is_fenced_everywhere(engine, table, client, sink):
    """The old epoch's writer wakes when the new one has begun: begin, write, prepare, commit all fail; the rest goes."""
    for xid in ("w", "p", "c", "done"):
        written(client, table, sink, xid, 1, prepare=xid == "done")
    begin(client, sink, "new", 2).ok(201)
    begin(client, sink, "late", 1).fails("FENCED")
    client.get("late").fails("TXN_NOT_FOUND")
    client.write("w", insert(table), ROWS).fails("FENCED")
    client.prepare("p").fails("FENCED")
    client.commit("c").fails("FENCED")
    for xid in ("w", "p", "c"):
        record = client.get(xid).ok()
        assert (record["state"], record["rows"], record["epoch"]) == ("Initialized", 2, 1)
        # Again, and in another order, it is the same.
        client.commit(xid).fails("FENCED")
        client.prepare(xid).fails("FENCED")
        client.write(xid, insert(table), ROWS).fails("FENCED")
        assert client.rollback(xid).ok()["state"] == "Aborted"
    assert client.commit("done").ok()["state"] == "Committed"
    client.write("new", insert(table), ROWS).ok()
    assert client.commit("new").ok()["state"] == "Committed"
    assert engine.count(table) == 4
    assert engine.staged() == []
    assert client.sink(sink).ok()["epoch"] == 2


def test_a_fenced_commit_is_refused_before_any_work(table, client, sink):
    """Work that outlasts wait_ms would hide the refusal from a client that polls."""
    begin(client, sink, "old", 1).ok(201)
    client.write("old", insert(table), ROWS).ok()
    checks = r'step_seconds_count\{op="prepare",step="check"'
    before = sum(client.metrics(checks))
    (listed,) = client.recover(sink, 2, ["old"]).ok()["transactions"]
    assert listed["error"]["code"] == "FENCED"
    assert sum(client.metrics(checks)) == before
    begin(client, sink, "new", 2).ok(201)
    client.write("new", insert(table), ROWS).ok()
    client.prepare("new").ok()
    assert sum(client.metrics(checks)) > before


def test_begin_of_what_another_writer_began(client, sink):
    begin(client, sink, "x", 5).ok(201)
    assert begin(client, sink, "x", 5).ok(200)["replay"] is True
    begin(client, sink, "x", 4).fails("FENCED")
    begin(client, sink, "x", 6).fails("WRONG_STATE")
    begin(client, "another", "x", 5).fails("WRONG_STATE")
    client.begin("x").fails("WRONG_STATE")
    client.begin("y").ok(201)
    begin(client, sink, "y", 5).fails("WRONG_STATE")
    assert client.sink(sink).ok()["epoch"] == 5


def test_no_sink_no_fence(engine, table, client, sink):
    client.begin("free").ok(201)
    begin(client, sink, "x", 9).ok(201)
    begin(client, sink + "x", "y", 1).ok(201)
    for xid in ("free", "x", "y"):
        client.write(xid, insert(table), ROWS).ok()
        assert client.commit(xid).ok()["state"] == "Committed"
    assert engine.count(table) == 6


def test_fences_survive_a_restart(table, node, client, sink):
    written(client, table, sink, "old", 1)
    begin(client, sink, "new", 2).ok(201)
    assert node.stop() == 0
    node.start()
    client = Client(node.url)
    client.prepare("old").fails("FENCED")
    begin(client, sink, "older", 1).fails("FENCED")
    assert client.sink(sink).ok()["epoch"] == 2


def test_a_write_names_its_epoch(engine, table, client, sink):
    """It hears at once that another one has taken over, whatever that one has done with the transaction."""
    begin(client, sink, "x", 1).ok(201)
    assert client.write("x", insert(table), ROWS, "a", epoch=1, sink=sink).ok()["rows"] == 2
    assert client.write("x", insert(table), ROWS, "a", epoch=1).ok()["replay"] is True
    client.write("x", insert(table), ROWS, epoch=2).fails("WRONG_STATE")
    client.write("x", insert(table), ROWS, epoch=1, sink="another").fails("WRONG_STATE")
    for epoch in ("", "-1", "one", "1.5", str(2**63)):
        client.write("x", insert(table), ROWS, epoch=epoch).fails("INVALID_REQUEST")
    client.begin("free").ok(201)
    client.write("free", insert(table), ROWS, epoch=0).fails("INVALID_REQUEST")

    client.recover(sink, 2, []).ok()
    assert client.get("x").ok()["state"] == "Aborted"
    client.write("x", insert(table), ROWS).fails("WRONG_STATE")
    assert "newer epoch 2" in client.write("x", insert(table), ROWS, epoch=1).fails("FENCED").error["message"]
    client.forget("x").ok()
    client.write("x", insert(table), ROWS, epoch=1).fails("TXN_NOT_FOUND")
    client.write("x", insert(table), ROWS, epoch=1, sink=sink).fails("FENCED")
    # The new one uses the id again, as XA does: a late write of the old one must not get into it.
    begin(client, sink, "x", 2).ok(201)
    client.write("x", insert(table), ROWS, "late", epoch=1).fails("FENCED")
    client.write("x", insert(table), ROWS, epoch=2).ok()
    assert client.commit("x").ok()["rows"] == 2
    assert engine.count(table) == 2


def test_the_epoch_as_a_header(engine, node, table, client, sink):
    begin(client, sink, "x", 1).ok(201)
    headers = {"X-Chxa-Transaction": "x", "X-Chxa-Epoch": "1"}
    ask(node.url, body=ROWS, headers=headers, query=insert(table)).ok()
    ask(node.url, body=ROWS, query=insert(table), chxa_txn="x", chxa_epoch=1).ok()
    refused = ask(node.url, body=ROWS, query=insert(table), chxa_epoch=1)
    assert (refused.status, refused.headers["X-Chxa-Error"]) == (400, "INVALID_REQUEST"), refused
    client.recover(sink, 2, []).ok()
    refused = ask(node.url, body=ROWS, headers=headers, query=insert(table))
    assert (refused.status, refused.headers["X-Chxa-Error"]) == (409, "FENCED"), refused
    assert engine.count(table) == 0


def streamed(client, xid, table, **parameters):
    """An upload whose end does not come. It is in flight when this returns."""
    connection = client.raw()
    target = client.path(xid, "writes", query=insert(table), **parameters)
    head = f"POST {target} HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n"
    connection.sendall(head.encode() + b"d\r\n2024-01-01\t1\n\r\n")
    time.sleep(0.5)
    return connection


def test_a_takeover_ends_a_streaming_write(engine, table, client, sink):
    begin(client, sink, "x", 1).ok(201)
    begin(client, sink, "y", 1, batch=True).ok(201)
    uploads = [streamed(client, xid, table, **named) for xid in ("x", "y") for named in ({}, {"epoch": 1})]
    begin(client, sink, "new", 2).ok(201)
    for upload in uploads:
        read_response(upload).fails("FENCED")
    client.recover(sink, 2, []).ok()
    assert engine.count(table) == 0 and engine.staged() == []


# ---- forgetting ----


def test_forget_a_sink(table, client, sink):
    assert client.forget_sink(sink).ok()["epoch"] == 0  # nobody used it
    written(client, table, sink, "done", 3, meta={"offset": 7})
    client.commit("done").ok()
    written(client, table, sink, "open", 3)
    written(client, table, sink, "prepared", 3, prepare=True)
    refused = client.forget_sink(sink).fails("WRONG_STATE")
    assert {(record["xid"], record["state"]) for record in refused["open"]} == {("open", "Initialized"), ("prepared", "Prepared")}
    assert refused["more"] is False and refused["sink"]["checkpoint"]["meta"] == {"offset": 7}, refused
    client.rollback("open").ok()
    client.forget_sink(sink).fails("WRONG_STATE")
    client.commit("prepared").ok()
    assert sink in [entry["sink"] for entry in client.sinks().ok()["sinks"]]
    for _ in range(2):
        assert client.forget_sink(sink).ok().json == {"sink": sink, "epoch": 3, "checkpoint": None}
    assert client.sink(sink).ok()["checkpoint"] is None
    assert sink not in [entry["sink"] for entry in client.sinks().ok()["sinks"]]
    assert client.get("done").ok()["state"] == "Committed"
    begin(client, sink, "zombie", 2).fails("FENCED")
    written(client, table, sink, "again", 3)
    client.forget_sink(sink).fails("WRONG_STATE")
    client.commit("again").ok()
    assert client.sink(sink).ok()["checkpoint"]["xid"] == "again"


def test_forget_while_transactions_begin(table, client, sink):
    """Whoever is first: a sink that has a transaction is there."""
    written(client, table, sink, "first", 1)
    client.commit("first").ok()
    for number in range(30):
        begun, answer = at_once(2, lambda n: client.forget_sink(sink) if n else begin(client, sink, f"b{number}", 1))
        begun.ok(201)
        assert answer.code in (None, "WRONG_STATE", "STORE_CONFLICT"), answer
        assert [entry["sink"] for entry in client.sinks(prefix=sink).ok()["sinks"]] == [sink]
        client.forget_sink(sink).fails("WRONG_STATE")
        client.rollback(f"b{number}").ok()


@pytest.mark.slow
def test_forget_and_die(engine, start_node, store_name, sink):
    """Killed while it forgets sinks: each is forgotten or not, and the same request again does it."""
    node = start_node(engine, store_name)
    names = [f"{sink}.{number}" for number in range(300)]
    client = Client(node.url)
    for name in names:
        client.recover(name, 4, []).ok()

    def forget_all():
        with contextlib.suppress(OSError, http.client.HTTPException):
            for name in names:
                client.forget_sink(name).ok()

    worker = threading.Thread(target=forget_all)
    worker.start()
    time.sleep(0.1)
    node.bury()
    worker.join()
    node.start()
    client = Client(node.url)
    left = {entry["sink"] for entry in client.sinks(prefix=sink, limit=1000).ok()["sinks"]}
    assert left == set(names[len(names) - len(left) :]), "they were forgotten one after the other"
    for name in names:
        assert client.forget_sink(name).ok().json == {"sink": name, "epoch": 4, "checkpoint": None}
    assert client.sinks(prefix=sink).ok()["sinks"] == []


# ---- a job with many subtasks ----


def test_a_job_is_found_by_its_prefix(client, sink):
    job = sink.replace(":", "-")
    for number in range(64):
        begin(client, f"{job}.{number}", f"{job}.{number}:x", 1).ok(201)
    begin(client, f"{job}x", f"{job}x:x", 1).ok(201)
    client.begin("stranger").ok(201)
    names = {f"{job}.{number}" for number in range(64)}
    answer = client.sinks(prefix=f"{job}.").ok()
    assert {entry["sink"] for entry in answer["sinks"]} == names and answer["next"] is None
    for filters in ({"sink": f"{job}.*"}, {"prefix": f"{job}."}, {"sink": f"{job}*", "prefix": f"{job}."}):
        for unfinished in (0, 1):
            found = client.list(unfinished=unfinished, **filters).ok()["transactions"]
            assert {record["sink"] for record in found} == names, filters
    assert client.list(prefix=f"{job}.3:").ok()["transactions"][0]["sink"] == f"{job}.3"
    seen, page = [], {}
    while page is not None:
        answer = client.sinks(prefix=job, limit=10, **page).ok()
        seen += [entry["sink"] for entry in answer["sinks"]]
        page = answer["next"] and {"page": answer["next"]}
    assert seen == sorted(names | {f"{job}x"})
    for wrong in ({"prefix": "a*"}, {"prefix": "a b"}, {"sink": "a*b"}, {"sink": "*."}, {"prefix": "a" * 281}):
        client.list(**wrong).fails("INVALID_REQUEST")
    client.sinks(prefix="*").fails("INVALID_REQUEST")
    client.sinks(page="/").fails("INVALID_REQUEST")
    client.sinks(limit=0).fails("INVALID_REQUEST")
    client.sinks(state="Prepared").fails("INVALID_REQUEST")


# ---- the last committed checkpoint ----


def test_what_was_committed_last(table, client, sink):
    empty = client.sink(sink).ok()
    assert (empty["epoch"], empty["checkpoint"], empty["open"], empty["more"]) == (0, None, [], False)
    meta = {"offsets": [1, 2**53 + 1, "ü"], "deep": {"null": None}}
    written(client, table, sink, "a", 1, prepare=True, meta=meta)
    written(client, table, sink, "b", 1, prepare=True, meta=[0.5])
    written(client, table, sink, "gone", 1)
    state = client.sink(sink).ok()
    assert state["checkpoint"] is None
    assert sorted(entry["xid"] for entry in state["open"]) == ["a", "b", "gone"]
    client.rollback("gone").ok()
    # Out of order: the one that began last counts.
    client.commit("b").ok()
    client.commit("a").ok()
    state = client.sink(sink).ok()
    assert state["open"] == []
    assert (state["checkpoint"]["xid"], state["checkpoint"]["meta"], state["checkpoint"]["epoch"]) == ("b", [0.5], 1)
    assert abs(state["checkpoint"]["committed_ms"] / 1000 - time.time()) < 60
    written(client, table, sink, "c", 2, meta=meta)
    client.commit("c").ok()
    assert client.sink(sink).ok()["checkpoint"]["meta"] == meta
    # Forgotten transactions leave it.
    client.forget("c").ok()
    assert client.sink(sink).ok()["checkpoint"]["xid"] == "c"


def test_a_begin_as_clients_spell_it(client):
    """What is not set as null, and other letters than English ones as \\uXXXX."""
    meta = "ж" * 8000
    assert client.begin("a", sink=None, meta=meta).ok(201)["meta"] == meta


def test_meta_at_prepare(table, node, client, sink):
    """Offsets that are known only at the barrier are stored with the promise, and published with the rows."""
    written(client, table, sink, "a", 1, meta={"offset": 1})
    assert client.prepare("a", meta={"offset": 2**53 + 1}).ok()["meta"] == {"offset": 2**53 + 1}
    # The first prepare counts.
    again = client.prepare("a", meta={"offset": 9}).ok()
    assert (again["replay"], again["meta"]) == (True, {"offset": 2**53 + 1})
    assert node.stop() == 0
    node.start()
    client = Client(node.url)
    assert client.get("a").ok()["meta"] == {"offset": 2**53 + 1}
    assert client.sink(sink).ok()["checkpoint"] is None
    client.commit("a").ok()
    assert client.sink(sink).ok()["checkpoint"]["meta"] == {"offset": 2**53 + 1}
    client.prepare("a", meta=3).fails("WRONG_STATE")
    # Without one, what begin gave stays; null is a value.
    written(client, table, sink, "b", 1, meta=[1])
    assert client.prepare("b").ok()["meta"] == [1]
    written(client, table, sink, "c", 1, meta=[1])
    assert client.prepare("c", meta=None).ok()["meta"] is None
    assert client.get("b").ok()["meta"] == [1]
    client.rollback("b").ok()
    client.commit("c").ok()
    assert client.sink(sink).ok()["checkpoint"]["meta"] is None


def test_meta_at_a_commit_in_one_phase(table, client, sink):
    written(client, table, sink, "a", 1, meta=1)
    client.commit("a", meta="x" * 17_000).fails("INVALID_REQUEST")
    client.commit("a", meta=2, other=3).fails("INVALID_REQUEST")
    assert client.commit("a", meta={"offset": 2}, reason="done").ok()["meta"] == {"offset": 2}
    assert client.commit("a", meta=3).ok()["replay"] is True
    assert client.sink(sink).ok()["checkpoint"]["meta"] == {"offset": 2}
    # What was prepared keeps what it promised; a rollback has no use for one.
    written(client, table, sink, "b", 1, prepare=True, meta=4)
    client.request("POST", client.path("b", "rollback"), b'{"meta": 5}').fails("INVALID_REQUEST")
    assert client.commit("b", meta=5).ok()["meta"] == 4
    assert client.sink(sink).ok()["checkpoint"]["meta"] == 4


def test_meta_of_a_prepare_that_fails(table, client, sink):
    written(client, table, sink, "old", 1, meta="begin")
    begin(client, sink, "new", 2).ok(201)
    client.prepare("old", meta="prepare").fails("FENCED")
    assert client.get("old").ok()["meta"] == "begin"
    for body in (b"[]", b'{"meta": 1, "x": 2}', b'{"Meta": 1}', b'{"meta": 1, "meta": 2}', b"{", b'{"meta": "\\u0000"}'):
        client.request("POST", client.path("new", "prepare"), body).fails("INVALID_REQUEST")
    client.prepare("new", meta="x" * 17_000).fails("INVALID_REQUEST")
    client.prepare("new", meta="x" * 7 * 16384).fails("BODY_TOO_LARGE")
    assert client.get("new").ok()["state"] == "Initialized"
    assert client.prepare("new", meta=5).ok()["meta"] == 5


def test_a_late_retry_of_what_is_forgotten(table, client, sink):
    written(client, table, sink, "a", 3, prepare=True, meta={"offset": 7})
    client.commit("a").ok()
    begun_ms = client.get("a").ok()["created_ms"]
    client.forget("a").ok()
    paths = [("POST", "a", verb) for verb in ("commit", "prepare", "rollback", "writes")]
    for method, xid, verb in [*paths, ("GET", "a", ""), ("DELETE", "a", "")]:
        more = {"query": insert(table)} if verb == "writes" else {}
        plain = client.request(method, client.path(xid, verb, **more)).fails("TXN_NOT_FOUND")
        # The store is as old as this test's chxad, and nothing was purged.
        assert begun_ms - 60_000 < plain["history_starts_ms"] <= begun_ms
        assert "sink" not in plain.json
        answer = client.request(method, client.path(xid, verb, sink=sink, **more)).fails("TXN_NOT_FOUND")
        assert answer["sink"]["checkpoint"]["xid"] == "a"
        assert answer["sink"]["checkpoint"]["meta"] == {"offset": 7}
        client.request(method, client.path(xid, verb, sink="a/b", **more)).fails("INVALID_REQUEST")
        never = client.request(method, client.path(xid, verb, sink="never", **more)).fails("TXN_NOT_FOUND")
        assert never["sink"] == {"sink": "never", "epoch": 0, "checkpoint": None}


# ---- recover ----


def test_recover(engine, table, client, sink):
    written(client, table, sink, "decided", 1, prepare=True, meta=1)
    written(client, table, sink, "undecided", 1, prepare=True, meta=2)
    written(client, table, sink, "open", 1)
    written(client, table, sink + "x", "other", 1, prepare=True)
    answer = client.recover(sink, 2, ["decided"]).ok()
    assert (answer["sink"], answer["epoch"], answer["complete"]) == (sink, 2, True)
    assert answer["checkpoint"]["xid"] == "decided" and answer["checkpoint"]["meta"] == 1
    entries = listed(answer)
    assert {xid: (e["action"], e["state"], e["pending"]) for xid, e in entries.items()} == {
        "decided": ("commit", "Committed", False),
        "undecided": ("rollback", "Aborted", False),
        "open": ("rollback", "Aborted", False),
    }
    assert engine.count(table) == 2
    assert client.get("other").ok()["state"] == "Prepared"
    # Again: the same end, nothing done twice.
    again = client.recover(sink, 2, ["decided"]).ok()
    assert again["complete"] is True and listed(again)["decided"]["state"] == "Committed"
    assert engine.count(table) == 2
    client.recover(sink, 1, ["undecided"]).fails("FENCED")
    begin(client, sink, "late", 1).fails("FENCED")
    # The new writer's own work is not touched by its own request, sent again or late.
    written(client, table, sink, "mine", 2, prepare=True)
    late = client.recover(sink, 2, ["decided"]).ok()
    assert listed(late)["mine"]["action"] == "none"
    assert client.get("mine").ok()["state"] == "Prepared"
    assert client.recover(sink, 2, ["mine"]).ok()["complete"] is True
    assert client.sink(sink).ok()["checkpoint"]["xid"] == "mine"


def test_recover_of_a_rescaled_job(engine, table, client, sink):
    """Two subtasks each hold a part of what one had prepared, as PROTOCOL.md has it: nobody's rows are lost."""
    for xid in ("mine", "yours", "nobodys", "stale"):
        written(client, table, sink, xid, 1, prepare=True)
    written(client, table, sink, "open", 1)
    first = client.recover(sink, 2, ["mine"], rollback=["stale", "never-begun"]).ok()
    assert first["complete"] is True
    assert [(e["xid"], e["action"], e.get("state")) for e in first["transactions"]][:3] == [
        ("mine", "commit", "Committed"), ("stale", "rollback", "Aborted"), ("never-begun", "rollback", None)]
    assert {xid: (e["action"], e["state"]) for xid, e in listed(first).items() if e["action"] == "none"} == {
        "yours": ("none", "Prepared"), "nobodys": ("none", "Prepared"), "open": ("none", "Initialized")}
    second = client.recover(sink, 2, ["yours"], rollback=[]).ok()
    assert second["complete"] is True and listed(second)["nobodys"]["action"] == "none"
    # What began since is not touched by the one who tidies up when all have committed theirs.
    written(client, table, sink, "new", 2, prepare=True)
    last = listed(client.recover(sink, 2).ok())
    assert {xid: e["state"] for xid, e in last.items()} == {"nobodys": "Aborted", "open": "Aborted", "new": "Prepared"}
    assert engine.count(table) == 4
    late = client.recover(sink, 2, [], rollback=["mine"]).ok()
    assert late["complete"] is False and listed(late)["mine"]["error"]["code"] == "WRONG_STATE"
    both = client.recover(sink, 2, ["new"], rollback=["new"]).fails("INVALID_REQUEST")
    assert "new is listed under both commit and rollback" in both["error"]["message"]
    client.recover(sink, 2, [], rollback="new").fails("INVALID_REQUEST")


def test_recover_tells_what_does_not_end(table, client, sink):
    written(client, table, sink, "never-prepared", 1)
    written(client, table, sink, "aborted", 1)
    client.rollback("aborted").ok()
    client.begin("foreign").ok(201)
    answer = client.recover(sink, 2, ["never-prepared", "aborted", "foreign", "unknown", "aborted"]).ok()
    assert answer["complete"] is False
    assert [entry["xid"] for entry in answer["transactions"]] == ["never-prepared", "aborted", "foreign", "unknown"]
    entries = listed(answer)
    assert {xid: entry["error"]["code"] for xid, entry in entries.items()} == {
        "never-prepared": "FENCED", "aborted": "WRONG_STATE", "foreign": "INVALID_REQUEST", "unknown": "TXN_NOT_FOUND",
    }
    assert answer["history_starts_ms"] > 0
    assert client.get("foreign").ok()["state"] == "Initialized"
    # Not listed, it is rolled back.
    assert listed(client.recover(sink, 2, []).ok())["never-prepared"]["state"] == "Aborted"
    assert client.recover(sink, 2).ok()["transactions"] == []


def test_recover_refuses(client, sink):
    for body in (b"", b"[]", b"{}", b'{"epoch": -1}', b'{"epoch": "1"}', b'{"epoch": 1, "commit": "x"}',
                 b'{"epoch": 1, "x": 1}', b'{"epoch": 1, "epoch": 2}', b"{"):
        client.request("POST", f"/v1/sinks/{sink}/recover", body).fails("INVALID_REQUEST")
    for xid in ("a/b", "", 1, None):
        client.recover(sink, 1, [xid]).fails("INVALID_XID")
    client.recover(sink, 1, ["x"] * 10_001).fails("INVALID_REQUEST")
    client.request("POST", f"/v1/sinks/{sink}/recover?wait=1", b'{"epoch": 1}').fails("INVALID_REQUEST")
    client.request("GET", "/v1/sinks/a%20b").fails("INVALID_REQUEST")
    client.request("GET", "/v1/sinks/" + "x" * 281).fails("INVALID_REQUEST")
    client.request("PUT", f"/v1/sinks/{sink}").fails("METHOD_NOT_ALLOWED")
    assert client.sink(sink).ok()["epoch"] == 0


def test_recover_without_waiting(engine, table, client, sink):
    written(client, table, sink, "a", 1, prepare=True)
    written(client, table, sink, "b", 1)
    answer = client.recover(sink, 2, ["a"], wait_ms=0).ok((200, 202))
    assert (answer.status == 202) == any(entry["pending"] for entry in answer["transactions"])
    assert answer["complete"] is (answer.status == 200)
    assert client.recover(sink, 2, ["a", "b"]).ok()["transactions"][0]["state"] == "Committed"
    assert client.get("b").ok()["state"] in ("Aborting", "Aborted")
    assert engine.count(table) == 2


def test_recover_many(engine, table, client, sink):
    """More than a page of the store's list; and the new writer begins meanwhile."""
    for number in range(60):
        begin(client, sink, f"m{number}", 1).ok(201)
    written(client, table, sink, "a", 1, prepare=True)
    answers = []
    thread = threading.Thread(target=lambda: answers.append(client.recover(sink, 2, ["a"])))
    thread.start()
    begin(client, sink, "new", 2).ok(201)
    thread.join()
    assert answers[0].ok()["complete"] is True
    assert sum(entry["state"] == "Aborted" for entry in answers[0]["transactions"]) == 60
    assert [entry["xid"] for entry in client.sink(sink).ok()["open"]] == ["new"]
    assert engine.count(table) == 2


# ---- two nodes ----


@pytest.fixture
def pair(start_pair):
    engines, nodes = start_pair()
    for engine in engines:
        engine.make("t", COLUMNS, DEFINITION)
    return engines, nodes, [Client(node.url) for node in nodes]


def recover_everywhere(client, sink, epoch, commit):
    """What a client does: the same request at each node that owns some of it."""
    answer = client.recover(sink, epoch, commit).ok()
    urls = {entry["owner_url"] for entry in answer["transactions"] if entry.get("error", {}).get("code") == "NOT_OWNER"}
    for url in urls:
        Client(url).recover(sink, epoch, commit)
    return client.recover(sink, epoch, commit).ok()


def test_a_zombie_at_the_other_node(pair, sink):
    engines, _, (one, two) = pair
    table = engines[0].table("t")
    for xid in ("w", "p", "c", "done"):
        written(one, table, sink, xid, 1, prepare=xid == "done")
    begin(two, sink, "new", 2).ok(201)
    one.write("w", insert(table), ROWS).ok()  # it has not heard of the new one
    one.prepare("w").fails("FENCED")
    one.write("w", insert(table), ROWS).fails("FENCED")
    one.prepare("p").fails("FENCED")
    one.commit("c").fails("FENCED")
    begin(one, sink, "late", 1).fails("FENCED")
    assert one.commit("done").ok()["state"] == "Committed"
    # Both nodes see both halves of the entry, and go on with it.
    for client in (one, two):
        state = client.sink(sink).ok()
        assert (state["epoch"], state["checkpoint"]["xid"]) == (2, "done")
    two.write("new", insert(engines[1].table("t")), ROWS).ok()
    assert two.commit("new").ok()["state"] == "Committed"
    assert one.sink(sink).ok()["checkpoint"]["xid"] == "new"


def test_writes_hear_of_a_takeover_at_the_other_node(pair, sink):
    engines, _, (one, two) = pair
    table = engines[0].table("t")
    for xid in ("w", "open", "gone"):
        begin(one, sink, xid, 1).ok(201)
    upload = streamed(one, "open", table, epoch=1)
    two.recover(sink, 2, []).ok()  # node 1 is not asked
    one.write("w", insert(table), ROWS, epoch=1).fails("FENCED")
    one.rollback("open").ok()  # the new writer does this
    read_response(upload).fails("FENCED")
    one.rollback("gone").ok()
    one.write("gone", insert(table), ROWS, epoch=1).fails("FENCED")


def test_recover_over_two_nodes(pair, sink):
    engines, nodes, (one, two) = pair
    for client, engine, name in ((one, engines[0], "1"), (two, engines[1], "2")):
        written(client, engine.table("t"), sink, f"yes{name}", 1, prepare=True)
        written(client, engine.table("t"), sink, f"no{name}", 1, prepare=True)
    first = one.recover(sink, 2, ["yes1", "yes2"]).ok()
    entries = listed(first)
    assert first["complete"] is False
    assert entries["yes1"]["state"] == "Committed" and entries["no1"]["state"] == "Aborted"
    for xid in ("yes2", "no2"):
        assert entries[xid]["error"]["code"] == "NOT_OWNER"
        assert (entries[xid]["owner"], entries[xid]["owner_url"], entries[xid]["state"]) == ("n2", nodes[1].url, "Prepared")
    last = recover_everywhere(one, sink, 2, ["yes1", "yes2"])
    assert last["complete"] is True
    assert [engine.count(engine.table("t")) for engine in engines] == [2, 2]
    assert two.get("no2").ok()["state"] == "Aborted"
    assert two.sink(sink).ok()["open"] == []


def test_recover_while_the_other_node_is_away(pair, sink):
    engines, nodes, (one, two) = pair
    written(two, engines[1].table("t"), sink, "yes", 1, prepare=True)
    written(two, engines[1].table("t"), sink, "never", 1)
    assert nodes[1].stop() == 0
    until(lambda: listed(one.recover(sink, 2, ["yes"]).ok())["never"]["state"] == "Aborted")
    answer = one.recover(sink, 2, ["yes"]).ok()
    assert answer["complete"] is False
    assert listed(answer)["yes"]["error"]["code"] == "NOT_OWNER"
    nodes[1].start()
    two = Client(nodes[1].url)
    two.commit("never").fails("WRONG_STATE")
    assert recover_everywhere(one, sink, 2, ["yes"])["complete"] is True
    assert engines[1].count(engines[1].table("t")) == 2
