# SPDX-License-Identifier: Apache-2.0
"""What a transaction costs in counts, which no busy machine changes: statements, store operations, system calls.

A node that has seen the table before is measured, as it is in life: the scratch table is there, and the table's
definition is known and was not touched for a while. A count that falls is written down here as the new bound.
"""
import collections
import re
import signal
import subprocess
import time

import pytest
from rest import Client, at_once, until
from skipping import Skipping

COLUMNS = "day Date, key UInt32, value String"
DEFINITION = "ENGINE = MergeTree PARTITION BY tuple() ORDER BY key"
SETTLED_SECONDS = 1.2  # of a definition's file: above what table_stamp.c waits for
WRITES = 20


@pytest.fixture
def start_node(start_node):
    """A node that knows its ClickHouse's address does not ask for it every few seconds, in the midst of a count."""

    def start(*arguments, **options):
        node = start_node(*arguments, kind=Skipping, clickhouse_addresses="127.0.0.1:9000", **options)
        node.stop_clock()  # nor does it wake merges, or ask for a user's grants again
        return node

    return start


def rows(number):
    return f"2024-01-01\t{number}\tvalue {number}\n".encode()


def counters(client, name):
    """{first label: sum} of a counter with two labels."""
    found = collections.Counter()
    text = client.request("GET", "/metrics").ok().body.decode()
    for first, value in re.findall(rf'^chxa_{name}\{{\w+="([^"]*)",[^}}]*\}} (\d+)', text, re.M):
        found[first] += int(value)
    return found


def transaction(client, table, xid, writes, **fields):
    client.begin(xid, **fields).ok((200, 201))
    for number in range(writes):
        client.write(xid, f"INSERT INTO {table} (day, key, value) FORMAT TabSeparated", rows(number)).ok()
    client.prepare(xid).ok()
    assert client.commit(xid).ok()["state"] == "Committed"


def make_warm(engine, client, xid):
    """A table that the node knows; and its scratch table has been used."""
    table = engine.make("t", COLUMNS, DEFINITION)
    time.sleep(SETTLED_SECONDS)
    transaction(client, table, f"{xid}:first", 2)
    return table


@pytest.fixture
def warm_table(engine, client, xid):
    return make_warm(engine, client, xid)


def least(client, name, work):
    """The least that three runs of work(number) added to a counter: the node looks after ClickHouse besides."""
    runs = []
    for number in range(3):
        before = counters(client, name)
        work(number)
        runs.append(counters(client, name) - before)
    return min(runs, key=lambda run: run.total())


@pytest.mark.sample(1)
@pytest.mark.parametrize("writes", (1, WRITES))
def test_statements(client, xid, warm_table, writes):
    sent = least(
        client,
        "clickhouse_statements_total",
        lambda number: transaction(client, warm_table, f"{xid}:{number}", writes),
    )
    # The SELECTs: whether a view reads from the table, at the first write and at prepare.
    assert sent == {"insert": writes, "select": 2, "alter": 1}


def test_statements_after_an_alter(engine, client, xid, warm_table):
    """The definition is asked for again once it may have changed, and not before."""
    engine.query(f"ALTER TABLE {warm_table} ADD COLUMN more UInt8")
    time.sleep(SETTLED_SECONDS)
    before = counters(client, "clickhouse_statements_total")
    transaction(client, warm_table, xid, 2)
    sent = counters(client, "clickhouse_statements_total") - before
    # The definition at the first write, the new scratch table's folder, and the views at the prepare.
    assert sent.pop("other", 0) == engine.server.is_ordinary  # CHECK GRANT, for an account that may not insert everywhere
    assert sent == {"select": 4, "insert": 2, "alter": 1, "create": 1}  # one compares the copy with the table


@pytest.mark.both_pairs
def test_a_new_view_is_found_although_the_definition_is_known(engine, client, xid, warm_table):
    """The prepare asks for the views beside its sync. A new one changes no file of the table."""
    client.written(xid, f"INSERT INTO {warm_table} (day, key, value) FORMAT TabSeparated", rows(7))
    sums, view = engine.make("sums", "key UInt32", DEFINITION), engine.table("v")
    engine.query(f"CREATE MATERIALIZED VIEW {view} TO {sums} AS SELECT key FROM {warm_table}")
    for answer in (client.prepare(xid), client.commit(xid)):
        assert "materialized view" in answer.fails("SCHEMA_CHANGED").error["message"]
    engine.query(f"DROP TABLE {view}")
    assert client.commit(xid).ok()["state"] == "Committed" and engine.count(warm_table) == 3


def store_costs(client, work):
    """Requests to the store by kind, and its commits; without what the node lists by itself."""

    def now():
        text = client.request("GET", "/metrics").ok().body.decode()
        commits = int(re.search(r"^chxa_store_commits_total (\d+)", text, re.M)[1])
        return counters(client, "store_operations_total") + collections.Counter(commits=commits)

    before = now()
    work()
    return {kind: number for kind, number in (now() - before).items() if kind not in ("list", "nodes", "count")}


