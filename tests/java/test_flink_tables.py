# SPDX-License-Identifier: Apache-2.0
"""'connector' = 'chxa': defaults, tuples, tables that change, and what is refused at submission."""

import os

import pytest

import servers
from block_marks import IN_BLOCK
from certificates import Authority
from conftest import NEWEST, OLDEST, options, run
from flink_jobs import UPDATES, refuse, succeed
from tables import Engine

PLAIN = "ENGINE = MergeTree ORDER BY tuple()"
VERSIONS = [pytest.param(OLDEST, marks=pytest.mark.slow), NEWEST]


def select(engine, what="*", table="t"):
    return engine.query(f"SELECT {what} FROM {engine.table(table)} ORDER BY n").replace("\t", " ").splitlines()


@pytest.mark.parametrize("version", VERSIONS)
@pytest.mark.slow
def test_columns_that_an_insert_leaves_out(engine, node, sql, version):
    engine.make("t", "n Int32, s Nullable(String) DEFAULT 'new', k Int32 DEFAULT 5", PLAIN)
    fields = "k INT, n INT NOT NULL, s STRING"
    succeed(sql, f"CREATE TABLE t ({fields}) {options(engine, node, 't')}", "INSERT INTO t (n) VALUES (1)",
            "INSERT INTO t (s, n) VALUES (CAST(NULL AS STRING), 2)",
            f"CREATE TABLE j ({fields}) {options(engine, node, 't', sink__format='json')}",
            "INSERT INTO j (n) VALUES (3)", version=version)
    assert select(engine) == ["1 new 5", "2 \\N 5", "3 new 5"]


@pytest.mark.slow
def test_blocks(engine, node, sql):
    engine.make("t", f"n Int32, s LowCardinality(String) DEFAULT 'none', {IN_BLOCK}", PLAIN)
    values = ", ".join(f"({n})" for n in range(100))
    table = f"CREATE TABLE t (n INT, s STRING) {options(engine, node, 't', sink__nulls='default')}"
    insert = f"INSERT INTO t SELECT n, NULLIF(CAST(n % 2 AS STRING), '0') FROM (VALUES {values}) AS v (n)"
    succeed(sql, table, "SET 'parallelism.default' = '1'", insert)
    assert select(engine, "n, s, in_block") == [f"{n} {n % 2 or 'none'} true" for n in range(100)]


@pytest.mark.slow
def test_nulls_as_defaults(engine, node, sql):
    engine.make("t", "n Int64, d Int64 DEFAULT 7, a Array(String), e Enum8('a' = 1), es Array(Enum8('a' = 1))", PLAIN)
    table = "CREATE TABLE t (n BIGINT, d BIGINT, a ARRAY<STRING>, e STRING, es ARRAY<STRING>) "
    null = "CAST(NULL AS STRING)"
    insert = f"INSERT INTO t SELECT 1, CAST(NULL AS BIGINT), ARRAY['x', {null}], {null}, ARRAY[{null}]"
    refuse(sql, "With 'sink.nulls' = 'default'", table + options(engine, node, "t"), insert)
    succeed(sql, table + options(engine, node, "t", sink__nulls="default"), insert)
    assert select(engine) == ["1 7 ['x',''] a ['a']"]


@pytest.mark.slow
def test_rows_into_tuples(engine, node, sql):
    """By name, at any depth. Rows with other names fill a tuple by place, and a mixture is refused."""
    place = "Tuple(lat Int32, lon Int32)"
    engine.make("t", f"n Int32, a {place}, b Array({place}), c {place}, d Nested(lat Int32, lon Int32)", PLAIN)
    swapped = "ROW<lon INT, LAT INT>"
    fields = f"n INT, a {swapped}, b ARRAY<{swapped}>, c ROW<f0 INT, f1 INT>, d ARRAY<{swapped}>"
    lenient = options(engine, node, "t", sink__nulls="default")
    succeed(sql, f"CREATE TABLE t ({fields}) {lenient}",
            "INSERT INTO t SELECT 1, ROW(1, 2), ARRAY[ROW(1, 2)], ROW(1, 2), ARRAY[ROW(1, 2)]")
    assert select(engine) == ["1 (2,1) [(2,1)] (1,2) [2] [1]"]
    refuse(sql, "does not fit into Tuple(lat Int32, lon Int32)", f"CREATE TABLE t (a ROW<lon INT, x INT>) {lenient}",
           "INSERT INTO t SELECT ROW(1, 2)")


@pytest.mark.slow
def test_tuples_with_more_fields(engine, node, sql):
    """As after ADD COLUMN d.late. Without the names of the row, it is unknown which fields it means."""
    more = "Tuple(e Enum8('a' = 1), y Int32, s Nullable(String), x Int32)"
    nested = "d Nested(x Int32, s String), `d.late` Array(Int32) DEFAULT arrayMap(v -> v + 1, d.x)"
    engine.make("t", f"n Int32, a {more}, {nested}", PLAIN)
    lenient = options(engine, node, "t", sink__nulls="default")
    succeed(sql, f"CREATE TABLE t (n INT, a ROW<x INT, y INT>, d ARRAY<ROW<x INT>>) {lenient}",
            "INSERT INTO t SELECT 1, ROW(1, 2), ARRAY[ROW(3)]")
    assert select(engine) == ["1 ('a',2,NULL,1) [3] [''] [4]"]
    refuse(sql, "does not fit into Tuple(", f"CREATE TABLE t (a ROW<f0 STRING, y INT>) {lenient}",
           "INSERT INTO t SELECT ROW('a', 2)")


