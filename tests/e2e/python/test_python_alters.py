# SPDX-License-Identifier: Apache-2.0
"""client/python: a named load runs again after an ALTER."""

import pickle

import pytest

from python_package import chxa, connect, engine_name, store_name  # noqa: F401

WIDER = "MODIFY COLUMN id UInt64"


@pytest.fixture
def table(engine):
    kind = f"ENGINE = ReplicatedMergeTree('/alters/{engine.database}', 'r1') ORDER BY ()"
    return engine.make("p", "id UInt32, e Enum8('a' = 1)", kind)


@pytest.mark.slow
@pytest.mark.parametrize("change", [WIDER, "MODIFY COLUMN e Enum8('a' = 1, 'b' = 2)"])
@pytest.mark.parametrize("end", ["prepare", "commit"])
def test_a_replay_under_other_types(engine, node, table, change, end):
    def run(ids=(1,), text="3,a\n", **options):
        txn = chxa.transaction(connect(node.url, engine), "load-1", **options)
        txn.insert("p", [[n, "a"] for n in ids], ["id", "e"])
        pickle.loads(pickle.dumps(txn)).insert("p", [[2, "a"]], ["id", "e"], write_id="w" * 200)
        txn.raw_insert("p", insert_block=text, fmt="CSV")
        return txn

    getattr(run(), end)()
    with pytest.raises(chxa.errors.WriteIdReused):
        run(ids=[9]).commit()
    engine.query(f"ALTER TABLE {table} {change}")
    for other in ({"ids": [9]}, {"ids": [1, 9]}, {"text": "9,a\n"}, {}):
        with pytest.raises(chxa.errors.WriteIdReused, match="compare=False"):
            run(**other).commit()
    run(compare=False).commit()
    assert engine.rows(f"SELECT id FROM {table} ORDER BY id") == [["1"], ["2"], ["3"]]


@pytest.mark.own_account
@pytest.mark.parametrize("changes", [[WIDER], ["RENAME COLUMN e TO f", "RENAME COLUMN f TO e"]], ids=["type", "name"])
def test_a_blocked_reload_starts_over(engine, node, table, changes):
    def run(**options):
        txn = chxa.transaction(connect(node.url, engine), "day", **options)
        txn.delete("p", "id < 9")
        txn.insert("p", [[2, "a"]], ["id", "e"])
        return txn

    engine.query(f"INSERT INTO {table} VALUES (1, 'a')")
    run().prepare()
    for change in changes:
        engine.query(f"ALTER TABLE {table} {change}")
    with pytest.raises(chxa.errors.Blocked, match="Run the job again"):
        run(compare=changes != [WIDER]).commit()
    run().commit()
    assert engine.rows(f"SELECT id FROM {table}") == [["2"]]
