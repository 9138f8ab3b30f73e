# SPDX-License-Identifier: Apache-2.0
"""Chooses the pairs of engine and store that a test runs on.

ClickHouse never sees the store, so most tests need each engine and each store once: two of the four pairs. If a test
has several cases, they take turns on these two. A test that names its engine or its store itself runs as it says.
CHXA_ALL_PAIRS=1 runs every case of every other test on all four.
"""
import collections
import os
import zlib

PAIR = {"engine_name", "store_name"}
USUAL = (("18.16", "zookeeper"), ("26.7", "sqlite"))
ONLY = {"only_18": "18.16", "only_26": "26.7"}
# Files about chxad's own side, or about a client: their tests count as any_pair.
ANY_PAIR = {
    "attacks2", "batch_attacks", "clickhouse_http", "client", "cluster", "journal", "limits", "load_files",
    "load_files_order", "load_writes", "lost_store", "memory", "newer_formats", "operator", "page", "page_lists",
    "python", "python_faults", "server", "sink", "sink_calls", "sinks", "small_store", "states", "tls", "tool", "wire",
}


def named_by_test(item):
    """The arguments that a test parametrizes itself."""
    names = set()
    for mark in item.iter_markers("parametrize"):
        given = mark.args[0] if mark.args else mark.kwargs["argnames"]
        names.update(name.strip() for name in (given.split(",") if isinstance(given, str) else given))
    return names


def test_of(item):
    return item.parent.nodeid, item.originalname


def case_of(item):
    return tuple(id(value) for name, value in item.callspec.params.items() if name not in PAIR)


def number_cases(items):
    """For each test, its cases with their numbers: the same on every pair, and in every run."""
    cases = collections.defaultdict(dict)
    for item in items:
        if hasattr(item, "callspec"):
            seen = cases[test_of(item)]
            seen.setdefault(case_of(item), len(seen))
    return cases


def takes_turns(item, cases):
    is_any = item.get_closest_marker("any_pair") or item.path.stem.removeprefix("test_") in ANY_PAIR
    return is_any or len(cases[test_of(item)]) > 1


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
    if takes_turns(item, cases) and not only:
        turn = zlib.crc32(item.originalname.encode()) + cases[test_of(item)][case_of(item)]
        return engine == USUAL[turn % len(USUAL)][0]
    return True


def pytest_collection_modifyitems(config, items):
    if os.environ.get("CHXA_ALL_PAIRS") == "1":
        return
    cases, kept, dropped = number_cases(items), [], []
    for item in items:
        (kept if is_wanted(item, cases) else dropped).append(item)
    config.hook.pytest_deselected(items=dropped)
    items[:] = kept
