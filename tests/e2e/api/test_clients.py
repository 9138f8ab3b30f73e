# SPDX-License-Identifier: Apache-2.0
"""The real clients, unchanged but for one header or URL parameter, inside transactions.

The programs stand in tests/clients; each connects, makes a table, inserts in two formats and compressed inside a transaction, reads (nothing),
commits, reads (all), rolls back, sends a bad row (its own typed error), and prints what it saw.
"""

import pytest
from clients import CLIENTS, java_client, node_client, python_client
from real_clients import check, run

pytestmark = pytest.mark.own_account  # the programs create their tables


@pytest.mark.slow
def test_curl(engine, node):
    seen = run([CLIENTS / "curl" / "client.sh"], None, node, engine)
    check(seen, 10_005, engine)
    assert seen["ping"] == "Ok." and seen["bad_row"] == "422 27" and seen["no_transaction"] == "404 649"
    assert seen["summary_rows"] == 1


@pytest.mark.slow
def test_node(engine, node, only_26):
    seen = run(["node", "client.mjs"], node_client(), node, engine)
    check(seen, 10_006, engine)
    assert seen["ping"] is True and seen["state"] == "Committed" and seen["before_commit_packed"] == 0
    assert seen["summary_rows"] == "1" and seen["query_id"] is True
    assert seen["in_second"] == 10_006
    assert seen["bad_row"]["typed"] is True and seen["bad_row"]["type"].startswith("CANNOT_PARSE")
    assert seen["no_transaction"]["code"] == "649" and seen["no_transaction"]["type"] == "INVALID_TRANSACTION"


def test_python(engine, node, only_26):
    seen = run(["venv/bin/python", "client.py"], python_client(), node, engine)
    check(seen, 10_008, engine)
    assert seen["ping"] is True and seen["state"] == "Committed" and seen["summary_rows"] == 1
    assert seen["bad_row"]["type"] == "DatabaseError" and "code: 27" in seen["bad_row"]["message"]
    assert seen["no_transaction"]["type"] == "DatabaseError" and "code: 649" in seen["no_transaction"]["message"]


@pytest.fixture
def java():
    return java_client()


@pytest.mark.slow
def test_java_client_v2(engine, node, java, only_26):
    seen = run(["java", "-cp", "target/classes:target/dependency/*", "ClientV2"], java, node, engine)
    check(seen, 10_304, engine)
    assert seen["ping"] is True and seen["summary_rows"] == 1
    assert seen["bad_row"] == "ServerException 27" and seen["no_transaction"] == "ServerException 649"


@pytest.mark.slow
def test_java_jdbc_v2(engine, node, java, only_26):
    seen = run(["java", "-cp", "target/classes:target/dependency/*", "JdbcV2"], java, node, engine)
    check(seen, 2011, engine)
    assert seen["ping"] is True
    assert seen["bad_row"] == "SQLException 6" and seen["no_transaction"] == "SQLException 649"
    assert seen["inserts"] == 1
