# SPDX-License-Identifier: Apache-2.0
"""Two ClickHouse servers with their nodes. Sends the rows of a route directly, or in a transaction.

The caller is an ordinary user, and chxad's account has the documented grants. `default` makes and reads the tables.
"""
import contextlib
import dataclasses
import http.client
import itertools
import re
from xml.sax.saxutils import escape

import pytest

import servers
import type_samples
import versions
from fixtures import renew_time_limit
from rest import Client, until
from shards import ClickHouses, Shards

CALLER, ACCOUNT, PASSWORD = "loader", "chxa", "secret"
CALLER_GRANTS = ["GRANT SELECT, INSERT ON db*.*"]
SECONDS = 30
NO_TABLE = "no table: "

_numbers = itertools.count(1)


@dataclasses.dataclass
class Outcome:
    rows: list = dataclasses.field(default_factory=list)  # of all servers and tables
    refusal: str = ""
    fault: str = ""  # something that may never happen
    has_plain_strings: bool = False  # see large_bodies.py


class Refused(Exception):
    pass


def user_xml(name, profile, grants):
    queries = "".join(f"<query>{grant}</query>" for grant in grants)
    return (
        f"<{name}><password>{PASSWORD}</password><networks><ip>127.0.0.1</ip></networks><profile>{profile}</profile>"
        f"<quota>default</quota><grants>{queries}</grants></{name}>"
    )


def profile_xml(name, settings):
    return f"<{name}>{''.join(f'<{key}>{escape(value)}</{key}>' for key, value in settings.items())}</{name}>"


def accepted(answer):
    if answer.status >= 400:
        raise Refused(f"{answer.code}: {answer.error['message']}")
    return answer


