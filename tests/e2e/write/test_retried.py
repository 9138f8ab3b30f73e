# SPDX-License-Identifier: Apache-2.0
"""With implicit transactions, a batch that is sent again is stored as often as by a direct INSERT."""

import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from callers import new_name
from clickhouse_http import ask
from native_clients import PLAIN, driver, port_of, start_native  # noqa: F401
from replicas import INSERT, ROW, TwoReplicas
from rest import Client, at_once, until

ONCE = {"implicit_transactions": "true"}
BY_HALVES = "PARTITION BY k % 2 ORDER BY k"
REPLICATED = f"ENGINE = ReplicatedMergeTree('/retried/{{database}}/{{table}}', 'r') {BY_HALVES}"
WINDOW = f"ENGINE = MergeTree {BY_HALVES} SETTINGS non_replicated_deduplication_window = 4"
NO_MERGES = "max_bytes_to_merge_at_max_space_in_pool = 1"
UNMERGED = [f"{WINDOW}00, {NO_MERGES}", f"{REPLICATED} SETTINGS {NO_MERGES}"]
EAGER = (
    ", old_parts_lifetime = 0, cleanup_delay_period = 1, max_cleanup_delay_period = 1,"
    " cleanup_delay_period_random_add = 0"
)
A, B, C = [1, 2, 3], [4, 5], [6, 7]


@pytest.fixture
def node(start_native):  # noqa: F811
    return start_native(**ONCE)


def over_http(url):
    def send(table, keys, **settings):
        body = "".join(f"{key}\n" for key in keys)
        return ask(url, body=body, query=f"INSERT INTO {table} (k) FORMAT TSV", **settings).ok()

    return send


def senders(engine, node):
    session = driver(port_of(node), engine)

    def natively(table, keys, **settings):
        session.execute(f"INSERT INTO {table} (k) VALUES", [(key,) for key in keys], settings=settings)

    return over_http(node.url), natively


def counts(engine, send, definition, steps, **settings):
    """A step is a batch, or a statement."""
    table, found = engine.make(new_name(), "k UInt32", definition), []
    for step in steps:
        if isinstance(step, str):
            engine.query(step.format(t=table))
        else:
            send(table, step, **settings)
        found.append(engine.count(table))
    return found


def test_a_retry_is_stored_once(engine, node):
    for send in senders(engine, node):
        assert counts(engine, send, REPLICATED, [A, A]) == [3, 3]
    assert not Client(node.url).list(unfinished=1).ok()["transactions"]


@pytest.mark.sample(1)
@pytest.mark.parametrize("definition", [PLAIN, WINDOW, REPLICATED], ids=["none", "window", "replicated"])
def test_as_often_as_directly(engine, node, definition):
    is_new = engine.value("SELECT count() FROM system.settings WHERE name = 'deduplicate_insert'") == "1"
    stories = [
        ([A, A, B, A, "OPTIMIZE TABLE {t} FINAL", B, C, A], {}),
        ([A, "TRUNCATE TABLE {t}", B, A, A], {}),
        ([A, A], {"deduplicate_insert": "disable"} if is_new else {"insert_deduplicate": 0}),
        *[([A, A], {"async_insert": 1})] * is_new,  # test_own_ids.py has those of older servers
    ]
    for steps, settings in stories:
        expected = counts(engine, over_http(engine.server.url), definition, steps, **settings)
        for send in senders(engine, node):
            assert counts(engine, send, definition, steps, **settings) == expected, (steps, settings)


@pytest.mark.sample(1)
@pytest.mark.parametrize("definition", [f"{WINDOW}00,", f"{REPLICATED} SETTINGS"], ids=["window", "replicated"])
def test_deleted_rows_are_stored_again(engine, node, definition):
    definition += " enable_block_number_column = 1, enable_block_offset_column = 1"
    send, first = over_http(node.url), "0_1_1_0" if "Replicated" in definition else "0_2_2_0"
    for delete in (
        "DELETE FROM {t} WHERE k = 2",
        "ALTER TABLE {t} DELETE WHERE k = 2 SETTINGS mutations_sync = 2",
        f"ALTER TABLE {{t}} DROP PART '{first}'",
    ):
        assert counts(engine, send, definition, [[4], [2], [6], delete, [2], [2]]) == [1, 2, 3, 2, 3, 3], delete


def hashes_blocks(engine):
    """ClickHouse's block ids are then not those of the parts."""
    return engine.value("SELECT toUInt8(splitByChar('.', version())[1])") >= "26"


def is_refused(node, statement):
    reply = ask(node.url, body=statement)
    return reply.status == 422 and b"looks like a repeat" in reply.body


