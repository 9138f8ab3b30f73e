# SPDX-License-Identifier: Apache-2.0
"""client/python: a daily job that runs again with corrected rows."""

import datetime
import re

import pytest

from python_package import PACKAGE, chxa, connect, engine_name, library, store_name  # noqa: F401

errors = chxa.errors


@pytest.mark.slow
def test_the_daily_job_of_the_page(engine, node):
    table = engine.make("orders", "day Date, amount UInt64", "ENGINE = MergeTree PARTITION BY day ORDER BY amount")
    engine.query(f"INSERT INTO {table} VALUES ('2026-12-24', 1), ('2026-12-25', 2)")
    client, christmas = connect(node.url, engine, username="admin"), datetime.date(2026, 12, 25)
    section = (PACKAGE / "README.md").read_text().split("## Replace a day")[1]

    def frame(day, *amounts):
        return library("pandas").DataFrame({"day": [day] * len(amounts), "amount": amounts})

    def amounts():
        return [int(amount) for amount in engine.query(f"SELECT amount FROM {table} ORDER BY amount").split()]

    page = {"chxa": chxa, "client": client, "orders": frame(christmas, 10, 20), "corrected": frame(christmas, 11)}
    exec(re.search(r"```python\n(.*?)```", section, re.S)[1], page)
    assert amounts() == [1, 11]
    for name in "run-1", "run-2", "run-1":  # at last, a late retry of the first run
        with chxa.transaction(client, name, accept_deleted=True) as txn:
            txn.overwrite("orders", ["20261225"])
            txn.insert_df("orders", page["orders" if name == "run-1" else "corrected"])
    with pytest.raises(errors.OutsideOverwrite):
        page["load_day"]("20261225", frame(datetime.date(2026, 12, 24), 5))
    with pytest.raises(errors.WriteIdReused), chxa.transaction(client, "run-2") as txn:
        txn.insert_df("orders", page["corrected"])
    assert amounts() == [1, 11]

    with chxa.transaction(client, "empty", allow_empty=True) as txn:
        for wrong in ([], ["all"], ["1,2"], b"1"):
            with pytest.raises(errors.Misuse):
                txn.overwrite("orders", wrong)
        for wrong, views in ("", None), ([""], None), (["20261225", ""], None), ("all", "overwite"):
            with pytest.raises(errors.InvalidRequest):
                txn.overwrite("orders", wrong, views=views)
        txn.overwrite("orders", [20261224])
        with pytest.raises(errors.InvalidRequest):
            txn.overwrite("orders", "all")
    assert amounts() == [11]

    with chxa.transaction(client, "no-rows", allow_empty=True) as txn:
        assert txn.insert_df("orders", frame(christmas), settings={"chxa_overwrite": "20261225"}) == 0
    assert amounts() == []


@pytest.mark.sample(1)
@pytest.mark.parametrize("way", ["setting", "parameter", "header"])
def test_an_overwriting_insert_without_rows_empties_the_day(engine, node, way):
    table = engine.make("t", "day UInt8", "ENGINE = MergeTree PARTITION BY day ORDER BY day")
    engine.query(f"INSERT INTO {table} VALUES (1), (2)")
    client, settings = connect(node.url, engine, username="admin"), {}
    places = {"setting": settings, "parameter": client.params, "header": client.headers}
    places[way]["X-Chxa-Overwrite" if way == "header" else "chxa_overwrite"] = "1"
    for _ in range(2):  # the second is a replay
        with chxa.transaction(client, f"empty-{way}", allow_empty=True) as txn:
            assert txn.insert("t", [], settings=settings) == 0
    assert engine.rows(f"SELECT day FROM {table}") == [["2"]]
