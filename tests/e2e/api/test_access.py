# SPDX-License-Identifier: Apache-2.0
"""Who may do what: ClickHouse's users and grants decide, also about what goes through chxad.

The servers here have users of their own: alice may insert into db.clicks, bob into another database, olga is an operator, and chxad
has an account with a password.
"""
import base64
import contextlib
import subprocess
import time
import urllib.parse

import pytest
import servers
from browser import Browser
from clickhouse_http import ask
from rest import Client, until
from tool import CHXA, Tool
from guarded_server import DATABASE, FAR, GRANTS, PASSWORDS, SERVICE, account, basic, guarded, guarded_servers, users_xml  # noqa: F401

CACHE_MS = 1000


@pytest.fixture
def node(guarded, account, start_node):
    return start_node(guarded, "sqlite", **account, access_cache_ms=CACHE_MS)


@pytest.fixture
def clients(node):
    return {name: Client(node.url, headers=basic(name)) for name in PASSWORDS}


INSERT = f"INSERT INTO {DATABASE}.clicks FORMAT TSV"
ROW = b"2024-01-01\thome\n"


def test_who_may_insert_may_do_it_in_a_transaction(guarded, clients, xid):
    alice = clients["alice"]
    alice.prepared(xid, INSERT, ROW)
    alice.commit(xid).ok()
    record = alice.get(xid).json
    assert (record["user"], record["address"]) == ("alice", "127.0.0.1")
    assert (record["ended_by"], record["ended_from"]) == ("alice", "127.0.0.1")
    assert guarded.count(guarded.table("clicks")) == 1


def test_only_who_may_insert_sees_the_columns(guarded, clients):
    path = "/v1/target?" + urllib.parse.urlencode({"query": INSERT})
    assert [column["name"] for column in clients["alice"].request("GET", path).ok()["columns"]] == ["day", "url"]
    clients["bob"].request("GET", path).fails("ACCESS_DENIED")


def test_who_may_not_insert_is_told_the_grant(guarded, clients, node, xid):
    bob = clients["bob"]
    bob.begin(xid).ok(201)
    refused = bob.write(xid, INSERT, ROW).fails("ACCESS_DENIED")
    assert "user bob may not insert into dbaccess.clicks" in refused.error["message"]
    cure = "allow_databases" if guarded.is_old else "GRANT INSERT ON `dbaccess`.`clicks` TO `bob`"
    assert cure in refused.error["message"]
    streamed = ask(node.url, body=ROW, headers=basic("bob"), query=INSERT, chxa_txn=xid)
    assert (streamed.status, streamed.exception) == (403, 497)
    assert bob.commit(xid).ok()["rows"] == 0
    assert guarded.count(guarded.table("clicks")) == 0


def test_batched_writes_are_asked_for_too(guarded, clients, xid):
    clients["bob"].begin(xid, batch=True).ok(201)
    clients["bob"].write(xid, INSERT, ROW).fails("ACCESS_DENIED")
    clients["alice"].begin(xid + "a", batch=True).ok(201)
    assert clients["alice"].write(xid + "a", INSERT, ROW).ok()["batched"]
    clients["alice"].commit(xid + "a").ok()
    assert guarded.count(guarded.table("clicks")) == 1


def test_columns_have_grants_of_their_own(guarded, only_26, clients, xid):
    alice = clients["alice"]
    alice.begin(xid).ok(201)
    alice.write(xid, f"INSERT INTO {DATABASE}.narrow FORMAT TSV", ROW).fails("ACCESS_DENIED")
    alice.write(xid, f"INSERT INTO {DATABASE}.narrow (day) FORMAT TSV", b"2024-01-01\n").ok()
    alice.write(xid, f"INSERT INTO {DATABASE}.narrow (day, url) FORMAT TSV", ROW).fails("ACCESS_DENIED")
    alice.rollback(xid).ok()


