# SPDX-License-Identifier: Apache-2.0
"""TLS on both sides of chxad: from its clients, and to its ClickHouse."""
import http.client
import signal
import socket
import ssl
import subprocess

import pytest
import servers
from certificates import Authority
from clickhouse_http import ask
from proxies import CuttingProxy, TlsProxy
from rest import Client, split_url, until
from tables import Engine
from c_driver import FIRST, Driver
from tool import CHXA, Tool
from tls_nodes import SecureClient, with_certificate

COLUMNS = "key UInt64, text String"
DEFINITION = "ENGINE = MergeTree ORDER BY key"


@pytest.fixture(scope="module")
def authority(tmp_path_factory):
    return Authority(tmp_path_factory.mktemp("tls"))


def insert(table):
    return f"INSERT INTO {table} FORMAT TSV"


def rows(first, n):
    return b"".join(b"%d\trow\n" % i for i in range(first, first + n))


def curl(*words):
    """The exit code, and all that it printed."""
    done = subprocess.run(["curl", "-sS", *map(str, words)], capture_output=True, text=True, timeout=60)
    return done.returncode, done.stdout + done.stderr


# ---- clients of chxad ----


@pytest.mark.parametrize("engine_name", ["18.16", "25.8"])
class TestClients:
    def test_every_client(self, engine, table, start_node, authority, xid):
        node = start_node(engine, "sqlite", **with_certificate(authority.issue()))
        client = SecureClient(node.url, authority.context())
        assert node.url.startswith("https://")
        assert client.request("GET", "/v1/nodes").ok()["nodes"][0]["url"] == node.url
        client.written(xid, insert(table), rows(0, 300_000))
        client.write(xid, insert(table), iter([rows(300_000, 10), rows(300_010, 90)])).ok()
        client.commit(xid).ok()
        assert engine.count(table) == 300_100

        trusting = ("--cacert", authority.certificate)
        code, text = curl(*trusting, f"{node.url}/?query=SELECT+count()+FROM+{engine.database}.t")
        assert (code, text) == (0, "300100\n")
        assert "--ca-file" not in Tool(node.url)("list", "--all", "--ca-file", authority.certificate).err
        assert Tool(node.url)("list", "--deadline", "5s", exit=6).err.count("certificate")
        assert Tool(node.url)("list", "--all", CHXA_CA_FILE=authority.certificate).out
        for command in ("list", "nodes"):
            assert "--ca-file" in Tool(node.url)(command, "--deadline", "5s", exit=6).err

        driver = Driver()
        driver("open", node.url, FIRST, 5000, None, None, authority.certificate).ok()
        assert driver("start", f"{xid}-c").ok()["url"] == node.url
        driver("write", insert(table), 0, 1000).ok()
        driver("prepare", f"{xid}-c").ok()
        driver("commit", f"{xid}-c").ok()
        assert driver.close() == 0
        assert engine.count(table) == 301_100

    def test_who_is_not_trusted(self, engine, start_node, authority, tmp_path):
        client_certificate = authority.issue("DNS:loader")
        wanted = {
            "unable to get local issuer": (authority.issue(), Authority(tmp_path), "127.0.0.1"),
            "certificate has expired": (authority.issue(days=-1), authority, "127.0.0.1"),
            "no alternative certificate subject name": (authority.issue("DNS:elsewhere"), authority, "127.0.0.1"),
        }
        for reason, (pair, trusted, host) in wanted.items():
            node = start_node(engine, "sqlite", **with_certificate(pair))
            code, text = curl("--cacert", trusted.certificate, node.url + "/healthz")
            assert code == 60 and reason in text, (host, text)
            assert ("set advertise" in node.log_path.read_text()) == (reason == "no alternative certificate subject name")
            node.stop()

        node = start_node(engine, "sqlite", **with_certificate(authority.issue(), tls_client_ca=authority.certificate))
        trusting = ("--cacert", authority.certificate, node.url + "/healthz")
        for newest in ("1.2", "1.3"):
            code, text = curl("--tls-max", newest, *trusting)
            assert code and "alert" in text, text
            stranger = Authority(tmp_path).issue()
            code, text = curl("--tls-max", newest, "--cert", stranger[0], "--key", stranger[1], *trusting)
            assert code and "alert" in text, text
            assert curl("--tls-max", newest, "--cert", client_certificate[0], "--key", client_certificate[1], *trusting) == (0, "ok\n")
        tool = Tool(node.url)
        tool("nodes", "--ca-file", authority.certificate, "--deadline", "5s", exit=3)
        tool("nodes", "--ca-file", authority.certificate, "--cert-file", client_certificate[0], "--key-file", client_certificate[1])

    def test_reload(self, engine, table, start_node, authority, xid, tmp_path):
        files = tmp_path / "node.pem", tmp_path / "node.key"

        def install(pair):
            for source, target in zip(pair, files):
                target.write_bytes(open(source, "rb").read())

        def said(text):
            return text in node.log_path.read_text()

        install(authority.issue())
        node = start_node(engine, "sqlite", **with_certificate(files))
        client = SecureClient(node.url, authority.context())
        client.begin(xid).ok(201)
        kept = client.connect()
        target = client.path(xid, "writes", query=insert(table))
        kept.putrequest("POST", target)
        kept.putheader("Content-Length", str(len(rows(0, 1000))))
        kept.endheaders(rows(0, 1000)[:2000])

        other = Authority(tmp_path)
        install(other.issue(days=3))
        node.process.send_signal(signal.SIGHUP)
        until(lambda: said("the TLS certificate expires soon"))
        assert SecureClient(node.url, other.context()).request("GET", "/healthz").status == 200
        assert curl("--cacert", authority.certificate, node.url)[0] == 60

        files[1].write_text("rubbish")
        node.process.send_signal(signal.SIGHUP)
        until(lambda: said("still using the old one"))
        subprocess.run(["openssl", "genpkey", "-algorithm", "ed448", "-out", files[1]], check=True)  # of another type
        node.process.send_signal(signal.SIGHUP)
        until(lambda: said("does not belong to tls_certificate") or node.process.poll())
        assert node.process.poll() is None
        assert SecureClient(node.url, other.context()).request("GET", "/healthz").status == 200

        kept.send(rows(0, 1000)[2000:])  # in the middle of its body all the time
        answer = kept.getresponse()
        assert answer.status == 200, answer.read()
        answer.read()
        kept.request("POST", client.path(xid, "commit"))
        assert kept.getresponse().status == 200
        assert engine.count(table) == 1000

    @pytest.mark.own_account
    def test_nothing_to_reload(self, engine, start_node):
        node = start_node(engine, "sqlite")
        node.process.send_signal(signal.SIGHUP)
        until(lambda: "nothing to reload" in node.log_path.read_text())
        assert Client(node.url).request("GET", "/healthz").status == 200

    def test_cut_bodies(self, engine, table, start_node, authority, xid):
        """Whatever ends the connection in the middle of a body: none of its rows are kept."""
        node = start_node(engine, "sqlite", **with_certificate(authority.issue()))
        client = SecureClient(node.url, authority.context())
        client.begin(xid).ok(201)
        for number, orderly in enumerate((True, False)):
            connection = client.connect()
            connection.putrequest("POST", client.path(xid, "writes", query=insert(table), write_id=f"w{number}"))
            connection.putheader("Transfer-Encoding", "chunked")
            connection.endheaders()
            body = rows(0, 200_000)
            connection.send(b"%x\r\n%s\r\n" % (len(body), body))
            if orderly:
                with pytest.raises(ssl.SSLError, match="after close notify"):  # the answer: BODY_TRUNCATED
                    connection.sock.unwrap()
            else:
                connection.sock.shutdown(socket.SHUT_RDWR)
            assert len(client.get(xid).ok()["writes"]) == number

            def is_written(number=number):  # BUSY: chxad has yet to notice the cut, or to end that write
                reply = client.write(xid, insert(table), rows(number * 10, 10), write_id=f"w{number}")
                return reply.code != "BUSY" and reply.ok()

            until(is_written)
        client.commit(xid).ok()
        assert engine.count(table) == 20

    @pytest.mark.slow
    def test_the_port_under_strangers(self, engine, table, start_node, authority, xid):
        """Some hundred handshakes that never end, and plain HTTP: clients are served all the time."""
        node = start_node(engine, "sqlite", **with_certificate(authority.issue()))
        host, port = node.address.split(":")
        strangers = [socket.create_connection((host, int(port))) for _ in range(300)]
        for stranger in strangers[::2]:
            stranger.sendall(b"\x16\x03\x01\x02\x00\x01")
        client = SecureClient(node.url, authority.context())
        client.written(xid, insert(table), rows(0, 1000))
        client.commit(xid).ok()
        assert engine.count(table) == 1000
        for stranger in strangers:
            stranger.settimeout(120)
            assert stranger.recv(1) == b""
        answer = ask(f"http://{node.address}", path="/ping", method="GET")
        assert answer.status == 400 and b"https://" in answer.body


