# SPDX-License-Identifier: Apache-2.0
"""A plugin of pytest that keeps the tests of the tier `versions`: those marked `versions`, and the ones listed here.

They run on the engine "26.7", whose version CHXA_CLICKHOUSE chooses, and with SQLite: ClickHouse never sees the store.
"""
import re

import pytest

import pairs
import versions

WANTED = re.compile(
    r"""
    test_flights\.py::test_flights\[                                 # the main job
    | test_tables\.py::test_(engines|aggregating|partition_keys|replicated|two_disks|equal_rows|kinds|table_altered)
    | test_commit\.py::test_(the_answer_to_an_attach_is_lost|it_goes_on)
    | test_views\.py::test_(battery|chains|several|null_tables|a_row_that|views_change_after|what_a_crash)
    | test_crash\.py::test_sample\[(commit|rollback|views)-           # chxad is killed
    | test_kill_clickhouse\.py::test_clickhouse_killed_while_it_attaches\[
    | test_power\.py::test_the_steps_that_touch_parts\[
    """,
    re.VERBOSE,
)


def is_wanted(item):
    params = item.callspec.params if hasattr(item, "callspec") else {}
    engine = params.get("engine_name", versions.USUAL)
    if engine == (versions.WHOLE if versions.BINARY else versions.CHOSEN) and pairs.named_engines(item) == [engine]:
        engine = versions.USUAL  # it needs this very version
    if (engine, params.get("store_name", "sqlite")) != (versions.USUAL, "sqlite"):
        return False
    if params.get("replicated") and not versions.replicates(versions.CHOSEN):
        return False
    return bool(item.get_closest_marker("versions") or WANTED.search(item.nodeid))


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config, items):
    config.hook.pytest_deselected(items=[item for item in items if not is_wanted(item)])
    items[:] = [item for item in items if is_wanted(item)]
