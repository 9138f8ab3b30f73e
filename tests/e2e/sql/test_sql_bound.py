# SPDX-License-Identifier: Apache-2.0
"""Bound sessions: their limit, and what an operator sees of them and of the rows that they lose."""

import pytest

from rest import Client, until
from skipping import Skipping
from sql_session import Session, insert, keys, markers
from tool import Tool

COLUMNS = "k UInt32"
DEFINITION = "ENGINE = MergeTree ORDER BY k"
SYNTAX_ERROR, TOO_MANY = 62, 202

pytestmark = pytest.mark.parametrize("engine_name", ["25.8"])


@pytest.mark.slow
def test_one_user_cannot_take_all_sessions(engine, start_node, table):
    node = start_node(engine, "sqlite", sessions_per_user_max=2)
    prepared, first, second, third = (Session(node) for _ in range(4))
    prepared.begin("p").run(insert(table, 1), "PREPARE TRANSACTION 'p'")
    first.fails("BEGIN TRANSACTION 'no id'", number=SYNTAX_ERROR)
    second.begin()
    for key in (2, 3):
        assert third.fails("BEGIN", "sessions_per_user_max", number=TOO_MANY).status == 503
        third.fails(insert(table, 90), "BEGIN has failed")
        assert (len(markers(engine)), Client(node.url).metrics("bound_sessions")) == (2, [2])
        Session(node, user="admin").begin().run(insert(table, key), "COMMIT")
        prepared.run("COMMIT PREPARED 'p'")
        node.kill()
        node.start()
    third.fails("BEGIN", number=TOO_MANY)
    first.begin().run("COMMIT")
    third.begin().run(insert(table, 4), "COMMIT")
    second.run("ROLLBACK")
    assert (keys(engine, table), Client(node.url).metrics("bound_sessions")) == ([1, 2, 3, 4], [0])


def test_an_operator_lists_and_frees_them(engine, start_node, table):
    node = start_node(engine, "sqlite")
    tool, restored = Tool(node.url), Session(node).begin()
    node.kill()
    node.start()
    active, refused, other = Session(node).begin(), Session(node), Session(node, user="admin")
    for session in (refused, other):
        session.fails("BEGIN SOON", number=SYNTAX_ERROR)
    listed = tool.json("sessions", "default")["by_node"]["n1"]["sessions"]
    expected = [("ended", restored.xid), ("active", active.xid), ("refused", None)]
    assert [(one["state"], one["xid"]) for one in listed] == expected
    key, *cells = tool("sessions").out.splitlines()[-1].split()
    assert cells[:4] == ["n1", "admin", "refused", other.parameters["session_id"]]

    page = Client(node.url).request("GET", "/v1/sessions?limit=2").ok()
    assert (len(page["sessions"]), page["total"]) == (2, 4)
    for query in ("", "?key="):
        Client(node.url).request("DELETE", f"/v1/sessions{query}").fails("INVALID_REQUEST")
    tool("sessions", "--free", exit=2)
    assert tool("sessions", "default", "--free").out == "n1: 2 freed, 1 still active\n"
    other.fails(insert(table, 90), "BEGIN has failed")
    assert tool("sessions", "--session", key, "--free").out == "n1: 1 freed, 0 still active\n"
    for session in (restored, refused, other):
        session.run(insert(table, 1))
    active.run(insert(table, 91), "ROLLBACK")
    assert (keys(engine, table), markers(engine)) == ([1, 1, 1], [])


def test_a_rollback_that_nobody_asked_for(engine, start_node, table):
    node = start_node(engine, "sqlite", kind=Skipping, idle_timeout_ms=600_000)

    def written():
        session = Session(node).begin()
        session.run(insert(table, 1))
        return session

    def warned():
        lines = [line for line in node.log_path.read_text().splitlines() if "nobody has asked" in line]
        assert all("warn" in line for line in lines)
        xids = [line.split("xid=")[1].split()[0] for line in lines]
        return xids, Client(node.url).metrics("unasked_rollbacks_total")

    written().run("ROLLBACK")
    assert warned() == ([], [0])
    borrowed, idle, empty = written(), written(), Session(node).begin()
    for _ in range(2):
        borrowed.fails("BEGIN")
    node.skip(601)
    until(lambda: idle.state == empty.state == "Aborted")
    assert warned() == ([borrowed.xid, idle.xid], [2])
    restarted = written()
    node.kill()
    node.start()
    xids, count = warned()
    assert (xids[-1], count) == (restarted.xid, [1])