@pytest.mark.slow
def test_redirects(start_pair, authority, xid):
    (engine, _), (first, second) = start_pair(**with_certificate(authority.issue()))
    table = engine.make("t", COLUMNS, DEFINITION)
    SecureClient(first.url, authority.context()).begin(xid).ok(201)
    answer = SecureClient(second.url, authority.context()).commit(xid).ok(307)
    assert answer.headers["Location"].startswith(first.url) and first.url.startswith("https://")
    driver = Driver()
    driver("open", f"{second.url},{first.url}", FIRST, 5000, None, None, authority.certificate).ok()
    driver("commit", xid, None, True).ok()
    assert driver.close() == 0 and engine.count(table) == 0


# ---- chxad as a client of ClickHouse ----


class HttpsClickHouse(servers.ClickHouse18):
    """With an https_port of its own. (libchdb has none: 26.7 is behind a proxy.)"""

    def __init__(self, folder, certificate, key):
        super().__init__(folder)
        self.files = certificate, key

    def choose_ports(self):
        super().choose_ports()
        self.https_port = servers.free_port()
        config = self.folder / "config.xml"
        config.write_text(config.read_text().replace("</yandex>", f"""
            <https_port>{self.https_port}</https_port>
            <openSSL><server>
              <certificateFile>{self.files[0]}</certificateFile><privateKeyFile>{self.files[1]}</privateKeyFile>
              <verificationMode>none</verificationMode><loadDefaultCAFile>false</loadDefaultCAFile>
            </server></openSSL>
            </yandex>"""))


