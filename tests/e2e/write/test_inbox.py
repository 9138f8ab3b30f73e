# SPDX-License-Identifier: Apache-2.0
"""An ordinary user's statement that reads stores what her direct INSERT stores, and reads no more than that."""

import base64
import re

import pytest

import type_samples
import versions
from callers import PLAIN, WAYS, insert, new_name, refused, taken
from clickhouse_http import ask
from inbox_users import KEEPER, engine, file_of, node, wait_for_no_inbox  # noqa: F401
from rest import Client
from servers import ClickHouseError
from tables import literal, quoted

pytestmark = pytest.mark.versions

USUAL = "k UInt32, s String DEFAULT 'none', v Int64"
SUM_MAP = "AggregateFunction(sumMap, Array(UInt8), Array(UInt8))"
# By the table's columns: what follows its name, then the body and the parameters.
CASES = {
    USUAL: [
        ("SELECT v, toString(k), k FROM {src}",),
        ("(v, k) SELECT k, v FROM {src}",),
        ("(* EXCEPT (s)) SELECT k, v FROM {src}",),
        ("SELECT 0, 0, 0",),
        ("SELECT '7', 3.5, -1.9",),
        ("SELECT 1, NULL, NULL",),
        ("SELECT 1, nullIf(1, 1), 1", b"", {"insert_null_as_default": 0}),
        ("(k, v) SELECT k % 3, sum(v) FROM {src} GROUP BY 1 WITH TOTALS", b"", {"extremes": 1}),
        ("(k) SELECT number FROM numbers(70000)", b"", {"max_result_rows": 10, "result_overflow_mode": "break"}),
        ("(k) SELECT 1 UNION ALL SELECT 300",),
        ("(k) SELECT 1 WHERE 0",),
        ("(k) SELECT number FROM numbers(9)", b"", {"offset": 2}),
        ("(k) SELECT number FROM numbers(9) SETTINGS limit = 3",),
        ("(k) SELECT * FROM (SELECT number FROM numbers(9) SETTINGS offset = 7)",),
        ("(k) SELECT {{p:UInt8}}", b"", {"param_p": 4}),
        ("(k) SELECT nothing FROM {src}",),
        ("SELECT * FROM file({file}, CSV)",),
        ("SELECT a, upper(b), (SELECT count() FROM {src}) FROM input('a UInt32, b String') FORMAT CSV", b"1,x\n"),
        ("VALUES (1 + 1, currentUser(), (SELECT count() FROM {src}))",),
        ("VALUES", b"(1, 'a', 2), (3, DEFAULT, length(version()))"),
        ("SELECT 1, toDateTime(80000), 1 SETTINGS session_timezone = 'Asia/Tokyo'",),
    ],
    f"k UInt32, m {SUM_MAP}, u AggregateFunction(uniq, Int64), t DateTime('Asia/Tokyo')": [
        ("SELECT 1, sumMapState([1::UInt8], [200::UInt8]), uniqState(v), 5 FROM {src}",),
    ],
    "k UInt32, e String EPHEMERAL, s String DEFAULT upper(e) TTL t + 1, m UInt8 MATERIALIZED length(e), "
    "z UInt8 ALIAS k + 1, y UInt8 DEFAULT z + m, t DateTime DEFAULT '2100-01-01', CONSTRAINT c CHECK k < 9": [
        ("(k, e) SELECT 1, 'ab'",),
        ("(k, s, y) SELECT 2, NULL, NULL",),
        ("(k) SELECT 9",),
        ("(k, m) SELECT 1, 7 SETTINGS insert_allow_materialized_columns = 1",),
        ("(k, m) SELECT * FROM (SELECT 1, 7 SETTINGS insert_allow_materialized_columns = 1)",),
    ],
    "k UInt32, n Nested(a UInt8, b String), l LowCardinality(Nullable(String)), `a b` Map(String, UInt8)": [
        ("SELECT 1, [1], ['x'], NULL, map()",),
        ("(k, n.a, n.b) SELECT 1, [1], ['x']",),
    ],
    "k UInt32, s String DEFAULT hex(encrypt('aes-128-ecb', toString(k), 'sixteen bytes ok'))": [("SELECT 1, NULL",)],
}


