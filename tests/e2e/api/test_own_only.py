# SPDX-License-Identifier: Apache-2.0
"""A user sees only their own transactions and sinks. Operators and watchers see all."""

import http.client
import json
import re

import pytest

import servers
from clickhouse_http import ask
from granted import User, ida  # noqa: F401
from inbox_users import engine  # noqa: F401
from rest import Client
from tool import Tool

pytestmark = pytest.mark.parametrize("engine_name, store_name", [("25.8", "zookeeper"), ("25.8", "sqlite")])

ROUTES = re.findall(
    r'^HTTP_ROUTE\((\w+), "([^"]+)", \w+, \w+, \w+, (ANY|"[^"]*")',
    (servers.ROOT / "server" / "api" / "routes.def").read_text(),
    re.M,
)
SINK = "planted-sink"
STATES = ("Initialized", "Prepared", "Committed", "Aborted")
BODIES = ({}, {"epoch": 9}, {"sink": SINK, "epoch": 9}, {"action": "retry"}, {"reason": "x"}, {"repeats": "planted-2"})


@pytest.fixture
def eve(engine, ida):  # noqa: F811
    """Has no grant."""
    user = User(engine)
    user.revoke("ALL ON *.*")
    yield user
    user.manage(f"DROP USER {user.name}")


@pytest.fixture
def planted(engine, node, ida):  # noqa: F811
    """ida has a transaction in each of STATES. Returns their table."""
    table = engine.make("planted_table", "k UInt32", "ENGINE = MergeTree ORDER BY k")
    client = ida.client(node)
    for number in range(4):
        client.written(f"planted-{number}", table, b"1\n", sink=SINK, epoch=1, meta={"file": "planted-meta"})
    client.prepare("planted-1").ok()
    client.commit("planted-2", reason="planted-reason").ok()
    client.rollback("planted-3").ok()
    return table


def send(client, method, target, body):
    connection = client.connect()
    connection.request(method, target, body, client.headers)
    try:
        return connection.getresponse().read().decode()
    except http.client.IncompleteRead as cut:  # ClickHouse breaks off its own errors
        return cut.partial.decode()
    finally:
        connection.close()


def requests_to(method, pattern, params):
    """Yields (target, body): the route with each planted name, and each parameter that selects."""
    ids = [f"planted-{number}" for number in range(4)] + ["unknown"]
    queries = ["limit=1", "limit=1&prefix=p", f"sink={SINK}", "check=all", "query=INSERT+INTO+db.t+FORMAT+TSV"]
    queries += ["xid=plant", "xid=planted_table"]
    queries += [f"show={name}" for name in ("blocked", "open", "commits", "sinks", "loads")]
    queries = [query for query in queries if params == "ANY" or query.split("=")[0] in params.strip('"').split()]
    bodies = [json.dumps(body) for body in BODIES] if method in ("POST", "PUT") else [None]
    for path in dict.fromkeys(pattern.replace("{xid}", xid).replace("{sink}", SINK) for xid in ids):
        for query in ("", *queries):
            if not (method == "PUT" and "unknown" in path):
                yield from ((f"{path}?{query}".rstrip("?"), body) for body in bodies)


@pytest.mark.slow
@pytest.mark.parametrize("may_write", [False, True])
@pytest.mark.sample(1)
def test_no_route_tells_a_stranger(engine, node, ida, eve, planted, may_write):  # noqa: F811
    if may_write:
        eve.grant("INSERT ON elsewhere.*")
    stranger = eve.client(node)
    assert len(ROUTES) == (servers.ROOT / "server" / "api" / "routes.def").read_text().count("\nHTTP_ROUTE(")
    requests = [(route[0], *request) for route in ROUTES for request in requests_to(*route)]
    requests.append(("POST", "/v1/sinks/own/recover", '{"epoch":1, "commit":["planted-1"], "rollback":["planted-0"]}'))
    requests.append(("POST", "/ui/end", "xid=planted-1&action=commit&reason=x"))
    for number in range(4):
        for words in ("BEGIN TRANSACTION", "COMMIT PREPARED", "ROLLBACK PREPARED"):
            requests.append(("POST", f"/?session_id=s{len(requests)}", f"{words} 'planted-{number}'"))
    places = [re.escape(str(place)) for place in (*engine.roots(), node.store)]
    secret = re.compile("|".join((r"planted[-_]\w+", rf"\b{ida.name}\b", *places)))
    for method, target, body in requests:
        text = send(stranger, method, target, body)
        found = set(secret.findall(text)) - set(secret.findall(f"{target} {body}"))
        if not target.startswith("/metrics"):
            found |= set(re.findall("|".join(STATES), text))
        assert not found, (method, target, body, text)
    assert [ida.client(node).get(f"planted-{number}")["state"] for number in range(4)] == list(STATES)
    assert engine.count(planted) == 1


