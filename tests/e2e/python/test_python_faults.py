# SPDX-License-Identifier: Apache-2.0
"""client/python while its process is killed, its connections are cut, and its node restarts or is busy.

An ordinary run visits every third place. CHXA_SINK_KILLS (tests/run sink) visits all.
"""
import http.server
import itertools
import json
import os
import threading
import time

import pytest

from certificates import Authority
from python_package import chxa, connect, engine_name, run_and_kill, shop, store_name, tap  # noqa: F401
from rest import Client

errors = chxa.errors
STEP = 1 if "CHXA_SINK_KILLS" in os.environ else 3


@pytest.mark.parametrize("prepare", [False, True])
@pytest.mark.sample(1)
def test_after_a_kill_the_rows_of_one_run_are_there_once(shop, engine, client, tap, prepare):
    """The second run has other rows, so that a mixture would show."""
    tapped, expected, replays = connect(tap.url, engine), [], set()

    def script(name, numbers):
        with chxa.transaction(tapped, name) as txn:
            shop.write(txn, numbers)
            if prepare:
                txn.prepare()

    place = int(prepare)
    for run in range(120):
        name, first, second = f"day-{run}", [10 * run, 10 * run + 1], [10 * run + 1, 10 * run + 2]
        killed = run_and_kill(tap, place, tapped, lambda: script(name, first))
        replay = shop.load(name, second, compare=False).replay
        expected += first if replay else second
        assert shop.numbers() == expected
        assert shop.load(name, first if replay else second).replay
        if killed:
            replays.add(replay)
        elif True in replays:
            break
        # TCP may join pieces, so a run can end before its place although no kill has come after a commit yet.
        place += STEP if killed else -1
    assert replays == {False, True} and not killed
    assert place > 30 and shop.numbers() == expected
    assert client.list(unfinished=1).ok()["transactions"] == []


@pytest.mark.slow
def test_a_killed_sink_continues_at_its_offsets(shop, engine, tap):
    tapped = connect(tap.url, engine)

    def script():
        sink = chxa.Sink(tapped, "job")
        with sink.transaction() as txn:
            shop.write(txn, [sink.offsets or 0])
            txn.offsets = (sink.offsets or 0) + 1
            txn.prepare()

    for place in itertools.count(0, STEP):
        if not run_and_kill(tap, place, tapped, script):
            break
    script()
    assert place > 30 and shop.numbers() == list(range(chxa.Sink(shop.client, "job").offsets))


@pytest.mark.slow
def test_a_cut_connection_is_retried(shop, engine, tap):
    tapped, expected = connect(tap.url, engine), []
    for place in itertools.count(0, STEP):
        tap.arm(place)
        assert not shop.load(f"day-{place}", [place], tapped).replay
        expected.append(place)
        if not tap.fired:
            break
    assert place > 30 and shop.numbers() == expected
    assert b"quorum" not in tap.sent and b"X-Chxa-Retention" not in tap.sent


def test_a_write_of_unknown_outcome_is_never_committed(shop, engine, tap):
    hasty = chxa.Node(connect(tap.url, engine), retry_seconds=0)
    with pytest.raises(errors.FailedBefore), chxa.transaction(hasty, "day-1") as txn:
        tap.passed = lambda way, data, source, to: way == "up" and not to.sendall(data)
        with pytest.raises(errors.Lost):
            txn.raw_insert("orders", insert_block="1,row 1\n", fmt="CSV")
        del tap.passed
    assert shop.numbers() == []


def test_waits_for_a_node_that_was_killed(shop, node):
    def restart():
        node.kill()
        go_on.set()
        time.sleep(0.3)
        node.start()

    def script():
        with chxa.transaction(shop.client, "day-1") as txn:
            for step in (lambda: shop.write(txn, [1]), lambda: shop.write(txn, [2]), txn.prepare):
                step()
                go_on.clear()
                steps.release()
                go_on.wait()

    steps, go_on = threading.Semaphore(0), threading.Event()
    thread = threading.Thread(target=script, daemon=True)
    thread.start()
    for _ in range(3):
        assert steps.acquire(timeout=60)
        restart()
    thread.join(60)
    assert shop.numbers() == [1, 2]


