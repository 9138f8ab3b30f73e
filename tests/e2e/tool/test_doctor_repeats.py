# SPDX-License-Identifier: Apache-2.0
"""chxa doctor names implicit_deduplication exactly where a repeated INSERT stores more than a direct one."""

import pytest

from clickhouse_http import ask
from tool import Tool

IMPLICIT = {"implicit_transactions": "true"}


@pytest.mark.parametrize("options", [IMPLICIT, {**IMPLICIT, "implicit_deduplication": "true"}, {}], ids=len)
def test_the_warning(engine, start_node, options, only_26):
    node, warned = start_node(engine, "sqlite", **options), set()
    replicated = f"ReplicatedMergeTree('/repeats/{engine.database}/%s', 'r1') ORDER BY n"
    for name, kind in {
        "plain": "MergeTree ORDER BY n",
        "window": "MergeTree ORDER BY n SETTINGS non_replicated_deduplication_window = 9",
        "replicated": replicated % "a",
        "off": replicated % "b" + " SETTINGS replicated_deduplication_window = 0",
    }.items():
        table = engine.make(name, "n Int8", f"ENGINE = {kind}")
        for url, n in 2 * [(node.url, 1), (engine.server.url, -1)]:
            ask(url, body=f"INSERT INTO {table} VALUES ({n})", async_insert=0).ok()
        if "implicit_deduplication" in Tool(node.url)("doctor", f"{engine.database}.{name}").out:
            warned.add(name)
        assert engine.rows(f"SELECT sum(n) FROM {table}") == [[str(int(name in warned))]], name
    assert warned == ({"window", "replicated"} if options == IMPLICIT else set())
