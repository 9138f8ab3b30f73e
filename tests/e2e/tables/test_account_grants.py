# SPDX-License-Identifier: Apache-2.0
"""chxad demands the grants of its account for writes and prepares, and ends its transactions without them."""

import shutil
import time

import pytest

import servers
import versions
from callers import user
from days import COLUMNS, LAYOUT
from rest import Answer, Client, until
from shards import ClickHouses, Shards
from tool import Tool
from whole_cluster import BOSS, SETTINGS

SEE = "GRANT SHOW TABLES, SHOW COLUMNS ON *.* TO `node`"
BLIND = "REVOKE ALL ON marts.* FROM node"
WIDE = "GRANT CREATE, DROP, SELECT, INSERT, ALTER ON *.*"  # where a name can have no wildcard
OVERWRITE = {"overwrite": "written", "views": "overwrite"}
USERS, UNSEEN = "private/users", "private/unseen"  # outside the data path, as after a change of <path> alone
VERSION = versions.CHOSEN if versions.is_whole(versions.CHOSEN) else versions.WHOLE  # GRANT needs a whole server


class Shop:
    """Two replicas, whose nodes log in as `node`. The database `marts` is somebody else's."""

    def __init__(self, shards: Shards) -> None:
        self.shards = shards
        grants = servers.documented_grants()
        if not versions.has_wildcards(VERSION):
            grants = [one.replace("db*.*", f"{shards.database}.*") for one in grants if "chxa_s_*" not in one] + [WIDE]
        for place in 0, 1:
            self.run("CREATE USER OR REPLACE node", *(f"{grant} TO node" for grant in grants), place=place)
            self.run("DROP DATABASE IF EXISTS marts SYNC", place=place)
            for name in "t", "out":
                engine = f"ReplicatedMergeTree('/{{db}}/{name}', 'r{place}')"
                self.run(f"CREATE TABLE {{db}}.{name} ({COLUMNS}) ENGINE = {engine} {LAYOUT}", place=place)
            self.run("CREATE MATERIALIZED VIEW {db}.v TO {db}.out AS SELECT * FROM {db}.t", place=place)

    def start(self, user: str = "boss", **options: int) -> Client:
        self.shards.start_nodes(clickhouse_user="node", **options)
        self.client = Client(self.shards.nodes[0].url, headers={"X-ClickHouse-User": user})
        return self.client

    def start_unwatched(self) -> Client:
        """The nodes keep a yes for an hour, as they would where ZooKeeper has the users."""
        self.name_folder(USERS, UNSEEN)
        client = self.start("node", access_cache_ms=3_600_000)
        for number, node in enumerate(self.shards.nodes):  # the first write asks
            asking, xid = Client(node.url, headers=client.headers), f"ask{number}"
            asking.begin(xid)
            asking.write(xid, f"INSERT INTO {self.shards.table('t')} FORMAT CSV", "1,1,0\n").ok()
            asking.rollback(xid).ok()
        return client

    def name_folder(self, old: str, new: str) -> None:
        """Only to the nodes: ClickHouse does not read this file."""
        for server in self.shards.servers:
            config = server.folder / "data/preprocessed_configs/config.xml"
            config.write_text(config.read_text().replace(old, new))

    def run(self, *statements: str, place: int = 0) -> str:
        server, database = self.shards.servers[place], self.shards.database
        return [server.query(one.replace("{db}", database), settings={"user": "boss"}) for one in statements][-1]

    def write(self, xid: str, key: int, **parameters: str) -> Answer:
        self.client.begin(xid)
        return self.client.write(xid, f"INSERT INTO {self.shards.table('t')} FORMAT CSV", f"1,1,{key}\n", **parameters)

    def keys(self, name: str) -> list[int]:
        return [int(key) for key in self.run(f"SELECT k FROM {{db}}.{name} ORDER BY k").split()]

    def add_source(self, place: int = 0, settings: str = "") -> None:
        """A view in `marts` puts the key 7 into `out`."""
        self.run(
            f"CREATE DATABASE marts ENGINE = Atomic {settings}",
            f"CREATE TABLE marts.t ({COLUMNS}) ENGINE = Null",
            "CREATE MATERIALIZED VIEW marts.v TO {db}.out AS SELECT * FROM marts.t",
            "INSERT INTO marts.t VALUES (1, 0, 7)",
            place=place,
        )
        self.run("SYSTEM SYNC REPLICA {db}.out")


