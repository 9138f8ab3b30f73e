# SPDX-License-Identifier: Apache-2.0
"""A ClickHouse cluster of N shards with M replicas each, and a chxad beside every server.

The ClickHouse servers of one version and shape start once, and are shared. Each test gets new nodes, a new store and a
database of its own. Servers and nodes are in the order of their shards: with two replicas, n1 and n2 are shard 1.

Every server knows these clusters, and the macros {cluster} (all), {shard} and {replica}:

    all       every shard, with internal_replication
    plain     the same without it
    weighted  like all, with the weights 2, 5, 2, 5 …
    uneven    like all, with the weights 0, 1, 1 …
    replicas  one shard that has every server as a replica, with internal_replication
    copies    the same without it
    first     only the first server
    last      only the last server
"""
import itertools
import re

import pytest

import servers
from rest import Client, until
from tables import Engine, quoted

_numbers = itertools.count(1)


def cluster_xml(name, shards, internal=True, weights=None):
    """shards: for each, its servers."""
    text = ""
    for shard, weight in zip(shards, weights or itertools.repeat(1), strict=False):
        text += f"<shard><weight>{weight}</weight><internal_replication>{str(internal).lower()}</internal_replication>"
        text += "".join(f"<replica><host>127.0.0.1</host><port>{server.tcp_port}</port></replica>" for server in shard)
        text += "</shard>"
    return f"<{name}>{text}</{name}>"


class Member:
    """A ClickHouse that keeps its ports, because the others know them."""

    shard = 1

    def choose_ports(self):
        if not self.http_port:
            super().choose_ports()

    @property
    def address(self):
        return f"127.0.0.1:{self.tcp_port}"

    def configure(self, clusters):
        path = self.folder / "config.xml"
        macros = f"<cluster>all</cluster><shard>{self.shard}</shard><replica>{self.replica}</replica>"
        port = "" if "<tcp_port>" in path.read_text() else f"<tcp_port>{self.tcp_port}</tcp_port>"
        known = f"{port}<remote_servers>{clusters}</remote_servers>"
        text = re.sub(r"(?s)<remote_servers>.*</remote_servers>", known, path.read_text())
        path.with_suffix(".new").write_text(re.sub(r"<macros>.*</macros>", f"<macros>{macros}</macros>", text))
        path.with_suffix(".new").rename(path)


class Member18(Member, servers.ClickHouse18):
    pass


class Member26(Member, servers.ClickHouse26):
    pass


class ClickHouses:
    """The servers of a cluster. users, profiles, settings: as in servers.ClickHouse."""

    def __init__(self, folder, zookeeper, engine_name, n_shards=2, n_replicas=1, **own):
        kind = Member18 if engine_name == "18.16" else Member26
        self.shards = [[] for _ in range(n_shards)]
        self.servers = []
        self.more = ""
        for shard, replica in itertools.product(range(1, n_shards + 1), range(1, n_replicas + 1)):
            server = kind(folder / f"s{shard}r{replica}", zookeeper, f"s{shard}r{replica}")
            vars(server).update(own, shard=shard)
            server.choose_ports()
            self.shards[shard - 1].append(server)
            self.servers.append(server)
        self.configure("")

    def configure(self, more):
        self.more = more
        clusters = [
            cluster_xml("all", self.shards),
            cluster_xml("plain", self.shards, internal=False),
            cluster_xml("weighted", self.shards, weights=itertools.cycle((2, 5))),
            cluster_xml("uneven", self.shards, weights=[int(len(self.shards) == 1)] + [1] * len(self.shards)),
            cluster_xml("replicas", [self.servers]),
            cluster_xml("copies", [self.servers], internal=False),
            cluster_xml("first", [self.servers[:1]]),
            cluster_xml("last", [self.servers[-1:]]),
        ]
        for server in self.servers:
            server.configure("".join(clusters) + more)

    def define(self, more):
        """Gives the running servers more clusters, from cluster_xml, in place of the last ones. 26.7 must restart."""
        self.configure(more)
        for server in self.servers:
            if server.engine == "18.16":
                server.query("SYSTEM RELOAD CONFIG")
            else:
                server.stop()
        self.start()

    def start(self):
        """Starts those that are not running, side by side."""
        stopped = [server for server in self.servers if server.process is None or server.process.poll() is not None]
        for server in stopped:
            server.spawn()
        for server in stopped:
            server.wait_up()
        return self

    def stop(self):
        for server in self.servers:
            server.kill()


