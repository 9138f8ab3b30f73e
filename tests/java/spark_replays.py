# SPDX-License-Identifier: Apache-2.0
"""The tier spark: a named job that runs again, with the same rows or with others."""

import pytest

from spark_fixtures import Target, engine, fails, spark, target  # noqa: F401
from spark_session import numbers
from tool import Tool

pytestmark = pytest.mark.only_in("spark")
HASH_OF_100 = "1e83b755e9348ce7"  # of numbers(spark, 100)


def test_a_replay_is_compared(spark, target):  # noqa: F811
    target.save(numbers(spark, 100), name="day")
    target.save(numbers(spark, 100, 3).orderBy("s", ascending=False).repartition(5), name="day")
    changed = numbers(spark, 100).selectExpr("n", "if(n = 7, 'corrected', s) s")
    with fails("once:day with other rows", "had 100 rows, and this one has 100", f"delete them from {target.table}"):
        target.save(changed, name="day")
    for count, more in (101, {}), (0, {"compare": True}):
        with fails(f"had 100 rows, and this one has {count}", "`chxa retire once:day`", "compare=false"):
            target.save(numbers(spark, count), name="day", **more)
    target.save(numbers(spark, 0), name="day")
    target.save(changed, name="day", compare=False)
    target.has_exactly(100)
    assert target.staged_rows() == 100

    target.engine.query(f"TRUNCATE TABLE {target.table}")
    Tool(target.node.url)("retire", "once:day", "--force")
    target.save(numbers(spark, 101), name="day")
    target.has_exactly(101)
    with fails("compare needs the option name"):
        target.save(numbers(spark, 1), compare=True)


def test_a_first_run_without_rows(spark, target):  # noqa: F811
    target.save(numbers(spark, 0), name="day")
    with fails("had 0 rows, and this one has 2", "`chxa retire once:day`"):
        target.save(numbers(spark, 2), name="day")


def test_fields_that_change_by_themselves(spark, target):  # noqa: F811
    """The other fields are compared, also if the clock chooses the rows."""

    def stamped(first):
        rows = numbers(spark, 10, first=first).where("current_date() > date'2020-01-01'")
        return rows.selectExpr("n", "concat(uuid(), string(now())) s")

    for _ in range(2):
        target.save(stamped(0), name="day")
    with fails("had 10 rows, and this one has 10"):
        target.save(stamped(1), name="day")
    assert len(target.rows()) == 10


def test_the_stored_hash_stays_the_same(spark, target):  # noqa: F811
    """Another release, or another Spark, must find the same sum."""
    target.save(numbers(spark, 100), name="day")
    meta = target.client.sink("once:day")["checkpoint"]["meta"]
    assert meta == {"table": target.table, "rows": 100, "row_hashes": HASH_OF_100}


def test_a_name_that_was_committed_without_compare(spark, target):  # noqa: F811
    """Only the number of its rows is known."""
    target.save(numbers(spark, 10), name="day", compare=False)
    target.save(numbers(spark, 10, first=10), name="day")
    with fails("had 10 rows, and this one has 11"):
        target.save(numbers(spark, 11), name="day")
    target.has_exactly(10)


def test_a_name_that_an_earlier_release_has_committed(spark, target):  # noqa: F811
    """Up to 0.4.0, the meta had only the table."""
    client, xid = target.client, "once:day:earlier"
    client.prepared(xid, target.table, b"0\trow 0\n", sink="once:day", epoch=1, meta={"table": target.table})
    client.commit(xid).ok()
    with fails("without noting its rows", "compare=false"):
        target.save(numbers(spark, 10), name="day")
    target.save(numbers(spark, 10), name="day", compare=False)
    target.has_exactly(1)


