# SPDX-License-Identifier: Apache-2.0
"""Rows for a Distributed table land where a direct INSERT puts them, server by server. twins.py explains @, # and $."""

import random
import time

import pytest

import versions
from shards import cluster_xml
from twins import KS, PLAIN, ROWS, Twins, tables

INTEGERS = [f"{sign}Int{bits}" for bits in (8, 16, 32, 64) for sign in ("", "U")]
SUMS = [
    "CREATE TABLE @g (s String, u AggregateFunction(uniqExact, Int64)) ENGINE = AggregatingMergeTree ORDER BY s",
    "CREATE TABLE @gd AS @g ENGINE = Distributed('all', #g, cityHash64(s))",
]
MERGED = "SELECT s, uniqExactMerge(u) FROM @g GROUP BY s"


@pytest.fixture
def twins(shards):
    return lambda *more, **how: Twins(shards.engines, shards.client, [*tables(**how), *more])


def view(source, to):
    return f"CREATE MATERIALIZED VIEW @v_{to} TO @{to} AS SELECT s, uniqExactState(k) AS u FROM @{source} GROUP BY s"


def numbers_of(kind, seed):
    """Rows with the type's limits, the numbers around zero, and random ones."""
    bits = int(kind.lstrip("UInt"))
    low = 0 if kind.startswith("U") else -(2 ** (bits - 1))
    high, chance = low + 2**bits - 1, random.Random(f"{kind} {seed}")
    numbers = [low, high, *range(max(low, -8), 8), *(chance.randint(low, high) for _ in range(200))]
    return "".join(f"{number}\tv{i}\n" for i, number in enumerate(numbers)).encode()


# ---- one shard, which is this server ----


@pytest.mark.all_pairs
@pytest.mark.slow
def test_the_only_shard_is_this_server(engine, client):
    twins = Twins(
        [engine],
        client,
        [
            *tables(
                columns=f"{KS}, x UInt8 DEFAULT 1", local=f"{KS}, x UInt8 DEFAULT 2, y UInt8 DEFAULT 3", cluster="test"
            ),
            SUMS[0],
            "CREATE TABLE @gd AS @g ENGINE = Distributed(test, #g)",
            "CREATE TABLE @seen (s String) ENGINE = MergeTree ORDER BY s",
            view("t", "gd"),
            "CREATE MATERIALIZED VIEW @on_d TO @seen AS SELECT s FROM @d",
        ],
    )
    for into in "dt":
        twins.load(f"INSERT INTO @{into} (k, s) FORMAT TSV")
    assert twins.same() == [480] and twins.same(MERGED) == [17] and twins.same("SELECT * FROM @seen") == [240]
    xid = twins.begin()
    client.write(xid, twins.fill("INSERT INTO @d (k, s) FORMAT TSV"), ROWS).ok()
    client.prepare(xid).ok()
    assert twins.same() == [480]
    client.rollback(xid).ok()
    assert twins.same() == [480] and engine.staged() == []


# ---- keys and weights ----


@pytest.mark.slow
def test_keys_of_every_integer_type(twins):
    for kind in INTEGERS:
        assert all(twins(columns=f"k {kind}, s String").load(body=numbers_of(kind, 1)).same())


@pytest.mark.slow
def test_key_expressions(shards, twins):
    keys = [
        "toInt16(k)",
        "toInt32(k * 256)",
        "cityHash64(s)",
        "sipHash64(s, k)",
        "intHash32(k)",
        "intDiv(k, 10)",
        "k % 3",
        "k > 0",
        "k IN (1, 2)",
        "length(concat(s, ',)'))",
        "toLowCardinality(toInt8(k))",
        "3",
        "-3",
        "toInt16(-3)",
        "toInt64(-3)",
    ]
    for key in keys + ([] if shards.is_old else ["toBool(k % 2)", "toInt8(k)::SimpleAggregateFunction(max, Int8)"]):
        twins(key=key).load().same()
    twins(key="`a,b`", columns="`a,b` Int8, s String").load("INSERT INTO @d FORMAT TSV").same()
    assert twins(cluster="uneven").load().same() == [0, 240]
    assert twins(cluster="{cluster}").load().same() == [120, 120]
    assert twins(cluster="last", key="").load().same() == [0, 240]
    assert twins(cluster="last", key="toDate(k)").load().same() == [0, 240]  # one shard: the key is not looked at


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(2))
def test_random_weights_on_three_shards(start_shards, seed):
    shards, chance = start_shards(n_shards=3), random.Random(seed)
    weights = [[chance.choice((0, 1, 2, 3, 7, 100, 1000)) for _ in range(2)] + [chance.randint(1, 9)] for _ in range(4)]
    shards.clickhouses.define(
        "".join(cluster_xml(f"w-{i}", shards.clickhouses.shards, weights=some) for i, some in enumerate(weights))
    )
    for i, kind in enumerate(INTEGERS):
        made = tables(columns=f"k {kind}, s String", cluster=f"w-{i % 4}")
        Twins(shards.engines, shards.client, made).load(body=numbers_of(kind, seed)).same()


