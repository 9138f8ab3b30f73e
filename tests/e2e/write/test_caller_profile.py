# SPDX-License-Identifier: Apache-2.0
"""A transaction stores what its caller's own INSERT stores, whatever the profile of chxad's account."""
import itertools
import urllib.parse

import pytest

import callers
import servers
import versions
from clickhouse_http import ask
from profiled import BOTH, NEWER, accounts, engine, settings  # noqa: F401
from rest import Client, until
from tables import Engine
from tool import Tool

PLAIN = "ENGINE = MergeTree ORDER BY k"
TOKYO = b"1,2030-01-01 09:00:00\n"
_numbers = itertools.count()


def client_of(node, user):
    return Client(node.url, headers={"X-ClickHouse-User": user})


def taken(engine, table):
    """The table's rows, as the default user sees them. It is empty afterwards."""
    rows = sorted(engine.rows(f"SELECT * FROM {table}"))
    engine.query(f"TRUNCATE TABLE {table}")
    return rows


def direct(engine, user, statement, bodies, **parameters):
    """ClickHouse's error code, or None."""
    try:
        for body in bodies:
            engine.server.query(statement, body, settings={"user": user, **parameters})
    except servers.ClickHouseError as error:
        return int(str(error).split()[1].strip(".,"))
    return None


def staged(client, statement, bodies, batch, **parameters):
    """The first answer that is no success, or None."""
    xid = f"profile:{next(_numbers)}"
    client.begin(xid, batch=batch).ok(201)
    for body in bodies:
        if (answer := client.write(xid, statement, body, **parameters)).status != 200:
            break
    else:
        if (answer := client.commit(xid)).status == 200:
            return None
    client.rollback(xid).ok()
    return answer


def same_as_direct(engine, node, user, table, statement, bodies, expected, **parameters):
    """expected: the rows of the table, or ClickHouse's error code."""
    code = direct(engine, user, statement, bodies, **parameters)
    assert (code or taken(engine, table)) == expected, (user, statement)
    for batch in (False, True):
        failure = staged(client_of(node, user), statement, bodies, batch, **parameters)
        if code:
            text = failure.error["message"]
            assert f"Code: {code}" in text or (code == 252 and "Too many partitions" in text), (user, failure)
        assert taken(engine, table) == ([] if code else expected), (user, statement, batch, failure)


def numbers(first, last):
    return b"".join(b"%d\n" % k for k in range(first, last))


def rows_of(first, last):
    return sorted([str(k)] for k in range(first, last))


@pytest.fixture
def node(engine, start_node):
    return start_node(engine, "sqlite")


def test_time_zones(only_26, engine, node):
    """Up to 25.8, ClickHouse itself parses times without session_timezone."""
    table = engine.make("t", "k UInt8, t DateTime, day Date DEFAULT toDate(t - 1)", PLAIN)
    insert = f"INSERT INTO {table} (k, t) FORMAT CSV"
    rows = [["1", "2030-01-01 00:00:00", "2030-01-01"]] * 2
    utc = [["1", "2030-01-01 09:00:00", "2030-01-01"]] * 2
    if versions.numbers(engine.server.version) <= (25, 8):
        rows = utc
    same_as_direct(engine, node, "tokyo", table, insert, [TOKYO] * 2, rows)
    same_as_direct(engine, node, "default", table, insert, [TOKYO] * 2, utc)
    same_as_direct(engine, node, "tokyo", table, insert, [TOKYO] * 2, utc, session_timezone="")
    same_as_direct(engine, node, "default", table, insert, [TOKYO] * 2, rows, profile="tokyo")
    stated = insert.replace("FORMAT", "SETTINGS profile = 'tokyo' FORMAT")
    same_as_direct(engine, node, "single", table, stated, [TOKYO] * 2, rows)
    ask(node.url, query=insert, body=TOKYO, user="tokyo").ok()
    assert taken(engine, table) == rows[:1]