@pytest.mark.sample(1)
@pytest.mark.parametrize("writes", (1, WRITES))
def test_store_operations(client, xid, warm_table, writes):
    """However many writes. cas: there are writes, Prepared and which they are, Committing, Committed."""
    assert store_costs(client, lambda: transaction(client, warm_table, xid, writes)) == {"create": 1, "cas": 4, "commits": 5}


def test_store_operations_without_rows(client, node, xid):
    """Many at a time ask no more of the store; how they share its commits, tests/contract/store/test_store_group.c counts."""

    def ten(writer):
        mine = Client(node.url)
        for number in range(10):
            name = f"{xid}.{writer}.{number}"
            mine.begin(name).ok(201)
            assert (mine.prepare(name).ok()["state"], mine.commit(name).ok()["state"]) == ("Prepared", "Committed")

    def rolled_back():
        client.begin(xid).ok(201)
        client.rollback(xid).ok()

    assert store_costs(client, rolled_back) == {"create": 1, "cas": 2, "commits": 3}
    assert store_costs(client, lambda: ten("alone")) == {"create": 10, "cas": 30, "commits": 40}
    costs = store_costs(client, lambda: at_once(16, ten))
    assert costs.pop("commits") <= 640 and costs == {"create": 160, "cas": 480}


def test_batched_writes(client, xid, warm_table):
    """One INSERT and one record, however many writes."""
    work = lambda number: transaction(client, warm_table, f"{xid}:{number}", WRITES, batch=True)
    sent = least(client, "clickhouse_statements_total", work)
    assert sent == {"insert": 1, "select": 2, "alter": 1}
    before = counters(client, "store_operations_total")
    work(4)
    assert counters(client, "store_operations_total") - before == {"create": 1, "cas": 4}


# ---- system calls ----

# Kind: names; at most so many in a transaction of one write of one part; and for each write more.
KINDS = {
    "sync": (("fsync", "fdatasync", "syncfs"), 14, 0),  # a write waits for no disk
    "rename": (("rename", "renameat", "renameat2"), 3, 1),  # the last one gives up the staging folder
    # A part has ten files. They are linked into the staging area, then into the clone for ClickHouse, and unlinked at the end.
    "link": (("link", "linkat"), 20, 20),
    "mkdir": (("mkdir", "mkdirat"), 3, 2),
    "unlink": (("unlink", "unlinkat", "rmdir"), 17, 12.2),
    "list": (("getdents64",), 26, 10.2),
    # Among them the notes beside the parts, which a prepare makes durable, and the folder's format whenever it is opened.
    "open": (("open", "openat"), 116, 27.5),
    # A file is looked at for its size; of the scratch table's parts the new one and one other; and the table's definition
    # at each later write, before the decision, before the parts are moved, right before the ATTACH and behind it.
    "stat": (("stat", "lstat", "fstat", "newfstatat", "statx"), 50, 28.5),
    # Among them the reads that tell which parts have come into the scratch table, before and after the INSERT.
    "all": (None, 602, 179),
}
# Not among all: how often a thread waits, or asks in vain whether something has come, is up to the machine's load.
WAITS = ("futex", "epoll_wait", "epoll_pwait", "epoll_ctl", "poll", "recvfrom", "sched_yield", "restart_syscall")
# Nor these: a timer makes them (rule_changes.c), so their number grows with the time that the work takes.
RULE_FOLDER_STAT = re.compile(r'newfstatat\(AT_FDCWD, "[^"]*/(?:preprocessed_configs|access)"')


def cleared(node):
    until(lambda: not any(node.clickhouse.folder.glob("data/chxa/spent-*")), "the committed folders to be removed")


def counted(node, work):
    """System calls of the node for work(), by kind; also those after its answer."""
    cleared(node)
    path = node.folder / "strace.txt"
    command = ["strace", "-f", "-C", "-U", "name,calls", "-o", path, "-p", str(node.process.pid)]
    tracer = subprocess.Popen(command, stderr=subprocess.PIPE, text=True)
    said = tracer.stderr.readline()
    if "attached" not in said:
        tracer.kill()
        tracer.wait()
        pytest.skip(f"system calls cannot be traced here: {said.strip()}")
    work()
    cleared(node)
    tracer.send_signal(signal.SIGINT)
    tracer.communicate()
    trace = path.read_text()
    calls = {name: int(number) for name, number in re.findall(r"^(\w+)\s+(\d+)$", trace, re.M)}
    calls["newfstatat"] -= len(RULE_FOLDER_STAT.findall(trace))
    for name in ("total", *WAITS):
        calls.pop(name, None)
    # A commit lists metadata/, and looks at the folder of each database but chxad's own. Other tests have left some.
    for name, number in {"openat": 1, "newfstatat": 1, "getdents64": 2, "close": 1}.items():
        calls[name] -= number
    folders = node.clickhouse.folder.glob("data/metadata/*/")
    calls["newfstatat"] -= sum(folder.is_dir() and not folder.name.startswith("chxa") for folder in folders)
    return {
        kind: sum(calls.values() if names is None else (calls.get(name, 0) for name in names))
        for kind, (names, _, _) in KINDS.items()
    }