@pytest.mark.slow
def test_keys_that_read_more_than_the_row(only_26, twins):
    hours = "".join(f"2030-01-01 {hour:02}:30:00\tv\n" for hour in range(24)).encode()
    for zone in ("UTC", "Asia/Tokyo"):
        twins(key="toHour(k)", columns="k DateTime, s String").load(body=hours, session_timezone=zone).same()
    looked_up = twins()
    looked_up.run(
        "CREATE DICTIONARY @places (k UInt64, place UInt8) PRIMARY KEY k LIFETIME(0) LAYOUT(FLAT) "
        "SOURCE(CLICKHOUSE(QUERY 'SELECT number AS k, intDiv(number, 9) AS place FROM numbers(200)'))",
        "CREATE TABLE @by_dictionary AS @t ENGINE = Distributed('all', #t, dictGet('@places', 'place', abs(k)))",
    )
    assert all(looked_up.load("INSERT INTO @by_dictionary FORMAT TSV").same())
    looked_up.run("DROP TABLE @by_dictionary", "DROP DICTIONARY @places")  # no idle outbox depends on it


@pytest.mark.slow
def test_a_setting_moves_no_row(only_26, twins):
    columns = f"{KS}, t DateTime DEFAULT k, z DateTime('Asia/Tokyo') DEFAULT k"
    body = "".join(f"{1700000000 + 10000 * i}\tv,{i},w\n" for i in range(50)).encode()
    odd = {"body": body, "session_timezone": "Asia/Tokyo", "splitby_max_substrings_includes_remaining_string": 1}
    for key in ("toHour(toDateTime(k))", "cityHash64(toDate(t))", "cityHash64(splitByChar(',', s, 2))"):
        loaded = twins(key=key, columns=columns).load(body=body)
        loaded.refuses("CLICKHOUSE_REJECTED", "changes the shard of a row", **odd)
        loaded.load(body=body).same("SELECT k FROM @t")
    for key in ("toHour(toDateTime(k, 'UTC'))", "cityHash64(toDate(t, 'UTC'))", "toHour(z)"):
        assert all(twins(key=key, columns=columns).load(**odd).same("SELECT k FROM @t"))
    for key in ("cityHash64(t, rand())", "rowNumberInAllBlocks()"):
        assert sum(map(len, twins(key=key, columns=columns).load(**odd).read("SELECT k FROM @t"))) == 50


def test_a_random_key(twins):
    rows = "".join(f"{i}\tv\n" for i in range(7000)).encode()
    first, second = twins(key="rand()").load(body=rows).read("SELECT k FROM @t")
    assert sorted(map(int, first + second)) == list(range(7000))
    assert 1700 < len(first) < 2300  # weights 2 and 5; eight standard deviations
    # The key sees the value that is stored.
    assert twins(key="x", columns=f"{KS}, x UInt32 DEFAULT rand()").load().same("SELECT DISTINCT x % 7 FROM @t") == [
        2,
        5,
    ]


# ---- columns ----


@pytest.mark.slow
def test_each_table_has_its_own_defaults(twins):
    twins(
        key="x",
        columns=f"{KS}, x UInt64 DEFAULT cityHash64(s), y UInt8, a Int64 ALIAS k + 1",
        local=f"{KS}, x UInt64 DEFAULT 2, y UInt8 DEFAULT 3, z UInt8 DEFAULT $, m Int64 MATERIALIZED k * 2",
    ).load().same("SELECT *, m FROM @t")