@pytest.mark.slow
@pytest.mark.sample(1)
@pytest.mark.parametrize(
    "definition",
    [f"{WINDOW}00".replace("ORDER BY k", "ORDER BY ()"), REPLICATED, REPLICATED.replace("Merge", "SummingMerge")],
    ids=["no key", "replicated", "summing"],
)
def test_rows_that_a_delete_has_spared_are_not_doubled(engine, node, definition):
    send = over_http(node.url)
    deletes = ["DELETE FROM {} WHERE k = {}", "ALTER TABLE {} DELETE WHERE k = {} SETTINGS mutations_sync = 2"]
    if definition == REPLICATED:
        definition += " SETTINGS enable_block_number_column = 1, enable_block_offset_column = 1"
        deletes.append(deletes[0] + " SETTINGS lightweight_delete_mode = 'lightweight_update_force'")
    for delete in deletes:
        table = engine.make(new_name(), "k UInt32", definition)
        send(table, [2, 4])
        send(table, [6, 8])
        engine.query(f"OPTIMIZE TABLE {table} FINAL")
        for key, refused, left in (6, False, "[2,4,8]"), (2, True, "[4,8]"), (4, False, "[2,4,8]"):
            engine.query(delete.format(table, key))
            assert is_refused(node, f"INSERT INTO {table} (k) FORMAT TSV\n2\n4\n") == refused, (delete, key)
            assert engine.value(f"SELECT arraySort(groupArray(k)) FROM {table}") == left, (delete, key)


@pytest.mark.slow
@pytest.mark.sample(1)
@pytest.mark.parametrize("definition", [WINDOW, REPLICATED], ids=["window", "replicated"])
def test_a_token_whose_first_try_went_directly(engine, start_native, definition):  # noqa: F811
    node = start_native(implicit_transactions="true")
    directly, send = over_http(engine.server.url), over_http(node.url)
    for keys, settings in (A, {}), (A, {"async_insert": 1, "async_insert_deduplicate": 1}), (range(1600000), {}):
        found, settings["insert_deduplication_token"] = [], "it's_a"
        for again in directly, send:
            table = engine.make(new_name(), "k UInt32", definition)
            directly(table, keys, **settings)
            again(table, keys, **settings)
            found.append(engine.count(table))
        assert found == [len(keys)] * 2, settings
        engine.query(f"TRUNCATE TABLE {table}")
        send(table, A, **settings)
        assert engine.count(table) == 3
    table = engine.make("t", "k UInt32", definition)
    directly(table, [2], insert_deduplication_token="a")
    for rows in "(4)", "(2), (3)":
        assert is_refused(node, f"INSERT INTO {table} SETTINGS insert_deduplication_token = 'a' VALUES {rows}")
    send(table, [2], insert_deduplication_token="b")
    assert engine.count(table) == 2
    if definition == WINDOW:
        for key in range(11, 21):
            directly(table, [key])
        send(table, [2], insert_deduplication_token="a")
        assert engine.count(table) == 13
    assert not Client(node.url).list(unfinished=1).ok()["transactions"]


@pytest.mark.slow
def test_a_first_try_that_only_another_shard_knows(start_shards, only_26):
    token = "it's_ä"
    shards = start_shards(2, 1, **ONCE)
    shards.make("t", "k UInt32", engine="ReplicatedMergeTree")
    table, first, settings = shards.table("t"), shards.engines[0], {"insert_deduplication_token": token}
    over_http(first.server.url)(table, [1], distributed_foreground_insert=1, **settings)
    assert shards.counts("t_local") == [0, 1]
    for rows in "(1)", "(1), (2)":
        reply = ask(shards.nodes[0].url, body=f"INSERT INTO {table} VALUES {rows}", **settings)
        assert (reply.status, b"looks like a repeat" in reply.body) == (422, True), reply.body
    over_http(shards.nodes[0].url)(table, [2, 3], insert_deduplication_token=token * 2)
    assert shards.counts("t_local") == [1, 2]


@pytest.mark.slow
@pytest.mark.both_pairs
@pytest.mark.versions(since="25.8")
def test_a_direct_first_try_that_this_replica_lacks(engine, node):
    replicas = TwoReplicas(engine)
    settings = {"insert_deduplication_token": "a"}
    ask(engine.server.url, body=ROW, query=INSERT.format(replicas.here), **settings).ok()
    assert ask(node.url, body=ROW, query=INSERT.format(replicas.there), **settings).status == 503
    replicas.fetch()
    engine.query(f"SYSTEM SYNC REPLICA {replicas.there}")
    ask(node.url, body=ROW, query=INSERT.format(replicas.there), **settings).ok()
    assert engine.count(replicas.there) == 1