@pytest.fixture(scope="module")
def https_clickhouse(folder, authority):
    server = HttpsClickHouse(folder / "https-clickhouse", *authority.issue()).start()
    yield server
    server.stop()


@pytest.fixture
def secure(request, engine_name, authority):
    """ClickHouse, and its https URL."""
    if engine_name == "18.16":
        server = request.getfixturevalue("https_clickhouse")
        engine = Engine(server, "secure")
        engine.clean_staged()
        engine.create()
        yield engine, f"https://127.0.0.1:{server.https_port}"
        engine.drop()
    else:
        engine = request.getfixturevalue("engine")
        proxy = TlsProxy(f"127.0.0.1:{engine.server.http_port}", *authority.issue())
        yield engine, proxy.url
        proxy.close()


@pytest.mark.slow
def test_to_clickhouse(secure, start_node, authority, xid):
    engine, url = secure
    table = engine.make("t", COLUMNS, DEFINITION)
    node = start_node(engine, "sqlite", clickhouse=url, clickhouse_ca=authority.certificate)
    client = Client(node.url)
    client.written(xid, insert(table), rows(0, 500_000))
    # An error behind a long body, which ClickHouse may not have read to its end.
    for _ in range(5):
        client.write(xid, insert(table), b"wrong\n" + rows(0, 500_000)).fails("CLICKHOUSE_REJECTED")
    client.write(xid, insert(table), b"wrong\n").fails("CLICKHOUSE_REJECTED")
    client.commit(xid).ok()
    assert engine.count(table) == 500_000
    everything = ask(node.url, body=f"SELECT * FROM {table} ORDER BY key".encode())
    assert everything.status == 200 and everything.body == rows(0, 500_000)
    assert ask(node.url, path="/ping", method="GET").body == b"Ok.\n"