@pytest.mark.slow
def test_columns_that_differ(twins):
    twins(
        columns=f"{KS}, a Array(String) DEFAULT [s], t DateTime('Asia/Tokyo') DEFAULT toDateTime(k + 100000), "
        "e Enum8('a' = 1) DEFAULT 'a', n Nested(p UInt8, q String)"
    ).load().same()
    twins(columns=f"{KS}, x UInt8", local=KS).both_refuse("CLICKHOUSE_REJECTED", "x")
    wide = ", ".join(f"a_rather_long_name_of_column_{i} UInt8 DEFAULT {i % 256}" for i in range(300))
    twins(columns=f"{KS}, {wide}").load().same()


TOKYO, NIGHT = "DateTime('Asia/Tokyo')", "2030-01-01 01:00:00"
CONVERSIONS = [
    ("String", "Nullable(String)", "a"),
    ("Decimal(9, 2)", "Decimal(9, 4)", "1.5"),
    ("Int64", "Int32", "4294967298"),
    ("Nullable(Int8)", "Int8", "1"),
    ("String", "DateTime", NIGHT),
    (TOKYO, "Date", NIGHT),
    (TOKYO, "String", NIGHT),
]


@pytest.mark.slow
def test_no_shard_converts_times_in_the_session_zone(only_26, twins):
    zone = {"body": f"1\t{NIGHT}\n2\t{NIGHT}\n".encode(), "session_timezone": "Asia/Tokyo"}
    for ours, theirs in (("DateTime", "Date"), ("String", "DateTime"), ("DateTime", "String")):
        typed = twins(columns=f"k Int64, s {ours}", local=f"k Int64, s {theirs}", cluster="all")
        typed.refuses("SETTING_REFUSED", "give both tables the same types", **zone)
    twins(columns="k Int32, s DateTime", local="k Int64, s DateTime", cluster="all").load(**zone).same()


@pytest.mark.slow
def test_a_shard_converts_its_rows(shards, twins):
    """18.16 converts no rows that it gets from another server."""

    def typed(ours, theirs):
        return twins(columns=f"k Int64, s {ours}", local=f"k Int64, s {theirs}", cluster="all")

    for ours, theirs, value in CONVERSIONS:
        body = f"1\t{value}\n2\t{value}\n".encode()
        if shards.is_old:
            typed(ours, theirs).both_refuse("TARGET_UNSUPPORTED", "give both tables the same types", body=body)
        else:
            typed(ours, theirs).load(body=body).same()
    for theirs in [TOKYO] if shards.is_old else [TOKYO, "DateTime"]:
        typed(TOKYO, theirs).load(body=f"1\t{NIGHT}\n2\t{NIGHT}\n".encode()).same()
    if not shards.is_old:
        typed("Nullable(Int8)", "Int8 DEFAULT 5").both_refuse("CLICKHOUSE_REJECTED", "NULL", body=b"3\t\\N\n")


@pytest.mark.slow
def test_columns_of_newer_servers(only_26, twins):
    twins(columns=f"{KS}, m Int64 MATERIALIZED 1", local=f"{KS}, m Int64 MATERIALIZED 2").load().same(
        "SELECT *, m FROM @t"
    )
    twins(key="x", columns=f"{KS}, x UInt64 MATERIALIZED cityHash64(s)").load().same("SELECT *, x FROM @t")
    twins(columns="k Int64, s String EPHEMERAL, x UInt64 DEFAULT length(s)").load().same()
    twins(columns=f"{KS}, x String DEFAULT hex(encrypt('aes-128-ecb', s, '1234567890123456'))").load().same()
    twins(
        columns="k Int64 CODEC(Delta, ZSTD), s LowCardinality(String) COMMENT 'a, b', j JSON, "
        "m Map(String, Int64) DEFAULT map(s, k), "
        "y Dynamic DEFAULT k, v Variant(Int64, String) DEFAULT k, t DateTime64(3) DEFAULT k, b Bool DEFAULT k > 0",
    ).load("INSERT INTO @d (k, s, j) FORMAT TSV", ROWS.replace(b"\n", b'\t{"a":{"b":1},"c":"x"}\n')).same()
    twins(columns=f"{KS}, CONSTRAINT small CHECK k < 100", local=KS).both_refuse("CLICKHOUSE_REJECTED", "small")
    twins(local=f"{KS}, CONSTRAINT small CHECK k < 100").both_refuse("CLICKHOUSE_REJECTED", "small")


