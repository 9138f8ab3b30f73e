# SPDX-License-Identifier: Apache-2.0
"""Values of every class for every type: RowBinary stores and refuses what JSON does. CHXA_SEED chooses others."""

import pytest

import servers
from conftest import compile_programs, converse
from flink_kinds import SEED
from tables import Engine


@pytest.fixture(scope="session")
def both_ways(jars):
    """both_ways(engine, node, methods…): runs methods of BothWays.java."""
    program = [f"-Dseed={SEED}", "-cp", compile_programs("typed_rows", jars["core"]), "chxa.client.BothWays"]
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