def test_a_spared_row_that_was_updated(engine, node):
    table = engine.make("t", "k UInt32, v UInt8", REPLICATED)
    over_http(node.url)(table, [2, 4])
    for change in "DELETE WHERE k = 2", "UPDATE v = 1 WHERE 1":
        engine.query(f"ALTER TABLE {table} {change} SETTINGS mutations_sync = 2")
    assert is_refused(node, f"INSERT INTO {table} (k) VALUES (2), (4)")
    assert engine.count(table) == 1


def drop_part_of(engine, table, key):
    part = engine.value(f"SELECT _part FROM {table} WHERE k = {key}")
    engine.query(f"ALTER TABLE {table} DROP PART '{part}'")


@pytest.mark.sample(1)
@pytest.mark.parametrize("definition", UNMERGED, ids=["window", "replicated"])
def test_a_dropped_part_is_never_missed(engine, node, definition):
    # A plain table merges across a gap only after it has removed the old parts there.
    eager = "" if "Replicated" in definition else EAGER
    send, table = over_http(node.url), engine.make("gap", "k UInt32", definition + eager)
    for key in 2, 4, 6:
        send(table, [key])
    drop_part_of(engine, table, 4)

    def is_merged():
        engine.query(f"OPTIMIZE TABLE {table} FINAL")
        return engine.value(f"SELECT uniqExact(_part) FROM {table}") == "1"

    until(is_merged, node.log_tail, seconds=40, pause=0.5)
    if not eager:
        send(table, [2])
    was_refused = is_refused(node, f"INSERT INTO {table} VALUES (4)")  # unless the drop has left a trace
    assert engine.count(table) == (2 if was_refused else 3)

    table = engine.make("several", "k UInt32", definition)
    insert = f"INSERT INTO {table} SELECT number * 2 FROM numbers(1300000) ORDER BY ALL"  # two blocks
    ask(node.url, body=insert).ok()
    drop_part_of(engine, table, 2)
    left = engine.count(table)
    assert 0 < left < 1300000
    assert is_refused(node, insert)
    assert engine.count(table) == left
    assert not Client(node.url).list(unfinished=1).ok()["transactions"]


def test_a_query_id_after_a_merge_has_hidden_a_dropped_part(engine, node):
    send, table = over_http(node.url), engine.make("t", "k UInt32", f"{PLAIN} SETTINGS {NO_MERGES}{EAGER}")
    for key in 2, 4, 6:
        send(table, [key], query_id=f"{table} {key}")
    drop_part_of(engine, table, 4)

    def parts(which=1):
        where = f"database = '{engine.database}' AND table = 't' AND {which}"
        return engine.query(f"SELECT name FROM system.parts WHERE {where}")

    def has_no_trace():
        if len(parts("active").split()) > 1:  # each merge leaves an old part for the next cleanup
            engine.query(f"OPTIMIZE TABLE {table} FINAL")
        return len(parts().split()) == 1

    until(has_no_trace, parts, seconds=40, pause=0.5)
    for key in 2, 4, 4:
        send(table, [key], query_id=f"{table} {key}")
    assert engine.value(f"SELECT arraySort(groupArray(k)) FROM {table}") == "[2,4,6]"


@pytest.mark.sample(1)
@pytest.mark.parametrize("definition", UNMERGED, ids=["window", "replicated"])
def test_changes_that_keep_the_rows(engine, node, definition):
    for url in engine.server.url, node.url:
        send, table = over_http(url), engine.make(new_name(), "k UInt32, v UInt8", definition)
        send(table, A)
        send(table, B)
        for change in (
            "ALTER TABLE {} DELETE WHERE k = 4",
            "DELETE FROM {} WHERE k = 5",
            "ALTER TABLE {} UPDATE v = 1 WHERE 1",
            "ALTER TABLE {} ADD INDEX i v TYPE minmax",
        ):
            engine.query(change.format(table), settings={"mutations_sync": 2})
            send(table, A)
            assert engine.value(f"SELECT count() FROM {table} WHERE k < 4") == "3", (url, change)


def test_a_select_as_often_as_directly(engine, node):
    ways = engine.query, lambda text: ask(node.url, body=text).ok(), driver(port_of(node), engine).execute
    for order in "", "ORDER BY number", "ORDER BY ALL":
        found = []
        for run in ways:
            table = engine.make(new_name(), "k UInt32", REPLICATED)
            for start in 0, 0, 10:
                run(f"INSERT INTO {table} SELECT number FROM numbers({start}, 3) {order}")
            found.append(engine.count(table))
        assert found == found[:1] * 3, order
    assert found[0] == 6