def test_a_name_whose_first_run_sent_rows(spark, engine, node):  # noqa: F811
    """So did 0.9.0. The rerun's blocks may make other parts, so after a DELETE it may be unable to find its rows."""
    target = Target(engine, node, columns="n Int64, s LowCardinality(String)")
    client, xid = target.client, "once:day:earlier"
    rows = "".join(f"{n}\trow {n}\n" for n in range(100)).encode()
    meta = {"table": target.table, "rows": 100, "row_hashes": HASH_OF_100}
    client.prepared(xid, target.table, rows, sink="once:day", epoch=1, meta=meta)
    client.commit(xid).ok()
    target.save(numbers(spark, 100, 1), name="day")
    with fails("with other rows"):
        target.save(numbers(spark, 100, 1, first=1), name="day")
    target.has_exactly(100)

    engine.query(f"DELETE FROM {target.table} WHERE n >= 90")
    with fails("some of its rows", "accept-deleted=true"):
        target.save(numbers(spark, 100, 1), name="day")
    assert target.staged_rows() == 200, "the replay has not staged its rows"
    target.save(numbers(spark, 100, 1), name="day", accept_deleted=True)
    with fails("with other rows"):
        target.save(numbers(spark, 100, 1, first=1), name="day", accept_deleted=True)
    target.has_exactly(90)
    assert target.open() == []


def test_only_the_last_batch_may_be_repeated(spark, target):  # noqa: F811
    for batch, count, first in (0, 10, 0), (1, 5, 10), (1, 5, 10):
        target.save(numbers(spark, count, first=first), name="each", batch_id=batch)
    with fails("up to batch 1, so batch 0 would be skipped", "compare=false"):
        target.save(numbers(spark, 10, first=15), name="each", batch_id=0)
    target.save(numbers(spark, 10), name="each", batch_id=0, compare=False)
    with fails("with other rows"):
        target.save(numbers(spark, 5), name="each", batch_id=1)
    target.has_exactly(15)


@pytest.mark.parametrize("statement", ["TRUNCATE TABLE {}", "DELETE FROM {} WHERE n < 100"])
def test_a_replay_whose_rows_are_gone(spark, target, statement):  # noqa: F811
    """After a merge with another load, only the rows tell what a DELETE has left."""
    target.save(numbers(spark, 100), name="day")
    target.save(numbers(spark, 10, first=100), name="each", batch_id=0)
    target.engine.query(f"OPTIMIZE TABLE {target.table} FINAL")
    target.engine.query(statement.format(target.table))
    left = target.rows()
    with fails("once:day", "deleted, dropped or truncated", "`chxa retire once:day`", "accept-deleted=true"):
        target.save(numbers(spark, 100), name="day")
    target.save(numbers(spark, 100), name="day", accept_deleted=True)
    target.save(numbers(spark, 10, first=100), name="each", batch_id=0)
    assert target.rows() == left
    Tool(target.node.url)("retire", "once:day", "--force")
    target.save(numbers(spark, 100), name="day")
    target.has_exactly(100 + len(left))


def test_a_replay_after_some_of_its_rows_were_deleted(spark, target):  # noqa: F811
    target.save(numbers(spark, 100), name="day")
    target.engine.query(f"DELETE FROM {target.table} WHERE n >= 90")
    with fails("some of its rows", "accept-deleted=true"):
        target.save(numbers(spark, 100), name="day")
    target.save(numbers(spark, 100), name="day", accept_deleted=True)
    target.has_exactly(90)


def test_a_replay_after_other_rows_were_deleted(spark, target):  # noqa: F811
    target.save(numbers(spark, 100), name="day")
    target.save(numbers(spark, 10, first=100))
    target.engine.query(f"OPTIMIZE TABLE {target.table} FINAL")
    target.engine.query(f"DELETE FROM {target.table} WHERE n >= 100")
    target.save(numbers(spark, 100), name="day")
    target.has_exactly(100)
    assert target.staged_rows() == 210, "the replay has not staged its rows"


def test_the_replay_of_an_overwrite_looks_too(spark, target):  # noqa: F811
    target.save(numbers(spark, 100), "overwrite", name="day")
    target.save(numbers(spark, 100), "overwrite", name="day")
    target.engine.query(f"TRUNCATE TABLE {target.table}")
    with fails("truncated", "accept-deleted"):
        target.save(numbers(spark, 100), "overwrite", name="day")
    target.has_exactly(0)
