# SPDX-License-Identifier: Apache-2.0
"""dbt: an incremental model is all or nothing, and replaces its days together with their sums."""

import pytest

from clients import virtual_environment
from recipes import run, start_kitchen  # noqa: F401
from reloading import example

pytestmark = pytest.mark.only_in("tools")
PROJECT = "{name: shop, profile: shop, flags: {send_anonymous_usage_stats: false}}"


def dbt_program():
    return virtual_environment("dbt", "/usr/bin/python3") / "bin" / "dbt"


@pytest.mark.parametrize("driver", ["http", "native"])
def test_a_model_that_fails_in_mid_load(start_kitchen, tmp_path, driver):
    kitchen = start_kitchen("implicit_transactions")
    engine, overwriting = kitchen.engine, kitchen.recipe("dbt", "sql")
    appending = overwriting.split("{% if")[0]
    source = engine.make("raw_orders", "day UInt8, id UInt32, cents String", "ENGINE = Log")
    tmp_path.joinpath("models").mkdir()
    tmp_path.joinpath("dbt_project.yml").write_text(kitchen.adapt(PROJECT))

    def dbt(model, day, cents, has_bad_row=False, port=None):
        engine.query(f"TRUNCATE TABLE {source}")
        rows = f"SELECT {day}, number, if({has_bad_row} AND number = 900, 'much', '{cents}') FROM numbers(1000)"
        engine.query(f"INSERT INTO {source} {rows}")
        profile = kitchen.recipe("dbt", "yaml", port or getattr(kitchen, driver))
        tmp_path.joinpath("profiles.yml").write_text(profile.replace("driver: http", f"driver: {driver}"))
        tmp_path.joinpath("models", "orders.sql").write_text(model)
        said = run([dbt_program(), "run"], tmp_path, succeeds=not has_bad_row)
        assert ("'much'" in said) == has_bad_row, said

    def sums(table="orders"):
        return dict(engine.rows(f"SELECT day, sum(cents) FROM {engine.table(table)} GROUP BY day"))

    dbt(overwriting, 1, 1)
    daily = engine.make("daily", "day UInt8, cents UInt64", "ENGINE = SummingMergeTree PARTITION BY day ORDER BY day")
    select = f"SELECT day, sum(cents) AS cents FROM {engine.table('orders')} GROUP BY day"
    engine.query(f"INSERT INTO {daily} {select}")
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('summing')} TO {daily} AS {select}")
    dbt(appending, 2, 2)
    for model in appending, overwriting:
        dbt(model, 2, 3, has_bad_row=True)
        assert sums() == sums("daily") == {"1": "1000", "2": "2000"}
    dbt(overwriting, 2, 3)
    assert sums() == sums("daily") == {"1": "1000", "2": "3000"}
    if driver == "http":
        dbt(appending, 3, 1, has_bad_row=True, port=engine.server.http_port)
        assert 0 < int(sums()["3"]) < 1000, "without chxad, a part of the rows stays"


DELETE_INSERT = r"""
{{ config(materialized='incremental', incremental_strategy='delete+insert', unique_key=['day', 'id'],
          order_by='id', incremental_predicates=["toString(id) NOT LIKE '\\\\_%'", "id != 1000"]) }}
select day, id, cents from shop.raw_orders
"""


@pytest.mark.parametrize(("driver", "is_implicit"), [("http", False), ("http", True), ("native", True)])
def test_delete_and_insert_with_the_macro(start_kitchen, tmp_path, driver, is_implicit):
    kitchen = start_kitchen("implicit_transactions") if is_implicit else start_kitchen()
    engine, columns = kitchen.engine, "day UInt8, id UInt32, cents Int64"
    source = engine.make("raw_orders", columns, "ENGINE = Log")
    replicated = f"ENGINE = ReplicatedMergeTree('/dbt/{engine.database}', 'r1') ORDER BY id"
    orders = engine.make("orders", f"{columns}, CONSTRAINT paid CHECK cents > 0", replicated)
    engine.query(f"INSERT INTO {orders} SELECT 1, number, 1 FROM numbers(1001)")
    profile = kitchen.recipe("dbt", "yaml", getattr(kitchen, driver)).replace("driver: http", f"driver: {driver}")
    for name, text in {
        "dbt_project.yml": kitchen.adapt(PROJECT),
        "profiles.yml": profile,
        "models/orders.sql": kitchen.adapt(DELETE_INSERT),
        "macros/chxa.sql": example(engine, "dbt"),
    }.items():
        tmp_path.joinpath(name).parent.mkdir(exist_ok=True)
        tmp_path.joinpath(name).write_text(text)

    def dbt(has_bad_row):
        """Returns {cents: rows}."""
        engine.query(f"TRUNCATE TABLE {source}")
        rows = f"SELECT 1, number, if({has_bad_row} AND number = 1400, -1, 2) FROM numbers(500, 1000)"
        engine.query(f"INSERT INTO {source} {rows}")
        said = run([dbt_program(), "run"], tmp_path, succeeds=not has_bad_row)
        assert ("`paid`" in said) == has_bad_row, said
        return dict(engine.rows(f"SELECT cents, count() FROM {orders} GROUP BY cents"))

    assert dbt(has_bad_row=True) == {"1": "1001"}
    with_settings = DELETE_INSERT.replace("order_by=", "query_settings={'max_threads': 1}, order_by=")
    tmp_path.joinpath("models", "orders.sql").write_text(kitchen.adapt(with_settings))
    assert dbt(has_bad_row=False) == {"1": "501", "2": "1000"}
    if driver == "http" and is_implicit:
        tmp_path.joinpath("macros", "chxa.sql").unlink()
        assert dbt(has_bad_row=True) == {"1": "501", "2": "1"}, "without the macro, the deleted rows are lost"
