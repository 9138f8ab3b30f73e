# SPDX-License-Identifier: Apache-2.0
"""A table in MySQL or PostgreSQL under steady, seeded writes, and its comparison with a mirror."""

import concurrent.futures
import contextlib
import random
import threading

from mirror_columns import ADDED, OF_MYSQL, OF_POSTGRES

ROWS = 2000
PAUSE_SECONDS = 0.5  # between two transactions


class Shop:
    def __init__(self, recipe, seed):
        self.recipe, self.chance = recipe, random.Random(seed)
        self.is_mysql = recipe.source.name == "mysql"
        self.columns = dict(OF_MYSQL if self.is_mysql else OF_POSTGRES)
        self.live, self.gone, self.last = set(), set(), 0  # ids
        self.transactions = 0
        self.lock = threading.Lock()
        added = ", ".join(f"ADD COLUMN {name} {one.source}" for name, one in self.columns.items() if one.source)
        recipe.query(f"ALTER TABLE orders {added}")
        for _ in range(ROWS // 100):
            recipe.query(self._insert(self._fresh(100)))

    def mirror_columns(self):
        columns = ", ".join(f"{name} {one.mirror}" for name, one in self.columns.items())
        return f"id Int64, {columns}, _version UInt64, is_deleted UInt8"

    def add_column(self):
        with self.lock:
            self.recipe.query(f"ALTER TABLE orders ADD COLUMN added {ADDED.source}")
            self.columns["added"] = ADDED
            for _ in range(5):
                self._transaction()

    # ---- writes ----

    def _fresh(self, count):
        self.last += count
        return list(range(self.last - count + 1, self.last + 1))

    def _some(self, ids, count):
        return self.chance.sample(sorted(ids), min(count, len(ids)))

    def _insert(self, ids):
        self.live |= set(ids)
        self.gone -= set(ids)
        rows = (", ".join(str(one.draw(self.chance)) for one in self.columns.values()) for _ in ids)
        values = ", ".join(f"({id_}, {row})" for id_, row in zip(ids, rows, strict=True))
        return f"INSERT INTO orders (id, {', '.join(self.columns)}) VALUES {values}"

    def _update(self, names, count):
        values = ", ".join(f"{name} = {self.columns[name].draw(self.chance)}" for name in names)
        return f"UPDATE orders SET {values} WHERE id IN ({', '.join(map(str, self._some(self.live, count)))})"

    def _leave(self):
        (old,) = self._some(self.live, 1)
        self.live.remove(old)
        self.gone.add(old)
        return old

    def _transaction(self):
        statements = [self._update(self.columns, 4), self._update(["amount"], 4)]
        statements += [f"DELETE FROM orders WHERE id = {self._leave()}" for _ in range(3)]
        # A row gets a new key, and another one takes its old key.
        first, second, (new,) = self._leave(), self._leave(), self._fresh(1)
        statements += [f"UPDATE orders SET id = {to} WHERE id = {old}" for old, to in ((first, new), (second, first))]
        self.live |= {new, first}
        self.gone.remove(first)
        statements.append(self._insert(self._fresh(2) + self._some(self.gone, 1)))
        self.recipe.query(f"BEGIN; {'; '.join(statements)}; COMMIT")
        self.transactions += 1

    @contextlib.contextmanager
    def busy(self):
        done = threading.Event()

        def write():
            while not done.wait(PAUSE_SECONDS):
                with self.lock:
                    self._transaction()

        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            writer = pool.submit(write)
            try:
                yield
            finally:
                done.set()
                writer.result()

    # ---- the comparison ----

    def rows(self):
        """A text for each."""
        kind = "char" if self.is_mysql else "text"
        texts = (
            f"coalesce(CAST({one.in_source.format(name)} AS {kind}), 'NULL')" for name, one in self.columns.items()
        )
        return self.recipe.query(f"SELECT concat_ws('|', id, {', '.join(texts)}) FROM orders ORDER BY id").splitlines()

    def copy(self, engine, table):
        texts = (f"ifNull(toString({one.in_mirror.format(name)}), 'NULL')" for name, one in self.columns.items())
        row = f"concat_ws('|', toString(id), {', '.join(texts)})"
        return engine.query(f"SELECT {row} FROM {table} FINAL ORDER BY id FORMAT TSVRaw").splitlines()

    def await_equal(self, wait, engine, table):
        """wait(condition, told) waits as long as the pipeline is healthy."""
        expected = self.rows()
        assert len(expected) == len(self.live) == ROWS and self.transactions > 10

        def difference():
            copy = self.copy(engine, table)
            sides = {"source": sorted(set(expected) - set(copy)), "mirror": sorted(set(copy) - set(expected))}
            return [
                f"{len(rows)} only in the {side}: {[row[:400] for row in rows[:2]]}" for side, rows in sides.items()
            ]

        wait(lambda: self.copy(engine, table) == expected, difference)
