# SPDX-License-Identifier: Apache-2.0
"""However a query names its tables, it gives in a transaction what it gives after the commit, or is refused.

CHXA_SEEDS=1-50 tests/run tests/e2e/sql/test_own_names.py
"""

import collections
import os
import random
import re
from collections.abc import Iterator

import pytest

from inbox_users import engine  # noqa: F401
from sql_session import Session

RANGES = [text.split("-") for text in os.environ.get("CHXA_SEEDS", "1").split(",")]
SEEDS = [seed for ends in RANGES for seed in range(int(ends[0]), int(ends[-1]) + 1)]
N_QUERIES = 60
NAMES = "t", "t", "u", "x"
SETTINGS = {}, {}, {}, {"enable_global_with_statement": 0}, {"enable_analyzer": 0}
MISSES = "would miss"

pytestmark = pytest.mark.both_pairs


class Drawer:
    """Draws queries with one column `id`, in which a few names mean many things. @ is this database, and # another."""

    def __init__(self, seed: int) -> None:
        self.random = random.Random(seed)

    def one(self, *choices: str) -> str:
        return self.random.choice(choices)

    def maybe(self, chance: float, text: str) -> str:
        return text if self.random.random() < chance else ""

    def source(self, depth: int) -> tuple[str, str]:
        """Returns it, and a qualifier that should reach it."""
        table = self.one("t", "t", "u", "@.t", "@.u", "#.t", "#.u", "`t`", "{t:Identifier}")
        alias = self.maybe(0.35, self.one(*NAMES))
        if depth and self.random.random() < 0.3:
            table, alias = f"({self.query(depth - 1)})", self.one(*NAMES)
        elif self.random.random() < 0.05:
            table, alias = "values('id UInt32', 77)", self.one(*NAMES)
        qualifier = alias or self.one(table, table.split(".")[-1]).replace("{t:Identifier}", "t")
        named = table + (alias and self.one(" AS ", " ") + alias)
        return named + self.maybe(0.2 * (table in ("@.t", "#.t")), " FINAL"), qualifier

    def definition(self, depth: int) -> str:
        name = self.one(*NAMES)
        return self.one(
            *[f"WITH {name} AS ({self.query(depth - 1)}) "] * 4,
            f"WITH {name} AS ({self.query(0)}), {self.one(*NAMES)} AS ({self.query(0)}) ",
            f"WITH (SELECT max(id) FROM {self.one('t', '@.u')}) AS {name} ",
            f"WITH id AS {name} ",
            f"WITH RECURSIVE {name} AS (SELECT toUInt32(1) AS id UNION ALL SELECT id + 1 FROM {name} WHERE id < 3) ",
        )

    def query(self, depth: int, is_outermost: bool = False) -> str:
        sources = [self.source(depth) for _ in range(self.random.choice((1, 1, 2)))]
        qualifier = self.one(*[qualifier for _, qualifier in sources] * 4, *NAMES)
        column = self.one(f"{qualifier}.id", "id" if len(sources) == 1 else f"{qualifier}.id")
        columns = self.one(f"{column} AS id", f"sum({column}) AS id")
        if is_outermost:
            columns = self.one(column, "*", f"{qualifier}.*", f"{column} AS {self.one(*NAMES)}", "count()")
        text = f"SELECT {columns} FROM " + self.one(", ", " CROSS JOIN ").join(source for source, _ in sources)
        if depth:
            inner = self.one(*[f"({self.query(depth - 1)})"] * 5, "t", "u", "#.t")
            text = self.maybe(0.4, self.definition(depth)) + text + self.maybe(0.3, f" WHERE {column} NOT IN {inner}")
        return text + ("" if is_outermost else self.maybe(0.1, f" UNION ALL SELECT id FROM {self.one('t', '@.u')}"))