def with_view(engine, name, columns, select="SELECT k, 1 AS n"):
    """Makes a table whose rows a view passes on, so that its inbox is a plain one. Returns it, and the view's."""
    table, seen = engine.make(name, columns, PLAIN), engine.make(f"{name}_seen", "k UInt32, n UInt64", PLAIN)
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table(f'{name}_view')} TO {seen} AS {select} FROM {table}")
    return table, seen


def make_source(engine):
    source = engine.make("src", "k UInt32, v Int64", PLAIN)
    engine.query(f"INSERT INTO {source} SELECT number, number * 3 FROM numbers(10)")
    return source


def outcome(reply, engine, tables):
    """ClickHouse's error or none, and all that is stored."""
    show = {"asterisk_include_materialized_columns": 1}
    rows = [sorted(engine.server.query(f"SELECT * FROM {one}", raw=True, settings=show).split(b"\n")) for one in tables]
    for one in tables:
        engine.query(f"TRUNCATE TABLE {one}")
    return re.findall(rb"Code: \d+", reply.body)[:1], rows


@pytest.mark.parametrize(("has_view", "user"), [(False, "ann"), (True, "ann"), (True, "twin")])
@pytest.mark.slow
def test_as_a_direct_insert(only_26, engine, start_node, has_view, user):
    """The inbox of twin feeds the view. That of ann cannot, because she may not read it."""
    node = start_node(engine, "sqlite", scratch_rows_idle_ms=5000)
    names = {"src": make_source(engine), "file": literal(str(file_of(engine.server, "rows.csv", b"1,1.50,2\n")))}
    n_stored = 0
    for number, (columns, cases) in enumerate(CASES.items()):
        tables = with_view(engine, f"t{number}", columns) if has_view else [engine.make(f"t{number}", columns, PLAIN)]
        for case in cases:
            text, body, parameters = (*case, *(b"", {})[len(case) - 1 :])
            statement = f"INSERT INTO {tables[0]} {text.format(**names)}"
            direct, staged = (
                outcome(insert(way, engine, node, statement, body, user=user, **parameters), engine, tables)
                for way in ("direct", "writes")
            )
            assert staged == direct, statement
            n_stored += len(direct[1][0]) > 1
    assert n_stored >= 24
    wait_for_no_inbox(engine)


@pytest.mark.slow
def test_every_way_in_and_every_target(engine, node):
    source, path = make_source(engine), f"/tables/{engine.name}/{engine.database}/r"
    replicated = engine.make("r", "k UInt32", f"ENGINE = ReplicatedMergeTree('{path}', 'r1') ORDER BY k")
    nowhere, behind = engine.make("nowhere", "k UInt32", "ENGINE = Null"), engine.make("behind", "k UInt32", PLAIN)
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('v')} TO {behind} AS SELECT k FROM {nowhere}")
    targets = [(replicated, replicated), (nowhere, behind)]
    if not engine.is_old and engine.value("SELECT count() FROM system.table_engines WHERE name = 'Alias'") == "1":
        alias = f"CREATE TABLE {engine.table('alias')} ENGINE = Alias({engine.database}, behind)"
        engine.query(alias, settings={"allow_experimental_alias_table_engine": 1})
        targets.append((engine.table("alias"), behind))
    for target, stored in targets:
        for way in WAYS[1:]:
            insert(way, engine, node, f"INSERT INTO {target} SELECT k FROM {source} WHERE k < 2", user="ann").ok()
            insert(way, engine, node, f"INSERT INTO {target} VALUES", b"(length(version()) > 0)", user="ann").ok()
            assert taken(engine, stored) == [b"0", b"1", b"1"], (target, way)


@pytest.mark.slow
def test_the_last_row_of_a_key_wins(only_26, engine, node):
    """The inbox has several parts."""
    table = engine.make("t", "k UInt32, v UInt64", "ENGINE = ReplacingMergeTree PARTITION BY k % 120 ORDER BY k")
    count = engine.make("count", "n UInt64", "ENGINE = MergeTree ORDER BY n")
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('v')} TO {count} AS SELECT count() AS n FROM {table}")
    select = f"INSERT INTO {table} SELECT number % 3, number FROM numbers(2500000)"
    for clause in "", "SETTINGS max_insert_threads = 4":
        insert("writes", engine, node, f"{select} {clause}", user="ann").ok()
        assert engine.value(f"SELECT min(v), count() FROM {table} FINAL") == "2499997\t3"
    select = f"INSERT INTO {table} SELECT number, 0 FROM numbers(120)"
    refused(insert("writes", engine, node, select, user="ann"), "Too many partitions")
    insert("writes", engine, node, f"{select} SETTINGS max_partitions_per_insert_block = 150", user="ann").ok()


