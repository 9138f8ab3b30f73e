# SPDX-License-Identifier: Apache-2.0
"""overwrite=written replaces the partitions of the rows as they were sent, also if the engine leaves none of them."""

import pytest

from days import LAYOUT, appended, begin, deleter, insert, staged
from native_clients import driver, port_of, start_native  # noqa: F401
from servers import ClickHouseError
from sql_session import Session

pytestmark = pytest.mark.usefixtures("only_26")

COLUMNS = "day UInt8, k UInt8, v Int8"
KINDS = (
    "SummingMergeTree",
    "CollapsingMergeTree(v)",
    "VersionedCollapsingMergeTree(v, day)",
    "ReplicatedSummingMergeTree('/written/{}', 'r1')",
)
NEW = [(1, 1, 1), (1, 1, -1), (2, 1, 1), (2, 1, -1), (2, 1, 1)]
BODY = "".join("{}\t{}\t{}\n".format(*row) for row in NEW).encode()
REPLACED = [(2, 1, 1), (3, 9, 1)]


@pytest.fixture
def client(node):
    return deleter(node.url)


def make(engine, name="t", kind=KINDS[0]):
    table = engine.make(name, COLUMNS, f"ENGINE = {kind.format(f'{engine.name}/{engine.database}')} {LAYOUT}")
    engine.query(f"INSERT INTO {table} VALUES (1, 9, 1), (2, 9, 1), (3, 9, 1)")
    return table


def stored(engine, table):
    return sorted(tuple(map(int, row)) for row in engine.rows(f"SELECT * FROM {table}"))


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.sample(1)
def test_a_day_whose_rows_cancel_is_emptied(engine, client, kind):
    table = make(engine, kind=kind)
    client.commit(staged(client, table, "written", BODY)).ok()
    assert stored(engine, table) == REPLACED


@pytest.mark.parametrize("kind", ["CollapsingMergeTree(v)", "ReplicatedCollapsingMergeTree('/signs/{}', 'r1', `v`)"])
@pytest.mark.parametrize("behind_a_view", [False, True])
@pytest.mark.sample(1)
def test_a_wrong_sign_is_refused_as_in_a_direct_insert(engine, client, kind, behind_a_view):
    table = signed = make(engine, kind=kind)
    views = {}
    if behind_a_view:
        table, views = make(engine, "source"), {"views": "overwrite"}
        engine.query(f"CREATE MATERIALIZED VIEW {engine.table('v')} TO {signed} AS SELECT * FROM {table}")
    old, xid = stored(engine, signed), begin(client)
    with pytest.raises(ClickHouseError, match="must be 1 or -1"):
        engine.query(f"INSERT INTO {signed} VALUES (1, 1, 1), (1, 2, 0)")
    client.write(xid, insert(table), b"1\t1\t1\n1\t2\t0\n", overwrite="written", **views).ok()
    assert "must be 1 or -1" in client.prepare(xid).fails("CLICKHOUSE_REJECTED").error["message"]
    client.rollback(xid).ok()
    assert stored(engine, signed) == stored(engine, table) == old


@pytest.mark.sample(1)
@pytest.mark.parametrize("fields", [{}, {"batch": True}, {"compact": True}], ids=str)
def test_later_writes_and_views(engine, client, fields):
    table, behind = make(engine), make(engine, "behind", "ReplacingMergeTree")
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('v')} TO {behind} AS SELECT * FROM {table}")
    xid = begin(client, **fields)
    client.write(xid, insert(table), overwrite="written", views="overwrite").ok()
    client.write(xid, insert(table), BODY, optimize_on_insert=1).ok()
    client.write(xid, insert(table), b"3\t1\t0\n").ok()
    client.prepare(xid).ok()
    client.commit(xid).ok()
    assert stored(engine, table) == [(2, 1, 1)]
    assert stored(engine, behind) == [(1, 1, -1), (2, 1, 1), (3, 1, 0)]


@pytest.mark.slow
def test_in_sql_and_on_the_native_port(engine, start_native):  # noqa: F811
    node = start_native(implicit_transactions="true")
    tables = [make(engine, name) for name in ("a", "b", "c")]
    heads = [f"INSERT INTO {table} SETTINGS chxa_overwrite = 'written'" for table in tables]
    values = str(NEW)[1:-1]
    session = Session(node, user="admin").begin()
    session.run(f"{heads[0]} VALUES {values}", f"{heads[1]} SELECT * FROM values({values})", "COMMIT")
    driver(port_of(node), engine, user="admin").execute(f"{heads[2]} VALUES", NEW)
    assert [stored(engine, table) for table in tables] == [REPLACED] * 3


def test_rows_that_were_combined_before_are_refused(engine, store_name, start_node):
    node = start_node(engine, store_name)
    client, table = deleter(node.url), make(engine)
    late, early = appended(client, table, BODY), appended(client, table, b"4\t1\t1\n")
    assert (
        "first write"
        in client.write(late, insert(table), overwrite="written").fails("INVALID_REQUEST").error["message"]
    )
    client.write(early, insert(table), overwrite="written").ok()  # none of its rows was combined
    client.write(early, f"INSERT INTO {table} SETTINGS optimize_on_insert = 1 FORMAT TSV", BODY).fails(
        "SETTING_REFUSED"
    )
    node.stop()

    client = deleter(start_node(engine, store_name).url)
    client.write(late, insert(table), overwrite="written").fails("INVALID_REQUEST")
    client.rollback(late).ok()
    client.write(early, insert(table), BODY).ok()
    client.commit(early).ok()
    assert stored(engine, table) == [*REPLACED, (4, 1, 1)]