def test_settings_have_their_bounds(guarded, only_26, clients, node, xid):
    """Those of the user's profile, although chxad's account runs the INSERT."""
    alice, far = clients["alice"], {"max_memory_usage": 2000000000}
    clause = INSERT.replace("FORMAT", "SETTINGS max_memory_usage = 2000000000 FORMAT")
    assert ask(guarded.server.url, body=ROW, headers=basic("alice"), query=INSERT, **far).exception == 452
    for batch in (False, True):
        name = f"{xid}-{batch}"
        alice.begin(name, batch=batch).ok(201)
        assert "max_memory_usage" in alice.write(name, INSERT, ROW, **far).fails("CLICKHOUSE_REJECTED").error["message"]
        alice.write(name, clause, ROW).fails("CLICKHOUSE_REJECTED")
        assert ask(node.url, body=ROW, headers=basic("alice"), query=INSERT, chxa_txn=name, **far).exception == 452
        alice.write(name, INSERT, ROW, max_memory_usage=900000000).ok()
        assert alice.commit(name).ok()["rows"] == 1


def test_a_view_needs_no_right_of_its_own(guarded, clients, xid):
    """As with an INSERT into ClickHouse: alice may not insert into `copies`."""
    copies = guarded.make("copies", "day Date, url String", "ENGINE = MergeTree ORDER BY day")
    guarded.query(f"CREATE MATERIALIZED VIEW {DATABASE}.copying TO {copies} AS SELECT day, url FROM {DATABASE}.clicks")
    alice = clients["alice"]
    alice.written(xid, INSERT, ROW)
    if not guarded.is_old:
        alice.write(xid, f"INSERT INTO {copies} FORMAT TSV", ROW).fails("ACCESS_DENIED")
    alice.commit(xid).ok()
    assert (guarded.count(guarded.table("clicks")), guarded.count(copies)) == (1, 1)


@pytest.mark.parametrize(
    "headers, parameters",
    [
        (basic("alice", "wrong"), {}),
        (basic("nobody", "x"), {}),
        ({"X-ClickHouse-User": "alice", "X-ClickHouse-Key": "wrong"}, {}),
        ({}, {"user": "alice"}),
        ({"Authorization": "Bearer abc"}, {}),
        ({"Authorization": "Basic !!!"}, {}),
        ({"Authorization": "Basic " + base64.b64encode(b"alice").decode()}, {}),
        ({}, {"user": "a\nb", "password": "x"}),
        ({}, {"user": "alice' OR 1", "password": "x"}),
    ],
)
@pytest.mark.sample(4)
def test_whom_clickhouse_does_not_let_in(clients, node, xid, headers, parameters):
    stranger = Client(node.url, headers=headers)
    query = "?" + urllib.parse.urlencode(parameters) if parameters else ""
    clients["alice"].begin(xid).ok(201)
    for method, path in (
        ("GET", "/v1/transactions"),
        ("GET", f"/v1/transactions/{xid}"),
        ("GET", "/v1/nodes"),
        ("GET", "/v1/fsck"),
        ("GET", "/v1/doctor"),
        ("POST", "/v1/doctor/self-test"),
        ("GET", "/v1/sinks/s"),
        ("GET", "/metrics"),
        ("PUT", f"/v1/transactions/{xid}x"),
        ("POST", f"/v1/transactions/{xid}/commit"),
        ("POST", f"/v1/transactions/{xid}/rollback"),
        ("DELETE", "/v1/lost"),
    ):
        refused = stranger.request(method, path + query).fails("UNAUTHENTICATED")
        assert refused.headers["WWW-Authenticate"].startswith("Basic ")
        assert "wrong" not in refused.body.decode()
    written = ask(node.url, body=ROW, headers=headers, query=INSERT, chxa_txn=xid, **parameters)
    assert (written.status, written.exception) == (401, 516)
    assert clients["alice"].get(xid)["state"] == "Initialized"
    for path in ("/healthz", "/readyz"):
        stranger.request("GET", path).ok()


def test_credentials_come_as_clickhouse_takes_them(node, xid):
    name, password = "alice", PASSWORDS["alice"]
    ways = [
        (basic(name), {}),
        ({"X-ClickHouse-User": name, "X-ClickHouse-Key": password.encode()}, {}),
        ({}, {"user": name, "password": password}),
    ]
    for i, (headers, parameters) in enumerate(ways):
        client = Client(node.url, headers=headers)
        client.request("PUT", client.path(f"{xid}-{i}", **parameters)).ok(201)
        client.write(f"{xid}-{i}", INSERT, ROW, **parameters).ok()
        assert client.request("POST", client.path(f"{xid}-{i}", "rollback", **parameters)).ok()["user"] == name
    for headers, parameters in (
        ({**basic(name), "X-ClickHouse-User": "olga"}, {}),
        (basic(name), {"user": "olga"}),
        ({"X-ClickHouse-User": name, "X-ClickHouse-Key": password.encode()}, {"password": "x"}),
    ):
        client = Client(node.url, headers=headers)
        client.request("PUT", client.path(xid, **parameters)).fails("INVALID_REQUEST")


