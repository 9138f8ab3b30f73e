# SPDX-License-Identifier: Apache-2.0
"""chxa trial: it finds differences, passes only what it ran, prints grants that help, and removes only what it made."""
import contextlib
import functools
import json
import re
import signal
import subprocess
import threading

import pytest

import servers
import versions
from callers import user
from kazoo.client import KazooClient
from manual_pages import blocks
from meddling_proxy import Proxy
from rest import Client, split_url, until
from tables import Engine
from tool import SCHEMA, Tool
from whole_cluster import BOSS

DATABASE = "dbtrial"
JOBS = ["load", "insert_select", "rollback", "two_phases", "reload", "replace_partition", "small", "large"]
# Of a writer, and for a trial, as the manual has them.
DOCUMENTED = [block for block in blocks("security.md", "sql") if "chxa_s_by_ann" in block]
DOCUMENTED += [blocks(page, "sql", DATABASE)[-1] for page in ("install.md", "trial.md")]
GRANTS = re.findall(r"^GRANT (.*) TO ann;", "".join(DOCUMENTED), re.M)
QUORUMS = {"two": "2", "auto": "auto"}  # of the users with these names
PROFILES = "".join(
    f"<{name}><profile>default</profile><insert_quorum>{quorum}</insert_quorum></{name}>"
    for name, quorum in QUORUMS.items()
)
USERS = BOSS + user("ann", GRANTS)
USERS += "".join(
    user(name, [grant.replace("_ann", f"_{name}") for grant in GRANTS]).replace(">default</pro", f">{name}</pro")
    for name in QUORUMS
)
ENGINES_NEED_GRANTS = "<access_control_improvements>{}</access_control_improvements>".format(
    servers.PACKAGED["access_control_improvements"].replace(">false<", ">true<")
)

whole_server = pytest.mark.parametrize("engine_name", ["25.8"])


@pytest.fixture
def engine(lab, engine_name, only_26):
    def make():
        server = servers.clickhouse(engine_name, lab.folder / f"trial-{engine_name}", lab.zookeeper)
        skip_unless_ordinary(server.version)
        server.users, server.profiles = USERS, PROFILES
        return server

    engine = Engine(lab._once(f"trial {engine_name}", make), DATABASE)
    engine.clean_staged()
    engine.create()
    yield engine
    engine.drop()


@pytest.fixture
def node(engine, store_of_engine, start_node):
    return start_node(engine, store_of_engine)


def skip_unless_ordinary(version):
    versions.skip_unless_users(version)
    versions.skip_if_grants_widen(version)


def tool_of(url, name="ann"):
    tool = Tool(url)
    tool.environment["CHXA_USER"] = name
    return tool


def trial(url, *words, name="ann", exit=0):
    return tool_of(url, name).json("trial", DATABASE, *words, exit=exit, timeout=550)


def having(report, status):
    found = {(job["tables"], job["job"]): job["message"] for job in report["jobs"] if job["status"] == status}
    assert len(found) == report[status]
    return found


def tables(engine):
    return engine.query(f"SHOW TABLES FROM {DATABASE}").split()


def table_like(engine, ending):
    [name] = [name for name in tables(engine) if name.endswith(ending)]
    return engine.table(name)


def assert_nothing_left(engine, node, kept=()):
    assert tables(engine) == sorted(kept)
    client = Client(node.url)
    assert client.request("GET", "/v1/transactions?unfinished=1&branches=1").ok()["transactions"] == []
    assert client.request("GET", "/v1/sessions").ok()["sessions"] == []
    until(lambda: engine.staged() == [], engine.staged)


class Held:
    """A trial whose first request with these words waits in front of the node, or of a proxy that leads to it."""

    def __init__(self, node, words, *options):
        self.arrived, self.may_go = threading.Event(), threading.Event()
        self.is_lost = False
        proxy = Proxy(split_url(node.url)[1], words, self.hold)
        self.process = tool_of(proxy.url).start("trial", DATABASE, "--json", *options, stdout=subprocess.PIPE)
        until(lambda: self.arrived.is_set() or self.process.poll() is not None, seconds=400)
        assert self.arrived.is_set(), self.process.stdout.read()

    def hold(self):
        self.arrived.set()
        self.may_go.wait()
        if self.is_lost:
            raise ConnectionAbortedError

    def kill(self):
        self.process.kill()
        self.process.communicate()
        self.is_lost = True
        self.may_go.set()

    def end(self, exit):
        self.may_go.set()
        report = json.loads(self.process.communicate()[0])
        SCHEMA.validate(report)
        assert self.process.returncode == report["exit"] == exit, report
        return report

    def interrupt(self):
        self.process.send_signal(signal.SIGINT)
        return self.end(130)