# Nested is several columns, states have their own column here, and the obsolete Object has no RowBinary.
LEFT_OUT = ("AggregateFunction", "Nested", "Object")


def storable(engine, settings):
    """The sweep's samples of types that this server can store."""
    probe = engine.table("probe")
    for family, alias_to in type_samples.families(engine.server):
        for sample in () if alias_to or family in LEFT_OUT else type_samples.of_family(family):
            make = f"CREATE TABLE {probe} ENGINE = MergeTree ORDER BY tuple() AS SELECT {sample.cast(3)} AS c"
            try:
                engine.query(make, settings=settings)
            except ClickHouseError:
                continue
            finally:
                engine.query(f"DROP TABLE IF EXISTS {probe} SYNC")
            yield sample


@pytest.mark.slow
@pytest.mark.big
def test_every_type_survives_the_copy(only_26, engine, node):
    """As Native, and beside an aggregate state as RowBinary."""
    settings = type_samples.permissive(engine.server)
    samples = list(storable(engine, settings))
    assert len(samples) > 60
    columns = ", ".join(f"c{number} {sample.type}" for number, sample in enumerate(samples))
    names = ", ".join(f"c{number}" for number in range(len(samples)))
    source, seen = engine.table("src"), engine.make("seen", "k UInt32", PLAIN)
    engine.query(f"CREATE TABLE {source} (k UInt32, {columns}) {PLAIN}", settings=settings)
    for place in range(type_samples.N_VALUES):
        values = ", ".join(sample.cast(place) for sample in samples)
        engine.query(f"INSERT INTO {source} SELECT {place}, {values}", settings=settings)
    # The part that is read first gets a JSON's dynamic paths, and RowBinary lists those first.
    engine.query(f"OPTIMIZE TABLE {source} FINAL")
    for number, (column, value) in enumerate(
        [("UInt8", "1"), (SUM_MAP, "initializeAggregation('sumMapState', [1], [200])")]
    ):
        table, stored = engine.table(f"t{number}"), []
        engine.query(f"CREATE TABLE {table} (k UInt32, {columns}, last {column}) {PLAIN}", settings=settings)
        engine.query(f"CREATE MATERIALIZED VIEW {engine.table(f'v{number}')} TO {seen} AS SELECT k FROM {table}")
        for way in ("direct", "writes"):
            insert(way, engine, node, f"INSERT INTO {table} SELECT k, {names}, {value} FROM {source}", user="ann").ok()
            cells = ", ".join(f"hex(formatRow('RowBinary', {name}))" for name in (*names.split(", "), "last"))
            stored.append(list(zip(*engine.rows(f"SELECT {cells} FROM {table} ORDER BY k"), strict=True)))
            engine.query(f"TRUNCATE TABLE {table}")
        types = [*(sample.type for sample in samples), column]
        assert [one for one in zip(types, *stored, strict=True) if one[1] != one[2]] == []


def test_a_view_gets_a_negative_zero(only_26, engine, node):
    """Among so many zeros, a sparse column would lose its sign."""
    table, seen = with_view(engine, "t", "k UInt32, f Float64", "SELECT k, 1 / f < 0 AS n")
    statement = f"INSERT INTO {table} SELECT number, if(number = 3, -0., 0.) FROM numbers(40)"
    insert("writes", engine, node, statement, user="ann").ok()
    assert engine.rows(f"SELECT k FROM {seen} WHERE n = 1") == [["3"]]


@pytest.mark.slow
def test_a_token(only_26, engine, node):
    table = engine.make("t", "k UInt64", f"{PLAIN} SETTINGS non_replicated_deduplication_window = 10")
    statement = f"INSERT INTO {table} SELECT rand() SETTINGS insert_deduplication_token = 'a'"
    for _ in range(2):
        insert("implicit", engine, node, statement, user="ann").ok()
    assert engine.count(table) == 1


