# SPDX-License-Identifier: Apache-2.0
"""views=overwrite deletes no rows that another source has put into a view's table."""

import pytest

from days import COLUMNS, LAYOUT, begin, deleter, held, insert, make, old, rows, staged
from rest import Client

pytestmark = pytest.mark.usefixtures("only_26")

# How the rows of `shop` reach `sums`, which `web` fills through the Null table `void` and the table `middle`.
OTHERS = {
    "a view": "TO {db}.sums",
    "the middle of a chain": "TO {db}.middle",
    "a Null table": "TO {db}.void",
    "a Buffer": "TO {db}.`the buffer`",
    "a view into a view": "TO {db}.own",
    "a refreshable view": "REFRESH EVERY 1 YEAR APPEND TO {db}.sums EMPTY",
    "one with a long head": "REFRESH EVERY 1 YEAR DEPENDS ON "
    + ", ".join(f"{{db}}.{'earlier' * 10}{number}" for number in range(40))
    + " APPEND TO {db}.sums EMPTY",
}


@pytest.fixture
def client(node):
    return deleter(node.url)


@pytest.fixture
def tables(engine):
    db = engine.database
    made = [make(engine, name, days=(1, 2)) for name in ("web", "shop", "middle", "sums")]
    engine.make("void", COLUMNS, "ENGINE = Null")
    engine.query(f"CREATE TABLE {db}.`the buffer` ({COLUMNS}) ENGINE = Buffer({db}, sums, 1, 0, 0, 0, 0, 0, 0)")
    for source, target in ("web", "void"), ("void", "middle"), ("middle", "sums"):
        engine.query(f"CREATE MATERIALIZED VIEW {db}.to_{target} TO {db}.{target} AS SELECT * FROM {db}.{source}")
    engine.query(f"CREATE MATERIALIZED VIEW {db}.own ENGINE = MergeTree {LAYOUT} AS SELECT * FROM {db}.web")
    return made


def add_other(engine, how):
    engine.query(
        f"CREATE MATERIALIZED VIEW {{db}}.other {OTHERS[how]} AS SELECT * FROM {{db}}.shop".format(db=engine.database)
    )


def assert_refused(client, xid):
    assert ".other, and views=overwrite" in client.commit(xid).fails("OUTSIDE_OVERWRITE").error["message"]
    client.rollback(xid).ok()


@pytest.mark.parametrize("how", OTHERS)
@pytest.mark.sample(1)
def test_rows_of_another_source_stay(engine, client, tables, how):
    add_other(engine, how)
    for value in "1", "written", "all":
        assert_refused(client, staged(client, tables[0], value, rows(1, 1), views="overwrite"))
    assert [held(engine, table) for table in tables] == [old(1, 2)] * 4


@pytest.mark.slow
@pytest.mark.versions
@pytest.mark.own_account  # the only one that may overwrite on 24.8
def test_what_makes_another_source_harmless(engine, node, tables):
    client, (web, shop, _, sums) = Client(node.url), tables

    def both(run, other, **parameters):
        xid = begin(client)
        client.write(xid, insert(web), rows(run, 1), "web", overwrite="1", views="overwrite").ok()
        client.write(xid, insert(other), rows(run, 1), "other", **parameters).ok()
        return xid

    client.commit(both(1, shop)).ok()
    assert held(engine, sums) == {(1, 1): 3, **old(2)}
    add_other(engine, "a view")
    assert_refused(client, both(2, shop))
    assert_refused(client, both(2, shop, overwrite="1", views="skip"))
    for run, other in (3, shop), (4, sums):
        client.commit(both(run, other, overwrite="1", views="overwrite")).ok()
        assert held(engine, sums) == {(1, run): 6, **old(2)}