@pytest.mark.slow
def test_a_planted_difference_fails_its_job(engine, node):
    """No other job fails, although the user has an insert_quorum that one replica cannot meet."""
    held = Held(node, b"COMMIT PREPARED", "--user", "two")
    engine.query(f"INSERT INTO {table_like(engine, 'plain_txn_rows')} VALUES ('2004-03-01', 1, 1, 'planted')")
    report = held.end(1)
    [(job, message)] = having(report, "failed").items()
    assert job == ("plain", "two_phases")
    assert message == "after the commit, the table at n1 has 72001 rows instead of 72000"
    assert len(having(report, "passed")) == 15 and report["grants"] == []
    assert_nothing_left(engine, node)


# For a job: its year, a fault in a table of the twin with transactions, and what the report must say.
PLANTS = {
    "load": (2001, "TRUNCATE TABLE {sums}", r"the summing view's table at {node} has 0 rows instead of \d+"),
    "insert_select": (
        2002,
        "ALTER TABLE {rows} ATTACH PARTITION 200201 FROM {rows}",
        r"the table at {node} has \d+ rows instead of \d+",
    ),
    "two_phases": (
        2004,
        "ALTER TABLE {rows} DELETE WHERE toYear(day) = 2004 AND id = {id}",
        r"the table at {node} has \d+ rows instead of \d+",
    ),
    "reload": (
        2005,
        "ALTER TABLE {rows} UPDATE cents = cents + 1 WHERE toYear(day) = 2005 AND id = {id}",
        r"the table at {node} has \d+ rows, but not the right ones",
    ),
    "replace_partition": (  # as if an older row had won
        2006,
        "INSERT INTO {latest} SELECT * REPLACE (cents - 1 AS cents) FROM {latest} WHERE toYear(day) = 2006 LIMIT 1",
        r"the replacing view's table at {node} has \d+ rows, but not the right ones",
    ),
}


def planting(url, engine, kind):
    """Returns a way to `url` that plants each fault after its job's commit, when the direct twin gets its rows."""

    def plant(year, statement):
        rows = table_like(engine, f"{kind}_txn_rows")
        names = {name: rows.replace("_txn_rows", f"_txn_{name}") for name in ("rows", "sums", "latest")}
        some_id = engine.value(f"SELECT max(id) FROM {rows} WHERE toYear(day) = {year} AND toDayOfMonth(day) = 2")
        engine.query(statement.format(**names, id=some_id), settings={"mutations_sync": 2})

    entrance = f"{kind}_direct_rows{'_all' if kind == 'shards' else ''}"
    for job, (year, statement, _) in PLANTS.items():
        rows = f"SELECT makeDate({year}" if job == "insert_select" else f"FORMAT CSV\n{year}"
        if job in ("reload", "replace_partition"):  # not their old rows
            rows += "-01-01,2900," if job == "reload" else "-01-03,2900,"
        way = Proxy(split_url(url)[1], f"{entrance} {rows}".encode(), functools.partial(plant, year, statement))
        url = way.url
    return way


def assert_plants_reported(report, kind, node):
    failed = having(report, "failed")
    assert set(failed) == {(kind, job) for job in PLANTS}, failed
    for job, (_, _, message) in PLANTS.items():
        assert re.fullmatch("after the commit, " + message.format(node=node), failed[kind, job])
    extra = {}
    for job in "insert_select", "two_phases":
        has, wanted = map(int, re.findall(r" (\d+)", failed[kind, job]))
        extra[job] = has - wanted
    assert extra["insert_select"] > 0 and extra["two_phases"] == -1
    assert (kind, "rollback") in having(report, "passed")


@pytest.mark.slow
def test_each_kind_of_fault_is_reported(engine, node):
    report = Held(planting(node.url, engine, "plain"), b"CSV\n2007").interrupt()
    assert_plants_reported(report, "plain", "n1")
    assert_nothing_left(engine, node)