@pytest.mark.slow
def test_a_repeat_into_a_distributed_table_is_dropped(start_shards, only_26):
    shards = start_shards(2, 1, **ONCE)
    shards.make("t", "k UInt32", engine="ReplicatedMergeTree")
    for rows in "(1), (2)", "(3)", "(4)":
        insert = f"INSERT INTO {shards.table('t')} VALUES {rows}"
        for one in shards.nodes[0], *shards.nodes:
            ask(one.url, body=insert).ok()
    assert sum(shards.counts("t_local")) == 4


@pytest.mark.slow
@pytest.mark.parametrize("removal", ["TRUNCATE TABLE {db}.t_local", "DELETE FROM {db}.t_local WHERE 1", "swap"])
def test_a_distributed_table_takes_a_batch_again_when_its_rows_are_gone(start_shards, only_26, removal):
    shards = start_shards(2, 1, **ONCE)
    for name in "t", "fresh":
        shards.make(name, "k UInt32", engine="ReplicatedMergeTree")
    insert = f"INSERT INTO {shards.table('t')} VALUES (1), (2)"
    ask(shards.nodes[0].url, body=insert).ok()
    shards.query_all("EXCHANGE TABLES {db}.t_local AND {db}.fresh_local" if removal == "swap" else removal)
    ask(shards.nodes[0].url, body=insert).ok()
    assert shards.counts("t_local") == [1, 1]
    shards.engines[1].query(f"TRUNCATE TABLE {shards.table('t_local')}")
    assert is_refused(shards.nodes[0], insert)


@pytest.mark.slow
def test_views_defaults_and_equal_batches(engine, node):
    send, seen = over_http(node.url), engine.make("seen", "k UInt32", REPLICATED)
    table, funnel = engine.make("t", "k UInt32", REPLICATED), engine.make("funnel", "k UInt32", "ENGINE = Null")
    for source in (table, funnel):
        view = engine.table(new_name())
        engine.query(f"CREATE MATERIALIZED VIEW {view} TO {seen} AS SELECT count() AS k FROM {source}")
    replies = at_once(4, lambda place: send(table, A, query_id=f"twin-{place}"))
    assert len({reply.headers["X-Chxa-Transaction"] for reply in replies}) == 1
    assert all('"written_rows":"3"' in reply.headers["X-ClickHouse-Summary"] for reply in replies)
    assert (engine.count(table), engine.count(seen)) == (3, 1)
    for keys, is_on, expected in ((B, 1, 2), (B, 1, 2), (C, 1, 3), (C, 0, 4)):
        send(funnel, keys, deduplicate_blocks_in_dependent_materialized_views=is_on)
        assert engine.count(seen) == expected
    stamped = engine.make("stamped", "k UInt32, id UUID DEFAULT generateUUIDv4()", REPLICATED)
    for _ in range(2):
        send(stamped, A)
    assert engine.count(stamped) == (3 if hashes_blocks(engine) else 6)


@pytest.mark.slow
def test_at_another_replica_and_another_shard(start_shards, only_26):
    shards = start_shards(2, 2, **ONCE)
    shards.make("t", "k UInt32", engine="ReplicatedMergeTree")
    local = shards.table("t_local")
    over_http(shards.nodes[2].url)(local, B)
    for keys, settings in ((A, {}), (C, {"insert_deduplication_token": "c"})):
        for one in shards.nodes:
            over_http(one.url)(local, keys, **settings)
            shards.query_all(f"SYSTEM SYNC REPLICA {local}")
    assert shards.counts("t_local") == [5, 5, 7, 7]


@pytest.mark.sample(1)
@pytest.mark.parametrize("definition", [WINDOW, REPLICATED], ids=["window", "replicated"])
def test_the_window_follows_a_renamed_table(engine, node, definition):
    for send in over_http(f"http://127.0.0.1:{engine.server.http_port}"), *senders(engine, node):
        first, second = (
            engine.make(name, "k UInt32", definition.format(database=engine.database, table=name))
            for name in (new_name(), new_name())
        )
        send(first, A)
        engine.query(f"EXCHANGE TABLES {first} AND {second}")
        for table in first, second:
            send(table, A)
            assert engine.count(table) == len(A)