def test_a_transaction_is_its_users(clients, guarded, xid):
    alice, bob, olga = (clients[name] for name in ("alice", "bob", "olga"))
    alice.begin(xid).ok(201)
    alice.write(xid, INSERT, ROW, write_id="w").ok()
    bob.get(xid).fails("ACCESS_DENIED")
    assert olga.get(xid).ok()["user"] == "alice"
    bob.begin(xid).fails("ACCESS_DENIED")
    bob.write(xid, f"INSERT INTO {DATABASE}.clicks FORMAT TSV", ROW, write_id="w").fails("ACCESS_DENIED")
    for verb in ("prepare", "commit", "rollback"):
        refused = bob.request("POST", bob.path(xid, verb)).fails("ACCESS_DENIED")
        assert "belongs to another user" in refused.error["message"]
        assert "chxa" in refused.error["message"] and "operators" in refused.error["message"]
    alice.prepare(xid).ok()
    bob.rollback(xid).fails("ACCESS_DENIED")
    ended = olga.commit(xid, reason="alice is away").ok()
    assert (ended["user"], ended["ended_by"], ended["given_reason"]) == ("alice", "olga", "alice is away")
    bob.request("DELETE", bob.path(xid)).fails("ACCESS_DENIED")
    olga.request("DELETE", olga.path(xid)).ok()
    assert guarded.count(guarded.table("clicks")) == 1


def test_staged_rows_are_not_for_everybody(guarded, only_26, node):
    """The documented REVOKEs cover each database that chxad stages rows in."""
    assert ask(node.url, headers=basic("reader", "rw"), query=f"SELECT word FROM {DATABASE}.secret").ok().body == b"xyzzy\n"
    for database in ("chxa", "chxa_s_ab12_1", "chxa_s_ab12_1_2"):
        guarded.query(f"CREATE DATABASE IF NOT EXISTS {database}")
        guarded.query(f"CREATE TABLE {database}.staged ENGINE = Memory AS SELECT 1")
        try:
            assert ask(node.url, headers=basic("reader", "rw"), query=f"SELECT * FROM {database}.staged").exception == 497
        finally:
            guarded.query(f"DROP TABLE {database}.staged" if database == "chxa" else f"DROP DATABASE {database}")


def test_rows_that_were_refused_are_their_users(clients, xid):
    """ClickHouse's message quotes them, and olga may not read the table."""
    alice, olga = clients["alice"], clients["olga"]
    alice.written(xid, INSERT, b"2024-01-01\txyzzy\tmore\n", batch=True, sink=xid)
    assert "xyzzy" in alice.prepare(xid).fails("ROLLBACK_ONLY").error["message"]
    sink = "/v1/sinks/" + xid
    assert "xyzzy" in alice.get(xid)["reason"]
    for path in (olga.path(xid), sink, "/v1/transactions"):
        assert b"xyzzy" not in olga.request("GET", path).ok().body
    assert "roll back" in olga.get(xid)["reason"]


def test_what_only_operators_do(clients, xid):
    alice, olga = clients["alice"], clients["olga"]
    alice.begin(xid).ok(201)
    actions = [
        ("POST", alice.path(xid, "resolve"), b'{"action": "retry"}', "WRONG_STATE"),
        ("POST", alice.path(xid, "abandon"), b'{"reason": "gone"}', "OWNER_ALIVE"),
        ("POST", "/v1/lost?name=t-1-x-1", None, "ROUTE_NOT_FOUND"),
        ("DELETE", "/v1/lost?name=t-1-x-1", None, "ROUTE_NOT_FOUND"),
    ]
    for method, path, body, then in actions:
        refused = alice.request(method, path, body).fails("ACCESS_DENIED")
        assert "user alice may not insert into chxa.operators" in refused.error["message"]
        assert olga.request(method, path, body).code in (then, "INVALID_REQUEST")