NOT_DIRECT = [{"implicit_transactions": "true"}, {"proxy": "reads"}]


@pytest.mark.slow
@pytest.mark.parametrize("settings", NOT_DIRECT, ids=lambda settings: next(iter(settings)))
def test_direct_statements_go_around_the_node(engine, store_of_engine, start_node, settings):
    node = start_node(engine, store_of_engine, **settings)
    held = Held(node, b"CSV\n2007", "--clickhouse", engine.server.url)
    begun = [record["xid"] for record in Client(node.url).request("GET", "/v1/transactions").ok()["transactions"]]
    assert len(begun) == 7 and all(xid.startswith("chxa-trial-") for xid in begun)
    report = held.interrupt()
    assert set(having(report, "passed")) == {("plain", job) for job in JOBS[:6]} and report["failed"] == 0
    assert_nothing_left(engine, node)


@pytest.mark.slow
@pytest.mark.both_pairs
@pytest.mark.parametrize("name", QUORUMS)
def test_tables_with_one_replica_need_no_quorum(engine, node, name):
    report = Held(node, b"replicated_direct_rows FORMAT CSV\n2007", "--user", name, "--deadline", "60s").interrupt()
    assert report["passed"] == len(JOBS) + 6 and report["failed"] == 0 and report["remarks"] == [], report
    assert_nothing_left(engine, node)


@pytest.mark.slow
@pytest.mark.parametrize(
    "words, state",
    [(b"COMMIT PREPARED", "Prepared"), pytest.param(b"COMMIT", "Initialized", marks=pytest.mark.slow)],
)
def test_the_next_trial_removes_only_what_a_killed_one_has_made(engine, node, words, state):
    Held(node, words).kill()
    [left] = Client(node.url).request("GET", "/v1/transactions?unfinished=1").ok()["transactions"]
    assert left["state"] == state
    rows, sums = (table_like(engine, f"plain_direct_{name}").replace("`", "") for name in ("rows", "sums"))
    engine.query(f"CREATE TABLE {rows}_copy AS {rows}")
    engine.query(f"RENAME TABLE {sums} TO {sums}_kept")
    engine.query(f"CREATE TABLE {sums} ENGINE = MergeTree ORDER BY n AS SELECT 7 AS n")

    report = Held(node, b"CREATE TABLE").interrupt()
    assert report["remarks"][0].startswith("Removed") and report["passed"] == 0
    assert_nothing_left(engine, node, [name.split(".")[1] for name in (f"{rows}_copy", sums, f"{sums}_kept")])
    assert engine.value(f"SELECT n FROM {sums}") == "7"


def test_a_trial_that_cannot_start(engine, node):
    tool = tool_of(node.url)
    for words in [], [""], ["a", "b"], [DATABASE, "--cluster", ""]:
        tool("trial", *words, exit=2)
    assert "does not exist" in tool_of(node.url, "admin").json("trial", "db`'missing", exit=1)["reason"]
    unseen = tool.json("trial", "other", exit=7)
    assert unseen["passed"] == 0 and "ON `other`.chxa_trial_* TO `ann`;" in unseen["grants"][0]
    nobody = f"http://127.0.0.1:{servers.refusing_socket().getsockname()[1]}"
    Tool(nobody).json("trial", DATABASE, exit=6)
    assert f"--clickhouse {nobody}" in trial(node.url, "--clickhouse", nobody, exit=1)["reason"]
    tool("trial", DATABASE, "--clickhouse", "", exit=2)
    assert tables(engine) == []


@pytest.mark.slow
def test_an_old_clickhouse_is_refused(lab, engine_name, only_18, start_node):
    node = start_node(lab.clickhouse(engine_name), "sqlite")
    assert "24.8 or newer" in trial(node.url, name="default", exit=1)["reason"]


