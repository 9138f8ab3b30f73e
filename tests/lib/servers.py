# SPDX-License-Identifier: Apache-2.0
"""Real servers for tests: ClickHouse 18.16, 25.8 and 26.12, ZooKeeper 3.8, chxad. versions.py has others.

Each one listens on 127.0.0.1 only, on ports found free, lives in a folder of its own, ends with the
process that started it (even when that one is killed), and is stopped by its own process id.

As a program it starts servers, puts their addresses into the environment and runs a command:

    servers.py --clickhouse 25.8 --zookeeper -- build/tests/contract_store_test_contract
"""
import argparse
import atexit
import collections
import concurrent.futures
import contextlib
import functools
import http.client
import os
import pathlib
import random
import re
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
import urllib.parse
import uuid
from xml.etree import ElementTree
import weakref

import versions

ROOT = pathlib.Path(__file__).resolve().parents[2]
BUILD = pathlib.Path(os.environ.get("CHXA_BUILD", ROOT / "build"))
LAUNCHER = pathlib.Path(os.environ.get("CHXA_LAUNCHER", BUILD / "tests" / "chdb_launcher"))
CACHE = pathlib.Path(
    os.environ.get("CHXA_CACHE")
    or pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache") / "chxa-tests"
)
LIBCHDB = CACHE / "lib-linux-x64-gnu-26.7.3-stable.1" / "libchdb.so"
VEGA = CACHE / "vega-datasets-3.2.1" / "data"

# So that counts and hashes of dates are the same on every machine.
ENVIRONMENT = {**os.environ, "TZ": "UTC", "LC_ALL": "C.UTF-8"}


def memcheck():
    """The command that watches a program's memory: valgrind, or nothing where a sanitizer in the program does."""
    cache = BUILD / "CMakeCache.txt"
    if cache.exists() and "CHXA_ASAN:BOOL=ON" in cache.read_text():
        return []
    return ["valgrind", "-q", "--leak-check=full", "--errors-for-leak-kinds=definite,indirect,possible", "--error-exitcode=99"]


class ServerFailed(Exception):
    """A server did not start; the message ends with its log's last lines."""


_claims = collections.deque()


def free_port():
    """A port nobody listens on, below the range the kernel picks client ports from.

    Its server may start later. So an abstract socket with its number keeps all tests from getting it meanwhile.
    """
    for _ in range(1000):
        port = random.randrange(10240, 32000)
        with socket.socket() as probe, socket.socket(socket.AF_UNIX) as claim:
            try:
                probe.bind(("127.0.0.1", port))
                claim.bind(f"\0chxa-test-port-{port}")
            except OSError:
                continue
            _claims.append(claim.dup())
        if len(_claims) > 100:
            _claims.popleft().close()
        return port
    raise ServerFailed("no free port")


def child(command, **options):
    """Starts a process that dies with ours. Ctrl-C at the terminal is for the test runner, which then stops its servers."""

    def start():
        return subprocess.Popen(["setpriv", "--pdeathsig", "KILL", *map(str, command)], process_group=0, **options)

    if threading.current_thread() is threading.main_thread():
        return start()
    started = concurrent.futures.Future()

    def parent():
        """The signal comes when the parent thread ends, so this one stays as long as its child."""
        try:
            process = start()
        except Exception as error:
            started.set_exception(error)
            return
        started.set_result(process)
        with contextlib.suppress(ChildProcessError):
            os.waitid(os.P_PID, process.pid, os.WEXITED | os.WNOWAIT)

    threading.Thread(target=parent, daemon=True).start()
    return started.result()