@pytest.mark.slow
def test_other_rows_that_collapse_into_the_same_part(engine, node):
    """They could be the same rows in another text, so they are refused where ClickHouse compares the parts."""
    is_new = engine.value("SELECT count() FROM system.settings WHERE name = 'deduplicate_insert'") == "1"
    for send in senders(engine, node):
        table = engine.make(new_name(), "k UInt32", REPLICATED.replace("MergeTree", "ReplacingMergeTree"))
        seen = engine.make(new_name(), "k UInt32, id UUID DEFAULT generateUUIDv4()", PLAIN)
        engine.query(f"CREATE MATERIALIZED VIEW {engine.table(new_name())} TO {seen} AS SELECT k FROM {table}")
        send(table, [1, 1])
        send(table, [1, 1])
        assert (engine.count(table), engine.count(seen)) == (1, 2)
        ask(node.url, body=f"INSERT INTO {table} SELECT 2 AS k FROM numbers(2) ORDER BY ALL").ok()
        for rest in "VALUES (1), (1), (1)", "SELECT 2 AS k FROM numbers(3) ORDER BY ALL":
            assert is_refused(node, f"INSERT INTO {table} {rest}") != is_new
            if not is_new:
                ask(node.url, body=f"INSERT INTO {table} {rest}", insert_deduplicate=0).ok()
        assert engine.count(seen) == 10


@pytest.mark.slow
def test_at_a_replica_of_another_name(engine, node):
    replicas = TwoReplicas(engine)
    replicas.fetch()
    for table in replicas.here, replicas.there:
        ask(node.url, body=ROW, query=INSERT.format(table)).ok()
        engine.query(f"SYSTEM SYNC REPLICA {replicas.there}")
    assert engine.count(replicas.there) == 1


@pytest.mark.slow
@pytest.mark.parametrize("name", ["insert_deduplication_token", "query_id"])
def test_a_retry_while_the_first_try_runs_at_another_node(start_shards, name):
    shards = start_shards(1, 2, implicit_transactions="true")
    shards.make("t", "k UInt32", engine="ReplicatedMergeTree")
    first, second = (one.url for one in shards.nodes)
    request = {"query": f"INSERT INTO {shards.table('t_local')} FORMAT TSV", name: "a"}
    rows, may_end = b"1\n" * 1000000, threading.Event()

    def slowly():
        yield rows
        may_end.wait(60)

    with ThreadPoolExecutor(1) as pool:
        running = pool.submit(ask, first, body=slowly(), **request)
        try:
            until(lambda: Client(first).list(unfinished=1).ok()["transactions"])
            reply = ask(second, body=rows, **request)
        finally:
            may_end.set()
        running.result().ok()
    assert reply.status == (503 if name == "query_id" else 200), reply.body
    until(lambda: ask(second, body=rows, **request).status == 200)
    shards.query_all("SYSTEM SYNC REPLICA {db}.t_local")
    assert shards.counts("t_local") == [1000000] * 2


@pytest.mark.slow
def test_a_prompt_repeat_at_another_replica_succeeds(start_shards, only_26):
    shards = start_shards(1, 2, **ONCE)
    shards.make("t", "k UInt32", order=f"ORDER BY k SETTINGS {NO_MERGES}", engine="ReplicatedMergeTree")
    local, sends = shards.table("t_local"), [over_http(one.url) for one in shards.nodes]
    for key in range(5):
        for send in sends:
            send(local, [key])
        at_once(2, lambda place, key=key: sends[place](local, [key + 10]))
    shards.query_all(f"SYSTEM SYNC REPLICA {local}")
    assert shards.counts("t_local") == [10, 10]


@pytest.mark.slow
def test_an_equal_select_of_other_rows_into_a_distributed_table(start_shards, only_26):
    shards = start_shards(2, 1, **ONCE)
    source = shards.engines[0].make("source", "k UInt32", PLAIN)
    # With a random key, each shard gets another block.
    for name, key in ("steady", "k"), ("random", "rand()"):
        table = shards.make(name, "k UInt32", key=key, engine="ReplicatedMergeTree")
        insert = f"INSERT INTO {table} SELECT * FROM {source} ORDER BY ALL"
        for start in 0, 1000:
            shards.engines[0].query(f"TRUNCATE TABLE {source}")
            shards.engines[0].query(f"INSERT INTO {source} SELECT number FROM numbers({start}, 1000)")
            for _ in range(2):
                ask(shards.nodes[0].url, body=insert).ok()
    assert shards.counts("steady_local") == [1000, 1000]
    assert sum(shards.counts("random_local")) == 4000


