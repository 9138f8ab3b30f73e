# SPDX-License-Identifier: Apache-2.0
"""libchxa and its XA switch lose the owner of a transaction with copies."""

import pytest

from c_sink import DEADLINE_MS, Sink, open_sink, start_writer  # noqa: F401
from takeover import FAULTS, engine_name, pair  # noqa: F401
from xa_manager import Tm, no_tm_left, work  # noqa: F401

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("fault", FAULTS)
def test_xa(pair, fault):  # noqa: F811
    """The manager has one prepared branch, one that it has ended, and one that it writes in."""
    table, tm = pair.make("key UInt64", "key"), Tm()
    tm.ok("open", f"url={','.join(pair.urls)} write_mode=first copies=2 copies_min=1 deadline_ms={DEADLINE_MS}")
    work(tm, table, "prepared", 0, 10)
    tm.ok("prepare", "prepared", "b", "0")
    work(tm, table, "ended", 10, 10)
    tm.ok("start", "open", "b", "0")
    tm.ok("write", table, 10, 10)
    pair.fail(fault)
    assert tm("write", table, 10, 10) == "WRONG_STATE"
    assert tm("end", "open", "b", "TMFAIL") == "XA_RBROLLBACK"
    assert tm("prepare", "ended", "b", "0") == "XA_RBROLLBACK"
    assert tm.recover(10, "TMSTARTRSCAN") == ["prepared:b"]
    tm.ok("commit", "prepared", "b", "0")
    work(tm, table, "again", 10, 10)
    tm.ok("commit", "again", "b", "TMONEPHASE")
    pair.has_once(20, "key")


@pytest.mark.parametrize("fault", FAULTS)
def test_a_sink_goes_on_without_a_restart(pair, start_writer, fault):  # noqa: F811
    sink = open_sink(start_writer(*pair.urls, deadline_ms=DEADLINE_MS), pair.make())
    sink.write(0, 9).ok()
    sink.snapshot(1).ok()
    pair.fail(fault)
    sink.complete(1).ok()
    sink.write(10, 19).ok()
    sink.snapshot(2).ok()
    sink.complete(2).ok()
    pair.has_once(20)


@pytest.mark.parametrize("fault", FAULTS)
def test_a_sink_is_restored_at_the_other_node(pair, start_writer, fault):  # noqa: F811
    table, writer = pair.make(), start_writer(*pair.urls, deadline_ms=DEADLINE_MS)
    sink = open_sink(writer, table)
    sink.write(0, 9).ok()
    state = sink.snapshot(1).ok()["state_bytes"]
    sink.write(10, 19).ok()
    writer.die()
    pair.fail(fault)
    sink = open_sink(start_writer(pair.urls[1], deadline_ms=DEADLINE_MS), table, state)
    pair.has_once(10)
    sink.write(10, 19).ok()
    sink.snapshot(2).ok()
    sink.complete(2).ok()
    pair.has_once(20)
    assert pair.survivor.client.list(unfinished=1).ok()["transactions"] == []