class Names:
    """Two databases with the tables t and u. The open transaction has changed all but the other database's t."""

    def __init__(self, engine, node) -> None:
        self.here, self.other = engine.database, f"{engine.database}_other"
        self.session = Session(node, user="twin", database=self.here, default_format="TSVWithNames", param_t="t")
        engine.query(f"CREATE DATABASE {self.other}")
        for number, table in enumerate(("@.t", "@.u", "#.t", "#.u"), 1):
            table = self.spelled(table)
            engine.query(
                f"CREATE TABLE {table} (id UInt32) ENGINE = ReplacingMergeTree ORDER BY id"
                " SETTINGS max_bytes_to_merge_at_max_space_in_pool = 1"
            )
            engine.query(f"INSERT INTO {table} VALUES (1), ({number}0)")
        self.session.begin()
        for number, table in enumerate(("@.t", "@.u", "#.u"), 1):
            self.session.run(self.spelled(f"INSERT INTO {table} VALUES (1), ({number}00)"))

    def spelled(self, text: str) -> str:
        return text.replace("@", self.here).replace("#", self.other)

    def answer(self, query: str, settings: dict[str, int]) -> list[str] | str:
        """Returns the names of the columns and the sorted rows, or the error."""
        reply = self.session.send(self.spelled(query).encode(), wait_end_of_query=1, **settings)
        # If an expression has a table's name, a join's column is called db.t.id, and with an alias t.id.
        lines = re.sub(rf"{self.here}\w*\.(?=\w\.id)", "", reply.body.decode()).splitlines()
        return lines[:1] + sorted(lines[1:]) if reply.status == 200 else reply.body.decode()

    def verdicts(self, queries: list[tuple[str, dict[str, int]]]) -> dict[str, list]:
        inside = [self.answer(*query) for query in queries]
        self.session.run("COMMIT")
        verdicts = collections.defaultdict(list)
        for query, got in zip(queries, inside):
            wanted = self.answer(*query)
            if isinstance(wanted, str):
                verdicts["invalid"].append(query)
            elif isinstance(got, str):
                verdicts["refused" if MISSES in got else "failed"].append((*query, got[:400]))
            else:
                verdicts["equal" if got == wanted else "wrong"].append((*query, got, wanted))
        return verdicts


@pytest.fixture
def names(engine, start_node) -> Iterator[Names]:
    yield Names(engine, start_node(engine, "sqlite"))
    engine.query(f"DROP DATABASE {engine.database}_other")


@pytest.mark.slow
@pytest.mark.parametrize("has_temporary", [False, True], ids=["lasting", "temporary"])
@pytest.mark.parametrize("seed", SEEDS)
def test_drawn_queries(names: Names, seed: int, has_temporary: bool) -> None:
    drawer = Drawer(2 * seed + has_temporary)
    if has_temporary:
        names.session.run("CREATE TEMPORARY TABLE u AS SELECT toUInt32(55) AS id")
    queries = [(drawer.query(1 + n % 2, True), drawer.random.choice(SETTINGS)) for n in range(N_QUERIES)]
    verdicts = names.verdicts(queries)
    print({verdict: len(cases) for verdict, cases in verdicts.items()})
    assert not verdicts["wrong"]
    assert not verdicts["failed"]
    assert len(verdicts["equal"]) > N_QUERIES / 8


USUAL = (
    'SELECT @.t.id, t.id + 1, `t`.id FROM `@` . /* here */ "t"',
    "SELECT sum(id) AS t, (SELECT count() FROM u) AS u FROM t",
    "SELECT (SELECT max(id) FROM t), 100 IN (SELECT id FROM t), EXISTS (SELECT 1 FROM u WHERE id = 200)",
    "SELECT * FROM t FINAL LEFT JOIN u ON t.id = u.id",
    "SELECT * FROM t AS a JOIN #.t AS b USING id",
    "SELECT t.id AS t_id FROM t AS t ORDER BY t.id DESC LIMIT 1",
    "SELECT t FROM (SELECT a.id * 2 AS t FROM t AS a, u) GROUP BY t",
    "SELECT u.n FROM t JOIN (SELECT id, count() AS n FROM u GROUP BY id) AS u USING id",
    "WITH t AS (SELECT * FROM @.t), n AS (SELECT t.id FROM t WHERE id > 1) SELECT * FROM n",
    "WITH t AS (SELECT * FROM t WHERE id > 1) SELECT count() FROM t",
    "(SELECT id FROM t) UNION ALL (SELECT id FROM u EXCEPT SELECT id FROM t)",
    "SELECT count() FROM view(SELECT * FROM t) -- FROM t",
)
# In these, a table is easily mistaken for something else.
HIDDEN = (
    ("WITH t AS (SELECT 1) SELECT count() FROM (SELECT * FROM t)", {"enable_global_with_statement": 0}),
    ("WITH t AS (SELECT 1) SELECT count() FROM (SELECT * FROM t) SETTINGS enable_global_with_statement = 0", {}),
    ("SELECT count() FROM 't'", {}),
    ("SELECT count() FROM “t”", {}),
)


def test_a_name_behind_in_means_the_table_of_its_query(names: Names) -> None:
    names.session.run("CREATE TEMPORARY TABLE u AS SELECT toUInt32(55) AS id")
    assert not names.verdicts([("SELECT id FROM #.u WHERE id NOT IN u", {})])["wrong"]


@pytest.mark.slow
def test_usual_queries_run_and_hidden_tables_do_not(names: Names) -> None:
    verdicts = names.verdicts([*((query, {}) for query in USUAL), *HIDDEN])
    assert not verdicts["wrong"]
    assert [case[0] for case in verdicts["equal"]][: len(USUAL)] == list(USUAL), verdicts