def test_a_run_at_another_node_ends_what_the_first_left(start_pair):
    engines, nodes = start_pair()
    table = engines[0].make("t", "n UInt64", "ENGINE = MergeTree ORDER BY n")
    first, second = (chxa.Node(node.url) for node in nodes)
    for name in ("prepared", "open"):
        txn = chxa.transaction(first, name)
        txn.raw_insert(table, insert_block="1\n", fmt="CSV")
        if name == "prepared":
            txn.prepare()
        with chxa.transaction(second, name) as again:
            assert again.replay == (name == "prepared")
    assert engines[0].count(table) == 1 and Client(nodes[1].url).get("open").ok()["state"] == "Aborted"


def test_tls_and_passwords(engine, start_node, home, monkeypatch):
    authority = Authority(home)
    certificate, key = authority.issue()
    node = start_node(engine, "sqlite", tls_certificate=certificate, tls_key=key)
    table = engine.make("t", "n UInt64", "ENGINE = MergeTree ORDER BY n")
    with pytest.raises(errors.Credentials):
        chxa.transaction(chxa.Node(node.url), "day-0")
    secure = connect(node.url, engine, secure=True, ca_cert=authority.certificate, username="chxa", password="secret")
    monkeypatch.setenv("SSL_CERT_FILE", authority.certificate)
    for name, target in (("day-1", chxa.Node(secure)), ("day-2", chxa.Node(node.url, user="chxa", password="secret"))):
        with chxa.transaction(target, name) as txn:
            txn.raw_insert(table, insert_block="1\n", fmt="CSV")
        assert target.get(f"transactions/{name}")["user"] == "chxa"
    assert engine.count(table) == 2


@pytest.fixture
def scripted(monkeypatch):
    """scripted(answer…): the URL of a server that gives these answers, and the list of the client's pauses."""
    answers, pauses = [], []

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            self.rfile.read(int(self.headers["Content-Length"]))
            status, headers, body = answers.pop(0)
            self.send_response(status)
            for name, value in {**headers, "Content-Length": len(json.dumps(body))}.items():
                self.send_header(name, value)
            self.end_headers()
            self.wfile.write(json.dumps(body).encode())

    server = http.server.HTTPServer(("127.0.0.1", 0), Handler)
    threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
    monkeypatch.setattr(time, "sleep", pauses.append)

    def start(*given):
        answers[:] = given
        return chxa.Node(f"http://127.0.0.1:{server.server_port}"), pauses

    yield start
    server.shutdown()
    server.server_close()


def failure(status, code, retryable, outcome="known", headers=None, **more):
    error = {"code": code, "message": "m", "retryable": retryable, "outcome": outcome}
    return status, headers or {}, {"error": error, **more}


def test_pauses_follow_retry_after_or_double(scripted):
    busy = failure(503, "BUSY", True, headers={"Retry-After": "7"})
    node, pauses = scripted(busy, failure(503, "NEWER_CODE", True), *[(502, {}, "a proxy")] * 7, (200, {}, {"rows": 1}))
    assert node.operate("transactions/x/commit", {}, decided=True) == {"rows": 1}
    assert pauses[0] == 7
    assert all(limit / 2 <= pause <= limit for pause, limit in zip(pauses[1:], (0.2, 0.4, 0.8, 1.6, 3.2, 6.4, 10, 10)))


@pytest.mark.parametrize("first", [(502, {}, "a proxy"), (202, {}, {"state": "Committing"})])
def test_only_an_answer_that_saw_the_transaction_settles_an_outcome(scripted, first):
    blind, seeing = failure(401, "UNAUTHENTICATED", False), failure(409, "WRONG_STATE", False, state="Aborted")
    for last, known in (blind, False), (seeing, True):
        node, _ = scripted(first, last)
        with pytest.raises(chxa.Error) as raised:
            node.operate("transactions/x/commit", {}, decided=True)
        assert (raised.value.code, raised.value.outcome_known) == (last[2]["error"]["code"], known)