@pytest.mark.slow
@pytest.mark.sample(1)
@pytest.mark.parametrize("definition", [WINDOW, REPLICATED], ids=["window", "replicated"])
def test_rows_that_a_merge_has_cancelled_do_not_come_back(engine, node, definition):
    for token in "", "a":
        for removal in "OPTIMIZE TABLE {} FINAL", "TRUNCATE TABLE {}":
            found = []
            for url in engine.server.url, node.url:
                table = engine.make(new_name(), "k UInt32, v Int32", definition.replace("Merge", "SummingMerge"))
                ask(url, body=f"INSERT INTO {table} VALUES (1, 5)", insert_deduplication_token=token).ok()
                ask(url, body=f"INSERT INTO {table} VALUES (1, {-5 if 'OPTIMIZE' in removal else 1})").ok()
                engine.query(removal.format(table))
                ask(url, body=f"INSERT INTO {table} VALUES (1, 5)", insert_deduplication_token=token)
                found.append(engine.value(f"SELECT sum(v) FROM {table}"))
            assert found[0] == found[1], (token, removal)


@pytest.mark.slow
@pytest.mark.both_pairs
def test_cancelled_rows_are_forgotten_with_their_empty_part(engine, node):
    definition = f"{REPLICATED.replace('Merge', 'SummingMerge')} SETTINGS {EAGER[2:]}"
    tables = {url: engine.make(new_name(), "k UInt32, v Int32", definition) for url in (engine.server.url, node.url)}
    for url, table in tables.items():
        for value in 5, -5:
            ask(url, body=f"INSERT INTO {table} VALUES (1, {value})").ok()
        engine.query(f"OPTIMIZE TABLE {table} FINAL")
    parts = f"SELECT count() FROM system.parts WHERE database = '{engine.database}'"
    until(lambda: engine.value(parts) == "0", seconds=60)
    for url, table in tables.items():
        ask(url, body=f"INSERT INTO {table} VALUES (1, 5)").ok()
        assert engine.count(table) == 1


@pytest.mark.slow
@pytest.mark.both_pairs
def test_equal_inserts_that_do_not_wait_for_their_flush(engine, node):
    if hashes_blocks(engine):
        pytest.skip("it compares each INSERT of a flush")
    settings = {"async_insert": 1, "wait_for_async_insert": 0, "async_insert_use_adaptive_busy_timeout": 0}
    found = []
    for send in over_http(engine.server.url), *senders(engine, node):
        table = engine.make(new_name(), "k UInt32", REPLICATED)
        for _ in range(2):
            send(table, A, async_insert_busy_timeout_ms=60000, **settings)
        engine.query("SYSTEM FLUSH ASYNC INSERT QUEUE")
        found.append(engine.count(table))
    assert found == found[:1] * 3


def test_a_token_is_known_in_each_partition_after_a_rename(engine, node):
    table = engine.make("t", "k UInt32", REPLICATED.format(database=engine.database, table="t"))
    renamed = engine.table("u")
    over_http(node.url)(table, [1, 2], insert_deduplication_token="a")
    engine.query(f"RENAME TABLE {table} TO {renamed}")
    assert is_refused(node, f"INSERT INTO {renamed} SETTINGS insert_deduplication_token = 'a' VALUES (1)")
    assert engine.count(renamed) == 2


@pytest.mark.slow
def test_equal_batches_for_the_views_of_two_shards(start_shards, only_26):
    shards = start_shards(2, 1, **ONCE)
    shards.make("t", "k UInt32", engine="ReplicatedMergeTree")
    shards.query_all(f"CREATE TABLE {{db}}.plain (k UInt32) {PLAIN}")
    shards.query_all("CREATE MATERIALIZED VIEW {db}.v TO {db}.t_local AS SELECT k FROM {db}.plain")
    insert = f"INSERT INTO {shards.table('plain')} VALUES (1)"
    setting = "deduplicate_blocks_in_dependent_materialized_views"
    assert [ask(one.url, body=insert, **{setting: 1}).status for one in shards.nodes * 2] == [200, 200, 422, 422]
    assert shards.counts("t_local") == [1, 1]


@pytest.mark.slow
def test_a_token_that_comes_under_another_name(start_shards, only_26):
    shards = start_shards(2, 1, implicit_transactions="true")
    shards.make("t", "k UInt32", engine="ReplicatedMergeTree")

    def send(place, table, token):
        insert = f"INSERT INTO {shards.table(table)} VALUES ({place})"
        return ask(shards.nodes[0 if table == "t" else place].url, body=insert, insert_deduplication_token=token).status

    assert [send(1, "t", "a"), send(1, "t_local", "a"), send(0, "t_local", "b"), send(0, "t", "b")] == [200, 422] * 2
    shards.query_all("RENAME TABLE {db}.t_local TO {db}.renamed")
    assert (send(0, "renamed", "b"), shards.counts("renamed")) == (200, [1, 1])
    shards.query_all("TRUNCATE TABLE {db}.renamed")
    assert (send(0, "renamed", "b"), shards.counts("renamed")) == (200, [1, 0])