def test_the_last_row_of_a_key_wins(twins):
    rows = "".join(f"{i % 1000}\t{i}\n" for i in range(1_200_000)).encode()  # more than a block
    twins(engine="ReplacingMergeTree ORDER BY k").load(body=rows).same("SELECT * FROM @t FINAL")


def test_insert_select(twins):
    twins().load("INSERT INTO @d SELECT toInt64(number), toString(number) FROM numbers(100)", b"").same()


# ---- views ----


@pytest.mark.slow
def test_views_on_shards_write_to_other_shards(twins):
    loaded = twins(*SUMS, view("t", "gd")).load()
    assert all(loaded.same()) and all(loaded.same(MERGED))


@pytest.mark.slow
@pytest.mark.parametrize("into, source, to", [("d", "t", "g"), ("d", "d", "g"), ("t", "t", "gd"), ("d", "d", "gd")])
def test_views(twins, into, source, to):
    loaded = twins(*SUMS, view(source, to)).load(f"INSERT INTO @{into} FORMAT TSV")
    loaded.same()
    loaded.same(MERGED)


@pytest.mark.slow
def test_a_null_table_feeds_the_shards(twins):
    source = f"CREATE TABLE @source ({KS}) ENGINE = Null"
    views = [
        f"CREATE MATERIALIZED VIEW @v{n} TO @d AS SELECT k + {n} AS k, s FROM @source WHERE s != 'v{n}'" for n in (1, 2)
    ]
    twins(source, *views).load("INSERT INTO @source FORMAT TSV").same()
    twins(source, *views, cluster="last").load("INSERT INTO @source FORMAT TSV").same()


def test_a_view_leaves_columns_to_the_defaults(only_26, twins):
    twins(
        "CREATE TABLE @source (k Int8) ENGINE = Null",
        "CREATE MATERIALIZED VIEW @v TO @d AS SELECT k FROM @source",
        key="cityHash64(s)",
        columns="k Int64, s String DEFAULT toString(k)",
        local=KS,
    ).load("INSERT INTO @source FORMAT TSV", b"-1\n2\n3\n4\n").same()


@pytest.mark.slow
@pytest.mark.own_account
def test_a_distributed_table_over_distributed_ones(twins):
    twins("CREATE TABLE @top AS @d ENGINE = Distributed('all', #d, cityHash64(s))").load(
        "INSERT INTO @top FORMAT TSV"
    ).same()


def test_views_can_be_skipped_on_the_shards(shards, twins):
    loaded = twins(*SUMS, view("t", "gd"), view("d", "g"))
    xid = loaded.begin()
    shards.client.write(xid, loaded.fill("INSERT INTO @d FORMAT TSV"), ROWS, views="skip").ok()
    shards.client.commit(xid).ok(200)
    assert sum(map(len, loaded.read("SELECT * FROM @t"))) == 240 and loaded.read(MERGED) == [[], []]


@pytest.mark.slow
@pytest.mark.versions(since="26.7")
def test_aliases(twins):
    loaded = twins()
    allowed = " SETTINGS allow_experimental_alias_table_engine = 1"
    loaded.run(
        f"CREATE TABLE @t_alias ENGINE = Alias(#t){allowed}",
        "CREATE TABLE @over_alias AS @t ENGINE = Distributed('all', #t_alias, k)",
        f"CREATE TABLE @d_alias ENGINE = Alias(#d){allowed}",
    )
    for into in ("over_alias", "d_alias"):
        loaded.load(f"INSERT INTO @{into} FORMAT TSV").same()


@pytest.mark.slow
def test_the_documented_grants_are_enough(only_26, start_shards, home):
    password = home / "password"
    password.write_text("secret")
    password.chmod(0o600)
    shards = start_shards(clickhouse_user="chxa", clickhouse_password_file=password)
    loaded = Twins(shards.engines, shards.client, [*tables(cluster="{cluster}"), *SUMS, view("t", "gd")]).load()
    assert all(loaded.same()) and all(loaded.same(MERGED))


# ---- replicas ----