class Server:
    """One child process with a folder and a log. Subclasses say how to start and when it is up."""

    name = "server"
    start_seconds = 120
    stop_seconds = 8
    start_attempts = 3

    def __init__(self, folder):
        self.folder = pathlib.Path(folder)
        self.folder.mkdir(parents=True, exist_ok=True)
        self.log_path = self.folder / f"{self.name}.log"
        self.process = None

    def command(self):
        raise NotImplementedError

    def choose_ports(self):
        pass

    def is_up(self):
        raise NotImplementedError

    def environment(self):
        return ENVIRONMENT

    def start(self):
        """Starts it and waits until it serves. A port lost to somebody else is worth another try."""
        for attempt in range(self.start_attempts):
            self.choose_ports()
            try:
                self.spawn()
                self.wait_up()
                return self
            except ServerFailed:
                self.kill()
                if attempt == self.start_attempts - 1:
                    raise
        raise AssertionError("not reached")

    def spawn(self):
        self.spawned = time.monotonic()
        with open(self.log_path, "ab") as log:
            self.process = child(
                self.command(),
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=subprocess.STDOUT,
                cwd=self.folder,
                env=self.environment(),
            )

    def wait_up(self):
        deadline = time.monotonic() + self.start_seconds
        while time.monotonic() < deadline:
            if self.process.poll() is not None:
                raise ServerFailed(f"{self.name} ended with {self.process.returncode}:\n{self.log_tail()}")
            if self.is_up():
                return
            time.sleep(0.05)
        raise ServerFailed(f"{self.name} not up after {self.start_seconds} s:\n{self.log_tail()}")

    def log_tail(self, lines=25):
        try:
            text = self.log_path.read_text(errors="replace")
        except OSError:
            return ""
        return "\n".join(text.splitlines()[-lines:])

    def stop(self):
        """SIGTERM, then SIGKILL past the deadline. Returns the exit status (negative: a signal)."""
        if self.process is None or self.process.poll() is not None:
            return None if self.process is None else self.process.returncode
        self.process.terminate()
        try:
            return self.process.wait(self.stop_seconds)
        except subprocess.TimeoutExpired:
            self.process.kill()
            return self.process.wait()

    def kill(self):
        if self.process is not None and self.process.poll() is None:
            self.process.kill()
            self.process.wait()

    def freeze(self):
        """Stops it where it is. The signal alone does not: its threads may answer for a moment longer."""
        self.process.send_signal(signal.SIGSTOP)
        os.waitid(os.P_PID, self.process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)

    def thaw(self):
        self.process.send_signal(signal.SIGCONT)

    def memory_bytes(self):
        """Resident memory now."""
        text = pathlib.Path(f"/proc/{self.process.pid}/status").read_text()
        return int(re.search(r"^VmRSS:\s+(\d+) kB", text, re.M).group(1)) * 1024

    def memory_peak_bytes(self):
        text = pathlib.Path(f"/proc/{self.process.pid}/status").read_text()
        return int(re.search(r"^VmHWM:\s+(\d+) kB", text, re.M).group(1)) * 1024


class ClickHouseError(Exception):
    """ClickHouse refused a statement; the message is its own."""


class ClickHouse(Server):
    """What all engines share: the HTTP port and how to ask."""

    engine = ""
    version = ""  # the real one, where engine says "26.12"
    http_port = 0
    users = ""  # of a test's own, as in users.xml
    profiles = ""  # likewise
    settings = ""  # likewise, of config.xml; not on 18.16
    # `default`, and so every client that names no user, has only ORDINARY_GRANTS. chxad then logs in as `chxa`, and
    # query() as `admin`. Otherwise all three are `default`, who may do everything.
    ordinary = False

    @property
    def is_ordinary(self):
        return self.ordinary and self.version != versions.OLDEST and versions.has_users(self.version)

    @property
    def account(self):
        """The options that make chxad log in."""
        if not self.is_ordinary:
            return {}
        return {"clickhouse_user": "chxa", "clickhouse_password_file": self.folder / "chxa.password"}

    @property
    def url(self):
        return f"http://127.0.0.1:{self.http_port}"

    def with_own(self, users_xml):
        return users_xml.replace("</users>", f"{self.users}</users>").replace("</profiles>", f"{self.profiles}</profiles>")

    def is_up(self):
        try:
            return self.query("SELECT 1", timeout=5) == "1\n"
        except (OSError, http.client.HTTPException, ClickHouseError):
            return False

    def query(self, statement, body=None, timeout=120, settings=None, raw=False):
        """Runs one statement; body is an INSERT's data (bytes, a file or an iterator of bytes)."""
        versions.skip_unless_possible(self.version, statement)
        connection = http.client.HTTPConnection("127.0.0.1", self.http_port, timeout=timeout)
        try:
            parameters = {**({"user": "admin"} if self.is_ordinary else {}), **(settings or {})}
            if body is None:
                body = statement.encode()
            else:
                parameters["query"] = statement
            target = "/?" + urllib.parse.urlencode(parameters)
            connection.request("POST", target, body=body)
            response = connection.getresponse()
            answer = response.read()
        finally:
            connection.close()
        in_use = b"detached but still used by some query" in answer or b"some tables are still in use" in answer
        if statement.startswith(("ATTACH ", "DETACH ")) and in_use and timeout > 1:
            time.sleep(0.1)  # a node may be looking at the table
            return self.query(statement, timeout=timeout - 1, settings=settings, raw=raw)
        if response.status != 200 or response.getheader("X-ClickHouse-Exception-Code"):
            raise ClickHouseError(answer.decode(errors="replace"))
        return answer if raw else answer.decode()

    def without_foreign_database(self):
        """For a block in which ClickHouse itself must not depend on it: see ClickHouse25."""
        return contextlib.nullcontext()

    def rows(self, statement, **options):
        """The answer's rows, each a list of strings (TabSeparated, unescaped by nobody)."""
        return [line.split("\t") for line in self.query(statement, **options).splitlines()]

    def value(self, statement, **options):
        return self.query(statement, **options).rstrip("\n")


