# SPDX-License-Identifier: Apache-2.0
"""Chooses the pairs of engine and store that a test runs on.

ClickHouse never sees the store, so most tests need each engine and each store once: two of the four pairs. A test
that names its engine or its store itself runs as it says. CHXA_ALL_PAIRS=1 runs all four for every other test.
"""
import os
import zlib

PAIR = {"engine_name", "store_name"}
USUAL = (("18.16", "zookeeper"), ("26.7", "sqlite"))
ONLY = {"only_18": "18.16", "only_26": "26.7"}


def named_by_test(item):
    """The arguments that a test parametrizes itself."""
    names = set()
    for mark in item.iter_markers("parametrize"):
        given = mark.args[0] if mark.args else mark.kwargs["argnames"]
        names.update(name.strip() for name in (given.split(",") if isinstance(given, str) else given))
    return names


def turn(item, cases):
    """A number that a case has on every pair, and in every run. cases: of each test, those seen so far."""
    seen = cases.setdefault((item.parent.nodeid, item.originalname), {})
    case = tuple(id(value) for name, value in item.callspec.params.items() if name not in PAIR)
    return zlib.crc32(item.originalname.encode()) + seen.setdefault(case, len(seen))


def is_wanted(item, cases):
    params = item.callspec.params if hasattr(item, "callspec") else {}
    if "engine_name" not in params:
        return True
    engine, store = params["engine_name"], params.get("store_name")
    only = [ONLY[name] for name in item.fixturenames if name in ONLY]
    if only and engine not in only:
        return False
    if item.get_closest_marker("all_pairs") or named_by_test(item) & PAIR:
        return True
    if store is not None and (engine, store) not in USUAL:
        return False
    if item.get_closest_marker("any_pair") and not only:
        return engine == USUAL[turn(item, cases) % len(USUAL)][0]
    return True


def pytest_collection_modifyitems(config, items):
    if os.environ.get("CHXA_ALL_PAIRS") == "1":
        return
    cases, kept, dropped = {}, [], []
    for item in items:
        (kept if is_wanted(item, cases) else dropped).append(item)
    config.hook.pytest_deselected(items=dropped)
    items[:] = kept
