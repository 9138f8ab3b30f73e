# SPDX-License-Identifier: Apache-2.0
"""After a commit, merges and TTL begin as after an INSERT, unless an operator has stopped them."""
import time

import pytest

import servers
import versions
from meddling_proxy import Proxy
from rest import Client, until
from tables import Engine

ASLEEP = "".join(
    f"<background_{pool}_pool_thread_sleep_seconds_if_nothing_to_do>300"
    f"</background_{pool}_pool_thread_sleep_seconds_if_nothing_to_do>"
    for pool in ("processing", "move_processing")
)
OLD_GRANTS = "".join(f"<query>{grant}</query>" for grant in servers.documented_grants() if "MERGES" not in grant)
OLD_ACCOUNT = f"""<older><password>secret</password><networks><ip>::/0</ip></networks><profile>default</profile>
<grants>{OLD_GRANTS}</grants></older>"""
COLUMNS = "k UInt32, day Date DEFAULT '2020-01-01'"
PLAIN = "ENGINE = MergeTree ORDER BY k"
EXPIRED = f"{PLAIN} TTL day + INTERVAL 1 DAY WHERE k > 0"
N_PARTS = 12

pytestmark = pytest.mark.versions


@pytest.fixture(scope="module")
def engine(lab, folder):
    """Its tables wake up only when they are told to."""
    server = servers.ClickHouse26(folder / "asleep", lab.zookeeper if versions.replicates(versions.CHOSEN) else None)
    server.settings, server.users = ASLEEP, OLD_ACCOUNT
    engine = Engine(server.start(), "db_asleep")
    engine.create()
    yield engine
    server.kill()


@pytest.fixture
def start(engine, start_node, home):
    def start(account="chxa", **options):
        engine.clean_staged()
        if versions.CHOSEN != "26.3":  # its package has only one user
            (home / "password").write_text("secret")
            options.update(clickhouse_user=account, clickhouse_password_file=home / "password")
        return start_node(engine, "sqlite", **options)

    return start


def commit(client, table, keys=range(N_PARTS)):
    xid = f"merges-{time.monotonic_ns()}"
    client.begin(xid).ok(201)
    for k in keys:
        client.write(xid, f"INSERT INTO {table} (k) FORMAT TSV", b"%d\n" % k).ok()
    client.commit(xid).ok()


def parts(engine, table):
    return int(engine.value(f"SELECT uniqExact(_part) FROM {table}"))


@pytest.mark.slow
def test_they_begin_unless_they_are_stopped(engine, start):
    client = Client(start().url)
    stopped, kept = engine.make("stopped", COLUMNS, PLAIN), engine.make("kept", COLUMNS, EXPIRED)
    plain, expired = engine.make("plain", COLUMNS, PLAIN), engine.make("expired", COLUMNS, EXPIRED)
    rollup = engine.make("rollup", COLUMNS, "ENGINE = SummingMergeTree PARTITION BY (day, k > 99) ORDER BY k")
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('v')} TO {rollup} AS SELECT * FROM {plain}")
    engine.query(f"SYSTEM STOP MERGES {stopped}")
    engine.query(f"SYSTEM STOP TTL MERGES {kept}")
    commit(client, stopped)
    for table in (kept, expired):
        commit(client, table, (0, 1))
    commit(client, plain)
    until(lambda: parts(engine, plain) < N_PARTS and parts(engine, rollup) < N_PARTS and engine.count(expired) == 1)
    # Tables are woken in turn, so these two have had theirs.
    assert (parts(engine, stopped), engine.count(kept)) == (N_PARTS, 2)
    with pytest.raises(servers.ClickHouseError, match="Cancelled merging"):
        engine.query(f"OPTIMIZE TABLE {stopped}")
    before = parts(engine, plain)
    commit(client, plain)
    until(lambda: parts(engine, plain) < before + N_PARTS, "a commit right after a wake got none")


@pytest.mark.slow
@pytest.mark.versions(since="25.3")
def test_a_stop_right_before_the_wake_holds(engine, start):
    late, other = engine.make("late", COLUMNS, PLAIN), engine.make("other", COLUMNS, PLAIN)
    proxy = Proxy(engine.server.http_port, b"START MERGES", lambda: engine.query(f"SYSTEM STOP MERGES {late}"))
    client = Client(start(clickhouse=proxy.url).url)
    commit(client, late)
    commit(client, other)
    until(lambda: parts(engine, other) < N_PARTS)
    proxy.close()
    assert parts(engine, late) == N_PARTS
    with pytest.raises(servers.ClickHouseError, match="Cancelled merging"):
        engine.query(f"OPTIMIZE TABLE {late}")


def test_a_replica_needs_no_wake(engine, start):
    asleep = "SETTINGS merge_selecting_sleep_ms = 300000, max_merge_selecting_sleep_ms = 300000"
    table = engine.make("replica", COLUMNS, f"ENGINE = ReplicatedMergeTree('/asleep', 'r1') ORDER BY k {asleep}")
    commit(Client(start("older").url), table)
    until(lambda: parts(engine, table) < N_PARTS)


@pytest.mark.versions(since="24.10")  # before, the account needs all grants on all databases
def test_an_account_without_the_grants_commits_and_is_told(engine, start):
    versions.skip_unless_users(versions.CHOSEN)
    node, table = start("older"), engine.make("older", COLUMNS, PLAIN)
    commit(Client(node.url), table, (1, 2))
    until(lambda: "grant OPTIMIZE and SYSTEM MERGES" in node.log_tail())
    commit(Client(node.url), table, (3,))
    assert engine.count(table) == 3


@pytest.mark.versions(since="26.7")
def test_a_ttl_before_1970_is_treated_as_in_any_loaded_part(engine, start):
    """ClickHouse forgets it when it loads a part. The manual lists that among the limits."""
    columns = "k UInt32, day Date32 DEFAULT '1950-01-01', s String DEFAULT 'old' TTL day + INTERVAL 1 MONTH"
    staged, direct = both = [engine.make(name, columns, PLAIN) for name in ("ancient", "ancient_direct")]
    commit(Client(start().url), staged, (1,))
    engine.query(f"SYSTEM STOP MERGES {direct}")
    engine.query(f"INSERT INTO {direct} (k) VALUES (1)")
    for statement in ("DETACH TABLE {}", "ATTACH TABLE {}", "SYSTEM START MERGES {}"):
        engine.query(statement.format(direct))
    for table in both:
        engine.query(f"OPTIMIZE TABLE {table} FINAL")
    assert engine.rows(f"SELECT * FROM {staged}") == engine.rows(f"SELECT * FROM {direct}")