@pytest.mark.slow
@pytest.mark.versions
@pytest.mark.parametrize("account", ["default", "tokyo"])
def test_time_zones_in_keys_and_views(only_26, engine, start_node, account):
    node = start_node(engine, "sqlite", clickhouse_user=account)
    columns = "k UInt8, t DateTime, fine DateTime64(3), day Date MATERIALIZED toDate(t)"
    source = engine.make("t", columns, "ENGINE = MergeTree PARTITION BY toDate(t) ORDER BY (k, toHour(t))")
    target = engine.make("o", "k UInt8, hour UInt8, text String", PLAIN)
    select = f"SELECT k, toHour(t) AS hour, toString(fine) AS text FROM {source}"
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('v')} TO {target} AS {select}")
    body = b"1,2030-01-01 03:00:00,2030-01-01 03:00:00.5\n"

    def stored():
        rows = engine.rows(f"SELECT *, day, _partition_id FROM {source}")
        engine.query(f"TRUNCATE TABLE {source}")
        return rows, taken(engine, target)

    for user, views in itertools.product(("default", "tokyo"), ("apply", "skip")):
        assert direct(engine, user, f"INSERT INTO {source} FORMAT CSV", [body]) is None
        rows, behind = stored()
        assert staged(client_of(node, user), f"INSERT INTO {source} FORMAT CSV", [body], False, views=views) is None
        assert stored() == (rows, behind if views == "apply" else []), (user, views)


@pytest.mark.slow
def test_callers_do_not_share_a_batch(only_26, engine, node, xid):
    if versions.numbers(engine.server.version) <= (25, 8):
        pytest.skip("ClickHouse parses times without session_timezone, so the callers' rows are equal")
    table = engine.make("t", "k UInt8, t DateTime", PLAIN)
    client_of(node, "tokyo").begin(xid, batch=True).ok(201)
    for user in ("tokyo", "default", "tokyo"):
        assert client_of(node, user).write(xid, f"INSERT INTO {table} FORMAT CSV", TOKYO).ok()["batched"]
    client_of(node, "tokyo").commit(xid).ok()
    assert [row[1][11:13] for row in taken(engine, table)] == ["00", "00", "09"]


@pytest.mark.slow
@pytest.mark.versions
def test_formats(engine, node):
    versions.skip_unless_users(engine.server.version)
    table = engine.make("t", "k UInt8, s String", PLAIN)
    json, csv = (f"INSERT INTO {table} FORMAT {name}" for name in ("JSONEachRow", "CSV"))
    same_as_direct(engine, node, "strict", table, json, [b'{"kk":1}'], 117)
    same_as_direct(engine, node, "lenient", table, json, [b'{"kk":1}'], [["0", ""]])
    same_as_direct(engine, node, "lenient", table, csv, [b"x,y\n1,a\n"] * 2, [["1", "a"]] * 2)
    same_as_direct(engine, node, "semicolon", table, csv, [b"1;a,b\n"], [["1", "a,b"]])
    same_as_direct(engine, node, "short", table, csv, [b"1,a\n"], [["1", "a"]])
    if not engine.is_old:
        same_as_direct(engine, node, "skipping", table, csv, [b"1,a\n2,b\n"] * 2, [["2", "b"]] * 2)


@pytest.mark.slow
def test_compatibility(only_26, engine, node):
    """Single quotes in CSV were quotes until 22.7."""
    table = engine.make("t", "k UInt8, s String", PLAIN)
    csv, bodies = f"INSERT INTO {table} FORMAT CSV", [b"1,'a'\n"]
    same_as_direct(engine, node, "dated", table, csv, bodies, [["1", "a"]])
    same_as_direct(engine, node, "default", table, csv, bodies, [["1", "a"]], compatibility="21.8")
    stated = csv.replace("FORMAT", "SETTINGS compatibility = '21.8' FORMAT")
    same_as_direct(engine, node, "default", table, stated, bodies, [["1", "a"]])
    same_as_direct(engine, node, "default", table, csv, bodies, 180, profile="unknown")


def test_joins_in_views(engine, node):
    source, joined = engine.make("t", "k UInt8", PLAIN), engine.make("j", "k UInt8, n UInt8", PLAIN)
    target = engine.make("o", "k UInt8, missing UInt8", PLAIN)
    select = f"SELECT k, isNull(n) AS missing FROM {source} ALL LEFT JOIN (SELECT k, n FROM {joined}) AS r USING k"
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('v')} TO {target} AS {select}")
    for user, missing in (("nulls", "1"), ("single", "0")):
        same_as_direct(engine, node, user, target, f"INSERT INTO {source} FORMAT TSV", [b"1\n"], [["1", missing]])
    if not engine.is_old:
        refused = staged(client_of(node, "filtered"), f"INSERT INTO {source} FORMAT TSV", [b"1\n"], False)
        assert "views=skip" in refused.fails("SETTING_REFUSED").error["message"]


def test_a_few_partitions(only_26, engine, node):
    table = engine.make("t", "k UInt8", "ENGINE = MergeTree PARTITION BY k ORDER BY k")
    insert = f"INSERT INTO {table} FORMAT TSV"
    same_as_direct(engine, node, "narrow", table, insert, [numbers(0, 3)], 252)
    same_as_direct(engine, node, "narrow", table, insert, [numbers(0, 2), numbers(2, 4)], rows_of(0, 4))


