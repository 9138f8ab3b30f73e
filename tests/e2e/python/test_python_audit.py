# SPDX-License-Identifier: Apache-2.0
"""client/python: txn.audit(), also in replays."""

import asyncio
import re

import pytest

import servers
from granted import ida  # noqa: F401
from inbox_users import engine  # noqa: F401
from python_package import chxa, connect, engine_name, library, store_name  # noqa: F401

pytestmark = pytest.mark.slow


@pytest.fixture
def orders(engine):
    return engine.make("orders", "id Int64", f"ENGINE = ReplicatedMergeTree('/a/{engine.database}', 'r1') ORDER BY id")


def test_the_example_of_the_page(engine, ida, node, orders):
    page = (servers.ROOT / "deploy" / "docs" / "audit.md").read_text()
    example = re.search(r"```python\n(.*?)```", page, re.S)[1].replace("shop", engine.database)
    client = connect(node.url, engine, username=ida.name)
    good, bad = (library("pandas").DataFrame({"id": ids}) for ids in ([1, 2], [1, 1]))

    def run(rows):
        exec(example, {"chxa": chxa, "client": client, "orders": rows})

    with pytest.raises(ValueError, match="twice"):
        run(bad)
    killed = chxa.transaction(client, "load_8")
    killed.insert_df("orders", bad)
    with pytest.raises(chxa.errors.Misuse, match="prepare"):
        killed.audit()
    killed.prepare()
    with pytest.raises(ValueError, match="twice"):  # a replay checks the rows that the earlier run has prepared
        run(bad)
    killed.rollback()
    assert engine.count(orders) == 0
    for _ in range(2):
        run(good)
        assert engine.count(orders) == 2


def test_asyncio_and_a_table_that_is_left_out(engine, ida, node, orders, caplog):
    hidden = engine.make("hidden", "id Int64", "ENGINE = MergeTree ORDER BY id")
    ida.revoke(f"SELECT ON {hidden}")

    async def load():
        async with chxa.aio.transaction(chxa.Node(node.url, user=ida.name), "a-b") as txn:
            for table in (orders, hidden):
                await txn.raw_insert(table, None, "7\n", fmt="TSV")
            await txn.prepare()
            return {name: ida.rows(f"SELECT * FROM {its}") for name, its in (await txn.audit()).items()}

    assert asyncio.run(load()) == {f"{engine.database}.orders": [["7"]]}
    assert f"leaves out {engine.database}.hidden" in caplog.text