def zookeeper_config(zookeeper):
    """The part of ClickHouse's configuration that names its ZooKeeper: anything with a port, or None."""
    if zookeeper is None:
        return ""
    return (
        f"<zookeeper><node><host>127.0.0.1</host><port>{zookeeper.port}</port></node>"
        "<session_timeout_ms>30000</session_timeout_ms></zookeeper>"
        f"<auxiliary_zookeepers><second><node><host>127.0.0.1</host><port>{zookeeper.port}</port></node>"
        "<root>/second</root></second></auxiliary_zookeepers>"
    )


CONFIG_18 = """<?xml version="1.0"?>
<yandex>
  <logger><level>warning</level><console>1</console></logger>
  <core_dump><size_limit>0</size_limit></core_dump>
  <timezone>UTC</timezone>
  <listen_host>127.0.0.1</listen_host>
  <http_port>{http_port}</http_port>
  <tcp_port>{tcp_port}</tcp_port>
  <interserver_http_host>127.0.0.1</interserver_http_host>
  <interserver_http_port>{interserver_port}</interserver_http_port>
  <max_connections>4096</max_connections>
  <max_concurrent_queries>400</max_concurrent_queries>
  <keep_alive_timeout>10</keep_alive_timeout>
  <mark_cache_size>268435456</mark_cache_size>
  <path>{folder}/data/</path>
  <tmp_path>{folder}/tmp/</tmp_path>
  <format_schema_path>{folder}/format_schemas/</format_schema_path>
  <users_config>users.xml</users_config>
  <default_profile>default</default_profile>
  <default_database>default</default_database>
  <dictionaries_config>*_dictionary.xml</dictionaries_config>
  <macros><shard>1</shard><replica>{replica}</replica></macros>
  <remote_servers>
    <test><shard><replica><host>127.0.0.1</host><port>{tcp_port}</port></replica></shard></test>
  </remote_servers>
  {zookeeper}
</yandex>
"""

USERS_18 = """<?xml version="1.0"?>
<yandex>
  <profiles><default><max_memory_usage>4000000000</max_memory_usage></default></profiles>
  <users><default>
    <password></password>
    <networks><ip>127.0.0.1</ip></networks>
    <profile>default</profile>
    <quota>default</quota>
  </default></users>
  <quotas><default/></quotas>
</yandex>
"""