def test_an_operator_writes_only_where_he_may(clients, xid):
    clients["alice"].begin(xid).ok(201)
    clients["olga"].write(xid, INSERT, ROW).fails("ACCESS_DENIED")


def test_a_sink_is_its_users(clients, xid):
    alice, bob, olga = (clients[name] for name in ("alice", "bob", "olga"))
    sink = xid.replace(":", ".")

    def recover(client, epoch):
        return client.request("POST", f"/v1/sinks/{sink}/recover", b'{"epoch": %d}' % epoch)

    alice.begin(xid, sink=sink, epoch=1).ok(201)
    bob.begin(xid + "b", sink=sink, epoch=9).fails("ACCESS_DENIED")
    recover(bob, 9).fails("ACCESS_DENIED")
    assert alice.request("GET", f"/v1/sinks/{sink}").ok()["epoch"] == 1
    alice.prepare(xid).ok()
    assert recover(alice, 2).ok()["complete"]
    assert recover(olga, 3).ok()["complete"]
    # An operator leaves it to whoever comes next.
    alice.begin(xid + "c", sink=sink, epoch=4).ok(201)
    bob.begin(xid + "d", sink=sink, epoch=5).fails("ACCESS_DENIED")
    bob.request("DELETE", f"/v1/sinks/{sink}").fails("ACCESS_DENIED")
    alice.rollback(xid + "c").ok()
    alice.request("DELETE", f"/v1/sinks/{sink}").ok()
    bob.begin(xid + "e", sink=sink, epoch=5).ok(201)
    olga.request("DELETE", f"/v1/sinks/{sink}").fails("WRONG_STATE")


@pytest.mark.sample(3)
@pytest.mark.parametrize(
    "statement, body",
    [
        ("INSERT INTO {db}.clicks SELECT today(), word FROM {db}.secret", b""),
        ("INSERT INTO {db}.clicks WITH (SELECT max(word) FROM {db}.secret) AS w SELECT today(), w", b""),
        ("WITH (SELECT max(word) FROM {db}.secret) AS w INSERT INTO {db}.clicks SELECT today(), w", b""),
        ("INSERT INTO {db}.clicks SELECT d, (SELECT max(word) FROM {db}.secret) FROM input('d Date') FORMAT TSV", b"2024-01-01\n"),
        ("INSERT INTO {db}.clicks VALUES", b"('2024-01-01', (SELECT max(word) FROM {db}.secret))"),
        ("INSERT INTO {db}.clicks FORMAT Values", b"('2024-01-01', concat('', (SELECT max(word) FROM {db}.secret)))"),
        (
            "INSERT INTO {db}.clicks SETTINGS input_format_values_interpret_expressions = 1 VALUES",
            b"('2024-01-01', (SELECT max(word) FROM {db}.secret))",
        ),
        (
            "INSERT INTO {db}.clicks FORMAT Values",
            b"SETTINGS input_format_values_interpret_expressions = 1 ('2024-01-01', (SELECT max(word) FROM {db}.secret))",
        ),
    ],
)
def test_nobody_reads_with_the_nodes_account(guarded, clients, node, xid, statement, body):
    """It may read the table `secret`, and alice may not."""
    alice = clients["alice"]
    statement, body = statement.format(db=DATABASE), body.replace(b"{db}", DATABASE.encode())
    alice.begin(xid).ok(201)
    for settings in ({}, {"input_format_values_interpret_expressions": 1, "input_format_values_deduce_templates_of_expressions": 1}):
        if guarded.is_old:
            settings = {}
        assert alice.write(xid, statement, body, **settings).status in (403, 422, 400)
        written = ask(node.url, body=body, headers=basic("alice"), query=statement, chxa_txn=xid, **settings)
        assert written.status in (403, 422, 400), written
    alice.write(xid, f"INSERT INTO {DATABASE}.clicks VALUES", b"('2024-01-01', 'a'), ('2024-01-02', 'b')").ok()
    alice.commit(xid).ok()
    assert guarded.rows(f"SELECT url FROM {DATABASE}.clicks ORDER BY url") == [["a"], ["b"]]