@pytest.mark.slow
def test_sessions(only_26, engine, node):
    table, seen = with_view(engine, "t", "k UInt32, s String")
    parameters = {"user": "ann", "session_id": new_name()}
    for statement in (
        f"USE {engine.database}",
        "SET session_timezone = 'Asia/Tokyo'",
        "SET param_p = 7",
        "CREATE TEMPORARY TABLE mine ENGINE = Memory AS SELECT 9 AS k",
    ):
        ask(node.url, body=statement, **parameters).ok()
    for way in WAYS:
        insert(way, engine, node, "INSERT INTO t SELECT k + {p:UInt8}, toDateTime(0) FROM mine", **parameters).ok()
        insert(way, engine, node, "INSERT INTO t VALUES ((SELECT k FROM mine), 'x')", **parameters).ok()
        assert taken(engine, table) == [b"16\t1970-01-01 09:00:00", b"9\tx"], way
    assert engine.count(seen) == 2 * len(WAYS)
    closing = insert("writes", engine, node, "INSERT INTO t SELECT k, '' FROM mine", close_session=1, **parameters)
    refused(closing, "temporary table")


def test_she_reads_only_what_she_can_read_directly(only_26, engine, node):
    versions.skip_if_grants_widen(engine.server.version)
    for statement in (
        "CREATE DATABASE IF NOT EXISTS private",
        "CREATE OR REPLACE TABLE private.t ENGINE = MergeTree ORDER BY k AS SELECT 4711 AS k",
        "CREATE OR REPLACE TABLE dbshared.mixed ENGINE = MergeTree ORDER BY k AS SELECT number AS k FROM numbers(4)",
    ):
        engine.query(statement)
    plain, (viewed, seen) = engine.make("plain", "k UInt32", PLAIN), with_view(engine, "t", "k UInt32")
    for table in (plain, viewed):
        for text in ("SELECT k FROM dbshared.mixed", "VALUES (0), ((SELECT max(k) FROM dbshared.mixed))"):
            insert("writes", engine, node, f"INSERT INTO {table} {text}", user="ann").ok()
            assert taken(engine, table) == [b"0", b"2"], "her row policy applies"
        # chxad's account may read the tables of `system` and `chxa`, and she may not.
        hidden = "(SELECT count() FROM system.disks)"
        filters = "{" + f"'dbshared.mixed': 'k < {hidden}'" + "}"
        for text, parameters in (
            ("SELECT k FROM private.t", {}),
            (f"SELECT {hidden}", {}),
            (f"VALUES ({hidden})", {}),
            (f"SELECT a + {hidden} FROM input('a UInt8') FORMAT CSV\n1", {}),
            ("SELECT k FROM dbshared.mixed", {"additional_table_filters": filters}),
            (f"SELECT k FROM dbshared.mixed SETTINGS additional_table_filters = {filters}", {}),
            (f"SELECT 1 SETTINGS query = 'INSERT INTO {engine.database}.plain SELECT {hidden}'", {}),
        ):
            for way in ("direct", "clickhouse"):
                reply = insert(way, engine, node, f"INSERT INTO {table} {text}", user="ann", **parameters)
                assert reply.status >= 400 and b"4711" not in reply.body, (way, text, reply)
        assert engine.count(plain) == engine.count(viewed) == 0
    for name, value in (("additional_result_filter", f"k < {hidden}"), ("additional_table_filters", filters)):
        reply = insert("writes", engine, node, f"INSERT INTO {viewed} SELECT 1", user="ann", **{name: value})
        refused(reply, "SETTING_REFUSED", name)
        reply = insert("writes", engine, node, f"INSERT INTO {viewed} FORMAT TSV", b"1\n", user="ann", **{name: value})
        refused(reply, "SETTING_REFUSED", name)
    assert engine.count(seen) == 4
    statement = f"INSERT INTO {plain} SELECT k FROM dbshared.mixed"
    refused(insert("writes", engine, node, statement, user="rob", role="loader"), "Code: 497")
    refused(insert("writes", engine, node, statement, user="rob", role="reader"), "may not insert")
    insert("writes", engine, node, statement, user="rob", role=["loader", "reader"]).ok()
    refused(insert("writes", engine, node, "INSERT INTO chxa_s_by_ann.t SELECT 1", user="ann"))