VIEWS_TOO = {"deduplicate_blocks_in_dependent_materialized_views": 1}


def send_row(one, table, key=1, **settings):
    return ask(one.url, body=f"INSERT INTO {table} VALUES ({key})", **settings)


@pytest.mark.slow
def test_one_token_for_the_tables_of_two_shards(start_shards):
    shards = start_shards(2, 1, implicit_transactions="true")
    shards.make("t", "k UInt32", engine="ReplicatedMergeTree")
    for truncated in (None, 0, 1, None):
        if truncated is not None:
            shards.engines[truncated].query(f"TRUNCATE TABLE {shards.table('t_local')}")
        for key in (1, 0, 1, 0):
            send_row(shards.nodes[key], shards.table("t_local"), key, insert_deduplication_token="a").ok()
        assert shards.counts("t_local") == [1, 1]


@pytest.mark.slow
@pytest.mark.parametrize("source", ["ENGINE = Null", PLAIN], ids=["null", "plain"])
def test_a_repeat_that_only_a_view_knows_at_another_replica(start_shards, only_26, source):
    shards = start_shards(1, 2, **ONCE)
    shards.make("t", "k UInt32", engine="ReplicatedMergeTree")
    for name in "ab":
        shards.query_all(f"CREATE TABLE {{db}}.{name} (k UInt32) {source}")
        shards.query_all(f"CREATE MATERIALIZED VIEW {{db}}.{name}_v TO {{db}}.t_local AS SELECT k FROM {{db}}.{name}")
    for stored, (name, token) in enumerate((("a", "x"), ("b", "x"), ("a", "")), 1):
        statuses = []
        for one in (shards.nodes[0], *shards.nodes):
            statuses.append(send_row(one, shards.table(name), insert_deduplication_token=token, **VIEWS_TOO).status)
            shards.query_all("SYSTEM SYNC REPLICA {db}.t_local")
        assert statuses[0] == 200 and set(statuses) <= {200, 409, 422}
        assert shards.counts("t_local") == [stored] * 2


@pytest.mark.slow
@pytest.mark.sample(1)
@pytest.mark.parametrize("token", ["", "a"], ids=["rows", "token"])
def test_a_repeat_whose_view_lacks_the_rows(engine, node, token):
    for change in ("TRUNCATE TABLE {seen}", "CREATE MATERIALIZED VIEW {later} TO {seen} AS SELECT k FROM {table}"):
        names = {name: engine.make(new_name(), "k UInt32", REPLICATED) for name in ("table", "seen")}
        names |= {name: engine.table(new_name()) for name in ("view", "later")}
        engine.query("CREATE MATERIALIZED VIEW {view} TO {seen} AS SELECT k FROM {table}".format(**names))
        for _ in range(2):
            send_row(node, names["table"], insert_deduplication_token=token, **VIEWS_TOO).ok()
        engine.query(change.format(**names))
        reply = send_row(node, names["table"], insert_deduplication_token=token, **VIEWS_TOO)
        assert (reply.status, engine.count(names["table"])) == (422, 1)


@pytest.mark.slow
@pytest.mark.sample(1)
@pytest.mark.parametrize(
    ("target", "token"),
    [
        (REPLICATED.replace("Merge", "SummingMerge"), "a"),
        (WINDOW.replace("MergeTree", "CollapsingMergeTree(v)"), ""),
        (PLAIN.replace("Merge", "SummingMerge"), ""),
    ],
    ids=["summing", "collapsing", "no window"],
)
def test_a_repeat_after_a_target_of_any_engine_was_truncated(engine, node, target, token):
    for one, expected in (engine.server, (200, 1)), (node, (422, 0)):
        table = engine.make(new_name(), "k UInt32", REPLICATED)
        seen = engine.make(new_name(), "k UInt32, v Int8", target)
        engine.query(f"CREATE MATERIALIZED VIEW {engine.table(new_name())} TO {seen} AS SELECT k, 1 AS v FROM {table}")
        for _ in range(2):
            send_row(one, table, insert_deduplication_token=token, **VIEWS_TOO).ok()
        engine.query(f"TRUNCATE TABLE {seen}")
        reply = send_row(one, table, insert_deduplication_token=token, **VIEWS_TOO)
        assert (reply.status, engine.count(seen)) == expected