@pytest.mark.slow
def test_many_partitions(only_26, engine, node):
    table = engine.make("t", "k UInt8", "ENGINE = MergeTree PARTITION BY k ORDER BY k")
    insert = f"INSERT INTO {table} FORMAT TSV"
    same_as_direct(engine, node, "wide", table, insert, [numbers(0, 101)], rows_of(0, 101))
    same_as_direct(engine, node, "default", table, insert, [numbers(0, 101)], 252)
    same_as_direct(engine, node, "default", table, insert, [numbers(0, 100), numbers(100, 102)], rows_of(0, 102))


@pytest.mark.slow
def test_the_profile_of_the_node_does_not_apply(engine, start_node):
    table = engine.make("t", "k UInt8, s String", PLAIN)
    for account in ["semicolon", "single"] + ([] if engine.is_old else ["dated", "frugal"]):
        node = start_node(engine, "sqlite", group=account, clickhouse_user=account)
        rows = [["1", "a" if engine.is_old else "\\'a\\'"]]
        same_as_direct(engine, node, "default", table, f"INSERT INTO {table} FORMAT CSV", [b"1,'a'\n"], rows)
        node.stop()
        engine.clean_staged()


def test_constraints(only_26, engine, start_node):
    table = engine.make("t", "k UInt8, t DateTime", PLAIN)
    insert, node = f"INSERT INTO {table} FORMAT CSV", start_node(engine, "sqlite", clickhouse_user="zoned")
    refused = staged(client_of(node, "tokyo"), insert, [TOKYO], False).fails("SETTING_REFUSED")
    assert "session_timezone = 'Asia/Tokyo'" in refused.error["message"]
    same_as_direct(engine, node, "frugal", table, insert, [TOKYO], 452, max_memory_usage=1000000000)
    staged(client_of(node, "reader"), insert, [TOKYO], False).fails("ACCESS_DENIED")
    staged(client_of(node, "zoned"), insert, [TOKYO], False, profile="reader").fails("ACCESS_DENIED")
    assert engine.count(table) == 0


def test_the_loader_checks_rows_by_the_profile(engine, node, tmp_path):
    table = engine.make("t", "k UInt8, s String", PLAIN)
    target = "/v1/target?" + urllib.parse.urlencode({"query": f"INSERT INTO {table} FORMAT CSV"})
    for user, delimiter in (("semicolon", ";"), ("default", ",")):
        assert client_of(node, user).request("GET", target).ok()["settings"]["format_csv_delimiter"] == delimiter
        (tmp_path / "rows.csv").write_text(f'1{delimiter}"a,;b"\n')
        Tool(node.url)("load", "--user", user, "--table", f"{engine.database}.t", tmp_path / "rows.csv")
        assert taken(engine, table) == [["1", "a,;b"]]


def test_a_profile_is_cached(engine, node, xid):
    insert, client = f"INSERT INTO {engine.make('t', 'k UInt8', PLAIN)} FORMAT TSV", client_of(node, "nulls")
    client.written(xid, insert, b"1\n")
    selects = r'clickhouse_statements_total\{\w+="select"'
    before = sum(client.metrics(selects))
    for _ in range(10):
        client.write(xid, insert, b"1\n").ok()
    assert before > 0
    assert sum(client.metrics(selects)) - before < 10


@pytest.mark.slow
def test_a_changed_profile_applies(only_18, engine, start_node):
    table = engine.make("t", "k UInt8, s String", PLAIN)
    client = client_of(start_node(engine, "sqlite", access_cache_ms=100), "extreme")
    server, insert = engine.server, f"INSERT INTO {table} FORMAT CSV"
    staged(client, insert, [b"1|a\n"], False).fails("CLICKHOUSE_REJECTED")
    before = server.profiles
    server.profiles = before.replace("<extreme>", "<extreme>" + settings(format_csv_delimiter="|"))
    server.write_users()
    try:
        until(lambda: staged(client, insert, [b"1|a\n"], False) is None, pause=0.3)
    finally:
        server.profiles = before
        server.write_users()
    assert taken(engine, table) == [["1", "a"]]