class ClickHouse18(ClickHouse):
    """Debian's ClickHouse 18.16.1, with an own configuration."""

    name = "clickhouse18"
    engine = version = "18.16"

    def __init__(self, folder, zookeeper=None, replica="r1"):
        versions.skip_if_binary("ClickHouse 18.16")
        super().__init__(folder)
        self.zookeeper = zookeeper
        self.replica = replica

    def choose_ports(self):
        self.http_port, self.tcp_port, self.interserver_port = (free_port() for _ in range(3))
        self.folder.joinpath("config.xml").write_text(
            CONFIG_18.format(
                http_port=self.http_port,
                tcp_port=self.tcp_port,
                interserver_port=self.interserver_port,
                folder=self.folder,
                replica=self.replica,
                zookeeper=zookeeper_config(self.zookeeper),
            )
        )
        self.write_users()

    def write_users(self):
        """A running server reads them again by itself, but only if the file's time is in another second."""
        new, current = self.folder / "users.new", self.folder / "users.xml"
        new.write_text(self.with_own(USERS_18))
        if current.exists():
            os.utime(new, (current.stat().st_mtime + 1,) * 2)
        new.rename(current)

    def command(self):
        return ["/usr/sbin/clickhouse-server", f"--config-file={self.folder}/config.xml"]


CONFIG_26 = """<clickhouse>
  {for_replicas}<listen_host>127.0.0.1</listen_host>{settings}
  <logger><log>{folder}/engine.log</log><level>warning</level></logger>
  <timezone>UTC</timezone>
  <!-- Dozens of idle servers would each read their memory use 20 times a second. -->
  <memory_worker_period_ms>1000</memory_worker_period_ms>
  <!-- A server's default. The engine in the library has 0; a test that needs that says so in its table's SETTINGS. -->
  <merge_tree><old_parts_lifetime>480</old_parts_lifetime></merge_tree>
  <storage_configuration>
    <disks>
      <first><path>{folder}/disk1/</path></first>
      <second><path>{folder}/disk2/</path></second>
    </disks>
    <policies>
      <two_disks><volumes><main><disk>first</disk><disk>second</disk></main></volumes></two_disks>
    </policies>
  </storage_configuration>
  <remote_servers>
    <test><shard><replica><host>127.0.0.1</host><port>{tcp_port}</port></replica></shard></test>
  </remote_servers>
  <macros><shard>1</shard><replica>{replica}</replica></macros>
  {zookeeper}
  <users_config>{folder}/users.xml</users_config>
</clickhouse>
"""

# Besides the default user, the service account with no more rights than deploy/docs/security.md gives it.
# e2e/scripts/test_server_defaults.py has the reasons for the two settings.
USERS_26 = """<clickhouse>
  <profiles><default><allow_settings_after_format_in_insert>1</allow_settings_after_format_in_insert>
    <async_insert_poll_timeout_ms>1000</async_insert_poll_timeout_ms>{defaults}</default></profiles>
  <quotas><default/></quotas>
  <users>
    <default>
      <password/><networks><ip>::/0</ip></networks><profile>default</profile><quota>default</quota>{default_grants}
    </default>
    <admin><password/><networks><ip>::/0</ip></networks><profile>default</profile><quota>default</quota></admin>
    <chxa>
      <password>secret</password><networks><ip>::/0</ip></networks><profile>default</profile><quota>default</quota>
      {grants}
    </chxa>
  </users>
</clickhouse>
"""


# Of a user who loads the tests' databases, reads them, and may act as an operator.
ORDINARY_GRANTS = (
    "GRANT SELECT, INSERT, dictGet ON db*.*",
    "GRANT SELECT, INSERT ON chxa_s_by_default.*",
    "GRANT INSERT ON chxa.operators",
)


def grants_xml(grants):
    return "<grants>" + "".join(f"<query>{grant}</query>" for grant in grants) + "</grants>"


def showing_policies(text: str) -> str:
    """A user without <grants> may do everything but see the row policies, which chxad's account must."""
    root = ElementTree.fromstring(text)
    for user in root.iterfind("users/*"):
        if user.find("grants") is None and user.find("access_management") is None:
            ElementTree.SubElement(user, "access_management").text = "1"
    return ElementTree.tostring(root, encoding="unicode")


