# SPDX-License-Identifier: Apache-2.0
"""Runs the commands of "Undo an overwrite" in overwrite.md."""

import re

import pytest

import servers
from tool import Tool

PAGE = servers.ROOT / "deploy" / "docs" / "overwrite.md"


@pytest.mark.usefixtures("only_26")
@pytest.mark.sample(1)
@pytest.mark.parametrize("kept", ["ALL", "ID '20261225'"])
@pytest.mark.parametrize("kind", ["MergeTree", "ReplicatedReplacingMergeTree"])
def test_the_old_rows_come_back(engine, node, tmp_path, monkeypatch, kind, kept):
    section = PAGE.read_text().split("## Undo an overwrite")[1]
    text = section.replace("shop.", f"{engine.database}.").replace("PARTITION ALL", f"PARTITION {kept}")
    keep, load, restore, free = re.findall(r"```\w+\n(.*?)```", text.split("## Undo a DELETE")[0], re.S)
    is_replicated = kind.startswith("Replicated")
    columns = "id UInt64, day Date, amount Decimal(18, 2), INDEX i amount TYPE minmax"
    tables = []
    for name in ("orders", "replica") if is_replicated else ("orders",):
        path = f"('/undo/{engine.name}/{engine.database}', '{name}')" if is_replicated else ""
        tables.append(engine.make(name, columns, f"ENGINE = {kind}{path} PARTITION BY day ORDER BY id"))

    def run(block):
        for statement in filter(str.strip, block.split(";")):
            engine.query(statement)

    def has(*ids):
        for table in tables:
            if is_replicated:
                engine.query(f"SYSTEM SYNC REPLICA {table}")
            assert engine.rows(f"SELECT id FROM {table} ORDER BY id") == [[str(one)] for one in ids]

    engine.query(f"INSERT INTO {tables[0]} VALUES (1, '2026-12-24', 1), (2, '2026-12-25', 2), (3, '2026-12-25', 3)")
    engine.query(f"DELETE FROM {tables[0]} WHERE id = 3")
    monkeypatch.chdir(tmp_path)
    (tmp_path / "orders.csv").write_text("8,2026-12-25,8\n9,2026-12-27,9\n")
    run(keep)
    Tool(node.url)(*load.split()[1:], CHXA_USER="admin")
    has(1, 8, 9)
    for block in restore, restore, free:
        run(block)
        has(1, 2)