@pytest.mark.slow
def test_variants(engine, node, sql):
    engine.make("t", "n Int32, v Variant(String, Int64), d Dynamic, j JSON(max_dynamic_paths=16), w Dynamic", PLAIN)
    fields = "n INT NOT NULL, v BIGINT, d ARRAY<INT>, j ROW<a INT, b MAP<STRING, STRING>> NOT NULL, w VARIANT"
    succeed(sql, f"CREATE TABLE t ({fields}) {options(engine, node, 't')}",
            "INSERT INTO t SELECT 1, 2, ARRAY[3], ROW(4, MAP['c', 'x']), PARSE_JSON('5.5')")
    assert select(engine, "v.Int64, d, toString(j.a), j.b.c, w.Float64") == ["2 [3] 4 x 5.5"]


@pytest.mark.slow
def test_formats(engine, node, sql):
    engine.make("t", "n Int32, s String", PLAIN)
    table, insert = "CREATE TABLE t (n INT NOT NULL, s BYTES NOT NULL) ", "INSERT INTO t SELECT 1, x'6869'"
    for name in ("debezium-json", "canal-json", "raw"):
        refuse(sql, f"sink.format is typed or json, not {name}", table + options(engine, node, "t", sink__format=name),
               insert)
    as_json = options(engine, node, "t", sink__format="json")
    refuse(sql, "writes bytes in Base64", table + as_json, insert)
    refuse(sql, "writes bytes in Base64", f"CREATE TABLE t (s ARRAY<BYTES>) {as_json}",
           "INSERT INTO t SELECT ARRAY[x'6869']")
    succeed(sql, table + options(engine, node, "t", sink__format="row-binary"), insert)
    assert select(engine) == ["1 hi"]


@pytest.mark.parametrize("version", VERSIONS)
def test_two_inserts_in_one_job(engine, node, sql, version):
    """Flink 2 joins two INSERTs into one table. Where it cannot, they would fence each other."""
    engine.make("t", "n Int32, s Nullable(String) DEFAULT 'new'", PLAIN)
    table = f"(n INT NOT NULL, s STRING) {options(engine, node, 't')}"
    tables = [f"CREATE TABLE t {table}", f"CREATE TABLE u {table}"]
    first = "EXECUTE STATEMENT SET BEGIN INSERT INTO t VALUES (1, 'a');"
    twice = "this job has two sinks with the name t"
    refuse(sql, twice, *tables, f"{first} INSERT INTO u VALUES (2, 'b'); END", version=version)
    refuse(sql, twice, *tables, f"{first} INSERT INTO t (n) VALUES (2); END", version=version)
    if version == OLDEST:
        refuse(sql, twice, *tables, f"{first} INSERT INTO t VALUES (2, 'b'); END", version=version)
    else:
        succeed(sql, *tables, "EXPLAIN INSERT INTO t VALUES (1, 'a')", f"{first} INSERT INTO t VALUES (2, 'b'); END")
        assert select(engine) == ["1 a", "2 b"]


@pytest.mark.slow
def test_changed_type(engine, node, sql):
    """Under rows that are on their way. The job restarts, and goes on; if its values no longer fit, it ends.

    A batch job has no checkpoints, so nothing is prepared at that moment.
    """
    table = engine.make("t", "n Int64, d Decimal(18, 2)", PLAIN)

    def job(changed):
        alter = f"ALTER TABLE {table} MODIFY COLUMN d {changed}"
        return [f"CREATE TABLE t (n BIGINT NOT NULL, d DECIMAL(10, 2) NOT NULL) {options(engine, node, 't')}",
                "CREATE TEMPORARY SYSTEM FUNCTION change AS 'Alter'",
                f"INSERT INTO t SELECT change(n, 2, '{engine.server.url}/?user=admin', '{alter}'), 12.34 "
                "FROM (VALUES (1), (2), (3)) AS s (n)"]

    succeed(sql, *job("Decimal(18, 4)"), mode="batch", restart="fixed-delay")
    assert select(engine) == [f"{n} 12.34" for n in (1, 2, 3)]
    status, output = sql(job("Int8"), mode="batch", restart="fixed-delay")
    assert status == 1 and "d: DECIMAL(10, 2) does not fit into Int8" in output, output[-6000:]
    assert "The failure is not recoverable" in output


def test_version_column(engine, node, sql):
    engine.make("t", "n Int32, version UInt32, deleted UInt8",
                "ENGINE = ReplacingMergeTree(version, deleted) ORDER BY n")
    refuse(sql, "must be UInt64, and is UInt32",
           f"CREATE TABLE t (n INT, PRIMARY KEY (n) NOT ENFORCED) {options(engine, node, 't', **UPDATES)}",
           "INSERT INTO t VALUES (1)")