@pytest.mark.slow
@pytest.mark.both_pairs
@pytest.mark.versions
def test_it_passes_on_one_node(engine, node, lab):
    done = tool_of(node.url)("trial", DATABASE, timeout=550)
    print(done.out)
    assert len(re.findall(r" passed +passed$", done.out, re.M)) == len(JOBS)
    assert len(re.findall(r"^  in a transaction( +[\d.]+ ms \([\d.]+x\)){2}$", done.out, re.M)) == 2
    store = "SQLite" if node.store.startswith("sqlite") else "ZooKeeper or Keeper"  # ann may not see its address
    version = engine.value("SELECT version()")
    for phrase in version, f"store in {store}", "Not proven", "--cluster", "All 16 jobs passed":
        assert phrase in done.out
    assert "replicated tables, job 8 of 8" in done.err
    assert_nothing_left(engine, node)
    assert Client(node.url).request("GET", "/v1/transactions").ok()["transactions"] == []
    with contextlib.closing(KazooClient(lab.zookeeper.address)) as zookeeper:
        zookeeper.start()
        nodes = zookeeper.get_children("/")
        zookeeper.stop()
    assert [name for name in nodes if "chxa_trial" in name] == []


@pytest.fixture
def cluster(start_shards, engine_name, only_26):
    skip_unless_ordinary(servers.KINDS[engine_name].version)
    made = start_shards(2, 2, users=USERS, profiles=PROFILES)
    made.query_all(f"CREATE DATABASE {DATABASE}")
    yield made
    made.query_all(f"DROP DATABASE {DATABASE} SYNC")


def assert_nothing_left_in(cluster):
    for server, node in zip(cluster.servers, cluster.nodes, strict=True):
        assert_nothing_left(Engine(server, DATABASE), node)


def stopped_at(node, progress, *options):
    """Starts a trial, and stops its process at this line. No proxy can hold one that has several nodes."""
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "text": True}
    process = tool_of(node.url).start("trial", DATABASE, "--json", *options, **pipes)
    assert any(line.startswith(progress) for line in process.stderr), process.stdout.read()
    process.send_signal(signal.SIGSTOP)
    return process


@pytest.mark.slow
@pytest.mark.both_pairs
@pytest.mark.versions
def test_it_passes_on_shards_with_replicas(cluster):
    done = tool_of(cluster.nodes[0].url)("trial", DATABASE, "--cluster", "all", timeout=550)
    print(done.out)
    assert "all: 2 shards on 4 servers" in done.out and "All 24 jobs passed" in done.out
    assert_nothing_left_in(cluster)


@pytest.fixture
def start_pair(start_shards, engine_name, only_26):
    """Starts two shards with one server each."""
    skip_unless_ordinary(servers.KINDS[engine_name].version)
    with contextlib.ExitStack() as ends:

        def start(**options):
            made = start_shards(users=USERS, profiles=PROFILES, **options)
            made.query_all(f"CREATE DATABASE {DATABASE}")
            ends.callback(made.query_all, f"DROP DATABASE {DATABASE} SYNC")
            return made

        yield start


@pytest.mark.slow
@pytest.mark.both_pairs
def test_each_kind_of_fault_is_reported_on_shards(start_pair):
    """Neither node passes a direct INSERT on, and no shard has the replicas for the user's quorum."""
    pair = start_pair(each=dict(enumerate(NOT_DIRECT)))
    first, last = pair.servers
    way = planting(first.url, Engine(last, DATABASE), "shards")
    addresses = ("--clickhouse", last.url, "--clickhouse", way.url)
    report = trial(pair.nodes[0].url, "--cluster", "all", *addresses, name="auto", exit=1)
    assert_plants_reported(report, "shards", "n2")
    assert report["passed"] == 3 * len(JOBS) - len(PLANTS)
    assert_nothing_left_in(pair)


@pytest.mark.slow
@whole_server
def test_the_address_of_another_server_is_not_used(start_pair):
    pair = start_pair(proxy="reads")
    reason = trial(pair.nodes[0].url, "--clickhouse", pair.servers[1].url, exit=1)["reason"]
    assert "at n1, ann cannot create tables" in reason and "--clickhouse" in reason
    assert_nothing_left_in(pair)


@pytest.mark.slow
@whole_server
def test_shards_with_replicas_keep_the_quorum(cluster):
    def has_had_quorum(kind):
        """Only an INSERT with a quorum changes the children of this znode."""
        table = f"database = '{DATABASE}' AND table LIKE '%{kind}_direct_rows'"
        path = cluster.servers[0].value(f"SELECT zookeeper_path FROM system.replicas WHERE {table}")
        znode = f"path = '{path}/quorum' AND name = 'parallel'"
        return int(cluster.servers[0].value(f"SELECT cversion FROM system.zookeeper WHERE {znode}")) > 0

    process = stopped_at(cluster.nodes[0], "shards tables, job 3", "--cluster", "all", "--user", "two")
    try:
        assert has_had_quorum("shards") and not has_had_quorum("replicated")
    finally:
        process.terminate()
        process.send_signal(signal.SIGCONT)
        report = json.loads(process.communicate()[0])
    assert report["passed"] >= 18 and report["failed"] == 0
    assert_nothing_left_in(cluster)