@pytest.fixture
def shop(lab, home):
    if "account grants" not in lab.running:
        folder = lab.folder / "account"
        settings = SETTINGS.format(lab.folder)
        settings += f"<custom_local_disks_base_directory>{folder}/</custom_local_disks_base_directory>"
        engine = versions.USUAL if VERSION == versions.CHOSEN else versions.WHOLE
        own = {"users": BOSS, "settings": settings, "sql_users": USERS}
        lab.running["account grants"] = ClickHouses(folder, lab.zookeeper, engine, 1, 2, **own)
    shards = Shards(lab.running["account grants"].start(), home, f"zookeeper:{lab.zookeeper.address}/{home.name}")
    made = Shop(shards)
    yield made
    shards.close()
    made.name_folder(UNSEEN, USERS)


def advice(reply: Answer) -> str:
    return reply.fails("ACCESS_DENIED").error["message"].split("To allow it: ")[1]


@pytest.mark.slow
@pytest.mark.versions
def test_no_write_without_the_grant(shop):
    shop.run(BLIND)
    client = shop.start(access_cache_ms=0)
    shop.run("CREATE DATABASE marts", "CREATE MATERIALIZED VIEW marts.v TO {db}.out AS SELECT * FROM {db}.t")
    assert advice(shop.write("first", 1)) == advice(shop.write("first", 1, views="skip")) == SEE
    report = Tool(shop.shards.nodes[0].url)("doctor", "--user", "boss", exit=7).out
    assert "all writes are refused" in report and SEE in report
    shop.run(SEE)
    shop.write("first", 1).ok()
    client.commit("first").ok()
    assert shop.keys("out") == [1, 1]

    for number, part in enumerate(["marts.v", "`odd. ON name`.*"]):
        shop.run(f"REVOKE ALL ON {part} FROM node")
        until(lambda: shop.write(f"blind{number}", 2).code == "ACCESS_DENIED")
        shop.run(advice(shop.write(f"blind{number}", 2)))
        shop.write(f"blind{number}", 2).ok()


@pytest.mark.versions
@pytest.mark.parametrize(
    "story", ["plain", "restored", "parent replaced", "missing at first", "named later", "named no more"]
)
def test_a_revoke_ends_the_cached_yes(shop, story):
    folder = shop.shards.servers[0].folder / USERS
    moved = folder.parent if story == "parent replaced" else folder
    old = moved.with_name("old")
    if story == "missing at first":
        moved.rename(old)
    if story == "named later":
        shop.name_folder(USERS, UNSEEN)
    client = shop.start(access_cache_ms=3_600_000)
    if story in ("restored", "parent replaced"):
        moved.rename(old)
    if old.exists():
        shutil.copytree(old, moved)
        old.rename(moved.with_name(f"old of {shop.shards.database}"))
    if story == "named later":
        shop.name_folder(UNSEEN, USERS)
    if story == "named no more":
        shop.name_folder(USERS, UNSEEN)
    if story != "plain":
        time.sleep(2)  # until the change has counted for the last time
    shop.write("open", 1).ok()
    shop.run(BLIND)
    assert advice(shop.write("blind", 2)) == advice(client.prepare("open")) == SEE


@pytest.mark.versions
def test_the_grant_may_come_from_a_role(shop):
    shop.run(BLIND, "CREATE ROLE OR REPLACE upper, lower", "GRANT lower TO upper", "GRANT upper TO node")
    shop.run("GRANT SHOW TABLES, SHOW COLUMNS ON *.* TO lower")
    shop.start(access_cache_ms=0)
    shop.write("seeing", 1).ok()
    shop.run("REVOKE ALL ON marts.* FROM lower")
    until(lambda: shop.write("blind", 1).code)
    assert advice(shop.write("blind", 1)) == SEE
    shop.run("REVOKE upper FROM node")
    assert advice(shop.write("blind", 1)) == SEE