@pytest.mark.slow
@pytest.mark.own_account  # which may read system.replicas
def test_updates_at_several_nodes(lab, start_node, sql):
    """Only replicas of one table can replace each other's rows."""
    engines = [Engine(lab.clickhouse("26.12", replica), "dbupdates") for replica in ("r1", "r2")]
    for engine in engines:
        engine.clean_staged()
    nodes = [start_node(engine, "zookeeper", f"n{number}") for number, engine in enumerate(engines)]
    path = f"/flink-updates/{os.getpid()}"
    for number, engine in enumerate(engines):
        engine.create()
        kinds = {"plain": "ReplacingMergeTree(", "shards": f"ReplicatedReplacingMergeTree('{path}/{number}', 'r', ",
                 "replicas": f"ReplicatedReplacingMergeTree('{path}/all', 'r{number}', "}
        for name, kind in kinds.items():
            engine.make(name, "n Int32, version UInt64, deleted UInt8", f"ENGINE = {kind}version, deleted) ORDER BY n")

    def job(name):
        both = options(engines[0], nodes[0], name, url=f"{nodes[0].url},{nodes[1].url}", sink__quorum=2, **UPDATES)
        return f"CREATE TABLE t (n INT, PRIMARY KEY (n) NOT ENFORCED) {both}", "INSERT INTO t VALUES (1)"

    try:
        refuse(sql, "at several nodes need replicas", *job("plain"))
        refuse(sql, "at several nodes need replicas", *job("shards"))
        succeed(sql, *job("replicas"))
        assert [select(engine, "n", "replicas") for engine in engines] == [["1"], ["1"]]
    finally:
        for engine in engines:
            engine.drop()


@pytest.fixture
def guarded(home, engine_name):
    """A ClickHouse with a user who may only insert, and whose password is not ASCII."""
    server = servers.KINDS[engine_name](home / "clickhouse")
    server.users = ("<writer><password>grüße</password><networks><ip>::/0</ip></networks><profile>default</profile>"
                    "<grants><query>GRANT INSERT ON db0.t</query></grants></writer>")
    yield Engine(server.start(), "db0")
    server.stop()


@pytest.mark.slow
def test_stores_and_password(guarded, start_node, sql, tmp_path):
    engine = guarded
    engine.create()
    authority = Authority(tmp_path)
    certificate, key = authority.issue()
    node = start_node(engine, "sqlite", tls_certificate=certificate, tls_key=key, tls_client_ca=authority.certificate)
    own = tmp_path / "key.p12"
    run(["openssl", "pkcs12", "-export", "-in", certificate, "-inkey", key, "-out", own, "-passout", "pass:changeit"])
    engine.make("t", "n Int32", PLAIN)
    given = options(engine, node, "t", username="writer", password="grüße", ssl__keystore__location=own,
                    ssl__keystore__password="changeit", ssl__truststore__location=authority.certificate)
    succeed(sql, f"CREATE TABLE t (n INT NOT NULL) {given}", "INSERT INTO t VALUES (1)")
    assert select(engine) == ["1"]


def test_times_when_the_clocks_change(engine, node, sql):
    """A time that the column's zone skips or shows twice becomes what it does in a direct INSERT."""
    columns = "n Int32, a DateTime('Europe/Berlin'), b DateTime64(3, 'Europe/Berlin'), c DateTime('America/Sao_Paulo')"
    engine.make("t", columns, PLAIN)
    direct = engine.make("direct", columns, PLAIN)
    times = ["2024-03-31 02:30:00", "2024-10-27 02:30:00", "2018-11-04 00:00:00", "2018-02-17 23:30:00"]
    rows = ", ".join(f"({n}, TIMESTAMP '{at}.5', TIMESTAMP '{at}.5', TIMESTAMP '{at}')" for n, at in enumerate(times))
    fields = "n INT, a TIMESTAMP(3), b TIMESTAMP(3), c TIMESTAMP(3)"
    table = f"CREATE TABLE t ({fields}) {options(engine, node, 't', sink__nulls='default')}"
    succeed(sql, table, f"INSERT INTO t VALUES {rows}")
    lines = "".join(f'{{"n": {n}, "a": "{at}", "b": "{at}.5", "c": "{at}"}}\n' for n, at in enumerate(times))
    engine.query(f"INSERT INTO {direct} FORMAT JSONEachRow", body=lines.encode())
    what = "toInt64(a), toUnixTimestamp64Milli(b), toInt64(c), a"
    assert select(engine, what) == select(engine, what, "direct")
    assert select(engine, "a")[0] == "2024-03-31 01:30:00"


def test_login_and_name_are_checked(engine, node, sql):
    """A password without a username is that of the user default."""
    engine.make("t", "n Int32", PLAIN)
    for wrong, text in (({"password": "wrong"}, "Authentication failed"), ({"sink.name": "a b"}, "1-120 characters")):
        table = f"CREATE TABLE t (n INT NOT NULL) {options(engine, node, 't', **wrong)}"
        refuse(sql, text, table, "INSERT INTO t VALUES (1)")
