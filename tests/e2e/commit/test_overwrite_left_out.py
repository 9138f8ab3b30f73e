# SPDX-License-Identifier: Apache-2.0
"""views=overwrite follows the DEFAULT of a column that the write's list leaves out."""

import pytest

from days import begin, deleter
from twins import Twins

OLD = b"2026-11-30 10:00:00,1\n2026-12-01 10:00:00,2\n"
NEW = b"2026-12-01 23:30:00,4\n2026-12-01 00:30:00,8\n"
LEFT_OUT = "INSERT INTO @t (ts, n) FORMAT CSV"

pytestmark = pytest.mark.usefixtures("only_26")


def make(engine, node, default, key, column, bucket, view_key):
    layout = "ENGINE = SummingMergeTree(n) PARTITION BY"
    twins = Twins(
        [engine],
        deleter(node.url),
        [
            f"CREATE TABLE @t (ts DateTime, n UInt64, day Date DEFAULT {default}) {layout} {key} ORDER BY ts",
            f"CREATE TABLE @sums (b {column}, n UInt64) {layout} {view_key} ORDER BY b",
            f"CREATE MATERIALIZED VIEW @v TO @sums AS SELECT {bucket} AS b, sum(n) AS n FROM @t GROUP BY b",
        ],
    )
    twins.run(f"{LEFT_OUT}\n{OLD.decode()}")
    return twins


@pytest.mark.slow
@pytest.mark.sample(1)
@pytest.mark.parametrize(
    ("partition", "case"),
    [
        ("20261201", ("toDate(ts)", "day", "Date", "toDate(ts)", "b")),
        ("202612", ("toDate(ts)", "toYYYYMM(day)", "DateTime", "toStartOfHour(ts)", "toYYYYMM(b)")),
        ("20261201", ("ts", "day", "DateTime", "toStartOfHour(ts)", "toDate(b)")),
        ("202612", ("toDate(ts)", "toYYYYMM(day)", "Date", "toDate(ts)", "toYYYYMM(b)")),
        ("202612", ("toDate(ts + 1)", "toYYYYMM(day)", "Date", "toStartOfMonth(day)", "toYYYYMM(b)")),
    ],
)
def test_it_stores_what_a_drop_and_an_insert_store(engine, node, partition, case):
    twins = make(engine, node, *case)
    for name in ("@t", "@sums"):
        engine.query(twins.fill(f"ALTER TABLE {name} DROP PARTITION ID '{partition}'", twins.direct))
    twins.insert(LEFT_OUT, NEW)
    for value in (partition, "written"):
        xid = begin(twins.client)
        twins.client.write(xid, twins.fill(LEFT_OUT), NEW, overwrite=value, views="overwrite").ok()
        twins.client.commit(xid).ok()
        twins.same("SELECT * FROM @t FINAL")
        twins.same("SELECT * FROM @sums FINAL")


def test_a_value_that_may_differ_from_the_views_is_refused(engine, node):
    options = {"overwrite": "written", "views": "overwrite"}
    twins = make(engine, node, "toDate(ts)", "day", "Date", "toDate(ts)", "b")
    for columns in ("", "(ts, n, day)", "(* EXCEPT n)"):
        twins.refuses("OUTSIDE_OVERWRITE", "views=skip", f"INSERT INTO @t {columns} FORMAT CSV", b"", **options)
    for default in ("today()", "toDate(ts) + 1"):
        twins = make(engine, node, default, "day", "Date", "toDate(ts)", "b")
        twins.refuses("OUTSIDE_OVERWRITE", "views=skip", LEFT_OUT, NEW, **options)