@pytest.mark.slow
def test_a_grant_on_some_columns(only_26, engine, node):
    engine.query(f"CREATE OR REPLACE TABLE dbshared.narrow (k UInt8, s String DEFAULT 'kept') {PLAIN}")
    insert("writes", engine, node, "INSERT INTO dbshared.narrow (k) SELECT 1", user="cleo").ok()
    refused(insert("writes", engine, node, "INSERT INTO dbshared.narrow SELECT 1, 'x'", user="cleo"), "may not insert")
    assert taken(engine, "dbshared.narrow") == [b"1\tkept"]


@pytest.mark.slow
def test_defaults_that_ask_for_the_user(only_26, engine, node):
    columns = "k UInt32, who String DEFAULT currentUser()"
    plain, (viewed, _) = engine.make("plain", columns, PLAIN), with_view(engine, "t", columns)
    insert("writes", engine, node, f"INSERT INTO {plain} (k) SELECT 1", user="ann").ok()
    refused(insert("writes", engine, node, f"INSERT INTO {viewed} (k) SELECT 1", user="ann"), "chxad's account")
    insert("writes", engine, node, f"INSERT INTO {viewed} SELECT 1, NULL", user="ann").ok()
    assert taken(engine, plain) == taken(engine, viewed) == [b"1\tann"]


@pytest.mark.slow
def test_quotas_and_limits_are_hers(only_26, engine, node):
    table = engine.make("t", "k UInt64", PLAIN)
    statement = f"INSERT INTO {table} SELECT * FROM numbers(60000)"
    spent, fresh = new_name(), {"X-ClickHouse-Quota": new_name()}
    insert("writes", engine, node, statement, user="quinn", quota_key=spent).ok()
    refused(insert("writes", engine, node, statement, user="quinn", quota_key=spent), "Quota")
    insert("writes", engine, node, statement, headers=fresh, user="quinn").ok()
    assert len(taken(engine, table)) == 120000

    statement = f"INSERT INTO {table} SELECT number FROM numbers(300000)"
    refused(insert("writes", engine, node, statement, user="lossy"), "Code: 158")
    refused(insert("writes", engine, node, statement, user="ann", profile="lossy"), "Code: 158")
    refused(insert("writes", engine, node, f"{statement} SETTINGS profile = 'lossy'", user="ann"), "Code: 158")
    refused(insert("writes", engine, node, statement, user="stubborn"), "SETTING_REFUSED", "read_overflow_mode")
    assert engine.count(table) == 0


def test_without_the_grant(engine, start_node):
    versions.skip_if_grants_widen(engine.server.version)
    node = start_node(engine, "sqlite", batch_body_bytes_max=1024)
    table = f"dbshared.{engine.database}"
    engine.query(f"CREATE TABLE {table} (k UInt32) {PLAIN}")
    advice = (
        "chxa_s_by_bob to the user's allow_databases"
        if engine.is_old
        else "GRANT SELECT, INSERT ON `chxa_s_by_bob`.* TO `bob`"
    )
    refused(insert("writes", engine, node, f"INSERT INTO {table} SELECT 1", user="bob"), "ACCESS_DENIED", advice)
    values, long, asks = (
        f"INSERT INTO {table} VALUES",
        b"(1)," * 100000,
        {"input_format_values_interpret_expressions": 1},
    )
    reply = insert("clickhouse", engine, node, values, b"(1), (length(version()))", user="bob")
    assert refused(reply, "row 2, column k", advice).exception == 344  # the JDBC driver then computes the values
    assert "chxa_s_by_bob" not in engine.query("SHOW DATABASES")
    insert("writes", engine, node, values, b"(1 + 1)", user="bob").ok()
    insert("writes", engine, node, values, long + b"(1 + 1)", user="bob", **asks).ok()
    assert engine.count(table) == 100002

    # With the grant, only a long body with a late expression must ask for the inbox.
    refused(insert("writes", engine, node, values, long + b"(length(version()))", user="ann"), "Code: 344", *asks)
    insert("writes", engine, node, values, long + b"(length(version()))", user="ann", **asks).ok()
    insert("writes", engine, node, values, b"(length(version()))," + long + b"(length(version()))", user="ann").ok()
    assert engine.count(table) == 300005


