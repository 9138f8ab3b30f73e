# SPDX-License-Identifier: Apache-2.0
"""A sample of the tier sweep: entries chosen by CHXA_SWEEP_SEED, and those that have failed before."""
import re

import pytest

import known
import routes
from rig import rig  # noqa: F401
from sweeps import SWEEPS, Choice
from verdicts import Tally, is_equal, shuffled

# One entry in so many, and names that are always among them.
SAMPLES = {
    "types": (20, "AggregateFunction"),
    "states": (40, "sumMappedArrays|groupBitmapAnd"),
    "formats": (30, ""),
    "callers": (40, "output_format_decimal_trailing_zeros|input_format_try_infer_datetimes"),
    "accounts": (
        40,
        "force_(primary_key|index_by_date|optimize_projection)|aggregate_functions_null_for_empty|implicit_transaction|"
        "input_format_native_decode_.*|output_format_native_.*|output_format_tsv_crlf_end_of_line|final|"
        "use_json_alias_for_old_object_type|session_timezone|query_plan_enable_optimizations",
    ),
    "tables": (20, ""),
}


@pytest.mark.parametrize("kind", SAMPLES)
@pytest.mark.slow
def test_a_sample(rig, kind):
    one_in, always = SAMPLES[kind]

    def wanted(entry):
        is_cheap = not (known.stands_alone(kind, entry) or re.match("max_(rows|bytes|result)_", entry))
        return re.fullmatch(always, entry) or is_cheap and shuffled(entry) % one_in == 0

    tally = Tally(kind)
    SWEEPS[kind](rig, tally, Choice(wanted, n_values=1))
    tally.check()


@pytest.mark.slow
def test_a_silent_limit_of_the_account_cuts_no_share(rig):
    rig.define({"leaf": {"max_rows_to_read_leaf": "100000", "read_overflow_mode_leaf": "break"}}, of_accounts=True)
    rows = "".join(f"{k}\n" for k in range(400_000)).encode()
    route = routes.shards("k UInt32", [("INSERT INTO @t FORMAT TSV", rows)], "count(), sum(k)")
    direct, ours = rig.direct(route), rig.transaction(route, account="leaf")
    assert [row for _, _, row in direct.rows] == [b"200000\t39999800000", b"200000\t40000000000"]
    assert is_equal(direct, ours), ours


@pytest.mark.slow
@pytest.mark.versions(since="26.11")
@pytest.mark.parametrize(("form", "rows"), [("value", b"0\t5\n1\t6\n"), ("array", b"0\t[2,3]\n1\t[6]\n")])
def test_values_become_states_only_once_on_their_way_to_a_shard(rig, form, rows):
    columns, writes = "k UInt32, s AggregateFunction(sum, UInt32)", [("INSERT INTO @t FORMAT TSV", rows)]
    route = routes.shards(columns, writes, "finalizeAggregation(s)", settings={"aggregate_function_input_format": form})
    assert rig.transaction(route).rows == rig.direct(route).rows == [(0, "local", b"5"), (1, "local", b"6")]


def test_shards_are_no_partitions(rig):
    writes, limit = [("INSERT INTO @t FORMAT TSV", b"0\n1\n2\n3\n")], {"max_partitions_per_insert_block": 1}
    whole = routes.shards("k UInt32", writes, settings=limit)
    assert rig.transaction(whole).rows == [(k % 2, "local", b"%d" % k) for k in (0, 2, 1, 3)]
    partitioned = routes.shards("k UInt32", writes, engine="MergeTree PARTITION BY k ORDER BY k", settings=limit)
    ours = rig.transaction(partitioned)
    assert "Too many partitions" in ours.refusal and not ours.rows
