# SPDX-License-Identifier: Apache-2.0
"""A plugin of pytest that keeps the tests of the tier `versions`: those marked `versions`.

On the newest version, it also keeps all tests of views, access and quorums.

They run on the engine "26.12", whose version CHXA_CLICKHOUSE chooses, and with SQLite: ClickHouse never sees the store.
"""
import re

import pytest

import pairs
import versions

SUBJECTS = re.compile(r"view|access|grant|reader|polic|login|quorum")


def is_wanted(item):
    params = item.callspec.params if hasattr(item, "callspec") else {}
    engine = params.get("engine_name", versions.USUAL)
    if engine == (versions.WHOLE if versions.BINARY else versions.CHOSEN) and pairs.named_engines(item) == [engine]:
        engine = versions.USUAL  # it needs this very version
    if (engine, params.get("store_name", "sqlite")) != (versions.USUAL, "sqlite"):
        return False
    if params.get("replicated") and not versions.replicates(versions.CHOSEN):
        return False
    if item.get_closest_marker("versions"):
        return True
    is_newest = versions.numbers(versions.CHOSEN) >= versions.numbers(versions.USUAL)
    is_long = item.get_closest_marker("big") or item.get_closest_marker("only_in")
    return is_newest and "engine_name" in params and not is_long and bool(SUBJECTS.search(item.path.name))


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config, items):
    config.hook.pytest_deselected(items=[item for item in items if not is_wanted(item)])
    items[:] = [item for item in items if is_wanted(item)]