@pytest.mark.slow
@pytest.mark.versions
def test_transactions_end_without_the_grant(shop):
    client = shop.start(access_cache_ms=0)
    for key, xid in enumerate(["prepared", "converted", "undone", "open", "dropped"]):
        shop.write(xid, key).ok()
    for xid in "prepared", "converted", "undone":
        client.prepare(xid).ok()
    shop.run(BLIND)
    until(lambda: shop.write("dropped", 9).code)
    assert advice(client.prepare("open")) == SEE
    client.commit("prepared").ok()
    client.rollback("undone").ok()
    client.rollback("dropped").ok()
    shop.run(SEE)
    client.prepare("open").ok()
    client.commit("open").ok()

    shop.run(BLIND, "ALTER TABLE {db}.t MODIFY COLUMN run Int128")
    shop.shards.nodes[0].stop()
    shop.shards.nodes[0].start()
    client = Client(shop.shards.nodes[0].url, headers={"X-ClickHouse-User": "boss"})
    client.commit("converted")
    until(lambda: client.get("converted")["state"] == "Committed", seconds=30)
    assert shop.keys("t") == shop.keys("out") == [0, 1, 3]


@pytest.mark.slow
def test_a_copy_and_a_restore_need_no_grant(shop):
    shop.run(BLIND, place=1)
    client = shop.start()
    first, second = shop.shards.nodes
    client.begin("copied", copies=2).ok(201)
    for key, xid in enumerate(["copied", "restored"]):
        shop.write(xid, key).ok()
        client.prepare(xid).ok()
    first.bury()
    other = Client(second.url, headers=client.headers)
    until(lambda: other.commit("copied").status == 200)
    other.request("POST", other.path("restored", "abandon"), b'{"reason": "lost"}').ok()
    shop.run(BLIND)
    first.start()
    client.commit(client.request("POST", "/v1/lost?name=t-restored").ok()["xid"]).ok()
    shop.run("SYSTEM SYNC REPLICA {db}.t", "SYSTEM SYNC REPLICA {db}.out")
    assert shop.keys("t") == shop.keys("out") == [0, 1]


def test_a_system_table_that_the_account_may_not_read(shop):
    client = shop.start()
    for key, table in enumerate(["replicas", "*"]):
        shop.run(f"REVOKE SELECT ON system.{table} FROM node")
        xid = f"x{key}"
        reply = shop.write(xid, key)
        grant = advice(reply if reply.code else client.prepare(xid))
        assert grant == "GRANT SELECT ON system.* TO `node`"
        shop.run(grant)
        client.rollback(xid).ok()
        shop.write(f"y{key}", key).ok()
        client.commit(f"y{key}").ok()
    assert shop.keys("out") == [0, 1]


@pytest.mark.versions
def test_a_removal_takes_no_cached_yes(shop):
    """Nor do ClickHouse's files show the other source, because its database is on another disk."""
    client = shop.start_unwatched()
    disk = f"SETTINGS disk = disk(type = local, path = '{shop.shards.servers[0].folder}/marts/')"
    shop.add_source(settings=disk if versions.numbers(VERSION) >= (25, 8) else "")
    shop.run(BLIND)
    shop.write("blind", 1, **OVERWRITE).ok()
    shop.run(advice(client.commit("blind")))
    shop.write("seeing", 1, **OVERWRITE).ok()
    assert "marts.v" in client.commit("seeing").fails("OUTSIDE_OVERWRITE").error["message"]
    assert shop.keys("out") == [7]


def test_a_replica_without_the_grant(shop):
    client = shop.start_unwatched()
    shop.add_source(place=1)
    shop.run(BLIND, place=1)
    shop.write("job", 1, **OVERWRITE).ok()
    shop.run(advice(client.prepare("job")), place=1)
    assert "marts.v" in client.prepare("job").fails("OUTSIDE_OVERWRITE").error["message"]
    assert shop.keys("out") == [7]


@pytest.mark.versions(since="26.12")
@pytest.mark.parametrize("engine_name", [versions.USUAL])
def test_no_write_where_policies_are_hidden(start_shards):
    """This server's system.row_policies is silently empty without the grant."""
    grants = [one.removeprefix("GRANT ") for one in servers.documented_grants() if "POLICIES" not in one]
    shards = start_shards(users=user("node", grants), clickhouse_user="node")
    table = shards.engines[0].make("t", COLUMNS, f"ENGINE = MergeTree {LAYOUT}")
    shards.client.begin("x").ok(201)
    refusal = shards.client.write("x", f"INSERT INTO {table} FORMAT CSV", "1,1,1\n")
    assert advice(refusal) == "GRANT SHOW TABLES, SHOW COLUMNS, SHOW ROW POLICIES ON *.* TO `node`"
