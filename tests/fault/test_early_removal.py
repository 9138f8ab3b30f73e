# SPDX-License-Identifier: Apache-2.0
"""chxad fails while it removes records to keep the store within its budget."""

import pytest

import stored
from clickhouse_http import ask
from life import Chxad
from old_store import HOUR_MS, await_rounds, set_age
from rest import Client, until
from sql_session import insert, keys
from store_budget import EAGER, await_window, kinds, pass_hours, table  # noqa: F401

pytestmark = pytest.mark.parametrize("engine_name", ["25.8"])


@pytest.mark.slow
@pytest.mark.parametrize(
    "fault", ["remove:after:crash:2", "last:before:error", "list:before:error", "subject:before:error"]
)
def test_the_next_pass_finishes_one_that_has_failed(engine, table, start_node, fault):
    node = start_node(engine, "zookeeper", kind=Chxad, implicit_transactions="true")
    for key in range(8):
        ask(node.url, body=insert(table, key)).ok()
    node.stop()
    await_window(engine, 5)
    with stored.opened(node.store) as store:
        set_age(store, HOUR_MS)
    node.options |= EAGER
    node.extra = {"CHXA_FAULT": f"early_removal.{fault}"}
    if "crash" in fault:
        node.spawn()
        assert node.process.wait(60) != 0
        node.extra = {}
    node.start()
    await_rounds(node)
    pass_hours(node, 4)
    client = Client(node.url)
    until(lambda: kinds(client) == {"insert": 5, "part": 5}, lambda: kinds(client), seconds=30)
    ask(node.url, body=insert(table, 3)).ok()  # the oldest in the window
    assert keys(engine, table) == list(range(8))