class Shards:
    """What one test has. servers, engines, nodes and clients are parallel lists; `client` is the first."""

    def __init__(self, clickhouses, home, store, database=None):
        self.clickhouses = clickhouses
        self.servers = clickhouses.servers
        self.home = home
        self.store = store
        self.database = database or f"db_shards{next(_numbers)}"
        self.engines = [Engine(server, self.database) for server in self.servers]
        self.is_old = self.engines[0].is_old
        self.nodes, self.clients, self.client = [], [], None
        for engine in self.engines:
            engine.clean_staged()
            engine.create()

    def start_nodes(self, kind=servers.Chxad, each=None, connect=Client, **options):
        """each: more options for single nodes, by their place. connect(url) makes a client."""
        for place, server in enumerate(self.servers):
            name = f"n{place + 1}"
            own = {"session_timeout_ms": 4000, **options, **(each or {}).get(place, {})}
            self.nodes.append(kind(self.home / name, name, self.store, server, own))
            self.nodes[-1].spawn()
        for node in self.nodes:
            node.wait_up()
        self.clients = [connect(node.url) for node in self.nodes]
        self.client = self.clients[0]
        until(lambda: all(node["addresses"] for node in self.client.request("GET", "/v1/nodes").ok()["nodes"]))
        return self

    def query_all(self, statement):
        """Runs it on every server, and returns their answers. {db} is the test's database."""
        return [server.value(statement.replace("{db}", self.database)) for server in self.servers]

    def table(self, name):
        return self.engines[0].table(name)

    def make(self, name, columns, order="ORDER BY k", key="k", cluster="all", engine="MergeTree"):
        """Makes name_local and the Distributed table `name` over it on every server; returns the latter's full name.

        The engine may be "ReplicatedMergeTree", which gets its path here.
        """
        local = f"{name}_local"
        if engine.startswith("Replicated"):
            engine += f"('/shards/{self.home.name}/{self.database}/{local}/{{shard}}', '{{replica}}')"
        self.query_all(f"CREATE TABLE {self.table(local)} ({columns}) ENGINE = {engine} {order}")
        target = f"'{cluster}', {self.database}, {quoted(local)}" + (f", {key}" if key else "")
        self.query_all(f"CREATE TABLE {self.table(name)} ({columns}) ENGINE = Distributed({target})")
        return self.table(name)

    def counts(self, name):
        """The rows of a local table on each server."""
        return [engine.count(engine.table(name)) for engine in self.engines]

    def staged(self):
        return [path for engine in self.engines for path in engine.staged()]

    def close(self):
        running = [node for node in self.nodes if node.process.poll() is None]
        for node in running:
            node.thaw()
        statuses = [node.stop() for node in running]
        if self.clickhouses.more:
            self.clickhouses.define("")
        self.clickhouses.start()
        for engine in self.engines:
            engine.clean_staged()
            engine.drop()
        for node, status in zip(running, statuses, strict=True):
            assert status == 0, f"{node.node} ended with {status} on SIGTERM:\n{node.log_tail(40)}"
        for node in self.nodes:
            assert node.process.returncode in (0, -9, 137), f"{node.node} crashed:\n{node.log_tail(40)}"


@pytest.fixture
def start_shards(lab, home, engine_name):
    """start_shards(n_shards=2, n_replicas=1, users="", profiles="", **options of start_nodes), once in a test."""
    started = []

    def start(n_shards=2, n_replicas=1, users="", profiles="", **options):
        shape = (engine_name, n_shards, n_replicas, users, profiles)
        if shape not in lab.running:
            folder = lab.folder / f"shards-{next(_numbers)}"
            own = {"users": users, "profiles": profiles}
            lab.running[shape] = ClickHouses(folder, lab.zookeeper, engine_name, n_shards, n_replicas, **own)
        store = f"zookeeper:{lab.zookeeper.address}/{home.name}-shards"
        started.append(Shards(lab.running[shape].start(), home, store))
        return started[-1].start_nodes(**options)

    yield start
    for cluster in started:
        for node in cluster.nodes:
            print(f"---- log of {node.node}\n{node.log_tail(30)}")  # pytest shows it if the test has failed
        cluster.close()


@pytest.fixture
def shards(start_shards):
    """Two shards of one replica."""
    return start_shards()