def test_the_nodes_own_account_may_read(guarded, node, xid):
    owner = Client(node.url, headers=basic(*SERVICE))
    owner.begin(xid).ok(201)
    owner.write(xid, f"INSERT INTO {DATABASE}.clicks SELECT today(), word FROM {DATABASE}.secret").ok()
    owner.commit(xid).ok()
    assert guarded.count(guarded.table("clicks")) == 1


@contextlib.contextmanager
def other_users(engine, text, account):
    """ClickHouse's users for a while, in which this account cannot write. 18.16 reads them again by itself."""
    server, before = engine.server, engine.server.users

    def read(text):
        server.users = text
        server.write_users()
        if not engine.is_old or server.process.poll() is not None:
            server.stop()
            server.spawn()
            server.wait_up()

    def writes():
        return ask(server.url, headers=basic(*account), body=b"", query=INSERT).status == 200

    try:
        read(text)
        until(lambda: not writes())
        yield
    finally:
        read(before)
        until(writes)


def test_a_revoked_right_ends_after_the_documented_time(guarded, clients, xid):
    """The server reads its users again."""
    alice = clients["alice"]
    alice.written(xid, INSERT, ROW)
    with other_users(guarded, users_xml(guarded.is_old, {**GRANTS, "alice": ("dbother", ["SELECT ON dbother.x"])}), ["alice"]):
        time.sleep(CACHE_MS / 1000 + 0.05)
        alice.write(xid, INSERT, ROW).fails("ACCESS_DENIED")
        assert alice.commit(xid).ok()["rows"] == 1


@pytest.mark.slow
def test_a_write_costs_no_question(guarded, clients, xid):
    """What was allowed is remembered."""
    inserts = "SELECT value FROM system.events WHERE event = 'InsertQuery'"
    alice, n = clients["alice"], 50
    alice.begin(xid).ok(201)
    before, started = int(guarded.value(inserts)), time.monotonic()
    for _ in range(n):
        alice.write(xid, INSERT, ROW).ok()
    seconds = time.monotonic() - started
    assert int(guarded.value(inserts)) - before <= n + 2 + seconds * 1000 / CACHE_MS
    alice.rollback(xid).ok()


def test_implicit_transactions_are_asked_for(guarded, account, start_node):
    node = start_node(guarded, "sqlite", **account, implicit_transactions="true", metrics_open="true")
    Client(node.url, headers=basic("nobody", "x")).request("GET", "/metrics").ok()
    assert ask(node.url, body=ROW, headers=basic("bob"), query=INSERT, query_id="q1").exception == 497
    ask(node.url, body=ROW, headers=basic("alice"), query=INSERT, query_id="q1").ok()
    repeated = ask(node.url, body=ROW, headers=basic("bob"), query=INSERT, query_id="q1")
    assert repeated.exception == 497
    assert guarded.count(guarded.table("clicks")) == 1


def test_what_is_proxied_is_the_callers_own(guarded, node):
    select = f"SELECT word FROM {DATABASE}.secret"
    refused = (291,) if guarded.is_old else (497,)
    for method in ("GET", "POST"):
        assert ask(node.url, method, headers=basic("bob"), query=select).exception in refused
    assert ask(node.url, "POST", body=select.encode(), headers=basic("bob")).exception in refused
    assert ask(node.url, "POST", body=ROW, headers=basic("bob"), query=INSERT).exception in refused
    assert ask(node.url, "GET", headers=basic("bob"), query="SELECT 1").ok().body == b"1\n"


def test_a_user_of_another_network_stays_out(guarded, only_26, node, xid):
    """ClickHouse believes the last address that it is told, and that is chxad's to say."""
    user = basic("far", "fw")
    claims = {**user, "X-Forwarded-For": FAR}
    assert ask(guarded.server.url, headers=claims, query="SELECT 1").status == 200
    for headers in (user, claims, {**claims, "Connection": "close, X-Forwarded-For"}):
        assert ask(node.url, headers=headers, query="SELECT 1").status in (400, 403)
        assert Client(node.url, headers=headers).begin(xid).code in ("UNAUTHENTICATED", "INVALID_REQUEST")


PAGES = [
    {"Origin": "http://evil.example"},
    {"Origin": "null"},
    {"Sec-Fetch-Site": "cross-site"},
    {"Sec-Fetch-Site": "same-site", "Origin": "http://127.0.0.1:1"},
]


