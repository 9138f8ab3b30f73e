# SPDX-License-Identifier: Apache-2.0
"""What both sinks share: rows that ClickHouse parses, batches, the search for refused rows, nodes that are down."""
import http.server
import json
import select
import socket
import threading
import time

import pytest

from certificates import Authority
from conftest import compile_programs, converse, run
from rest import Client, until
from tables import Engine


@pytest.fixture(scope="session")
def program(jars):
    return compile_programs("batches", jars["core"])


def call(program, urls, engines, *methods, steps=None, properties=()):
    """Runs methods of Batches.java."""
    database = engines[0].database if engines else "none"
    converse([*properties, "-cp", program, "Batches", urls, database, *methods], engines, steps)


@pytest.mark.versions(since="25.8")
@pytest.mark.own_account  # it describes system.one
def test_rows(program, engine, node):
    call(program, node.url, [engine], "types", "values", "floats", "refusedRows", "manyPartitions",
         "changedTable", "binaryHeader")
    assert engine.staged() == []


@pytest.mark.slow
def test_early_times(program, engine, node):
    call(program, node.url, [engine], "earlyTimes")


@pytest.mark.parametrize("engine_name", ["18.16", "25.8"])
def test_old_server(program, engine, node):
    call(program, node.url, [engine], "floats")


@pytest.mark.slow
def test_dead_nodes(program, start_pair):
    pair, nodes = start_pair()
    engines = [Engine(engine.server, "dbshared") for engine in pair]
    for engine in engines:
        engine.create()
    clickhouse = engines[0].server

    def mend():
        nodes[0].thaw()
        if clickhouse.process.poll() is not None:
            clickhouse.spawn()
            clickhouse.wait_up()
        clickhouse.thaw()
        until(lambda: Client(nodes[0].url).request("GET", "/readyz").status == 200, nodes[0].log_tail)

    steps = {"freeze clickhouse": clickhouse.freeze, "kill clickhouse": clickhouse.kill,
             "freeze chxad": nodes[0].freeze, "mend": mend}
    try:
        call(program, ",".join(node.url for node in nodes), engines, "deadNodes", steps=steps)
        assert [engine.count("dbshared.t") for engine in engines] == [0, 3]
    finally:
        mend()
        for engine in engines:
            engine.drop()


def test_nodes_with_stores_of_their_own(program, engine, node, start_node, lab):
    other = start_node(lab.beside(engine.name), "sqlite", group=1)
    call(program, f"{node.url},{other.url}", [], "strangers")


def serve(handler):
    server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return server


def test_overload(program):
    """The same write again, no sooner than the node asks for. An older node reports a lack of memory as a refusal."""
    answers = [(201, {}), (503, {"error": {"code": "BUSY", "message": "busy"}}),
               (422, {"error": {"code": "CLICKHOUSE_REJECTED", "message": "Code: 241. DB::Exception: Memory limit"}}),
               (200, {"rows": 1})]
    requests = []

    class Handler(http.server.BaseHTTPRequestHandler):
        def answer(self):
            body = self.rfile.read(int(self.headers["Content-Length"]))
            requests.append((self.path, body, self.headers["X-Chxa-Retention"], time.monotonic()))
            status, answer = answers.pop(0)
            self.send_response(status)
            if status == 503:
                self.send_header("Retry-After", "1")
            self.end_headers()
            self.wfile.write(json.dumps(answer).encode())

        do_PUT = do_POST = answer  # noqa: N815

    with serve(Handler) as node:
        call(program, f"http://127.0.0.1:{node.server_port}", [], "overload")
        node.shutdown()
    begin, *writes = requests
    assert (json.loads(begin[1]), begin[2]) == ({"sink": "job", "epoch": 1, "quorum": 2}, "checkpoint")
    assert len(writes) == 3 and len({write[:3] for write in writes}) == 1
    assert writes[1][3] - writes[0][3] >= 1


def test_own_stores_through_a_proxy(program, engine, start_node, tmp_path):
    authority = Authority(tmp_path)
    certificate, key = authority.issue()
    node = start_node(engine, "sqlite", tls_certificate=certificate, tls_key=key, tls_client_ca=authority.certificate)
    trusted, own = tmp_path / "trust.jks", tmp_path / "key.p12"
    run(["keytool", "-J-XX:TieredStopAtLevel=1", "-importcert", "-noprompt", "-file", authority.certificate,
         "-keystore", trusted, "-storetype", "JKS", "-storepass", "changeit"])
    run(["openssl", "pkcs12", "-export", "-in", certificate, "-inkey", key, "-out", own, "-passout", "pass:changeit"])
    tunnels = []

    class Proxy(http.server.BaseHTTPRequestHandler):
        def do_CONNECT(self):  # noqa: N802
            tunnels.append(self.path)
            with socket.create_connection(("127.0.0.1", int(node.url.rsplit(":")[-1]))) as far:
                self.send_response(200)
                self.end_headers()
                other = {far: self.connection, self.connection: far}
                while data := (ready := select.select(list(other), [], [])[0][0]).recv(65536):
                    other[ready].sendall(data)

    with serve(Proxy) as proxy:
        given = [f"-Dtrusted={authority.certificate},{trusted}", f"-Dkey={own}", f"-Dproxy={proxy.server_port}"]
        call(program, node.url, [], "ownStores", properties=given)
        proxy.shutdown()
    assert tunnels == [node.url.removeprefix("https://")] * 3