def documented_grants():
    """Its example database is every test's."""
    text = (ROOT / "deploy" / "docs" / "security.md").read_text()
    found = re.findall(r"^GRANT .* TO chxa;$", text, re.M)
    assert len(found) > 2, "deploy/docs/security.md has no grants for the service account"
    return [grant.removesuffix(" TO chxa;").replace("shop.*", "db*.*") for grant in found]


class ClickHouse26(ClickHouse):
    """ClickHouse 26.12 out of chDB's package, or the version that CHXA_CLICKHOUSE puts in its place.

    With a ZooKeeper it has replicated tables. Other replicas fetch from the first address that it listens on.
    """

    name = "clickhouse26"
    engine = "26.12"
    version = versions.CHOSEN
    flags = ()  # settings for every statement, as --name=value
    sql_users = "data/access"  # the folder in which a whole server keeps them

    def __init__(self, folder, zookeeper=None, replica="r1"):
        super().__init__(folder)
        self.zookeeper = zookeeper
        self.replica = replica

    def choose_ports(self):
        self.http_port, self.tcp_port = free_port(), free_port()
        for disk in ("disk1", "disk2"):
            (self.folder / disk).mkdir(exist_ok=True)
        settings = self.settings
        if versions.mode_of(self.version) != "library":
            ports = {"http_port": self.http_port, "tcp_port": self.tcp_port, "interserver_port": free_port()}
            settings += versions.config(self.version, folder=self.folder, sql_users=self.sql_users, **ports)
        self.folder.joinpath("config.xml").write_text(
            CONFIG_26.format(
                folder=self.folder,
                tcp_port=self.tcp_port,
                replica=self.replica,
                zookeeper=zookeeper_config(self.zookeeper),
                settings=settings,
                for_replicas="<listen_host>127.0.0.2</listen_host>" if self.zookeeper and versions.is_patched(self.version) else "",
            )
        )

        self.write_users()

    def write_users(self):
        """Read at the start only: the engine in the library has no place for users that SQL makes."""
        opens_ports = () if versions.is_whole(self.version) else ("GRANT SYSTEM LISTEN ON *.*",)  # as `default`
        default_grants = grants_xml(ORDINARY_GRANTS + opens_ports) if self.is_ordinary else ""
        grants, defaults = grants_xml(documented_grants()), versions.defaults(self.version)
        if versions.BINARY:
            defaults = ""
        defaults += "".join("<{0}>{1}</{0}>".format(*flag[2:].split("=", 1)) for flag in self.flags)
        users = self.with_own(USERS_26.format(grants=grants, default_grants=default_grants, defaults=defaults))
        has_policies = not self.is_ordinary and "<boss>" in self.users  # so chxad must close its scratch databases
        if has_policies or not versions.has_users(self.version) or versions.numbers(self.version) >= (26, 12):
            users = showing_policies(users)
        self.folder.joinpath("chxa.password").write_text("secret")
        self.folder.joinpath("users.xml").write_text(versions.users(self.version, users))

    def log_tail(self, lines=25):
        """The engine says what went wrong in a file of its own."""
        own = self.folder / "engine.log"
        said = own.read_text(errors="replace").splitlines() if own.exists() else []
        return "\n".join([super().log_tail(lines), *[line for line in said if " <" in line][-lines:]])

    def environment(self):
        if versions.BINARY:
            return {**ENVIRONMENT, "CLICKHOUSE_WATCHDOG_ENABLE": "0"}  # or it forks, and our signals miss the server
        if self.zookeeper is None:
            return ENVIRONMENT
        # The same after every start, as a server's is that keeps it in a file.
        identity = uuid.uuid5(uuid.NAMESPACE_URL, str(self.folder)).hex
        return {**ENVIRONMENT, "CHXA_TEST_REPLICA": f"{identity}:{self.http_port}"}

    def command(self):
        if versions.BINARY:
            return [versions.BINARY, "server", f"--config-file={self.folder}/config.xml"]
        if self.version != versions.LIBRARY:
            return [*versions.command(self.version), LAUNCHER.with_name("chdb_replica.so")]
        return [
            LAUNCHER,
            LIBCHDB,
            f"--path={self.folder}/data",
            f"--http_port={self.http_port}",
            f"--tcp_port={self.tcp_port}",
            f"--config-file={self.folder}/config.xml",
            "--log-level=warning",  # the engine does not take it from the file
            "--query",
            "SYSTEM START LISTEN HTTP; SYSTEM START LISTEN TCP; "
            "SELECT sleepEachRow(3) FROM numbers(100000000) SETTINGS max_block_size=1, interactive_delay=60000000 FORMAT Null",
        ]