@pytest.mark.parametrize("headers", PAGES)
def test_a_page_of_another_origin_changes_nothing(clients, node, xid, headers):
    alice = clients["alice"]
    alice.begin(xid).ok(201)
    alice.request("POST", alice.path(xid, "commit"), headers=headers).fails("ACCESS_DENIED")
    alice.request("PUT", alice.path(xid + "x"), headers=headers).fails("ACCESS_DENIED")
    answer = ask(node.url, body=b"DROP TABLE x", headers={**basic("alice"), **headers})
    assert (answer.status, answer.exception) == (403, 497)
    assert alice.request("GET", alice.path(xid), headers=headers).ok()["state"] == "Initialized"


def test_a_name_that_points_to_this_machine_is_no_origin(node, xid):
    """Its owner has it point here, and for the browser his page is then of the same origin."""
    page = {"Host": "evil.example", "Origin": "http://evil.example", "Sec-Fetch-Site": "same-origin"}
    Client(node.url, headers=page).begin(xid).fails("ACCESS_DENIED")
    assert ask(node.url, headers=page, query="SELECT 1").exception == 497
    Client(node.url).begin(xid).ok(201)
    Client(node.url, headers={**page, **basic("alice")}).begin(xid + "a").ok(201)


def test_an_unchecked_password_proves_nothing(guarded, start_node, xid):
    node = start_node(guarded, "sqlite", access="none")
    page = {"Host": "evil.example", "Origin": "http://evil.example", "X-ClickHouse-Key": "any"}
    Client(node.url, headers=page).begin(xid).fails("ACCESS_DENIED")


def test_the_nodes_own_name_is_one(guarded, start_node, xid):
    """The whole of it: its beginning may be somebody else's domain."""
    node = start_node(guarded, "sqlite", advertise="http://node.example.com:8124")
    for host, code in (("node.example.com", None), ("Node.example.com:80", None), ("node.example.co", "ACCESS_DENIED"), ("node", "ACCESS_DENIED")):
        page = Client(node.url, headers={"Host": host, "Origin": f"http://{host}"})
        assert page.begin(f"{xid}-{host}").code == code, host


def test_a_page_of_the_node_may_ask(clients, node, xid):
    alice = clients["alice"]
    alice.begin(xid).ok(201)
    alice.request("POST", alice.path(xid, "rollback"), headers={"Origin": node.url}).ok()
    alice.request("POST", alice.path(xid, "rollback"), headers={"Origin": "null", "Sec-Fetch-Site": "same-origin"}).ok()


def test_open_to_other_machines_nobody_comes_without_a_password(guarded, start_node, account, xid):
    """A stock ClickHouse lets its user `default` in from localhost, where chxad is."""
    # A loopback address, in a form that chxad does not take for one.
    node = start_node(guarded, "sqlite", **account, listen="[::ffff:127.0.0.1]:0", advertise="http://127.0.0.1:1")
    url = f"http://127.0.0.1:{node.address.rsplit(':', 1)[1]}"
    select = {"query": "SELECT 1"}
    smuggled = {**basic("bob"), "Connection": "close, Authorization"}
    # 18.16 would run the statement behind it.
    for method, path, body in (("GET", "/ping", None), ("HEAD", "/ping", None), ("GET", "/%70ing", None), ("GET", "/ping", b"SELECT 1")):
        assert ask(url, method, path, body, **({} if body else select)).status == 401
    for headers, parameters in (
        ({}, {}),
        (basic("default", ""), {}),
        ({"X-ClickHouse-User": "default"}, {}),
        ({"Authorization": "never"}, {}),
        ({}, {"user": "default", "password": ""}),
        *([] if guarded.is_old else [(basic("open", "guess"), {}), ({}, {"user": "open", "password": "x"})]),
    ):
        for method in ("GET", "POST"):
            assert ask(url, method, headers=headers, **select, **parameters).exception == 516
        Client(url, headers=headers).request("GET", "/v1/nodes?" + urllib.parse.urlencode(parameters)).fails("UNAUTHENTICATED")
    assert ask(url, headers=smuggled, query=f"SELECT word FROM {DATABASE}.secret").exception in (291, 497)
    assert ask(url, headers=basic("alice"), USER="default", **select).exception == 36
    assert ask(url, USER="default", user="alice", password=PASSWORDS["alice"], **select).exception == 36
    assert ask(url, "GET", path="/ping").ok().body == b"Ok.\n"
    alice = Client(url, headers=basic("alice"))
    alice.begin(xid).ok(201)
    assert alice.get(xid)["address"] == "127.0.0.1"
    assert ask(url, headers=basic("alice"), **select).ok().body == b"1\n"


