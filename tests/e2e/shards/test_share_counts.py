# SPDX-License-Identifier: Apache-2.0
"""A shard receives all that its outbox held, with every value."""

import pytest

import servers
import versions
from twins import Twins, tables

pytestmark = [pytest.mark.usefixtures("only_26"), pytest.mark.versions]

STATES = {
    "big": ("sumMap, Array(String), Array(UInt32)", "sumMapState(['a'], [toUInt32(3000000000)])"),
    "small": ("sumMap, Array(String), Array(UInt8)", "sumMapState(['a'], [toUInt8(200)])"),
    "fraction": ("sumMap, Array(String), Array(Float32)", "sumMapState(['a'], [toFloat32(0.1)])"),
    "lowest": ("minMap, Array(String), Array(Float32)", "minMapState(['a'], [toFloat32(0.1)])"),
    "bitmap": ("groupBitmapAnd, AggregateFunction(groupBitmap, Int64)", "groupBitmapAndState(bitmapBuild([k, 7]))"),
    "plain": ("uniq, Int64", "uniqState(k)"),
}


@pytest.mark.slow
@pytest.mark.parametrize("version", ["", "0, "], ids=["new", "of an old server"])
@pytest.mark.sample(1)
def test_aggregate_states(shards, version):
    versions.skip_unless_ports(shards.servers[0].version)
    columns = ", ".join(f"{name} AggregateFunction({version}{kind})" for name, (kind, _) in STATES.items())
    columns += f", nested Array(Tuple(UInt8, AggregateFunction({version}{STATES['big'][0]})))"
    states = ", ".join(f"{state} AS {name}" for name, (_, state) in STATES.items())
    statements = [
        *tables(columns=f"k Int64, {columns}", cluster="all", engine="MergeTree ORDER BY k"),
        "CREATE TABLE @source (k Int64) ENGINE = Null",
        f"CREATE MATERIALIZED VIEW @v TO @d AS SELECT k, {states}, [(1, big)] AS nested FROM @source GROUP BY k",
    ]
    twins = Twins(shards.engines, shards.client, statements)
    for _ in range(2):  # a first SELECT may change how the outbox reads its parts
        twins.load("INSERT INTO @source FORMAT TSV", b"1\n2\n3\n4\n" * 5)
    values = ", ".join(f"finalizeAggregation({name})" for name in (*STATES, "nested[1].2"))
    assert twins.same(f"SELECT k, {values} FROM @t") == [4, 4]
    assert version or twins.read("SELECT DISTINCT finalizeAggregation(big).2 FROM @t") == [["[15000000000]"]] * 2


@pytest.mark.both_pairs
def test_a_row_policy_on_the_outbox(start_shards, engine_name):
    """A direct INSERT reads nothing, so the policy does not shorten it."""
    if not versions.is_whole(servers.KINDS[engine_name].version):
        pytest.skip("only a whole server has row policies that SQL makes")
    manager = "<boss><password/><networks><ip>127.0.0.1</ip></networks><access_management>1</access_management></boss>"
    shards = start_shards(users=manager)
    twins = Twins(shards.engines, shards.client, tables(cluster="all")).load()
    for condition in ("k < 10", "0"):
        policy = f"CREATE ROW POLICY p ON chxa.* AS RESTRICTIVE USING {condition} TO ALL"
        shards.engines[0].query(policy, settings={"user": "boss"})
        try:
            twins.refuses("CLICKHOUSE_REJECTED", "sees only some of the 120 rows.*row policies")
        finally:
            shards.engines[0].query("DROP ROW POLICY p ON chxa.*", settings={"user": "boss"})
    assert twins.load().same() == [240, 240]