# What ClickHouse's own package sets, where a client can notice it. Left out, because they cost processor time: the log level
# `trace`, the system logs such as query_log, the memory profiler, and the queue for ON CLUSTER.
PACKAGED = {
    "async_load_databases": "true",
    "keep_alive_timeout": "10",
    "max_concurrent_queries": "1000",
    "concurrent_threads_soft_limit_ratio_to_cores": "2",
    "concurrent_threads_scheduler": "fair_round_robin",
    "custom_settings_prefixes": "SQL_",
    "http_options_response": "<header><name>Access-Control-Allow-Origin</name><value>*</value></header>",
    "access_control_improvements": (
        "<users_without_row_policies_can_read_rows>true</users_without_row_policies_can_read_rows>"
        "<on_cluster_queries_require_cluster_grant>true</on_cluster_queries_require_cluster_grant>"
        "<select_from_system_db_requires_grant>true</select_from_system_db_requires_grant>"
        "<select_from_information_schema_requires_grant>true</select_from_information_schema_requires_grant>"
        "<settings_constraints_replace_previous>true</settings_constraints_replace_previous>"
        "<table_engines_require_grant>false</table_engines_require_grant>"
    ),
    "backups": "<allowed_path>backups</allowed_path><allowed_disk>backups</allowed_disk>",
}
PACKAGED_QUOTA = "<quotas><default><interval><duration>3600</duration></interval></default>"  # it counts, and limits nothing


@functools.cache
def refusing_socket():
    """It has a port, but does not listen. So nobody else gets that port, and each connection is refused."""
    held = socket.socket()
    held.bind(("127.0.0.1", 0))
    return held


class ClickHouse25(ClickHouse26):
    """The whole server 25.8, out of chDB's package, set up as people run it.

    It has two things that are none of chxad's business: the disk `backups`, and the MySQL database `zabbix`, whose server
    is away. So a query of system.tables or system.columns fails unless it names its databases. A statement about a missing table
    may get code 279 instead of 60, because ClickHouse looks for a similar name in every database.
    """

    name = "clickhouse25"
    engine = versions.WHOLE
    version = versions.FOR_WHOLE
    has_extras = True  # those two; chxad 0.4.0 and older cannot run beside them
    detaching = threading.Lock()

    def choose_ports(self):
        super().choose_ports()
        path = self.folder / "config.xml"
        packaged = "".join(f"<{name}>{value}</{name}>" for name, value in PACKAGED.items() if f"<{name}>" not in self.settings)
        config = path.read_text().replace("</clickhouse>", f"  {packaged}\n</clickhouse>")
        if self.has_extras:
            (self.folder / "backups").mkdir(exist_ok=True)
            config = config.replace("</disks>", f"<backups><type>local</type><path>{self.folder}/backups/</path></backups></disks>")
            metadata, port = self.folder / "data" / "metadata", refusing_socket().getsockname()[1]
            metadata.mkdir(parents=True, exist_ok=True)
            (metadata / "zabbix.sql").write_text(f"ATTACH DATABASE zabbix ENGINE = MySQL('127.0.0.1:{port}', 'z', 'reader', '')\n")
        path.write_text(config)

    @contextlib.contextmanager
    def without_foreign_database(self):
        with self.detaching:
            self.query("DETACH DATABASE zabbix")
            try:
                yield
            finally:
                self.query("ATTACH DATABASE zabbix")

    def query(self, statement, *arguments, **options):
        """A SYSTEM statement without a table visits every database."""
        try:
            return super().query(statement, *arguments, **options)
        except ClickHouseError as error:
            if not statement.startswith("SYSTEM ") or "Connections to mysql failed" not in str(error):
                raise
        with self.without_foreign_database():
            return super().query(statement, *arguments, **options)

    def with_own(self, users_xml):
        return super().with_own(users_xml.replace("<quotas><default/>", PACKAGED_QUOTA))

    def wait_up(self):
        """The package races with itself while it loads tables, about once in 500 starts. The next start succeeds."""
        try:
            super().wait_up()
        except ServerFailed as failure:
            if "recursive_mutex lock failed" not in str(failure).splitlines()[-1]:
                raise
            self.spawn()
            super().wait_up()