def test_while_clickhouse_is_away(guarded, clients, node, xid):
    """Who was let in stays so, and so does the node's own account."""
    alice = clients["alice"]
    alice.begin(xid).ok(201)
    guarded.server.freeze()
    guarded.server.thaw()
    guarded.server.stop()
    try:
        time.sleep(CACHE_MS / 1000)
        assert alice.get(xid).ok()["state"] == "Initialized"
        alice.rollback(xid).ok()
        clients["bob"].get(xid).fails("CLICKHOUSE_UNAVAILABLE")
        Client(node.url, headers=basic("alice", "wrong")).get(xid).fails("CLICKHOUSE_UNAVAILABLE")
        Client(node.url, headers=basic(*SERVICE)).get(xid).ok()
    finally:
        guarded.server.spawn()
        guarded.server.wait_up()


def test_who_was_refused_stays_out_while_clickhouse_is_away(guarded, clients, xid):
    """His password was changed, and ClickHouse has said so."""
    alice, server = clients["alice"], guarded.server
    alice.begin(xid).ok(201)
    with other_users(guarded, server.users.replace(PASSWORDS["alice"].replace("&", "&amp;"), "another"), ["alice"]):
        until(lambda: alice.get(xid).code == "UNAUTHENTICATED")
        server.stop()
        alice.rollback(xid).fails("CLICKHOUSE_UNAVAILABLE")


@pytest.mark.slow
def test_the_nodes_own_password_was_changed(guarded, only_18, node, xid):
    """That is no fault of the rows: clients try again, and are told what to mend."""
    client = Client(node.url, headers=basic(*SERVICE))
    client.begin(xid).ok(201)
    with other_users(guarded, guarded.server.users.replace(SERVICE[1].replace("&", "&amp;"), "another"), SERVICE):
        refused = client.write(xid, INSERT, ROW).fails("CLICKHOUSE_UNAVAILABLE")
        assert "refuses chxad's own account" in refused.json["error"]["message"]
    client.write(xid, INSERT, ROW).ok()
    assert client.commit(xid).ok()["rows"] == 1


@pytest.mark.slow
def test_strangers_are_asked_for_last(guarded, only_26, clients, node, xid):
    """ClickHouse hangs, and each question takes its time: who was let in before does not wait behind all of theirs."""
    alice = clients["alice"]
    alice.begin(xid).ok(201)
    time.sleep(CACHE_MS / 1000)
    strangers = []
    guarded.server.freeze()
    try:
        for i in range(50):
            connection = Client(node.url).connect()
            connection.request("GET", "/v1/nodes", headers=basic(f"nobody{i}", "x"))
            strangers.append(connection)
        time.sleep(0.5)
        assert Client(node.url, timeout=25, headers=alice.headers).get(xid).ok()["state"] == "Initialized"
    finally:
        guarded.server.thaw()
        for connection in strangers:
            connection.close()


def test_the_tool(guarded, clients, folder, node, xid):
    clients["alice"].begin(xid).ok(201)
    tool = Tool(node.url)
    files = {}
    for name, password in PASSWORDS.items():
        files[name] = folder / f"password-{name}"
        files[name].write_text(password)
        files[name].chmod(0o600)
    assert "alice" in tool("show", xid, "--user", "olga", "--password-file", files["olga"]).out
    assert "alice" in tool("show", xid, CHXA_USER="olga", CHXA_PASSWORD=PASSWORDS["olga"]).out
    assert "--user" in tool("list", exit=1, CHXA_USER="bob", CHXA_PASSWORD="wrong").err
    refused = tool("rollback", xid, "--yes", "--user", "bob", "--password-file", files["bob"], exit=1)
    assert "belongs to another user" in refused.err and "operators" in refused.err
    tool("rollback", xid, "--yes", "--user", "olga", "--password-file", files["olga"])
    alice = clients["alice"]
    assert alice.get(xid)["ended_by"] == "olga"

    # Who began it may have a blocked commit tried again. The password comes through a pipe, which can be read once.
    blocked = f"{xid}-blocked"
    alice.prepared(blocked, INSERT, ROW)
    guarded.query(f"DROP TABLE {guarded.table('clicks')}")
    alice.commit(blocked).fails("BLOCKED")
    for command, code, says in (("commit", 3, "BLOCKED"), ("show", 0, "blocked")):
        script = f"{CHXA} {command} {blocked} --user alice --password-file <(cat {files['alice']}) 2>&1"
        done = subprocess.run(["bash", "-c", script], env=tool.environment, stdout=subprocess.PIPE, text=True)
        assert done.returncode == code and says in done.stdout and "cannot read" not in done.stdout, done
    tool("rollback", blocked, "--force", "--user", "olga", "--password-file", files["olga"])


