# SPDX-License-Identifier: Apache-2.0
"""A client that asks for progress keeps waiting for a long statement, and a failure still arrives as one."""

import subprocess
import urllib.parse

import pytest

from clients import node_client, python_client
from real_balancers import HAProxy, Nginx, start_balancer  # noqa: F401
from rest import Client, at_once
from sql_session import keys

COLUMNS = "k UInt32"
DEFINITION = "ENGINE = MergeTree ORDER BY k"
TIMEOUT_SECONDS, STATEMENT_SECONDS = 15, 18  # clickhouse-connect asks for an interval of 10 seconds or more
THROWN = 395
PROGRESS = {"send_progress_in_http_headers": 1, "http_headers_progress_interval_ms": 1000}
TAKERS = [
    "shop clickhouse-connect/0.8.0 (lv:py/3.11.2; mode:sync; os:linux)",
    "shop clickhouse-js/1.23.1 (lv:nodejs/v20.19.0; os:linux)",
    "Java/17.0.15",
    "Python-urllib/3.11",
    "python-urllib3/2.2.0",
    "python-requests/2.32.0",
]
OTHERS = [None, "node", "clickhouse-js/1.23.1", "Go-http-client/1.1", "Java-http-client/11.0.2", "not-curl/1"]
OF_PROXIES = ["Via", "Forwarded", "X-Forwarded-For", "x-forwarded-for", "X-Forwarded-Proto", "X-Real-IP"]
OF_NGINX = "X-Forwarded-For: 10.0.0.1\r\nX-Forwarded-Proto: https\r\n"

pytestmark = pytest.mark.parametrize("engine_name", ["25.8"])

CONNECT = """
import sys, clickhouse_connect
from clickhouse_connect.driver.exceptions import DatabaseError

url, seconds, statement, *around = sys.argv[1:]
client = clickhouse_connect.get_client(dsn=url, send_receive_timeout=int(seconds))
try:
    for text in (*around[:1], statement, *around[1:]):
        client.command(text)
    print("ok")
except DatabaseError as error:
    print(str(error).lower())
assert client.command("SELECT 5") == 5
"""


def slow_rows(first, seconds=STATEMENT_SECONDS, fails=False):
    last = f" + throwIf(number = {seconds - 1})" if fails else ""
    return f"SELECT {first} + number + sleepEachRow(1){last} FROM numbers({seconds}) SETTINGS max_block_size = 1"


def said(command, folder=None):
    return subprocess.run([*map(str, command)], cwd=folder, stdout=subprocess.PIPE, text=True, check=True).stdout


@pytest.mark.slow
def test_real_clients(engine, start_node, start_balancer, table):
    node = start_node(engine, "sqlite", implicit_transactions="true")
    impatient = "1h", f"{TIMEOUT_SECONDS}s"
    haproxy = start_balancer(HAProxy, [node], impatient, ("mode http", "mode http\n    option forwardfor"))
    nginx = start_balancer(Nginx, [node], impatient)
    python, modules = python_client() / "venv" / "bin" / "python", node_client()

    def connect(url, statement, *around):
        return said([python, "-c", CONNECT, url, TIMEOUT_SECONDS, statement, *around])

    def in_sql(url, statement):
        return connect(url, statement, "BEGIN", "COMMIT")

    def nodejs(url, statement):
        return said(["node", "long_statement.mjs", url, TIMEOUT_SECONDS, statement], modules)

    ways = [(connect, node), (in_sql, haproxy), (nodejs, node), (nodejs, haproxy), (in_sql, nginx), (nodejs, nginx)]

    def run(place):
        (send, to), fails = ways[place % len(ways)], place >= len(ways)
        told = send(to.url, f"INSERT INTO {table} {slow_rows(100 * place, fails=fails)}")
        assert f"code: {THROWN}" in told if fails else told == "ok\n", (place, told)

    at_once(2 * len(ways), run)
    assert keys(engine, table) == [100 * place + n for place in range(len(ways)) for n in range(STATEMENT_SECONDS)]


def answer(node, statement, agent="curl/8.5.0", version="1.1", headers=(), first="", **parameters):
    """All bytes that come back. The line `first` is where nginx puts its own."""
    target = urllib.parse.urlencode({"query": statement, **parameters})
    with Client(node.url).raw() as connection, connection.makefile("rb") as file:
        head = f"{first}Host: x\r\nContent-Length: 0\r\nConnection: close\r\n"
        head += f"User-Agent: {agent}\r\n" if agent else ""
        head += "".join(f"{name}: proxy\r\n" for name in headers)
        connection.sendall(f"POST /?{target} HTTP/{version}\r\n{head}\r\n".encode())
        return file.read()


