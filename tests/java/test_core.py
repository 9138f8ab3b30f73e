# SPDX-License-Identifier: Apache-2.0
"""chxa-client: every call against real nodes, and with the answers lost."""
import http.server
import subprocess
import threading

import pytest
import servers
from certificates import Authority
from conftest import JVM, compile_programs, compile_readme, run
from proxy import Proxy
from rest import Client, until


@pytest.fixture(scope="session")
def classpath(jars):
    return compile_programs("core", jars["core"])


@pytest.fixture
def table(engine):
    return engine.make("t", "n Int64, s String", "ENGINE = MergeTree ORDER BY n")


def test_transactions(engine, node, table, classpath):
    run([*JVM, "-cp", classpath, "Core", "transactions", node.url, table])
    assert engine.rows(f"SELECT count(), uniqExact(n), sum(n) FROM {table}") == [["500001", "500001", str(500000 * 500001 // 2)]]
    assert engine.staged() == []


def test_lost_writes(engine, node, table, classpath):
    run([*JVM, "-cp", classpath, "Core", "lostWrites", node.url, table])
    assert engine.count(table) == 1


@pytest.mark.slow
@pytest.mark.own_account
def test_overwrite(engine, node, classpath, only_26):
    table = engine.make("days", "n Int64, s String", "ENGINE = MergeTree PARTITION BY n ORDER BY n")
    engine.query(f"INSERT INTO {table} VALUES (1, 'old'), (2, 'old'), (3, 'old')")
    run([*JVM, "-cp", classpath, "Core", "overwrite", node.url, table])
    assert engine.rows(f"SELECT * FROM {table} ORDER BY n") == [["1", "new"], ["3", "old"]]


def test_tls(engine, start_node, table, classpath, tmp_path):
    """Whom it trusts is the JVM's. A node behind TLS may give out a plain address: nothing goes there."""
    authority = Authority(tmp_path)
    certificate, key = authority.issue()
    node = start_node(engine, "sqlite", tls_certificate=certificate, tls_key=key, tls_client_ca=authority.certificate,
                      advertise="http://127.0.0.1:1")
    stores = {"trustStore": tmp_path / "trust.p12", "keyStore": tmp_path / "key.p12"}
    run(["keytool", "-importcert", "-noprompt", "-alias", "ca", "-file", authority.certificate, "-keystore", stores["trustStore"],
         "-storetype", "PKCS12", "-storepass", "changeit"])
    run(["openssl", "pkcs12", "-export", "-in", certificate, "-inkey", key, "-out", stores["keyStore"], "-passout", "pass:changeit"])
    options = [f"-Djavax.net.ssl.{name}={path}" for name, path in stores.items()]
    options += [f"-Djavax.net.ssl.{name}Password=changeit" for name in stores]
    run([*JVM, *options, "-cp", classpath, "Core", "transactions", node.url, table])
    assert engine.count(table) == 500_001


def test_readme(engine, node, jars):
    flights = engine.make("flights", "day Date, origin String", "ENGINE = MergeTree ORDER BY day")
    classpath = compile_readme(
        "core", jars["core"], ["chxa.client.*", "java.nio.charset.StandardCharsets"],
        {"http://127.0.0.1:8124": node.url, "INTO flights": f"INTO {flights}"},
    )
    run([*JVM, "-cp", classpath, "Readme"])
    assert engine.rows(f"SELECT origin FROM {flights} ORDER BY day") == [["ORD"], ["JFK"]]


def test_errors(engine, node, table, classpath):
    run([*JVM, "-cp", classpath, "Core", "errors", node.url, table])
    assert engine.count(table) == 0 and engine.staged() == []


def test_users(node, classpath):
    run([*JVM, "-cp", classpath, "Core", "users", node.url, "t"])
    assert Client(node.url).get("users-1")["ended_by"] == "chxa"


def test_takeover(engine, node, table, classpath):
    run([*JVM, "-cp", classpath, "Core", "takeover", node.url, table])
    assert engine.count(table) == 0 and engine.staged() == []


@pytest.mark.parametrize("engine_name", ["18.16", "25.8", "26.12"])
def test_address_of_clickhouse(engine, classpath):
    run([*JVM, "-cp", classpath, "Core", "clickhouse", engine.server.url, "t"])


def run_scripted(classpath, method, *answers):
    """Runs the method against a node that gives these answers, (status, body), and is gone then. None: it gives none."""
    answers = list(answers)

    class Handler(http.server.BaseHTTPRequestHandler):
        def answer(self):
            if "Content-Length" in self.headers:
                self.rfile.read(int(self.headers["Content-Length"]))
            else:
                while self.rfile.readline() != b"0\r\n":
                    pass
                self.rfile.readline()
            answer = answers.pop(0)
            if not answers:
                self.server.server_close()
            if answer:
                self.send_response(answer[0])
                self.end_headers()
                self.wfile.write(answer[1].replace("HOST", self.headers["Host"]).encode())

        do_GET = do_PUT = do_POST = answer  # noqa: N815

    def serve():
        while answers:
            node.handle_request()

    node = http.server.HTTPServer(("127.0.0.1", 0), Handler)
    threading.Thread(target=serve, daemon=True).start()
    run([*JVM, "-cp", classpath, "Core", method, f"http://127.0.0.1:{node.server_port}", "t"])
    assert answers == []


def test_proxy_without_chxad(classpath):
    """Its 502 passes."""
    run_scripted(classpath, "proxy", (502, "<html>Bad Gateway</html>"), (200, '{"epoch": 7}'))


def test_two_starts_at_once(classpath):
    run_scripted(classpath, "twins", *[(200, '{"epoch": 7}'), (200, "{}")] * 2)


def test_node_is_gone_after_a_long_write(classpath):
    run_scripted(classpath, "gone", (200, '{"owner_url": "http://HOST"}'), None)


def test_retries_are_reported(classpath):
    run([*JVM, "-cp", classpath, "Core", "retries", "http://127.0.0.1:1", "t"])


def test_clickhouse_is_away(lonely, classpath):
    run([*JVM, "-cp", classpath, "Core", "away", lonely.url, "t"])


def test_redirects(start_pair, classpath):
    engines, nodes = start_pair()
    for engine in engines:
        engine.make("t", "n Int64, s String", "ENGINE = MergeTree ORDER BY n")
    run([*JVM, "-cp", classpath, "Core", "redirects", ",".join(node.url for node in nodes), "dbpair1.t"])
    assert engines[0].count("dbpair1.t") == 10


@pytest.fixture
def cut_off(engine, start_node):
    """A node that clients reach through a proxy only: (node, proxy)."""
    port = servers.free_port()
    proxy = Proxy(port)
    yield start_node(engine, "sqlite", listen=f"127.0.0.1:{port}", advertise=proxy.url), proxy
    proxy.stop()


def converse(classpath, method, proxy, table, steps):
    """Runs the method. When it says one of the steps, the answer to the request with that text is lost."""
    command = [*JVM, "-cp", classpath, "Core", method, proxy.url, table]
    program = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    for step, text in steps.items():
        line = program.stdout.readline()
        assert line == f"{step}\n", line + program.stdout.read()
        proxy.tell(f"swallow-on {text}")
        program.stdin.write("\n")
        program.stdin.flush()
        proxy.wait_for_trigger("swallow")
        yield step
        proxy.tell("pass")
        proxy.tell("cut")
    output = program.stdout.read()
    assert program.wait() == 0, output


def wait_done(node, xid, step):
    """Until the node has carried out what nobody hears of."""
    record = lambda: Client(node.url).get(xid).ok().json
    state = {"preparing": "Prepared", "committing": "Committed"}.get(step)
    until(lambda: record()["state"] == state if state else record()["writes"], record, 60)


def test_lost_answers(engine, cut_off, table, classpath):
    node, proxy = cut_off
    steps = {"writing": "19999", "preparing": "/prepare", "committing": "/commit"}
    for step in converse(classpath, "lostAnswers", proxy, table, steps):
        wait_done(node, "lost-1", step)
    assert engine.rows(f"SELECT count(), uniqExact(n) FROM {table}") == [["20000", "20000"]]


def test_lost_answer_to_a_long_write(engine, cut_off, table, classpath):
    node, proxy = cut_off
    for step in converse(classpath, "lostLongWrite", proxy, table, {"writing": "9999"}):
        wait_done(node, "long-1", step)
    assert engine.rows(f"SELECT count(), uniqExact(n) FROM {table}") == [["10000", "10000"]]
