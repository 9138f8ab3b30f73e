# SPDX-License-Identifier: Apache-2.0
"""The anomalies of deploy/docs/isolation.md, those that cannot occur and those that can."""

import re

import pytest

import servers
from jobs import Job

pytestmark = pytest.mark.usefixtures("only_26")

AGAIN = "run the job again"


class Accounts:
    """Two sessions on a table with the rows (1, 100) and (2, 100)."""

    def __init__(self, engine, node):
        self.engine = engine
        self.table = engine.make("accounts", "id UInt8, cents Int32", "ENGINE = MergeTree ORDER BY id")
        self.directly("INSERT INTO {} VALUES (1, 100), (2, 100)")
        self.one, self.other = (Job(node, "http", engine.database, "admin").run("BEGIN") for _ in range(2))

    def directly(self, statement):
        self.engine.query(statement.format(self.table), settings={"mutations_sync": 1})

    def rows(self):
        return [tuple(map(int, row)) for row in self.engine.rows(f"SELECT * FROM {self.table} ORDER BY id, cents")]


@pytest.fixture
def accounts(engine, start_node, store_name):
    return Accounts(engine, start_node(engine, store_name))


def add(job, key, cents):
    (old,) = job.select(f"SELECT cents FROM accounts WHERE id = {key}")
    job.run(f"DELETE FROM accounts WHERE id = {key}", f"INSERT INTO accounts VALUES ({key}, {int(old) + cents})")


def test_dirty_read(accounts):
    add(accounts.one, 1, 10)
    assert accounts.other.select("SELECT cents FROM accounts") == ["100", "100"]
    accounts.one.run("COMMIT")
    assert accounts.rows() == [(1, 110), (2, 100)]


@pytest.mark.slow
def test_lost_update(accounts):
    add(accounts.one, 1, 10)
    add(accounts.other, 1, 5)
    accounts.one.run("COMMIT")
    accounts.other.fails("COMMIT", AGAIN)
    add(accounts.other.run("BEGIN"), 1, 5)
    accounts.other.run("COMMIT")
    assert accounts.rows() == [(1, 115), (2, 100)]


def test_other_rows(accounts):
    add(accounts.one, 1, 10)
    add(accounts.other, 2, 5)
    accounts.directly("INSERT INTO {} VALUES (3, 1)")
    accounts.one.run("COMMIT")
    accounts.directly("OPTIMIZE TABLE {} FINAL")
    accounts.other.run("COMMIT")
    assert accounts.rows() == [(1, 110), (2, 105), (3, 1)]


def test_later_row(accounts):
    accounts.one.run("DELETE FROM accounts WHERE id = 1")
    accounts.directly("INSERT INTO {} VALUES (1, 7)")
    accounts.one.fails("COMMIT", AGAIN)
    assert accounts.rows() == [(1, 7), (1, 100), (2, 100)]


def test_replacing_what_is_there(accounts):
    accounts.one.run("INSERT INTO accounts SETTINGS chxa_delete = 'id = 1' VALUES (1, 50)")
    accounts.directly("INSERT INTO {} VALUES (1, 7)")
    accounts.one.run("COMMIT")
    assert accounts.rows() == [(1, 50), (2, 100)]


def test_nonrepeatable_read(accounts):
    assert accounts.one.select("SELECT sum(cents) FROM accounts") == ["200"]
    add(accounts.other, 1, 10)
    accounts.other.run("INSERT INTO accounts VALUES (3, 1)", "COMMIT")
    assert accounts.one.select("SELECT sum(cents) FROM accounts") == ["211"]


def test_write_skew(accounts):
    for key, job in enumerate((accounts.one, accounts.other), 1):
        assert job.select("SELECT sum(cents) >= 150 FROM accounts") == ["1"]
        add(job, key, -150)
    accounts.one.run("COMMIT")
    accounts.other.run("COMMIT")
    assert accounts.rows() == [(1, -50), (2, -50)]


def test_equal_keys(accounts):
    for cents, job in enumerate((accounts.one, accounts.other)):
        assert job.select("SELECT count() FROM accounts WHERE id = 3") == ["0"]
        job.run(f"INSERT INTO accounts VALUES (3, {cents})")
    accounts.one.run("COMMIT")
    accounts.other.run("COMMIT")
    assert accounts.rows()[2:] == [(3, 0), (3, 1)]


def test_a_delete_prevents_equal_keys(accounts):
    for cents, job in enumerate((accounts.one, accounts.other)):
        job.run("DELETE FROM accounts WHERE id = 3", f"INSERT INTO accounts VALUES (3, {cents})")
    accounts.one.run("COMMIT")
    accounts.other.fails("COMMIT", AGAIN)
    assert accounts.rows()[2:] == [(3, 0)]


def test_staged_rows(accounts):
    accounts.one.run("INSERT INTO accounts VALUES (3, 1)")
    accounts.directly("ALTER TABLE {} UPDATE cents = 0 WHERE 1")
    accounts.one.run("COMMIT")
    assert accounts.rows() == [(1, 0), (2, 0), (3, 1)]


def test_the_page_names_these_tests():
    named = set(re.findall(r"`(test_\w+)`", (servers.ROOT / "deploy/docs/isolation.md").read_text()))
    assert named == {name for name in globals() if name.startswith("test_")} - {"test_the_page_names_these_tests"}