@pytest.mark.slow
@pytest.mark.parametrize("cluster", ["replicas", "copies"])
def test_replicas(shards, twins, cluster):
    replicated = twins(
        cluster=cluster, key="", engine=f"ReplicatedMergeTree('/twins/{shards.home.name}/@', 'r$') ORDER BY k"
    ).load()
    replicated.run("SYSTEM SYNC REPLICA @t")
    assert replicated.same() == [240, 240]
    plain = twins(cluster=cluster, key="")
    if shards.is_old:
        plain.refuses("TARGET_UNSUPPORTED", "internal_replication.*Replicated table")
    else:
        assert plain.load().same() == ([240, 0] if cluster == "replicas" else [240, 240])


@pytest.mark.slow
def test_replicas_that_get_the_rows_each(shards, twins):
    """Without internal_replication, a direct INSERT writes to every replica, and replicated tables drop the repeats."""

    def replicated(name):
        return f"ReplicatedMergeTree('/twins/{shards.home.name}/@{name}', 'r$') ORDER BY k"

    def feeding(source, target):
        to = f"CREATE TABLE @to ({KS}) ENGINE = {target}"
        made = "CREATE MATERIALIZED VIEW @v TO @to AS SELECT * FROM @t"
        return twins(to, made, cluster="copies", key="", engine=source)

    apart = twins(cluster="copies", key="", engine=replicated("t$"))
    apart.refuses("TARGET_UNSUPPORTED", "lists 2 replicas .* replicates to only 1")
    feeding(replicated("t"), PLAIN).refuses("TARGET_UNSUPPORTED", "_to is not replicated")
    feeding(PLAIN, replicated("to")).refuses("TARGET_UNSUPPORTED", "_t is not replicated")
    feeding(PLAIN, "Distributed('all', #elsewhere, k)").refuses("TARGET_UNSUPPORTED", "_to is Distributed")
    loaded = feeding("Null", replicated("to")).load()
    loaded.run("SYSTEM SYNC REPLICA @to")
    assert [len(rows) for rows in loaded.read("SELECT * FROM @to")] == [240, 240]


# ---- refusals ----


@pytest.mark.slow
@pytest.mark.both_pairs
def test_tables_that_are_refused(shards, twins):
    twins(key="").both_refuse("TARGET_UNSUPPORTED", "2 shards and no sharding key")
    twins(key="toDate(k + 200)").both_refuse("TARGET_UNSUPPORTED", "is a Date: use an integer")
    odd = twins(
        "CREATE TABLE @bare AS @t ENGINE = Distributed('all', '', t, k)",
        f"CREATE TABLE @source ({KS}) ENGINE = Null",
        "CREATE MATERIALIZED VIEW @v TO @bare AS SELECT * FROM @source",
    )
    odd.refuses("TARGET_UNSUPPORTED", "name the database", "INSERT INTO @bare FORMAT TSV")
    odd.refuses("TARGET_HAS_VIEWS", "_v, .*name the database", "INSERT INTO @source FORMAT TSV")
    engine = "Distributed('all', currentDatabase(), t, k)" if shards.is_old else "Remote('127.0.0.1:1', #t)"
    odd.run(f"CREATE TABLE @hollow ({KS}) ENGINE = Distributed('all', #nothing, k)")
    odd.refuses("TARGET_NOT_FOUND", "_nothing on shard", "INSERT INTO @hollow FORMAT TSV")
    if shards.is_old:
        twins(columns=f"{KS}, m Int64 MATERIALIZED k", local=f"{KS}, m Int64").refuses("TARGET_UNSUPPORTED", "DEFAULT")
    if shards.is_old or shards.servers[0].version == versions.LIBRARY:  # the other versions have neither
        odd.run(f"CREATE TABLE @computed ({KS}) ENGINE = {engine}")
        odd.refuses("TARGET_UNSUPPORTED", "with plain names", "INSERT INTO @computed FORMAT TSV")


@pytest.mark.slow
def test_settings_that_are_refused(only_26, twins):
    loaded = twins()
    for name in ("insert_shard_id", "insert_distributed_one_random_shard", "insert_allow_materialized_columns"):
        loaded.refuses("SETTING_REFUSED", name, **{name: 1})
        loaded.refuses("SETTING_REFUSED", name, f"INSERT INTO @d SETTINGS {name} = 1 FORMAT TSV")
    loaded.load(insert_shard_id=0).load("INSERT INTO @t FORMAT TSV", insert_shard_id=1).same()