@pytest.mark.slow
@pytest.mark.parametrize("store_name", ("sqlite",))
@pytest.mark.memory
def test_system_calls(engine, store_name, start_node, xid):
    """Of a transaction of one write, and of each write more."""
    # 0: how much waits to be written on this machine does not matter.
    node = start_node(engine, store_name, sync_files_max=0)
    client = Client(node.url)
    table = make_warm(engine, client, xid)
    # The least of three: the node looks after ClickHouse besides.
    ones = [counted(node, lambda: transaction(client, table, f"{xid}:1.{i}", 1)) for i in range(3)]
    one = min(ones, key=lambda calls: calls["all"])
    many = counted(node, lambda: transaction(client, table, f"{xid}:2", 1 + WRITES))
    each = {kind: (many[kind] - one[kind]) / WRITES for kind in KINDS}
    too_many = {
        kind: (one[kind], each[kind])
        for kind, (_, one_max, each_max) in KINDS.items()
        if one[kind] > one_max or each[kind] > each_max
    }
    assert not too_many, f"{too_many}; a transaction of one write: {one}; each write more: {each}"


# Of each batched write at most so many; its connection is made, and ended, among them.
BATCHED_KINDS = {kind: 0.1 for kind in KINDS} | {"stat": 1.1, "all": 14}


@pytest.mark.parametrize("store_name", ("sqlite",))
@pytest.mark.memory
def test_system_calls_of_a_batched_write(engine, store_name, start_node, xid):
    """It touches no file, but a worker looks whether the table's definition is still the same."""
    node = start_node(engine, store_name, sync_files_max=0)
    client = Client(node.url)
    table = make_warm(engine, client, xid)
    transaction(client, table, f"{xid}:0", 1, batch=True)

    def least_calls(writes):
        """Of two runs: one may have to open a further connection to ClickHouse."""
        names = (f"{xid}:{writes}.{run}" for run in range(2))
        runs = (counted(node, lambda: transaction(client, table, name, writes, batch=True)) for name in names)
        return min(runs, key=lambda calls: calls["all"])

    one, many = least_calls(1), least_calls(1 + WRITES)
    each = {kind: (many[kind] - one[kind]) / WRITES for kind in KINDS}
    assert all(each[kind] <= most for kind, most in BATCHED_KINDS.items()), str(each)


# In a commit of one part at most so many; for each part more; and for each ALTER more.
COMMIT_KINDS = {
    "sync": (9, 0, 7),
    "rename": (3, 1, 1),
    "link": (10, 10, 0),  # the clone
    "mkdir": (1, 1, 0),
    "unlink": (16, 12, 1),
    "list": (18, 4.1, 10),
    "open": (64, 3.1, 40),
    "stat": (27, 11.1, 10),
    "all": (307, 49, 145),
}
COMMIT_PARTS = 60


@pytest.mark.slow
@pytest.mark.parametrize("store_name", ("sqlite",))
@pytest.mark.parametrize("attach_parts_max", (100, 10))
@pytest.mark.memory
@pytest.mark.sample(1)
def test_system_calls_of_a_commit(engine, store_name, start_node, xid, attach_parts_max):
    """One line in the journal for all parts of an ALTER; and for each ALTER its own parts are looked at, not all of them."""
    node = start_node(engine, store_name, attach_parts_max=attach_parts_max, sync_files_max=0)
    client = Client(node.url)
    table = make_warm(engine, client, xid)

    def commit(parts, run):
        name = f"{xid}:{parts}.{run}"
        client.begin(name).ok(201)
        for number in range(parts):
            client.write(name, f"INSERT INTO {table} (day, key, value) FORMAT TabSeparated", rows(number)).ok()
        client.prepare(name).ok()
        return counted(node, lambda: client.commit(name).ok())

    def least_calls(parts, runs):
        """The node looks after ClickHouse besides."""
        return min((commit(parts, run) for run in range(runs)), key=lambda calls: calls["all"])

    one, many = least_calls(1, 3), least_calls(1 + COMMIT_PARTS, 2)
    alters = COMMIT_PARTS // attach_parts_max
    too_many = {
        kind: (one[kind], many[kind])
        for kind, (one_max, part_max, alter_max) in COMMIT_KINDS.items()
        if one[kind] > one_max or many[kind] > one[kind] + COMMIT_PARTS * part_max + alters * alter_max
    }
    assert not too_many, f"{too_many}; a commit of one part: {one}; of {1 + COMMIT_PARTS}: {many}"