KINDS = {kind.engine: kind for kind in (ClickHouse18, ClickHouse25, ClickHouse26)}


def clickhouse(engine_name, folder, zookeeper=None, replica="r1", ordinary=True):
    """A server that is not started yet. Ordinary users may write to its databases db*."""
    server = KINDS[engine_name](folder, zookeeper, replica)
    server.ordinary = ordinary
    return server


class ApacheZooKeeper(Server):
    """Debian's ZooKeeper 3.8, one server."""

    name = "zookeeper"
    port = 0

    @property
    def address(self):
        return f"127.0.0.1:{self.port}"

    def choose_ports(self):
        self.port = free_port()
        self.folder.joinpath("zoo.cfg").write_text(
            f"tickTime=500\ndataDir={self.folder}/data\nclientPort={self.port}\n"
            "clientPortAddress=127.0.0.1\nadmin.enableServer=false\nmaxClientCnxns=0\n"
            "4lw.commands.whitelist=ruok,mntr,cons\nmaxSessionTimeout=60000\n"
        )

    def environment(self):
        return {
            **ENVIRONMENT,
            "JMXDISABLE": "true",
            "ZOO_LOG_DIR": str(self.folder),
            # With few processors, it is cheaper to read and write in the thread that polls the sockets.
            "JVMFLAGS": "-Xmx512m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Dzookeeper.nio.numWorkerThreads=0",
        }

    def command(self):
        script = "/usr/share/zookeeper/bin/zkServer.sh"
        return [script, "start-foreground", self.folder / "zoo.cfg"]

    def is_up(self):
        try:
            with socket.create_connection(("127.0.0.1", self.port), timeout=2) as connection:
                # "ruok" is answered before it takes sessions.
                connection.sendall(b"mntr")
                return b"zk_server_state" in connection.makefile("rb").read()
        except OSError:
            return False


# Without interserver_listen_host, the port of Raft is open on every interface. The sessions have ApacheZooKeeper's limits.
KEEPER_CONFIG = """<clickhouse>
  <logger><level>warning</level><console>1</console></logger>
  <listen_host>127.0.0.1</listen_host>
  <interserver_listen_host>127.0.0.1</interserver_listen_host>
  <max_connections>4096</max_connections>
  <keeper_server>
    <tcp_port>{port}</tcp_port>
    <server_id>1</server_id>
    <storage_path>{folder}/data</storage_path>
    <coordination_settings>
      <min_session_timeout_ms>1000</min_session_timeout_ms>
      <session_timeout_ms>60000</session_timeout_ms>
    </coordination_settings>
    <raft_configuration>
      <server><id>1</id><hostname>127.0.0.1</hostname><port>{raft_port}</port></server>
    </raft_configuration>
  </keeper_server>
</clickhouse>
"""


class Keeper(ApacheZooKeeper):
    """ClickHouse Keeper, one server, out of the binary that CHXA_CLICKHOUSE names."""

    name = "keeper"

    def choose_ports(self) -> None:
        self.port = free_port()
        config = KEEPER_CONFIG.format(folder=self.folder, port=self.port, raft_port=free_port())
        self.folder.joinpath("keeper.xml").write_text(config)

    def environment(self) -> dict[str, str]:
        return ENVIRONMENT

    def command(self) -> list[str]:
        return [versions.BINARY, "keeper", f"--config-file={self.folder}/keeper.xml"]


# For replicated tables, and as the store.
ZooKeeper = Keeper if versions.BINARY else ApacheZooKeeper

# A busy machine may need more than the default for a commit, which would then be answered 202.
PATIENT = {"wait_ms_default": 300_000}


