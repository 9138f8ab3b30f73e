# SPDX-License-Identifier: Apache-2.0
"""The real clickhouse-client: a script in a transaction stores what it stores directly."""

import pytest

from all_types import cells, source_of_all_types
from certificates import Authority
from native_clients import PLAIN, keys, node, port_of, run_script, start_native  # noqa: F401
from rest import Client, until
from tls_nodes import SecureClient

COMPRESSIONS = {
    "none": ["--compression", "0"],
    "lz4": ["--compression", "1"],
    "zstd": ["--compression", "1", "--network_compression_method", "zstd", "--send_logs_level", "trace"],
}


def succeeds(result):
    assert result.returncode == 0, result.stderr[-3000:]
    return result.stdout


@pytest.mark.own_account  # input() needs a grant
@pytest.mark.sample(1)
@pytest.mark.parametrize("compression", COMPRESSIONS)
def test_a_nightly_script(engine, node, home, compression):
    home.joinpath("rows.csv").write_text("1,a\n2,b\n")
    script = """
        SET session_timezone = 'Asia/Dubai';
        INSERT INTO {0} (k, s) FROM INFILE 'rows.csv' FORMAT CSV;
        INSERT INTO {0} (k, s) FROM INFILE 'rows.csv';
        INSERT INTO {0} (k, s) FROM INFILE 'rows.csv'
            SELECT k + 10, upper(s) FROM input('k UInt32, s String') FORMAT CSV;
        INSERT INTO {0} (k, t) VALUES (20, '2024-01-01 00:00:00'), (20 + 1, toDateTime(5));
        INSERT INTO {{target:Identifier}} (k, s) SELECT number + 100, {{text:String}} FROM numbers(70000);
    """
    columns = "k UInt32, s String DEFAULT 'none', t DateTime, hour UInt8 MATERIALIZED toHour(toDateTime(k))"
    found = {}
    for name, port, form in (
        ("direct", engine.server.tcp_port, "{}"),
        ("ours", port_of(node), "BEGIN TRANSACTION; {} COMMIT;"),
    ):
        table = engine.make(name, columns, PLAIN)
        flags = [*COMPRESSIONS[compression], f"--param_target={name}", "--param_text=it's"]
        counted = succeeds(
            run_script(port, engine, home, form.format(script.format(name)) + f"SELECT count() FROM {name}", *flags)
        )
        found[name] = counted, engine.fingerprint(table, "k, s, t, hour")
    assert found["ours"] == found["direct"] and found["ours"][0] == "70008\n"


def test_a_script_that_fails_stores_nothing(engine, node, home):
    """At a bad line the client sends Cancel, which looks like a success. At ClickHouse's error it reconnects."""
    table = engine.make("t", "k UInt32, d UInt8 DEFAULT throwIf(k = 13)", PLAIN)
    home.joinpath("bad.csv").write_text("1\n" * 30_000 + "x\n")
    home.joinpath("unlucky.csv").write_text("13\n" + "1\n" * 300_000)
    script = """
        BEGIN TRANSACTION; INSERT INTO t (k) VALUES (1); INSERT INTO t (k) FROM INFILE 'bad.csv' FORMAT CSV;
        INSERT INTO t (k) VALUES (2); COMMIT;
        BEGIN TRANSACTION; INSERT INTO t (k) FROM INFILE 'unlucky.csv' FORMAT CSV; INSERT INTO t (k) VALUES (3); COMMIT;
        SET chxa_begin = 'two-phase'; INSERT INTO t (k) VALUES (4); SET chxa_prepare = 'two-phase';
        SET chxa_commit = 'two-phase';
        BEGIN TRANSACTION; INSERT INTO t (k) VALUES (5);
    """
    flags = ["--ignore-error", "--max_insert_block_size", "2000", "--input_format_parallel_parsing", "0"]
    errors = run_script(port_of(node), engine, home, script, *flags).stderr
    until(lambda: not Client(node.url).list(unfinished=1).ok()["transactions"], node.log_tail)
    assert keys(engine, table) == [4], errors
    assert "(INVALID_TRANSACTION)" in errors and "(version chxa" not in errors, "the client adds an error's name itself"


def test_tls_and_a_named_transaction(engine, start_native, home):
    table, authority = engine.make("t", "k UInt32", PLAIN), Authority(home)
    certificate, key = authority.issue()
    node = start_native(tls_certificate=certificate, tls_key=key)
    client = SecureClient(node.url, authority.context())
    trust = f"<config><openSSL><client><caConfig>{authority.certificate}</caConfig></client></openSSL></config>"
    home.joinpath("client.xml").write_text(trust)
    client.begin("named").ok(201)
    script = "INSERT INTO t VALUES (1); SELECT 40 + 5; SELECT * FROM numbers(300000) INTO OUTFILE 'many'"
    flags = ["--secure", "--config-file", "client.xml", "--param_chxa_txn=named"]
    assert succeeds(run_script(port_of(node), engine, home, script, *flags)) == "45\n"
    assert len(home.joinpath("many").read_text().split()) == 300_000
    assert keys(engine, table) == []
    client.commit("named").ok()
    assert keys(engine, table) == [1]


@pytest.mark.slow
@pytest.mark.parametrize("engine_name", ["25.8"])
@pytest.mark.parametrize("has_view", [False, True])
def test_every_type(engine, node, home, has_view):
    """A view takes the rows through a plain inbox."""
    samples, settings = source_of_all_types(engine)
    columns = {f"c{place}": sample for place, sample in enumerate(samples)}
    engine.make("seen", "k UInt8", PLAIN)
    flags = [f"--{name}={value}" for name, value in settings.items()]
    succeeds(run_script(port_of(node), engine, home, "SELECT * FROM source INTO OUTFILE 'rows' FORMAT Native", *flags))
    found = {}
    for name, port, form in (
        ("direct", engine.server.tcp_port, "{};"),
        ("ours", port_of(node), "BEGIN TRANSACTION; {}; COMMIT"),
    ):
        table = engine.table(name)
        engine.query(f"CREATE TABLE {table} AS {engine.table('source')}", settings=settings)
        if has_view:
            view, seen = engine.table(f"{name}_view"), engine.table("seen")
            engine.query(f"CREATE MATERIALIZED VIEW {view} TO {seen} AS SELECT k FROM {table}")
        succeeds(
            run_script(port, engine, home, form.format(f"INSERT INTO {name} FROM INFILE 'rows' FORMAT Native"), *flags)
        )
        found[name] = cells(engine, table, columns, settings)
    assert found["ours"] == found["direct"]


@pytest.mark.slow
def test_a_file_is_repeated_under_its_write_id(engine, node, home):
    table = engine.make("t", "k UInt32", PLAIN)
    home.joinpath("rows").write_text("1\n")
    insert = "INSERT INTO t FROM INFILE 'rows' SETTINGS chxa_write_id = 'w' FORMAT TSV;\n"
    succeeds(run_script(port_of(node), engine, home, f"BEGIN TRANSACTION;\n{insert * 2}COMMIT"))
    assert keys(engine, table) == [1]