@pytest.mark.slow
@whole_server
def test_a_difference_on_the_last_server(cluster):
    process = stopped_at(cluster.nodes[0], "shards tables, job 7", "--cluster", "plain")
    last = Engine(cluster.servers[-1], DATABASE)
    last.query(f"INSERT INTO {table_like(last, 'shards_txn_sums')} VALUES ('2008-03-01', 1, 1, 1)")
    process.send_signal(signal.SIGCONT)
    report = json.loads(process.communicate()[0])
    assert process.returncode == 1 and report["passed"] >= 22
    assert all("the summing view's table at n4" in message for message in having(report, "failed").values())


@pytest.mark.slow
@whole_server
def test_a_trial_at_another_node_removes_a_killed_one_from_all_servers(cluster):
    killed = stopped_at(cluster.nodes[0], "shards tables, job 2", "--cluster", "all")
    killed.kill()
    killed.communicate()
    assert all(cluster.query_all(f"SHOW TABLES FROM {DATABASE}"))
    process = stopped_at(cluster.nodes[2], "plain tables")
    process.terminate()
    process.send_signal(signal.SIGCONT)
    assert json.loads(process.communicate()[0])["exit"] == 130
    assert_nothing_left_in(cluster)


@pytest.mark.slow
@pytest.mark.parametrize(
    "words, statement, message",
    [
        (b"PREPARE TRANSACTION", "INSERT INTO {rows} VALUES ('2004-01-01', 1, 1, '')", "before the transaction's end"),
        (b"COMMIT PREPARED", "ALTER TABLE {sums} UPDATE cents = cents + 1 WHERE 1", "but not the right ones"),
    ],
)
def test_other_differences(engine, node, words, statement, message):
    held = Held(node, words)
    names = {name: table_like(engine, f"plain_txn_{name}") for name in ("rows", "sums")}
    engine.query(statement.format(**names), settings={"mutations_sync": 1})
    assert message in having(held.end(1), "failed")["plain", "two_phases"]


@pytest.mark.slow
@pytest.mark.parametrize("words", [b"COMMIT", b"PREPARE TRANSACTION", b"replicated_txn_sums"])
def test_an_interrupted_trial_cleans_up(engine, node, words):
    report = Held(node, words).interrupt()
    assert set(having(report, "skipped").values()) == {"the trial was interrupted"} and report["failed"] == 0
    assert_nothing_left(engine, node)


@pytest.mark.slow
def test_two_trials_at_once(engine, node):
    first = Held(node, b"COMMIT PREPARED")
    before = tables(engine)
    assert "may still run" in Held(node, b"COMMIT PREPARED").interrupt()["remarks"][0]
    assert tables(engine) == before
    second = Held(node, b"CREATE TABLE")
    second.may_go.set()
    assert first.end(0)["passed"] == second.end(0)["passed"] == 16
    assert_nothing_left(engine, node)


@pytest.mark.slow
@whole_server
def test_the_printed_grants_make_the_jobs_run(start_shards):
    shards = start_shards(users=BOSS, settings=ENGINES_NEED_GRANTS)

    def as_boss(*statements):
        for server in shards.servers:
            for statement in statements:
                server.query(statement, settings={"user": "boss"})

    def run(exit):
        words = ("trial", shards.database, "--cluster", "all")
        return tool_of(shards.nodes[0].url, "new user").json(*words, exit=exit, timeout=550)

    as_boss("CREATE USER OR REPLACE `new user`", f"GRANT INSERT ON {shards.database}.orders TO `new user`")
    report = run(7)
    print(*report["grants"], sep="\n")
    assert len(having(report, "skipped")) == 24 and report["passed"] == 0
    assert not [grant for grant in report["grants"] if f"`{shards.database}`.*" in grant]
    as_boss(*report["grants"])
    assert run(0)["passed"] == 24