@pytest.mark.parametrize("engine_name", ["25.8"])
@pytest.mark.slow
def test_any_user_name(engine, start_node, engine_name):
    """The refusal's GRANT is all that each needs to write."""
    node = start_node(engine, "sqlite", scratch_rows_idle_ms=5000)
    table, _ = with_view(engine, "t", "k UInt32")
    names = ["all", "Ann", "a.b@example.com", "o'`\\ *{x}", "9", "é" * 40, "é" * 41]
    for number, name in enumerate(names):
        engine.query(f"CREATE USER OR REPLACE {quoted(name)}", settings=KEEPER)
        engine.query(f"GRANT INSERT ON {table} TO {quoted(name)}", settings=KEEPER)
        client = Client(node.url, headers={"Authorization": "Basic " + base64.b64encode(f"{name}:".encode()).decode()})
        xid, statement = f"name:{number}", f"INSERT INTO {table} SELECT {number}"
        client.begin(xid).ok(201)
        message = client.write(xid, statement).fails("ACCESS_DENIED").error["message"]
        grant = message.split("To allow it: ")[1]
        finding = next(one for one in client.request("GET", "/v1/doctor").ok()["checks"] if one["name"] == "inbox")
        _, for_deletes = finding["grants"]
        assert (finding["status"], finding["grants"]) == ("warning", [grant, for_deletes])
        engine.query(grant, settings=KEEPER)
        client.write(xid, statement).ok()
        client.commit(xid).ok()
        engine.query(for_deletes, settings=KEEPER)
        checks = client.request("GET", "/v1/doctor").ok()["checks"]
        assert [one["status"] for one in checks if one["name"] == "inbox"] == ["ok"]
    assert engine.count(table) == len(names)
    wait_for_no_inbox(engine)


def test_a_repeated_write_does_not_read_again(engine, node, xid):
    source, table = make_source(engine), engine.make("t", "k UInt32", PLAIN)
    client, statement = (
        Client(node.url, headers={"X-ClickHouse-User": "ann"}),
        f"INSERT INTO {table} SELECT k FROM {source}",
    )
    client.begin(xid).ok(201)
    assert client.write(xid, statement, write_id="w").ok()["rows"] == 10
    value, other = (b"(length('a'))", b"(length('b'))") if engine.is_old else (b"(rand())", b"(rand(1))")
    client.write(xid, f"INSERT INTO {table} VALUES", value, write_id="v").ok()
    engine.query(f"DROP TABLE {source}")
    again = client.write(xid, statement, write_id="w").ok()
    assert (again["replay"], again["rows"]) == (True, 10)
    assert client.write(xid, f"INSERT INTO {table} VALUES", value, write_id="v").ok()["replay"]
    client.write(xid, f"INSERT INTO {table} VALUES", other, write_id="v").fails("WRITE_ID_REUSED")
    if not engine.is_old:
        nothing = f"INSERT INTO {table} SELECT 1 WHERE {{p:UInt8}} > 9"
        client.write(xid, nothing, write_id="p", param_p=1).ok()
        assert client.write(xid, nothing, write_id="p", param_p=1).ok()["replay"]
        client.write(xid, nothing, write_id="p", param_p=2).fails("WRITE_ID_REUSED")
    client.write(xid, f"INSERT INTO {table} SELECT 1", b"1\n").fails("INVALID_REQUEST")
    client.commit(xid).ok()
    assert engine.count(table) == 11


@pytest.mark.parametrize("engine_name", ["25.8"])
@pytest.mark.slow
def test_rows_that_chxad_cannot_see_fail_the_write(engine, node, engine_name):
    table, _ = with_view(engine, "t", "k UInt32")
    engine.query("CREATE ROW POLICY half ON chxa_s_by_ann.* AS RESTRICTIVE USING k < 5 TO chxa", settings=KEEPER)
    try:
        reply = insert("writes", engine, node, f"INSERT INTO {table} SELECT * FROM numbers(10)", user="ann")
    finally:
        engine.query("DROP ROW POLICY half ON chxa_s_by_ann.*", settings=KEEPER)
    refused(reply, "sees only some of the 10 rows")
    assert engine.count(table) == 0