class Rig:
    def __init__(self, clickhouses, zookeeper, home):
        self.clickhouses, self.zookeeper, self.home = clickhouses, zookeeper, home
        self.servers = clickhouses.servers
        self.server = self.servers[0]
        self.permissive = type_samples.permissive(self.server)
        (home / "password").write_text(PASSWORD)
        self.open()

    def open(self):
        name = f"{self.home.name}-{next(_numbers)}"
        self.shards = Shards(self.clickhouses, self.home / name, f"zookeeper:{self.zookeeper.address}/{name}")
        self.database = self.shards.database
        self.nodes, self.account = [], ACCOUNT
        self.unready = {}  # why no node starts, by account
        self.made = {}  # the prefix of each route's tables, by their definitions

    def close(self):
        self.stop_nodes()
        self.shards.close()

    def restart(self):
        for process in (*self.nodes, *self.servers):
            process.kill()
        self.nodes = []
        self.close()
        self.open()

    # ---- users and nodes ----

    def define(self, profiles, of_accounts):
        """Makes a user for each profile, with its name. Only a whole server reads its users again."""
        self.close()
        grants = servers.documented_grants() if of_accounts else CALLER_GRANTS
        for server in self.servers:
            server.profiles = "".join(profile_xml(name, settings) for name, settings in profiles.items())
            server.users = user_xml(CALLER, "default", CALLER_GRANTS)
            server.users += "".join(user_xml(name, name, grants) for name in profiles)
            server.write_users()
            if versions.is_patched(server.version):
                server.kill()
            else:
                server.query("SYSTEM RELOAD USERS")
        self.clickhouses.start()
        self.open()

    def stop_nodes(self):
        nodes, self.nodes = self.nodes, []
        for node in nodes:
            assert node.stop() == 0, node.log_tail(40)

    def start_nodes(self, count, account):
        """A node that does not get ready says why: that is a refusal."""
        if account in self.unready:
            raise Refused(self.unready[account])
        if account != self.account:
            self.stop_nodes()
        self.account = account
        options = {"clickhouse_user": account, "clickhouse_password_file": self.home / "password"}
        options["metrics_open"] = "true"
        new = [
            servers.Chxad(self.shards.home / f"n{place}", f"n{place}", self.shards.store, self.servers[place], options)
            for place in range(len(self.nodes), count)
        ]
        for node in new:
            node.spawn()
            self.nodes.append(node)
        for node in new:
            waits = until(lambda: node.is_up() or self.why_not_ready(node), lambda: node.log_tail(3), SECONDS, 0.01)
            if waits is not True:
                self.stop_nodes()
                raise Refused(self.unready.setdefault(account, f"NOT_READY: {waits}"))
        client = Client(self.nodes[0].url, SECONDS)
        if new and count > 1:
            until(lambda: all(node["addresses"] for node in client.request("GET", "/v1/nodes").ok()["nodes"]),
                  self.nodes[1].log_tail, 10)
        return client

    @staticmethod
    def why_not_ready(node):
        assert node.process.poll() is None, f"chxad has ended: {node.log_tail(3)}"
        found = re.search(rb"recovery waits.*", node.log_path.read_bytes()[node.seen :])
        return found and found[0].decode(errors="replace")

    # ---- tables ----

    def fill(self, route, text):
        prefix = self.made[repr(route.tables)]
        return re.sub(r"#(\w+)", rf"{self.database}, {prefix}\1", text).replace("@", f"{self.database}.{prefix}")

    def run(self, route, statement, n_servers=None, **options):
        text, chosen = self.fill(route, statement), self.servers[: n_servers or route.n_servers]
        try:
            return [server.query(text, timeout=SECONDS, settings=self.permissive, **options) for server in chosen]
        except OSError as error:
            raise OSError(f"{error!r} for {text[:80]}") from error

    def make(self, route):
        """Creates its tables, unless it has. Raises Refused."""
        key = repr(route.tables)
        if key in self.made:
            return
        # A name that a setting can refer to.
        self.made[key] = "" if "src" in route.tables else f"r{next(_numbers)}_"
        try:
            for name, text in route.tables.items():
                self.run(route, f"CREATE {'MATERIALIZED VIEW' if text.startswith('TO ') else 'TABLE'} @{name} {text}")
        except servers.ClickHouseError as error:
            self.drop(route)
            raise Refused(f"{NO_TABLE}{error}") from error
        if route.filling:
            self.run(route, route.filling)

    def drop(self, route):
        if repr(route.tables) in self.made:
            for name in reversed(route.tables):
                self.run(route, f"DROP TABLE IF EXISTS @{name}")
            del self.made[repr(route.tables)]

    def take_rows(self, route):
        """Returns what the tables have, and empties or drops them."""
        rows = []
        for name, shown in route.reads.items():
            if route.name == "replicas" and route.n_servers > 1:
                self.run(route, f"SYSTEM SYNC REPLICA @{name} LIGHTWEIGHT")
            answers = self.run(route, f"SELECT {shown} FROM @{name} SETTINGS max_partitions_to_read = 0", raw=True)
            rows += [(place, name, row) for place, answer in enumerate(answers) for row in sorted(answer.splitlines())]
            if any(answers) and not route.is_used_once:
                self.run(route, f"TRUNCATE TABLE @{name}")
        if route.is_used_once:
            self.drop(route)
        return rows

    def outcome(self, route, send):
        """send() writes the rows, or raises Refused. It returns true if they were parsed as plain strings."""
        renew_time_limit()
        outcome = Outcome()
        try:
            try:
                self.make(route)
                outcome.has_plain_strings = bool(send())
            except Refused as refused:
                outcome.refusal = str(refused)
            outcome.rows = self.take_rows(route) if repr(route.tables) in self.made else []
        except (AssertionError, OSError, http.client.HTTPException, servers.ClickHouseError) as fault:
            outcome.fault = repr(fault)
            self.restart()  # or else its rows could still arrive, and count for another case
        return outcome

    # ---- the two ways ----

    def direct(self, route, caller=CALLER):
        settings = {"user": caller, "password": PASSWORD, **route.settings}
        if route.n_nodes > 1:
            settings["distributed_foreground_insert"] = 1

        def send():
            try:
                for statement, body in route.writes:
                    self.server.query(self.fill(route, statement), body, SECONDS, settings, raw=True)
            except servers.ClickHouseError as error:
                raise Refused(error) from error

        return self.outcome(route, send)

    def transaction(self, route, caller=CALLER, account=ACCOUNT):
        def send():
            client = self.start_nodes(route.n_nodes, account)
            client.headers = {"X-ClickHouse-User": caller, "X-ClickHouse-Key": PASSWORD}
            before = self.count_plain_strings(route)
            self.load(client, route)
            return self.count_plain_strings(route) > before

        return self.outcome(route, send)

    def count_plain_strings(self, route):
        client = Client(self.nodes[0].url, SECONDS)
        return sum(client.metrics("plain_string_writes_total")) if route.name.startswith("large") else 0

    def load(self, client, route):
        xid = f"sweep:{next(_numbers)}"
        accepted(client.begin(xid, **({"batch": True} if route.batch else {})))
        with self.rolled_back_if_refused(client, xid):
            for statement, body in route.writes:
                accepted(client.write(xid, self.fill(route, statement), body, **route.settings))
            accepted(client.prepare(xid, wait_ms=SECONDS * 500)).ok()
            if route.converts:
                self.convert(client, xid, route)
            else:
                client.commit(xid, wait_ms=SECONDS * 500).ok()

    @contextlib.contextmanager
    def rolled_back_if_refused(self, client, xid):
        try:
            yield
        except Refused:
            assert client.rollback(xid).ok()["state"] == "Aborted"
            raise

    def convert(self, client, xid, route):
        self.run(route, "ALTER TABLE @t MODIFY COLUMN b Int64")
        client.commit(xid, wait_ms=100)
        until(lambda: (seen := client.get(xid).ok())["blocked"] or seen["converted_to"], "no conversion", pause=0.02)
        if not client.get(xid).ok()["converted_to"]:  # an operator's try has the error
            operator = Client(self.nodes[0].url, SECONDS, headers={**client.headers, "X-ClickHouse-User": self.account})
            accepted(operator.request("POST", client.path(xid, "resolve"), b'{"action": "convert"}'))
        until(lambda: client.get(xid).ok()["state"] == "Committed", lambda: client.get(xid), pause=0.02)


@pytest.fixture
def rig(lab, home, request):
    """States have servers of their own: ClickHouse crashes if it starts with some of them in a dropped table."""
    has_states = hasattr(request.node, "callspec") and request.node.callspec.params.get("kind") == "states"
    name = "sweep-states" if has_states else "sweep"
    if name not in lab.running:
        users = user_xml(CALLER, "default", CALLER_GRANTS)
        lab.running[name] = ClickHouses(lab.folder / name, lab.zookeeper, "26.12", users=users)
    rig = Rig(lab.running[name].start(), lab.zookeeper, home)
    yield rig
    rig.close()
