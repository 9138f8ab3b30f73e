# SPDX-License-Identifier: Apache-2.0
"""A plugin of pytest that keeps the tests of the tier `versions`: those marked `versions`.

They run on the engine "26.11", whose version CHXA_CLICKHOUSE chooses, and with SQLite: ClickHouse never sees the store.
"""
import pytest

import pairs
import versions


def is_wanted(item):
    params = item.callspec.params if hasattr(item, "callspec") else {}
    engine = params.get("engine_name", versions.USUAL)
    if engine == (versions.WHOLE if versions.BINARY else versions.CHOSEN) and pairs.named_engines(item) == [engine]:
        engine = versions.USUAL  # it needs this very version
    if (engine, params.get("store_name", "sqlite")) != (versions.USUAL, "sqlite"):
        return False
    if params.get("replicated") and not versions.replicates(versions.CHOSEN):
        return False
    return bool(item.get_closest_marker("versions"))


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config, items):
    config.hook.pytest_deselected(items=[item for item in items if not is_wanted(item)])
    items[:] = [item for item in items if is_wanted(item)]
