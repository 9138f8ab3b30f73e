# SPDX-License-Identifier: Apache-2.0
"""A DELETE through chxa-jdbc is part of its transaction, with any kind of URL."""

import pytest

from conftest import JVM, run
from granted import ida  # noqa: F401
from inbox_users import engine, node  # noqa: F401
from jdbc_program import jdbc  # noqa: F401
from reloading import cents  # noqa: F401
from rest import Client


@pytest.mark.slow
@pytest.mark.parametrize("engine_name", ["25.8"])
@pytest.mark.parametrize("batch", ["false", "true"])
def test_delete(engine, ida, node, cents, jdbc, batch):
    ida.grant("CLUSTER ON *.*")
    url = f"jdbc:chxa:{node.url}/{engine.database}?user={ida.name}&batch={batch}"
    printed = run([*JVM, "-cp", jdbc, "Reloads", url, node.url, engine.database, ida.name]).splitlines()
    assert printed[:2] == ["bad row [1,2,3,4]"] * 2
    assert printed[2:] == ["committed [1,2,10]", "open [1,2,10]", "plain [2,10]", "xa [10]"]
    assert cents() == [10]


@pytest.mark.parametrize("engine_name", ["25.8"])
def test_a_query_before_the_first_write_protects_later_rows(engine, ida, node, jdbc):
    removal = "INSERT INTO inbox SETTINGS chxa_overwrite = 'all' VALUES (0)"
    inbox = engine.make("inbox", "n UInt8", "ENGINE = MergeTree ORDER BY n")
    ida.grant(f"ALTER DELETE ON {inbox}", f"ALTER DELETE ON {ida.database}.*")
    url = f"jdbc:chxa:{node.url}/{engine.database}?user={ida.name}"
    reload, move = run([*JVM, "-cp", jdbc, "Moves", url, removal]).splitlines()
    assert reload == "committed" and "after this transaction had read it" in move
    assert move.startswith("40000 ") and Client(node.url).list(unfinished=1).ok()["transactions"] == []
    assert engine.rows(f"SELECT n FROM {inbox} WHERE n > 0") == [["2"]]


@pytest.mark.parametrize("engine_name", ["25.8"])
def test_a_row_that_arrives_after_the_delete_stays(engine, ida, node, jdbc):
    inbox = engine.make("inbox", "n UInt8", "ENGINE = MergeTree ORDER BY n")
    ida.grant(f"ALTER DELETE ON {inbox}", f"ALTER DELETE ON {ida.database}.*")
    url = f"jdbc:chxa:{node.url}/{engine.database}?user={ida.name}"
    reload, move = run([*JVM, "-cp", jdbc, "Moves", url, "DELETE FROM inbox WHERE n = 2"]).splitlines()
    assert reload == "committed" and "after the removal was sent" in move
    assert move.startswith("40000 ") and Client(node.url).list(unfinished=1).ok()["transactions"] == []
    assert engine.rows(f"SELECT n FROM {inbox} ORDER BY n") == [["1"], ["2"]]