@pytest.mark.slow
@pytest.mark.both_pairs
def test_without_a_grant_on_merge_tree(start_shards, engine_name, only_26):
    """The engines that 0.7.0 asked for are enough, also to find each fault."""
    skip_unless_ordinary(servers.KINDS[engine_name].version)
    older = [grant for grant in GRANTS if not re.fullmatch("TABLE ENGINE ON (Replicated)?MergeTree", grant)]
    shards = start_shards(1, users=BOSS + user("ann", older), settings=ENGINES_NEED_GRANTS)
    engine, node = Engine(shards.servers[0], DATABASE), shards.nodes[0]
    engine.create()
    try:
        done = tool_of(planting(node.url, engine, "plain").url)("trial", DATABASE, "--json", exit=1, timeout=550)
        report = json.loads(done.out)
        assert set(having(report, "failed")) == {("plain", job) for job in PLANTS}
        assert all(why.startswith("after the commit") for why in having(report, "failed").values())
        assert report["passed"] == 2 * len(JOBS) - len(PLANTS)
        assert "no grant on the engine MergeTree" in done.err and "on the engine ReplicatedMergeTree" in done.err
        assert_nothing_left(engine, node)
    finally:
        engine.drop()


@pytest.mark.slow
@whole_server
@pytest.mark.parametrize(
    "revoked, skipped",
    [
        (f"ALTER DELETE ON {DATABASE}.* FROM bea", {"reload", "replace_partition"}),
        ("ALL ON chxa_s_by_bea.* FROM bea", {"insert_select", "reload", "large"}),
        (f"ALTER UPDATE ON {DATABASE}.* FROM node", {"reload"}),
        (f"ALL ON {DATABASE}.* FROM node", set(JOBS)),
    ],
)
def test_a_missing_grant_skips_only_its_jobs(engine, start_node, home, revoked, skipped):
    def as_boss(*statements):
        for statement in statements:
            engine.query(statement, settings={"user": "boss"})

    as_boss("CREATE USER OR REPLACE node IDENTIFIED BY 'secret'", "CREATE USER OR REPLACE bea")
    as_boss(*[f"{grant} TO node" for grant in servers.documented_grants()])
    as_boss(*[f"GRANT {grant.replace('_ann', '_bea')} TO bea" for grant in GRANTS], f"REVOKE {revoked}")
    (home / "password").write_text("secret")
    node = start_node(engine, "sqlite", clickhouse_user="node", clickhouse_password_file=home / "password")
    report = trial(node.url, name="bea", exit=7)
    print(report["grants"], set(having(report, "skipped").values()))
    assert set(having(report, "skipped")) == {(kind, job) for kind in ("plain", "replicated") for job in skipped}
    as_boss(*report["grants"])
    assert trial(node.url, name="bea")["passed"] == 16


@pytest.mark.slow
@whole_server
def test_without_direct_inserts_nothing_passes(engine, start_node):
    node = start_node(engine, "sqlite", implicit_transactions="true")
    for words in [], ["--clickhouse", node.url]:
        reasons = having(trial(node.url, *words, exit=7), "skipped")
        assert len(reasons) == 16
        assert all("implicit_transactions" in why and "--clickhouse" in why for why in reasons.values())
    assert_nothing_left(engine, node)


@pytest.mark.slow
@whole_server
@pytest.mark.parametrize("proxy", ["reads", "none"])
def test_without_direct_statements_it_blames_no_grant(engine, start_node, proxy):
    assert f"proxy = {proxy}" in trial(start_node(engine, "sqlite", proxy=proxy).url, exit=1)["reason"]


@pytest.mark.slow
def test_a_server_without_zookeeper_or_that_cluster(engine_name, only_26, home, start_node):
    server = servers.clickhouse(engine_name, home / "clickhouse", ordinary=False).start()
    try:
        Engine(server, DATABASE).create()
        node = start_node(server, "sqlite")
        report = trial(node.url, "--cluster", "missing", name="default", exit=7)
        assert set(having(report, "passed")) == {("plain", job) for job in JOBS}
        assert set(having(report, "skipped").values()) == {"system.clusters has no cluster missing"}
        assert list(report["not_tried"]) == ["replicated"]
        said = tool_of(node.url, "default")("trial", DATABASE, "--cluster", "missing", exit=7, timeout=550).err
        assert said.index("no cluster missing") < said.index("job 1")
        node.stop()
    finally:
        server.stop()