class Chxad(Server):
    """The server under test. Its address is the one that it prints."""

    name = "chxad"
    program = BUILD / "chxad"
    address = ""
    # Longer than its own deadline, stop_timeout_ms.
    stop_seconds = 40
    start_attempts = 1

    def __init__(self, folder, node, store, clickhouse, options=None):
        super().__init__(folder)
        self.node = node
        self.store = store
        self.clickhouse = clickhouse
        self.options = dict(options or {})

    @property
    def url(self):
        return f"{'https' if 'tls_certificate' in self.options else 'http'}://{self.address}"

    def command(self):
        flags = {
            "node": self.node,
            # The second start is at the same address, as it is in life.
            "listen": self.address or self.reserve_address(),
            "store": self.store,
            "clickhouse": self.clickhouse.url,
            **({} if "clickhouse_user" in self.options else getattr(self.clickhouse, "account", {})),
            **self.options,
        }
        command = [self.program]
        for key, value in flags.items():
            command += [f"--{key}", str(value)]
        return command

    def reserve_address(self):
        """Binds a port without listening, so that the kernel gives it to nobody else while chxad is down."""
        holder = socket.socket()
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        holder.bind(("127.0.0.1", 0))
        weakref.finalize(self, holder.close)
        return f"127.0.0.1:{holder.getsockname()[1]}"

    def bury(self):
        """Kills it, and spares the test the wait for its lock. (A short session would also end on a busy machine.)"""
        self.kill()
        if self.store.startswith("zookeeper:"):
            import stored  # only here is a ZooKeeper client needed

            with stored.opened(self.store) as store:
                store.zk.delete(f"{store.base}/nodes/{self.node}", recursive=True)

    def spawn(self):
        self.seen = self.log_path.stat().st_size if self.log_path.exists() else 0
        super().spawn()

    def is_up(self):
        with open(self.log_path, "rb") as log:
            log.seek(self.seen)
            found = re.search(rb"^chxad ready on (?:http://)?(\S+)$", log.read(), re.M)
        if found:
            self.address = found.group(1).decode()
        return found is not None


class Folder:
    """A private temporary folder, removed at the end (kept when CHXA_TEST_KEEP is set)."""

    def __init__(self, prefix="chxa-test-"):
        # Next to where the caller wants it; parts are linked and renamed, so one filesystem for all.
        self.path = pathlib.Path(tempfile.mkdtemp(prefix=prefix, dir=os.environ.get("CHXA_TEST_TMP")))
        atexit.register(self.remove)

    def remove(self):
        if os.environ.get("CHXA_TEST_KEEP"):
            print(f"kept {self.path}", file=sys.stderr)
        else:
            shutil.rmtree(self.path, ignore_errors=True)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("--clickhouse", choices=KINDS)
    parser.add_argument("--zookeeper", action="store_true")
    parser.add_argument("command", nargs=argparse.REMAINDER)
    arguments = parser.parse_args()
    command = [word for word in arguments.command if word != "--"] or [os.environ.get("SHELL", "/bin/sh")]

    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    folder = Folder()
    environment = {**ENVIRONMENT, "CHXA_TEST_TMP": str(folder.path)}
    servers = []
    try:
        if arguments.zookeeper:
            servers.append(ZooKeeper(folder.path / "zookeeper").start())
            environment["CHXA_TEST_ZOOKEEPER"] = servers[-1].address
            if versions.BINARY:
                import given_store  # only here is a ZooKeeper client needed

                environment.update(given_store.describe(servers[-1].address), CHXA_TEST_ROOT="/chxa-test")
        if arguments.clickhouse:
            zookeeper = servers[0] if servers else None
            server = KINDS[arguments.clickhouse](folder.path / "clickhouse", zookeeper)
            server.settings = f"<custom_local_disks_base_directory>{folder.path}/</custom_local_disks_base_directory>"
            servers.append(server.start())
            environment["CHXA_TEST_CLICKHOUSE"] = servers[-1].url
        return subprocess.run(command, env=environment, check=False).returncode
    finally:
        for server in reversed(servers):
            server.stop()


if __name__ == "__main__":
    sys.exit(main())