def test_the_current_user(only_26, engine, node):
    guest, own = client_of(node, "single"), client_of(node, "default")

    def refusal(table, clauses="", code="TARGET_UNSUPPORTED", body=b"1\n"):
        return staged(guest, f"INSERT INTO {table} {clauses} FORMAT CSV", [body], False).fails(code).error["message"]

    computed = engine.make("computed", "k UInt8, who String MATERIALIZED upper(user())", PLAIN)
    assert "DEFAULT column" in refusal(computed)
    assert staged(own, f"INSERT INTO {computed} FORMAT CSV", [b"1\n"], False) is None
    assert engine.value(f"SELECT who FROM {computed}") == "DEFAULT"

    table = engine.make("t", "k UInt8, who String DEFAULT currentUser()", PLAIN)
    assert "input_format_defaults_for_omitted_fields=0" in refusal(table, "(k)")
    assert "user single" in refusal(table, body=b"1,\n")
    sent, bodies = f"INSERT INTO {table} FORMAT CSV", [b"1,me\n2,\n3,\\N\n"]
    rows = [["1", "me"], ["2", ""], ["3", ""]]
    same_as_direct(engine, node, "single", table, sent, bodies, rows, input_format_defaults_for_omitted_fields=0)

    checked = engine.make("checked", "k UInt8, CONSTRAINT c CHECK currentUser() != 'single'", PLAIN)
    assert "constraint" in refusal(checked)

    harmless = engine.make("harmless", "k UInt8, s String DEFAULT 'user()', who ALIAS currentUser()", PLAIN)
    insert = f"INSERT INTO {harmless} (k) FORMAT CSV"
    assert staged(guest, insert, [b"1\n"], False) is None
    for select in ("k", "k, currentUser() AS who"):
        engine.query(f"CREATE MATERIALIZED VIEW {engine.table('v')} TO {table} AS SELECT {select} FROM {harmless}")
        assert "views=skip" in refusal(harmless, "(k)", "TARGET_HAS_VIEWS")
        assert staged(guest, insert, [b"1\n"], False, views="skip") is None
        engine.query(f"DROP VIEW {engine.table('v')}")


def test_a_profile_after_a_setting(only_26, engine, node):
    table, guest = engine.make("t", "k UInt8, s String", PLAIN), client_of(node, "single")
    insert, bodies = f"INSERT INTO {table} (s) FORMAT CSV", [b"a|\n"]
    bar, profile = {"format_csv_delimiter": "|"}, {"profile": "semicolon"}
    for statement, parameters in (
        (insert, bar | profile),
        (insert.replace("FORMAT", "SETTINGS profile = 'semicolon' FORMAT"), bar),
    ):
        assert direct(engine, "single", statement, bodies, **parameters) is None
        assert taken(engine, table) == [["0", "a|"]]
        answer = staged(guest, statement, bodies, False, **parameters)
        assert "name the profile first" in answer.fails("SETTING_REFUSED").error["message"]
    for parameters in profile | bar, bar | {"profile": "nulls"}:
        same_as_direct(engine, node, "single", table, insert, bodies, [["0", "a"]], **parameters)


@pytest.mark.slow
def test_the_current_user_behind_what_a_view_reads(only_26, engine, node):
    guest, own = client_of(node, "single"), client_of(node, "default")
    columns = "k UInt8, who String ALIAS currentUser(), via String ALIAS lower(who), n String ALIAS toString(k)"
    joined, inner, outer, plain = engine.make("j", columns, PLAIN), *map(engine.table, ("inner", "outer", "plain"))
    engine.query(f"INSERT INTO {joined} VALUES (1)")
    engine.query(f"CREATE VIEW {inner} AS SELECT k, currentUser() AS s FROM {joined}")
    engine.query(f"CREATE VIEW {outer} AS SELECT * FROM {inner}")
    engine.query(f"CREATE VIEW {plain} AS SELECT k, n AS s FROM {joined}")
    cases = [(outer, "s", "default"), (joined, "via", "default"), (joined, "n", "1"), (plain, "s", "1")]
    for i, (right, column, value) in enumerate(cases):
        source, target = engine.make(f"t{i}", "k UInt8", PLAIN), engine.make(f"u{i}", "k UInt8, s String", PLAIN)
        select = f"SELECT l.k AS k, r.{column} AS s FROM {source} AS l JOIN {right} AS r ON l.k = r.k"
        engine.query(f"CREATE MATERIALIZED VIEW {engine.table(f'v{i}')} TO {target} AS {select}")
        insert = f"INSERT INTO {source} FORMAT CSV"
        assert staged(own, insert, [b"1\n"], False) is None
        assert taken(engine, target) == [["1", value]]
        answer = staged(guest, insert, [b"1\n"], False)
        if value == "default":
            assert "a view or an ALIAS column" in answer.fails("TARGET_HAS_VIEWS").error["message"]
        assert taken(engine, target) == ([] if value == "default" else [["1", value]])