def test_who_gets_interim_answers(engine, start_node, table):
    node = start_node(engine, "sqlite", implicit_transactions="true")
    statement = f"INSERT INTO {table} {slow_rows(0, 3)}"
    cases = [
        (True, PROGRESS),
        (True, {"send_progress_in_http_headers": "true"}),
        (True, {"http_headers_progress_interval_ms": 1000}),
        (False, {}),
        (False, {**PROGRESS, "send_progress_in_http_headers": 0}),
        (False, {**PROGRESS, "http_headers_progress_interval_ms": 600_000}),
        (False, {**PROGRESS, "version": "1.0"}),
        *((True, {**PROGRESS, "agent": agent}) for agent in TAKERS),
        *((False, {**PROGRESS, "agent": agent}) for agent in OTHERS),
        *((False, {**PROGRESS, "headers": [name]}) for name in OF_PROXIES),
        *((False, {**PROGRESS, "agent": TAKERS[0], "headers": [name]}) for name in OF_PROXIES),
        *((True, {**PROGRESS, "agent": agent, "first": OF_NGINX}) for agent in TAKERS),
        (False, {**PROGRESS, "first": OF_NGINX}),
        (False, {**PROGRESS, "agent": TAKERS[0], "first": OF_NGINX, "headers": ["X-Forwarded-Host"]}),
        (False, {**PROGRESS, "agent": TAKERS[0], "first": "X-Forwarded-For: 10.0.0.1, 10.0.0.2\r\n"}),
    ]
    answers = at_once(len(cases), lambda place: answer(node, statement, **cases[place][1]))
    for (gets, case), text in zip(cases, answers, strict=True):
        assert text.startswith(b"HTTP/1.1 100 " if gets else b"HTTP/1.1 200 "), (case, text)
        assert text.replace(b"HTTP/1.1 100 Continue\r\n\r\n", b"").startswith(b"HTTP/1.1 200 "), (case, text)
    assert engine.count(table) == 3 * len(cases)


def test_http_2_at_the_manuals_nginx(engine, start_node, start_balancer, table):
    node = start_node(engine, "sqlite", implicit_transactions="true")
    nginx = start_balancer(Nginx, [node], ("(listen .*);", r"\1 http2;"))
    url = f"{nginx.url}/?{urllib.parse.urlencode(PROGRESS)}"
    said(["curl", "-sS", "--fail", "--http2-prior-knowledge", url, "-d", f"INSERT INTO {table} {slow_rows(0, 3)}"])
    assert keys(engine, table) == [0, 1, 2]


def test_an_operator_may_send_progress_through_any_proxy(engine, start_node, table):
    node = start_node(engine, "sqlite", progress_always="true")
    text = answer(node, f"INSERT INTO {table} {slow_rows(0, 3)}", headers=OF_PROXIES, **PROGRESS)
    assert text.startswith(b"HTTP/1.1 100 ")


@pytest.mark.slow
def test_python_gets_99_interim_answers(engine, start_node, table):
    node = start_node(engine, "sqlite", implicit_transactions="true")
    statement = f"INSERT INTO {table} {slow_rows(0, 110)}"
    answers = at_once(len(TAKERS), lambda place: answer(node, statement, TAKERS[place], **PROGRESS))
    assert [min(text.count(b" 100 Continue"), 100) for text in answers] == [99, 100, 100, 99, 99, 99]
    assert engine.count(table) == 110 * len(TAKERS)


FETCH = """
const [url, body] = process.argv.slice(1)
fetch(url, { method: 'POST', body }).then(async answer => console.log(answer.status, await answer.text()))
"""


def test_fetch_and_curl_get_their_answers(engine, start_node, table):
    url = f"{start_node(engine, 'sqlite').url}/?{urllib.parse.urlencode(PROGRESS)}"
    fetch, curl = ["node", "-e", FETCH, url], ["curl", "-sS", "-i", url, "-d"]
    commands = [
        [*fetch, "SELECT 7 + sleep(2.5)"],
        [*fetch, f"INSERT INTO {table} {slow_rows(0, 3)}"],
        [*curl, f"INSERT INTO {table} {slow_rows(3, 3)}"],
    ]
    selected, inserted, shown = at_once(len(commands), lambda place: said(commands[place]))
    assert (selected.split(), inserted.split()) == (["200", "7"], ["200"])
    assert shown.startswith("HTTP/1.1 100 ") and "HTTP/1.1 200 " in shown
    assert keys(engine, table) == [*range(6)]


@pytest.mark.slow
def test_a_failure_after_hundreds_of_progress_headers(engine, start_node):
    node = start_node(engine, "sqlite")
    statement = "SELECT sum(sleepEachRow(0.005) + throwIf(number = 599)) FROM numbers(600)"
    settings = {"max_block_size": 1, "interactive_delay": 1000, "http_headers_progress_interval_ms": 1}
    direct, proxied = (
        answer(to, statement, send_progress_in_http_headers=1, wait_end_of_query=1, **settings)
        for to in (engine.server, node)
    )
    assert direct.count(b"X-ClickHouse-Progress") > 256
    assert proxied.startswith(b"HTTP/1.1 100 ") and b"X-ClickHouse-Progress" in proxied
    assert all(b"X-ClickHouse-Exception-Code: %d" % THROWN in text for text in (direct, proxied))
