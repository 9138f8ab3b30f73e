# SPDX-License-Identifier: Apache-2.0
"""A connection that has chxa_txn_required holds up no other job when it is lost, even before its first INSERT."""

import pytest

from native_clients import PLAIN, driver, keys, port_of, refusal, start_native  # noqa: F401

COLUMNS, DEFINITION = "k UInt32", PLAIN
INSERT, REQUIRED = "INSERT INTO t VALUES", {"chxa_txn_required": 1}

pytestmark = pytest.mark.parametrize("engine_name", ["25.8"])


@pytest.fixture
def port(start_native):  # noqa: F811
    return port_of(start_native(implicit_transactions="true", idle_timeout_ms=600_000))


def test_a_failed_select_stops_only_its_own_job(engine, port, table):
    careful = driver(port, engine, settings=REQUIRED)
    careful.execute("BEGIN")
    refusal(careful, "SELECT nothing")
    driver(port, engine).execute(INSERT, [(1,)])
    assert "has no transaction" in refusal(careful, INSERT, [(90,)]).message

    careful.execute("SELECT 1")
    careful.execute("BEGIN")
    careful.disconnect()
    driver(port, engine).execute(INSERT, [(2,)])
    assert keys(engine, table) == [1, 2]


@pytest.mark.sample(2)
@pytest.mark.parametrize(
    "statements",
    [
        [("BEGIN", REQUIRED), ("SELECT 1", {})],
        [("SELECT 1", {}), ("BEGIN", REQUIRED), ("SELECT 1", REQUIRED)],
        [("BEGIN", REQUIRED), ("COMMIT", REQUIRED), ("BEGIN", REQUIRED)],
    ],
)
def test_a_setting_of_single_statements_proves_nothing(engine, port, table, statements):
    careless = driver(port, engine)
    for statement, settings in statements:
        careless.execute(statement, settings=settings)
    careless.disconnect()
    assert "between its BEGIN and its COMMIT" in refusal(careless, INSERT, [(90,)]).message
    assert keys(engine, table) == []
