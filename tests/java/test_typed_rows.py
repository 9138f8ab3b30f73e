# SPDX-License-Identifier: Apache-2.0
"""Values of every class for every type: RowBinary stores and refuses what JSON does. CHXA_SEED chooses others."""

import pytest

import servers
from conftest import compile_programs, converse
from flink_kinds import SEED
from tables import Engine

pytestmark = pytest.mark.usefixtures("only_26")


@pytest.fixture(scope="session")
def program(jars):
    return [f"-Dseed={SEED}", "-cp", compile_programs("typed_rows", jars["core"]), "chxa.client.BothWays"]


@pytest.fixture
def both_ways(program):
    """both_ways(engine, node, methods…): runs methods of BothWays.java."""
    return lambda engine, node, *methods: converse([*program, node.url, engine.database, *methods], [engine])


@pytest.mark.both_pairs
@pytest.mark.versions
@pytest.mark.parametrize("mode", ["withDefaults", pytest.param("complete", marks=pytest.mark.slow)])
def test_same_values(both_ways, engine, node, mode):
    both_ways(engine, node, mode)


def test_batches(both_ways, engine, node):
    both_ways(engine, node, "quietChanges", "mixedBatches", "otherColumns")


@pytest.mark.slow
def test_changed_types(both_ways, engine, node):
    both_ways(engine, node, "changedTypes")


@pytest.mark.slow
def test_older_node(program, engine, node, lab, start_node):
    old = Engine(lab.clickhouse("18.16"), engine.database)
    old.clean_staged()
    old.create()
    other = start_node(old, "sqlite", group=1)
    converse([f"-Dother={other.url}", *program, node.url, engine.database, "olderNode"], [engine, old])
    assert old.rows(f"SELECT * FROM {old.table('t')} ORDER BY n") == [["0", "a"]] * 3 + [["1", "a"]] * 3
    old.drop()


@pytest.mark.slow
@pytest.mark.parametrize("engine_name", ["25.8"])
def test_newer_node(program, engine, node, lab, start_node):
    """It stands for the same server after an upgrade."""
    new = Engine(lab.clickhouse("26.12"), engine.database)
    new.clean_staged()
    new.create()
    other = start_node(new, "sqlite", group=1)
    converse([f"-Dother={other.url}", *program, node.url, engine.database, "newerNode"], [engine, new])
    new.drop()


@pytest.mark.slow
@pytest.mark.parametrize("engine_name", ["25.8"])
def test_profile(both_ways, engine_name, start_node, tmp_path):
    server = servers.clickhouse(engine_name, tmp_path / "clickhouse")
    setting, usual = "input_format_json_empty_as_default", server.with_own
    server.with_own = lambda xml: usual(xml.replace("</default></prof", f"<{setting}>1</{setting}></default></prof"))
    engine = Engine(server.start(), "dbprofile")
    try:
        engine.create()
        both_ways(engine, start_node(engine, "sqlite"), "profile")
    finally:
        server.stop()
