# SPDX-License-Identifier: Apache-2.0
"""After a removal on shards, no node lets a query read the removed rows, whatever name it has for them."""

import pytest

from days import COLUMNS, deleter, old
from deleting import REPLICATED
from jobs import Job
from sharded_days import held_by, make

pytestmark = [pytest.mark.usefixtures("only_26"), pytest.mark.versions(since="25.8")]

REMOVALS = (
    "DELETE FROM t_local ON CLUSTER 'all' WHERE day >= 3",
    "ALTER TABLE t_local ON CLUSTER 'all' DROP PARTITION 3",
    "TRUNCATE t_local ON CLUSTER 'all'",
    "INSERT INTO t SETTINGS chxa_delete = 'day >= 3' VALUES (9, 1, 0)",
)
NAMES = ("t_read", "over_t", "over_t_local", "over_t_read", "merged", "cluster('all', currentDatabase(), t_local)")
LOAD = "INSERT INTO t SELECT number + 3 AS new, 1, 0 FROM numbers(2) WHERE new > (SELECT max(day) FROM {})"


def test_each_name_of_the_shards_table(start_shards):
    shards = start_shards(connect=deleter)
    make(shards, "t", engine=REPLICATED)
    for statement in (
        f"TABLE {{db}}.t_read ({COLUMNS}) ENGINE = Distributed('all', {{db}}, t_local)",
        f"TABLE {{db}}.merged ({COLUMNS}) ENGINE = Merge({{db}}, '^t_local$')",
        *(f"VIEW {{db}}.over_{name} AS SELECT * FROM {{db}}.{name}" for name in ("t", "t_local", "t_read")),
    ):
        shards.query_all(f"CREATE {statement}")
    job = Job(shards.nodes[0], "http", shards.database, "admin")
    for number, name in enumerate(NAMES):
        for removal in REMOVALS if number == 0 else REMOVALS[:1]:
            job.run("BEGIN", removal).fails(LOAD.format(name), "still see", "exclude them", "chxa_committed_reads")
    job.run("BEGIN", REMOVALS[0]).fails("DELETE FROM t WHERE day IN (SELECT max(day) FROM t_read)", "would miss")
    assert held_by(shards, "t") == [old(1, 2, 3)] * 2

    advised = LOAD.format("t_read WHERE day < 3") + " SETTINGS chxa_committed_reads = 1"
    job.run("BEGIN", REMOVALS[0], advised, "COMMIT")
    assert held_by(shards, "t") == [{**old(1, 2), (3, 1): 1, (4, 1): 1}, old(1, 2)]
    rewrite = "INSERT INTO t SELECT day, 2, k FROM t_read WHERE day = 4 SETTINGS chxa_delete = 'day = 4'"
    job.run("BEGIN", rewrite, "COMMIT")
    assert held_by(shards, "t") == [{**old(1, 2), (3, 1): 1, (4, 2): 1}, old(1, 2)]
