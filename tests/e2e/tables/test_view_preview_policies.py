# SPDX-License-Identifier: Apache-2.0
"""A view that reads staged rows never gets what a row policy hides from it in a direct INSERT."""

import pytest

from fixtures import sqlite as store_name  # noqa: F401
from rest import Client
from tenants import DORAS, ONLY, ROWS, engine_name, fixture_tenants, view  # noqa: F401

STAGED = b"3\tbob\n4\tann\n"
ANNS = [b"1\tann", b"2\t", b"3\t", b"4\tann"]
SHOWN = "CREATE VIEW w AS SELECT * FROM cust"
CASES = {
    "all have the same filter": ((view(), ONLY + "ALL"), None),
    "the writer is limited": ((view(), ONLY + "ann"), ANNS),
    "the definer is limited": ((DORAS, ONLY + "dora"), ANNS),
    "the writer is limited behind a plain view": ((SHOWN, view(joined="w"), ONLY + "ann"), ANNS),
    "behind a plain view": ((SHOWN, view(joined="w"), ONLY + "ann, staging"), None),
    "on a plain view": ((SHOWN, view(joined="w"), ONLY.replace("cust", "w") + "ann, staging"), None),
    "a joined view's definer is limited": (
        (
            "CREATE MATERIALIZED VIEW w TO cust DEFINER = dora AS SELECT k, '' AS tenant FROM mid",
            view(joined="w"),
            ONLY + "dora",
        ),
        None,
    ),
    "another user is limited": ((view(), ONLY + "dora"), [b"1\tann", b"2\tbob", b"3\tbob", b"4\tann"]),
}


@pytest.mark.parametrize("batch", [False, True])
@pytest.mark.parametrize("case", CASES)
@pytest.mark.sample(1)
def test_the_view_gets_the_rows_of_a_direct_insert(tenants, xid, case, batch):
    statements, rows = CASES[case]
    tenants.run(*statements)
    client, cust = Client(tenants.node.url, headers={"X-ClickHouse-User": "ann"}), tenants.engine.table("cust")
    client.begin(xid, batch=batch).ok(201)
    client.write(xid, f"INSERT INTO {cust} FORMAT TSV", STAGED).ok()
    answer = client.write(xid, tenants.insert, ROWS + b"4\n")
    assert answer.ok() if rows else "row policy" in answer.fails("TARGET_HAS_VIEWS").error["message"]
    client.commit(xid).ok()
    assert tenants.seen() == (rows or [])
    if rows:
        tenants.engine.query(tenants.insert, ROWS + b"4\n", settings={"user": "ann"})
        assert tenants.seen() == rows