@pytest.mark.parametrize("engine_name", ["18.16", "25.8"])
def test_a_named_ca_replaces_those_of_the_system(engine, authority, tmp_path):
    """Neither chxa nor chxad looks for an unknown issuer in the system's folder."""
    stranger, trace = Authority(tmp_path).certificate, tmp_path / "trace"
    proxy = TlsProxy(f"127.0.0.1:{engine.server.http_port}", *authority.issue())
    for command in (
        [CHXA, "list", "--url", proxy.url, "--ca-file", stranger, "--deadline", "10s"],
        [servers.BUILD / "chxad", "--node", "n1", "--listen", f"127.0.0.1:{servers.free_port()}",
         "--store", f"sqlite:{tmp_path}/db", "--clickhouse", proxy.url, "--clickhouse-ca", stranger],
    ):
        traced = ["strace", "-D", "-f", "-e", "trace=%file", "-o", trace, *command]
        with subprocess.Popen(traced, stderr=subprocess.PIPE, text=True) as process:
            refused = any("SSL certificate problem" in line for line in process.stderr)
            process.kill()
        assert refused and str(stranger) in trace.read_text() and "/etc/ssl/certs/" not in trace.read_text()
    proxy.close()


@pytest.mark.parametrize("engine_name", ["18.16", "25.8"])
def test_clickhouse_is_verified(engine, folder, authority, tmp_path):
    """Nothing is sent to whom the certificate does not name, and /readyz says why."""
    stranger = Authority(tmp_path)
    address = f"127.0.0.1:{engine.server.http_port}"
    for number, (pair, trusted, reason) in enumerate((
        (authority.issue(), stranger.certificate, "check clickhouse_ca"),
        (authority.issue(), "", "check clickhouse_ca"),
        (authority.issue(days=-1), authority.certificate, "expired"),
        (authority.issue("DNS:elsewhere"), authority.certificate, "does not match|no alternative"),
    )):
        proxy = TlsProxy(address, *pair)
        node = servers.Chxad(folder / f"unverified-{number}", "n1", f"sqlite:{tmp_path}/{number}.db", engine.server,
                             {"clickhouse": proxy.url, "clickhouse_ca": trusted})
        node.address = f"127.0.0.1:{servers.free_port()}"
        node.spawn()
        try:
            message = until(lambda: not_ready(node, "ClickHouse"))
            assert any(word in message for word in reason.split("|")), message
            assert proxy.heads == []
        finally:
            node.stop()
            proxy.close()


def not_ready(node, word):
    try:
        message = Client(node.url).request("GET", "/readyz").error["message"]
    except (OSError, http.client.HTTPException):
        return None
    return message if word in message else None


@pytest.mark.slow
@pytest.mark.parametrize("engine_name", ["26.12"])
def test_a_cut_answer_is_not_whole(engine, table, start_node, authority):
    """Closed without close_notify: the client of a proxied query sees that rows are missing."""
    engine.query(insert(table), rows(0, 100_000))
    whole = len(rows(0, 100_000))
    proxy = TlsProxy(f"127.0.0.1:{engine.server.http_port}", *authority.issue())
    node = start_node(engine, "sqlite", clickhouse=proxy.url, clickhouse_ca=authority.certificate)
    query = f"SELECT * FROM {table} ORDER BY key".encode()
    for part in (0.1, 0.5, 0.99):
        proxy.left = int(whole * part)
        with pytest.raises((http.client.IncompleteRead, ConnectionError, http.client.BadStatusLine)):
            ask(node.url, body=query)
        proxy.left = None
        assert ask(node.url, body=query).body == rows(0, 100_000)
    proxy.close()


@pytest.mark.parametrize("engine_name", ["18.16", "25.8"])
@pytest.mark.parametrize("way, step", [("up", 500), ("down", 300)])
@pytest.mark.slow
def test_clickhouse_cut_anywhere(secure, start_node, authority, xid, way, step):
    """The connection to ClickHouse breaks once, after 0, 1 step, 2 steps … bytes: every row is there once."""
    engine, url = secure
    table = engine.make("t", COLUMNS, DEFINITION)
    proxy = CuttingProxy(split_url(url))
    node = start_node(engine, "sqlite", clickhouse=proxy.url.replace("http:", "https:"), clickhouse_ca=authority.certificate,
                      commit_retry_ms=100)
    client = Client(node.url)
    lives = 0
    while True:
        name = f"{xid}-{lives}"
        client.begin(name).ok(201)
        proxy.cut_after(way, lives * step)
        until(lambda: client.write(name, insert(table), rows(lives * 100, 100), write_id="w").status == 200)
        until(lambda: client.commit(name).status == 200)
        lives += 1
        if proxy.cuts == 0:
            break
    assert lives > 3
    assert engine.rows(f"SELECT count(), uniqExact(key) FROM {table}") == [[str(lives * 100)] * 2]
    assert engine.staged() == []
    proxy.listener.close()
