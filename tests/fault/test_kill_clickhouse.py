# SPDX-License-Identifier: Apache-2.0
"""ClickHouse killed with SIGKILL at random moments while it attaches the 200 parts of one commit.

Started again, it finds whatever it finds; chxad must finish the commit by itself, with every row there exactly
once. The same with chxad killed in the same moment, with chxad asleep meanwhile, and on a pair of replicas, also
with ZooKeeper stopped between the local rename and the commit in ZooKeeper.

CHXA_KILL_ROUNDS: rounds for each (default 4; before a release 50). CHXA_KILL_SEED: to have a run again.
"""
import itertools
import os
import random
import re
import signal
import time

import pytest

from kill_lab import Lab, OPTIONS
import servers
from rest import Client, until
from tables import is_ours

ROUNDS = int(os.environ.get("CHXA_KILL_ROUNDS", "4"))
SEED = os.environ.get("CHXA_KILL_SEED") or str(random.SystemRandom().randrange(10**6))
PARTS = 200
ROWS = 3  # of each part

_numbers = itertools.count(1)


class Killed(Lab):
    """What is attached here: 200 parts, of three rows each."""

    def __init__(self, folder, engine_name, store_name, replicated):
        super().__init__(folder, engine_name, store_name, replicated, SEED)
        self.random = random.Random(f"{SEED}/{engine_name}/{store_name}/{replicated}")
        self.attach_ms = None

    def make(self, number, own_rows=True, settings=""):
        name = f"t{number}"
        columns = "d Date, p UInt16, a UInt64"
        definition = "ENGINE = MergeTree PARTITION BY p ORDER BY a"
        if self.second:
            definition = f"ENGINE = ReplicatedMergeTree('/tables/{name}', '{{replica}}') PARTITION BY p ORDER BY a"
        for engine in self.engines:
            table = self.insist(lambda: engine.make(name, columns, f"{definition} {settings}"))
        # Rows of its own, so that a part that is not in ZooKeeper is not "most of the table" (code 231).
        self.own_rows = 1000 if own_rows else 0
        if own_rows:
            first = "".join(f"2024-01-01,9999,{10**6 + n}\n" for n in range(1000))
            self.insist(lambda: self.clickhouse.query(f"INSERT INTO {table} FORMAT CSV", body=first.encode()))
        return name, table

    def stage(self, xid, table, partitions=None):
        """200 staged parts: half the time in 200 partitions, half the time 40 in each of five."""
        partitions = partitions or self.random.choice((5, PARTS))
        self.client.begin(xid).ok((200, 201))
        parts_per_write = min(partitions, 50)
        for write in range(PARTS // parts_per_write):
            numbers = range(write * parts_per_write, (write + 1) * parts_per_write)
            rows = "".join(
                f"2024-01-01,{part % partitions},{part * ROWS + row}\n" for part in numbers for row in range(ROWS)
            )
            self.client.write(xid, f"INSERT INTO {table} FORMAT CSV", rows.encode(), write_id=f"w{write}").ok()
        answer = self.client.prepare(xid).ok()
        assert answer["state"] == "Prepared"

    def attach_soon(self, xid):
        """Starts the commit and waits for a random moment of its ATTACH."""
        began = time.monotonic()
        self.client.commit(xid, wait_ms=0).ok(202)
        time.sleep(self.random.random() * self.span())
        return time.monotonic() - began

    def kill_before_zookeeper_knows(self, xid, name):
        """Starts the commit, and kills ClickHouse when its first part is in the table but not in ZooKeeper."""
        self.proxy.tell(f"drop-on /log/log- /tables/{name}/replicas/r1/parts/")
        self.client.commit(xid, wait_ms=0).ok(202)
        self.proxy.wait_for_trigger("drop")
        self.clickhouse.kill()
        self.proxy.tell("pass")
        self.proxy.tell("cut")

    def span(self):
        """How long a commit takes here; measured once."""
        if self.attach_ms is None:
            name, table = self.make(f"m{next(_numbers)}")
            self.stage(f"measure:{name}", table)
            began = time.monotonic()
            self.client.commit(f"measure:{name}").ok()
            self.attach_ms = time.monotonic() - began
        return self.attach_ms

    def check(self, name, table):
        total = PARTS * ROWS
        want = f"{total + self.own_rows}\t{total}\t{sum(range(total))}"
        question = f"SELECT count(), uniqExactIf(a, p < 9999), sumIf(a, p < 9999) FROM {table}"
        for engine in self.engines:
            deadline = time.monotonic() + 60
            while engine is not self.engines[0] and engine.value(question) != want and time.monotonic() < deadline:
                time.sleep(0.1)
            got = engine.value(question)
            assert got == want, f"seed {SEED}: {engine.server.folder.name} has {got!r}\n{self.chxad.log_tail(40)}"
        ours = [entry for entry in self.engines[0].detached(name) if not self.second or is_ours(entry)]
        assert ours == [], f"seed {SEED}"
        until(lambda: not self.engines[0].staged(), seconds=10)
        assert self.engines[0].staged() == [], f"seed {SEED}"


@pytest.fixture(autouse=True)
def time_limit():
    """In place of conftest's: as long as the rounds may take."""

    def too_slow(*_):
        raise TimeoutError(f"not done after {60 * ROUNDS + 200} s")

    before = signal.signal(signal.SIGALRM, too_slow)
    signal.alarm(60 * ROUNDS + 200)
    yield
    signal.alarm(0)
    signal.signal(signal.SIGALRM, before)


@pytest.fixture
def replicated():
    return False


@pytest.fixture
def kill_lab(folder, engine_name, store_name, replicated):
    print(f"seed {SEED}")
    lab = Killed(folder, engine_name, store_name, replicated)
    lab.span()
    yield lab
    lab.stop()


def rounds(lab, strike, count=ROUNDS):
    """Each round: stage, commit, strike at a random moment of it; in the end all rows are there."""
    for _ in range(count):
        number = next(_numbers)
        name, table = lab.make(number)
        xid = f"kill:{number}"
        lab.stage(xid, table)
        strike(xid, name)
        lab.committed(xid, restarts=lab.second is not None)
        lab.check(name, table)
        lab.drop(table)


PAIRS = [("18.16", "zookeeper"), ("26.12", "sqlite")]
ON_REPLICAS = [("18.16", "sqlite", True), ("26.12", "sqlite", True)]


@pytest.mark.versions
@pytest.mark.big
@pytest.mark.parametrize("engine_name,store_name,replicated", [(*pair, False) for pair in PAIRS] + ON_REPLICAS)
def test_clickhouse_killed_while_it_attaches(kill_lab):
    def strike(xid, _name):
        kill_lab.attach_soon(xid)
        kill_lab.clickhouse.kill()
        kill_lab.back(kill_lab.clickhouse)

    rounds(kill_lab, strike)


@pytest.mark.big
@pytest.mark.parametrize("engine_name,store_name", PAIRS)
def test_clickhouse_and_chxad_killed_together(kill_lab):
    def strike(xid, _name):
        kill_lab.attach_soon(xid)
        victims = [kill_lab.clickhouse, kill_lab.chxad]
        kill_lab.random.shuffle(victims)
        for victim in victims:
            victim.process.send_signal(signal.SIGKILL)
        for victim in victims:
            victim.process.wait()
        kill_lab.random.shuffle(victims)
        kill_lab.back(*victims)

    rounds(kill_lab, strike)


@pytest.mark.big
@pytest.mark.parametrize("engine_name,store_name", PAIRS)
def test_clickhouse_killed_while_chxad_sleeps(kill_lab):
    """chxad is stopped at a random moment, longer than its ZooKeeper session lives; ClickHouse dies meanwhile."""

    def strike(xid, _name):
        kill_lab.attach_soon(xid)
        kill_lab.chxad.freeze()
        time.sleep(kill_lab.random.random() * kill_lab.span() / 2)
        kill_lab.clickhouse.kill()
        kill_lab.back(kill_lab.clickhouse)
        time.sleep(kill_lab.random.choice((0, 0, 3)))
        kill_lab.chxad.thaw()

    rounds(kill_lab, strike)


class Replaced:
    """chxad falls asleep in the middle of a commit; another process with its node name takes over; it wakes."""

    def __init__(self, lab):
        self.lab = lab
        self.taken_over = 0

    def start_other(self):
        options = {**OPTIONS, "listen": f"127.0.0.1:{servers.free_port()}"}
        folder = self.lab.folder / f"chxad-{next(_numbers)}"
        other = servers.Chxad(folder, "n1", self.lab.chxad.store, self.lab.clickhouse, options)
        other.address = options["listen"]
        self.lab.servers.append(other)
        other.spawn()
        return other

    @staticmethod
    def still_has_its_place(sleeper, other):
        """Woken in time, or before the other asked for its place: ready, and still so when it must know."""
        since = None
        deadline = time.monotonic() + 60
        while time.monotonic() < deadline and sleeper.process.poll() is None and not other.is_up():
            try:
                ready = Client(sleeper.url, timeout=5).request("GET", "/readyz").status == 200
            except OSError:
                ready = False
            since = (since or time.monotonic()) if ready else None
            if since and time.monotonic() - since > 3:
                return True
            time.sleep(0.1)
        return False

    def strike(self, xid, _name):
        lab = self.lab
        lab.attach_soon(xid)
        sleeper = lab.chxad
        sleeper.freeze()
        killed = lab.random.random() < 0.5
        if killed:
            time.sleep(lab.random.random() * lab.span() / 2)
            lab.clickhouse.kill()
        time.sleep(lab.random.choice((0, 1, 2.5)))
        other = self.start_other()
        time.sleep(lab.random.choice((0.5, 1, 2, 4)))
        if killed:
            lab.back(lab.clickhouse)
        sleeper.thaw()
        if self.still_has_its_place(sleeper, other):
            other.kill()
            return
        assert sleeper.process.wait(60) == 1, sleeper.log_tail()
        assert "now runs as this node" in sleeper.log_tail(5), sleeper.log_tail()
        self.taken_over += 1
        other.wait_up()
        lab.chxad, lab.client = other, Client(other.url, timeout=120)


@pytest.mark.big
@pytest.mark.parametrize(
    "engine_name,store_name,replicated",
    [("18.16", "zookeeper", False), ("26.12", "zookeeper", False), ("18.16", "zookeeper", True), ("26.12", "zookeeper", True)],
)
def test_chxad_replaced_while_it_sleeps(kill_lab):
    """What it had begun to attach goes in once, whoever ends it; the one that was replaced ends itself."""
    replaced = Replaced(kill_lab)
    rounds(kill_lab, replaced.strike)
    print(f"another process took over in {replaced.taken_over} of {ROUNDS} rounds")
    assert replaced.taken_over > 0 or ROUNDS < 4


@pytest.mark.big
@pytest.mark.parametrize("engine_name,store_name,replicated", ON_REPLICAS)
def test_replica_killed_between_rename_and_zookeeper(kill_lab):
    """ZooKeeper stops, so that ATTACH stays between its rename and its commit; there ClickHouse is killed."""

    def strike(xid, _name):
        kill_lab.attach_soon(xid)
        kill_lab.zookeeper.freeze()
        time.sleep(0.3)
        kill_lab.clickhouse.kill()
        kill_lab.zookeeper.thaw()
        kill_lab.chxad.freeze()
        kill_lab.back(kill_lab.clickhouse)
        kill_lab.chxad.thaw()

    def aimed_strike(xid, name):
        """A thawed ZooKeeper may still run the commit that it was sent. This one never arrives."""
        kill_lab.kill_before_zookeeper_knows(xid, name)
        kill_lab.chxad.freeze()
        kill_lab.back(kill_lab.clickhouse)
        detached = kill_lab.engines[0].detached
        until(lambda: any(entry.startswith("ignored_") for entry in detached(name)), "no part is ignored", seconds=60)
        kill_lab.chxad.thaw()

    rounds(kill_lab, strike)
    rounds(kill_lab, aimed_strike, 1)


@pytest.mark.big
@pytest.mark.parametrize("engine_name,store_name,replicated", ON_REPLICAS)
def test_replica_cut_off_from_zookeeper_while_it_attaches(kill_lab):
    """ClickHouse takes back what it was attaching, and deletes it: chxad must have kept the rows."""

    def strike(xid, _name):
        kill_lab.attach_soon(xid)
        for _ in range(3):
            kill_lab.proxy.tell("refuse")
            time.sleep(kill_lab.random.random() * 0.3)
            kill_lab.proxy.tell("pass")
            time.sleep(kill_lab.random.random() * 2)

    rounds(kill_lab, strike)


@pytest.mark.big
@pytest.mark.parametrize("engine_name,store_name,replicated", [("26.12", "sqlite", True)])
def test_table_that_does_not_load(kill_lab):
    """The part that ZooKeeper does not know is most of the table. A newer ClickHouse starts, and leaves the table
    read-only. The operator does what the commit's reason says, and chxad finishes."""
    name, table = kill_lab.make(next(_numbers), own_rows=False)
    kill_lab.stage("not-loaded", table)
    kill_lab.kill_before_zookeeper_knows("not-loaded", name)
    kill_lab.back(kill_lab.clickhouse)
    kill_lab.reason_has("not-loaded", "it does not load the table")
    advice = r"has run for (\d+) s, then rename (\S+)/(\S+) to (\S+) and run (SYSTEM RESTART REPLICA \S+)\. "
    seconds, folder, part, to, restart = re.search(advice, kill_lab.client.get("not-loaded")["reason"]).groups()
    time.sleep(int(seconds))
    os.rename(f"{folder}/{part}", f"{folder}/{to}")
    kill_lab.clickhouse.query(restart)
    kill_lab.committed("not-loaded")
    kill_lab.check(name, table)


@pytest.mark.big
@pytest.mark.parametrize("engine_name,store_name,replicated", [("18.16", "sqlite", True)])
def test_replica_that_does_not_load(kill_lab):
    """The part that ZooKeeper does not know is most of the table: ClickHouse does not start (it says
    code 231, and with it ends) until the operator tells it to. chxad waits, says so, and then finishes."""
    name, table = kill_lab.make(next(_numbers), own_rows=False)
    kill_lab.stage("not-loaded", table)
    kill_lab.kill_before_zookeeper_knows("not-loaded", name)
    with pytest.raises(servers.ServerFailed):
        kill_lab.back(kill_lab.clickhouse)
    assert "doesn't look like the set of parts in ZooKeeper" in kill_lab.clickhouse.log_path.read_text(errors="replace")
    answer = kill_lab.client.get("not-loaded").ok()
    assert answer["state"] == "Committing" and "ClickHouse" in answer["reason"], answer
    flags = kill_lab.clickhouse.folder / "data" / "flags"
    flags.mkdir(exist_ok=True)
    (flags / "force_restore_data").touch()
    kill_lab.back(kill_lab.clickhouse)
    kill_lab.committed("not-loaded")
    kill_lab.check(name, table)


def stray_in_the_middle(kill_lab, settings):
    """A commit that waits because of one part, which has parts on both sides; no xid when it came otherwise."""
    number = next(_numbers)
    name, table = kill_lab.make(number, settings=settings)
    xid = f"covered:{number}"
    kill_lab.stage(xid, table, partitions=1)
    for engine in kill_lab.engines:
        engine.query("SYSTEM STOP MERGES")
    kill_lab.client.commit(xid, wait_ms=0).ok(202)
    while kill_lab.engines[0].count(table) < 1000 + 30:
        pass
    kill_lab.proxy.tell("drop-on /log/log-")
    time.sleep(1)
    kill_lab.proxy.tell("pass")
    kill_lab.proxy.tell("cut")
    answer = kill_lab.client.get(xid).ok()
    while answer["state"] == "Committing" and "not in its ZooKeeper" not in (answer["reason"] or ""):
        time.sleep(0.2)
        answer = kill_lab.client.get(xid).ok()
    if answer["state"] == "Committing":
        return name, table, xid
    kill_lab.check(name, table)
    kill_lab.drop(table)
    return name, table, None


@pytest.mark.big
@pytest.mark.parametrize("engine_name,store_name,replicated", ON_REPLICAS)
@pytest.mark.parametrize("settings", ["", "SETTINGS old_parts_lifetime = 1"])
def test_stray_part_that_a_merge_covers(kill_lab, settings):
    """A part that ZooKeeper never had, in a range that another replica merges: ClickHouse removes it with the merged
    ones. That it is gone must not be taken for "attached and merged": it is attached anew. When ClickHouse forgets
    merged parts so early that nobody can tell, it is a hazard, with the rows still held."""
    for _ in range(8):
        name, table, xid = stray_in_the_middle(kill_lab, settings)
        if xid:
            break
    else:
        pytest.skip("ZooKeeper's commit was never what got lost")
    for engine in kill_lab.engines:
        engine.query("SYSTEM START MERGES")
    deadline = time.monotonic() + 120
    answer = kill_lab.client.get(xid).ok()
    while answer["state"] == "Committing" and "hazard" not in (answer["reason"] or "") and time.monotonic() < deadline:
        for engine in kill_lab.engines:
            try:
                engine.query(f"OPTIMIZE TABLE {table} PARTITION 0 FINAL")
            except servers.ClickHouseError:
                pass  # this one may not be the leader
        time.sleep(1)
        answer = kill_lab.client.get(xid).ok()
    if settings:
        assert answer["state"] == "Committing" and "hazard" in answer["reason"], answer
        assert "whether 1 parts" in answer["reason"], answer
        # The operator sees that the table lacks the rows, and says so.
        path, line = re.search(r"the file (\S+)\. If .*'(back \d+ ;)'", answer["reason"]).groups()
        with open(path, "a") as journal:
            journal.write(f"{line}\n")
        kill_lab.client.commit(xid).ok()
    kill_lab.committed(xid)
    kill_lab.check(name, table)
