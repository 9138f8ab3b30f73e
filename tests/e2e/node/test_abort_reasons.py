# SPDX-License-Identifier: Apache-2.0
"""A client can keep its transaction from the idle time-out, and learns why one was rolled back."""
from rest import Client, until
from skipping import Skipping


def test_a_repeated_begin_keeps_alive_and_a_refusal_has_the_reason(engine, store_name, start_node):
    node = start_node(engine, store_name, kind=Skipping, idle_timeout_ms=1_500_000)
    client = Client(node.url)
    statement = f"INSERT INTO {engine.make('t', 'n UInt64', 'ENGINE = MergeTree ORDER BY n')} FORMAT CSV"
    assert client.begin("kept").headers["X-Chxa-Idle-Timeout-Ms"] == "1500000"
    client.begin("given").ok(201)
    client.request("POST", client.path("given", "rollback"), b'{"reason": "the wrong day"}').ok()
    client.begin("idle").ok(201)
    node.skip(1000)
    client.begin("kept").ok(200)
    node.skip(1000)
    until(lambda: client.get("idle")["state"] == "Aborted")
    client.commit("kept").ok()
    for xid, reason in ("idle", "idle time-out: no request within idle_timeout_ms"), ("given", "the wrong day"):
        for answer in client.write(xid, statement, b"1\n"), client.prepare(xid), client.commit(xid):
            answer.fails("WRONG_STATE")
            assert f"is Aborted ({reason})" in answer.error["message"]