@pytest.mark.slow
def test_on_shards(only_26, start_shards):
    shards = start_shards(**accounts(BOTH | NEWER))
    table = shards.make("t", "k UInt8, t DateTime, who String DEFAULT currentUser()")
    shards.query_all("ALTER TABLE {db}.t_local ADD COLUMN hour UInt8 MATERIALIZED toHour(t)")
    insert, body = f"INSERT INTO {table} FORMAT CSV", b"0,2030-01-01 09:00:00,'a'\n1,2030-01-01 09:00:00,'b'\n"
    sent = {"input_format_defaults_for_omitted_fields": 0}

    def stored():
        rows = shards.query_all("SELECT *, hour FROM {db}.t_local")
        shards.query_all("TRUNCATE TABLE {db}.t_local")
        return rows

    keeps_zone = versions.numbers(shards.servers[0].version) <= (25, 8)  # of the server, for a column without one
    for user, marker in (("tokyo", "09:00:00" if keeps_zone else "00:00:00"), ("dated", "\tb\t")):
        assert direct(shards.engines[0], user, insert, [body], insert_distributed_sync=1, async_insert=0) is None
        expected, client = stored(), client_of(shards.nodes[0], user)
        assert marker in expected[1]
        staged(client, insert, [body], False).fails("TARGET_UNSUPPORTED")
        for batch in (False, True):
            assert staged(client, insert, [body], batch, **sent) is None
            assert stored() == expected, (user, batch)


OVERRIDDEN = [
    "async_insert = 0",
    "async_insert = 1, wait_for_async_insert = 1",
    "async_insert = 1, max_threads = 1, wait_for_async_insert = 0, async_insert_busy_timeout_ms = 10000",
    "insert_deduplicate = 0, min_insert_block_size_rows = 1, max_insert_block_size = 1",
    "timeout_overflow_mode = 'break', materialized_views_ignore_errors = 1, dialect = 'clickhouse'",
]


@pytest.mark.versions
def test_settings_of_the_url_work_in_the_statement(only_26, engine, node, xid):
    table = engine.make("t", "k UInt8, s String", PLAIN)
    guest, body = client_of(node, "single"), b"1,a\n2,b\n3,c\n"
    guest.begin(xid).ok(201)
    for clause in OVERRIDDEN:
        insert = f"INSERT INTO {table} SETTINGS {clause} FORMAT CSV"
        assert guest.write(xid, insert, body).ok()["rows"] == 3
        ask(node.url, body=insert.encode() + b"\n" + body, user="single", chxa_txn=xid).ok()
        select = f"INSERT INTO {table} SELECT number, 's' FROM numbers(3) SETTINGS {clause}"
        assert Client(node.url).write(xid, select).ok()["rows"] == 3
    assert engine.count(table) == 0
    guest.commit(xid).ok()
    assert engine.count(table) == 9 * len(OVERRIDDEN)


@pytest.mark.slow
@pytest.mark.both_pairs
def test_grants_that_only_the_callers_login_can_prove(only_26, lab, engine_name, start_node):
    """With so many names in users.xml, ClickHouse cannot write the copy that shows the wildcard of db*.*."""
    server = servers.clickhouse(engine_name, lab.folder / f"many-names-{engine_name}", lab.zookeeper)
    versions.skip_unless_users(server.version)
    has_format = versions.numbers(server.version) >= (26, 11)
    profiles = {f"p{n}": "" for n in range(2000)} | {"jason": settings(default_format="JSON") if has_format else ""}
    server.profiles = accounts(profiles)["profiles"]
    grants = ["SELECT, INSERT ON db*.*"]
    server.users = callers.user("jason", grants).replace("<profile>default", "<profile>jason")
    server.users += callers.user("narrow", ["INSERT ON db*.*", "SELECT ON db.*", "SELECT ON db1.t"])
    own = Engine(lab._once(f"many names {engine_name}", lambda: server), "db1")
    own.create()
    source, lookup, seen = (own.make(name, "k UInt8", PLAIN) for name in ("t", "lookup", "seen"))
    unknown = f"SELECT k FROM {source} WHERE k NOT IN (SELECT k FROM {lookup})"
    own.query(f"CREATE MATERIALIZED VIEW db1.v TO {seen} AS {unknown}")
    node, insert = start_node(own, "sqlite"), f"INSERT INTO {source} FORMAT TSV"
    same_as_direct(own, node, "jason", seen, insert, [b"1\n"], [["1"]])
    assert direct(own, "narrow", insert, [b"2\n"]) == 497
    assert "`db1`.`lookup`" in staged(client_of(node, "narrow"), insert, [b"2\n"], False).error["message"]
    assert taken(own, seen) == []