def test_access_for_everybody_is_for_this_machine_only(guarded, account, start_node, xid):
    node = start_node(guarded, "sqlite", access="none", **account)
    stranger = Client(node.url, headers=basic("nobody", "x"))
    stranger.written(xid, INSERT, ROW)
    assert stranger.commit(xid).ok()["user"] is None
    # What is proxied is still the caller's own.
    assert ask(node.url, headers=basic("nobody", "x"), query="SELECT 1").status in (401, 403)
    flags = ("--node", "x", "--access", "none", "--advertise", "http://x:1", "--check-config", "--listen")
    for address, code in (("127.0.0.1:1", 0), ("[::1]:1", 0), ("0.0.0.0:1", 2), ("10.0.0.1:1", 2)):
        done = subprocess.run([servers.BUILD / "chxad", *flags, address], capture_output=True, text=True, check=False)
        assert done.returncode == code and ("access = none" in done.stderr) == (code == 2), done


def test_strangers_do_not_fill_the_log(node):
    long = "x" * 500000
    assert ask(node.url, path=f"/{long}", headers={"X-ClickHouse-User": "a"}, user="b").status == 400
    assert ask(node.url, headers={"Origin": f"http://{long}"}, body=b"SELECT 1").status == 403
    log = node.log_path.read_text()
    assert log.count("request refused") == 2 and len(log) < 20000


def test_no_password_in_the_log(clients, node, xid):
    clients["alice"].begin(xid).ok(201)
    Client(node.url).request("GET", f"/v1/transactions/{xid}?user=bob&password=topsecret").fails("UNAUTHENTICATED")
    clients["bob"].rollback(xid).fails("ACCESS_DENIED")
    log = node.log_path.read_text()
    assert 'user="bob" address=127.0.0.1 method=POST' in log
    assert "topsecret" not in log and PASSWORDS["alice"] not in log


@pytest.mark.slow
def test_the_page_in_a_browser(guarded, node, clients, xid):
    """Another user's forms do nothing, unless it is an operator; what another site's page sends does nothing."""
    alice = clients["alice"]
    alice.prepared(xid, INSERT, ROW)
    browser = Browser()
    try:
        browser.call("Network.enable")
        browser.call("Network.setExtraHTTPHeaders", headers=basic("alice"))
        browser.open(f"{node.url}/ui/transactions/{xid}")
        assert "Begun by user alice from 127.0.0.1" in browser.text()
        browser.click("Commit…")
        browser.fill("reason", "its checkpoint has completed")
        browser.call("Network.setExtraHTTPHeaders", headers=basic("bob"))
        browser.click(f"Commit {xid}")
        assert "ACCESS_DENIED" in browser.text()
        browser.call("Network.setExtraHTTPHeaders", headers=basic("olga"))
        browser.open(f"{node.url}/ui/transactions/{xid}")
        browser.click("Commit…")
        browser.fill("reason", "its checkpoint has completed")
        browser.click(f"Commit {xid}")
        assert "Committed" in browser.text() and alice.get(xid)["ended_by"] == "olga"
        browser.open(f"{node.url}/ui/transactions/{xid}")
        assert "by user olga from 127.0.0.1" in browser.text()
    finally:
        browser.close()
    form = f"xid={xid}&action=commit&reason=x"
    connection = alice.connect()
    connection.request("POST", "/ui/end", form, {**basic("olga"), "Origin": "http://evil.example", "Sec-Fetch-Site": "cross-site"})
    assert connection.getresponse().status == 403
    connection.close()