@pytest.mark.slow
def test_a_repeat_at_a_busy_replica_of_a_truncated_target(start_shards, only_26):
    shards = start_shards(1, 2, **ONCE)
    for name in "t", "seen":
        shards.make(name, "k UInt32", engine="ReplicatedMergeTree")
    shards.query_all("CREATE MATERIALIZED VIEW {db}.view TO {db}.seen_local AS SELECT k FROM {db}.t_local")
    table, seen, (first, second) = shards.table("t_local"), shards.table("seen_local"), shards.engines
    send_row(shards.nodes[0], table, **VIEWS_TOO).ok()
    second.query(f"SYSTEM SYNC REPLICA {table}")
    first.query(f"TRUNCATE TABLE {seen} SETTINGS alter_sync = 2")
    second.query(f"SYSTEM STOP FETCHES {seen}")
    first.query(f"INSERT INTO {seen} VALUES (2)")
    second.query(f"SYSTEM SYNC REPLICA {seen} PULL")
    assert send_row(shards.nodes[1], table, **VIEWS_TOO).status == 422
    send_row(shards.servers[1], table, **VIEWS_TOO).ok()
    assert second.count(seen) == 1


@pytest.mark.slow
@pytest.mark.sample(1)
@pytest.mark.parametrize("token", ["", "a"], ids=["rows", "token"])
@pytest.mark.parametrize(("first", "extended"), [("ENGINE = Null", "table"), (REPLICATED, "seen")])
def test_a_repeat_that_a_new_view_has_missed(engine, node, token, first, extended):
    names = {name: engine.make(name, "k UInt32", REPLICATED) for name in ("seen", "other")}
    names["table"] = engine.make("t", "k UInt32", first)
    create = "CREATE MATERIALIZED VIEW {} TO {} AS SELECT k FROM {}"
    engine.query(create.format(engine.table("view"), names["seen"], names["table"]))
    for _ in range(2):
        send_row(node, names["table"], insert_deduplication_token=token, **VIEWS_TOO).ok()
    engine.query(create.format(engine.table("later"), names["other"], names[extended]))
    reply = send_row(node, names["table"], insert_deduplication_token=token, **VIEWS_TOO)
    assert (reply.status, engine.count(names["seen"])) == (422, 1)


@pytest.mark.slow
def test_a_repeat_that_only_the_views_of_shards_know(start_shards, only_26):
    shards = start_shards(2, 1, **ONCE)
    table = shards.make("t", "k UInt32", engine="ReplicatedMergeTree")
    shards.make("seen", "k UInt32", engine="ReplicatedMergeTree")
    shards.query_all("CREATE MATERIALIZED VIEW {db}.view TO {db}.seen_local AS SELECT k FROM {db}.t_local")
    send_row(shards.nodes[0], table, 0, **VIEWS_TOO).ok()
    shards.query_all("TRUNCATE TABLE {db}.t_local")
    assert send_row(shards.nodes[0], table, 0, **VIEWS_TOO).status == 422
    assert shards.counts("seen_local") == [1, 0]


@pytest.mark.slow
@pytest.mark.parametrize("name", ["insert_deduplication_token", "query_id"])
def test_a_failed_try_is_retried_at_another_node(start_shards, name):
    shards = start_shards(2, 1, implicit_transactions="true")
    order = "ORDER BY k SETTINGS parts_to_throw_insert = 1"
    table = shards.make("t", "k UInt32", order=order, engine="ReplicatedMergeTree")
    shards.engines[1].query(f"INSERT INTO {shards.table('t_local')} VALUES (3)")
    for one in shards.nodes * 2:
        reply = send_row(one, table, **{name: "a"})
        assert (reply.status, b"too many parts" in reply.body.lower()) == (503, True), reply.body
    shards.query_all("TRUNCATE TABLE {db}.t_local")
    send_row(shards.nodes[0], table, **{name: "a"}).ok()
    assert shards.counts("t_local") == [0, 1]


@pytest.mark.slow
@pytest.mark.sample(1)
@pytest.mark.parametrize("token", ["", "a"], ids=["rows", "token"])
def test_a_repeat_does_not_double_the_rows_of_a_target_without_a_window(engine, node, token):
    for url, in_target in (engine.server.url, 2), (node.url, 1):
        table, seen = engine.make(new_name(), "k UInt32", REPLICATED), engine.make(new_name(), "k UInt32", PLAIN)
        engine.query(f"CREATE MATERIALIZED VIEW {engine.table(new_name())} TO {seen} AS SELECT k FROM {table}")
        for _ in range(2):
            over_http(url)(table, [1], insert_deduplication_token=token, **VIEWS_TOO)
        assert (engine.count(table), engine.count(seen)) == (1, in_target)