def test_pages_of_a_list_have_only_ones_own(node, ida, planted):  # noqa: F811
    others, own = Client(node.url), ida.client(node)
    for name in ("a", "planted-1a", "planted-2a", "z"):
        others.begin(name, sink=name).ok(201)
    own.begin("second", sink="second").ok(201)
    for ask_page, member, key, wanted in (
        (own.list, "transactions", "xid", [*(f"planted-{number}" for number in range(4)), "second"]),
        (own.sinks, "sinks", "sink", [SINK, "second"]),
    ):
        found, more = [], {}
        while more is not None:
            answer = ask_page(limit=1, **more).ok()
            found += [entry[key] for entry in answer[member]]
            assert answer["next"] is None or answer["next"].endswith(found[-1])
            more = answer["next"] and {"page": answer["next"]}
        assert sorted(found) == wanted


def test_a_watcher_sees_all_and_changes_nothing(engine, node, eve, planted):  # noqa: F811
    watcher, tool = eve.client(node), Tool(node.url)
    assert "planted" not in tool("list", "--all", "--user", eve.name).out
    assert "only your own" in watcher.request("GET", "/ui/").ok().body.decode()
    refused = watcher.request("GET", "/v1/fsck").fails("ACCESS_DENIED")
    eve.manage(refused.error["message"].partition("operators see: ")[2])
    assert tool("list", "--all", "-q", "--user", eve.name).out.count("planted") == 4
    assert watcher.sink(SINK).ok()["checkpoint"]["meta"] == {"file": "planted-meta"}
    assert [sink["sink"] for sink in watcher.sinks().ok()["sinks"]] == [SINK]
    assert "planted_table" in watcher.request("GET", "/ui/").ok().body.decode()
    watcher.request("GET", "/v1/fsck").ok()
    watcher.commit("planted-1").fails("ACCESS_DENIED")
    assert engine.count(planted) == 1


def test_ones_own_cost_no_query(node, ida, planted):  # noqa: F811
    own = ida.client(node)
    Client(node.url).begin("other", sink="other").ok(201)
    own.sink(SINK).ok()
    own.request("GET", own.path("unknown", sink=SINK)).fails("TXN_NOT_FOUND")
    own.list(sink=SINK).ok()
    own.get("planted-1").ok()
    own.recover(SINK, 2, ["planted-1"]).ok()
    assert own.metrics('clickhouse_statements_total.*result="CLICKHOUSE_REJECTED"') == []
    own.get("other").fails("ACCESS_DENIED")
    assert sum(own.metrics('clickhouse_statements_total.*result="CLICKHOUSE_REJECTED"')) == 2


def test_an_operator_recovers_a_sink_again(engine, node, ida, planted):  # noqa: F811
    """The first recover releases the sink. After it, only the transactions refuse."""
    tool = Tool(node.url)
    tool("recover", SINK, "--force", "--rollback", "planted-0")
    tool("recover", SINK, "--force", "--commit", "planted-1")
    assert engine.count(planted) == 2
    ida.client(node).begin("next", sink=SINK, epoch=9).ok(201)


def test_claims_of_parts_are_not_listed(engine, start_node, store_name, ida, eve):  # noqa: F811
    """They have no user, but name a table."""
    node = start_node(engine, store_name, implicit_transactions="true")
    definition = "ENGINE = MergeTree ORDER BY k SETTINGS non_replicated_deduplication_window = 10"
    table = engine.make("t", "k UInt32", definition)
    ask(node.url, body="1\n", query=f"INSERT INTO {table} FORMAT TSV", user=ida.name).ok()
    assert Client(node.url).list(prefix="part:").ok()["transactions"]
    for filters in {}, {"prefix": "part:"}:
        assert eve.client(node).list(**filters).ok()["transactions"] == []


def test_buttons_are_for_whom_they_work(engine, node, ida, eve, planted):  # noqa: F811
    eve.grant("SELECT ON chxa.operators")
    pages = [user.client(node).request("GET", "/ui/transactions/planted-1").ok().body.decode() for user in (ida, eve)]
    assert ["Commit…" in text for text in pages] == [True, False] and f"signed in as {eve.name}" in pages[1]
    for user, rows in (eve, 1), (ida, 2):
        send(user.client(node), "POST", "/ui/end", "xid=planted-1&action=commit&reason=x")
        assert engine.count(planted) == rows