# ---- changes ----

INTO = ("INSERT INTO @d FORMAT TSV", "INSERT INTO @source FORMAT TSV")
FEED = (f"CREATE TABLE @source ({KS}) ENGINE = Null", "CREATE MATERIALIZED VIEW @v TO @d AS SELECT * FROM @source")


def cached(twins):
    """Makes the node cache the tables. It does that when their definitions are a second old."""
    time.sleep(1.1)
    for statement in INTO * 2:
        twins.load(statement)


@pytest.mark.slow
def test_a_cached_table_is_altered(shards, twins):
    def selects():
        return sum(shards.client.metrics('clickhouse_statements_total\\{kind="(?:select|other)"'))

    def cost():
        before = selects()
        loaded.load()
        return selects() - before

    loaded = twins(*FEED, cluster="last")
    cached(loaded)
    # The views and shards at the write and at the prepare, and the rows. The node's timers add queries to some loads.
    assert any(cost() == 3 for _ in range(20))
    loaded.run("ALTER TABLE @t ADD COLUMN x UInt8 DEFAULT 1", "ALTER TABLE @d ADD COLUMN x UInt8 DEFAULT 2")
    assert loaded.load().same("SELECT x, count() FROM @t GROUP BY x") == [0, 2]


def changed_before_the_prepare(twins, change, words):
    """A prepared transaction keeps its rows' places, an unprepared one fails, and the next one has the new places."""
    client = twins.client
    prepared, *unprepared = xids = [twins.begin() for _ in range(3)]
    for xid, statement in zip(xids, (INTO[0], *INTO), strict=True):
        client.write(xid, twins.fill(statement), ROWS).ok()
    client.prepare(prepared).ok(200)
    twins.insert(INTO[0], ROWS)
    change()
    for xid in unprepared:
        assert words in client.prepare(xid).fails("SCHEMA_CHANGED").json["error"]["message"]
        client.rollback(xid).ok()
    client.commit(prepared).ok(200)
    twins.same()


@pytest.mark.slow
def test_a_changed_key(twins):
    loaded = twins(*FEED)
    again = ("DROP TABLE @d", tables(key="k + 1")[1])
    changed_before_the_prepare(loaded, lambda: loaded.run(*again), "_d")
    loaded.load(INTO[0]).load(INTO[1]).same()


@pytest.mark.slow
@pytest.mark.parametrize("change", ["weights", "order", "fewer", pytest.param("gone", marks=pytest.mark.own_account)])
def test_a_changed_cluster(shards, twins, change):
    both = shards.clickhouses.shards
    shards.clickhouses.define(cluster_xml("moving", both))
    loaded = twins(*FEED, cluster="moving")
    cached(loaded)
    now = {
        "weights": cluster_xml("moving", both, weights=(1, 2)),
        "order": cluster_xml("moving", both[::-1]),
        "fewer": cluster_xml("moving", both[:1]),
        "gone": cluster_xml("other", both),
    }[change]
    changed_before_the_prepare(loaded, lambda: shards.clickhouses.define(now), "cluster")
    if change == "gone":
        loaded.both_refuse("TARGET_UNSUPPORTED", "does not list its cluster moving")
    else:
        loaded.load(INTO[0]).load(INTO[1]).same()


# ---- descriptions ----


def test_the_target_shows_its_route(shards, twins):
    loaded = twins(key="cityHash64(s)", engine="ReplacingMergeTree ORDER BY (s, k)")

    def target(table):
        return (
            shards.client.request("GET", "/v1/target?query=" + loaded.fill(f"INSERT+INTO+@{table}+FORMAT+CSV"))
            .ok()
            .json
        )

    assert "route" not in target("t")
    route = target("d")["route"]
    assert (route["cluster"], route["database"], route["table"]) == ("weighted", shards.database, f"{loaded.ours}t")
    assert route["sharding_key"] == "cityHash64(s)"
    assert (route["local"]["engine"], route["local"]["sorting_key"]) == ("ReplacingMergeTree", "s, k")
    told = {} if shards.is_old else {"internal_replication": True}
    assert route["shards"] == [
        {"shard": i + 1, "weight": weight, "replicas": [shards.servers[i].address], **told}
        for i, weight in enumerate((2, 5))
    ]
