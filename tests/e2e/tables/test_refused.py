# SPDX-License-Identifier: Apache-2.0
"""Targets that cannot be staged: refused at the first write, with a reason that says what to do."""
import pytest
from fixtures import store_of_engine as store_name

COLUMNS = "key UInt32, value String"
DEFINITION = "ENGINE = MergeTree PARTITION BY key % 2 ORDER BY key"


@pytest.fixture
def refused(engine, client, xid):
    """refused(target, code, *words): the write is refused so, and the transaction goes on."""
    good = engine.make("good", COLUMNS, DEFINITION)
    client.begin(xid).ok((200, 201))

    def check(target, code, *words):
        answer = client.write(xid, f"INSERT INTO {target} FORMAT TabSeparated", b"1\tx\n").fails(code)
        message = answer.error["message"]
        assert len(message) > 30, message
        for word in words:
            assert word.lower() in message.lower(), message
        return message

    yield check
    client.write(xid, f"INSERT INTO {good} FORMAT TabSeparated", b"1\tx\n2\ty\n").ok()
    client.prepare(xid).ok()
    client.commit(xid).ok()
    assert engine.count(good) == 2
    assert engine.staged() == []


def test_missing_table(engine, refused):
    refused(engine.table("nothing"), "TARGET_NOT_FOUND", "nothing")
    refused("`no such db`.t", "TARGET_NOT_FOUND", "no such db")


@pytest.mark.parametrize(
    "made, words",
    [
        (
            "TABLE {} ({columns}) ENGINE = Buffer('{database}', 'base', 1, 1, 1, 1, 1, 1, 1)",
            ("Buffer", "behind the buffer"),
        ),
        ("TABLE {} ({columns}) ENGINE = Merge('{database}', '^base$')", ("Merge", "one of the tables")),
        ("TABLE {} ({columns}) ENGINE = Memory", ("Memory", "use a MergeTree table")),
        ("TABLE {} ({columns}) ENGINE = Log", ("Log", "use a MergeTree table")),
        ("TABLE {} ({columns}) ENGINE = TinyLog", ("TinyLog", "use a MergeTree table")),
        ("TABLE {} ({columns}) ENGINE = StripeLog", ("StripeLog", "use a MergeTree table")),
        ("TABLE {} ({columns}) ENGINE = Null", ("Null",)),
        ("VIEW {} AS SELECT * FROM {database}.base", ("the table that the view reads from",)),
        (
            "MATERIALIZED VIEW {} ENGINE = MergeTree ORDER BY key PARTITION BY tuple() AS SELECT * FROM {database}.base",
            ("view", "source"),
        ),
    ],
)
@pytest.mark.sample(2)
def test_not_a_merge_tree(engine, refused, made, words):
    base = engine.make("base", COLUMNS, DEFINITION)
    engine.query("CREATE " + made.format(engine.table("other"), columns=COLUMNS, database=engine.database))
    refused(engine.table("other"), "TARGET_UNSUPPORTED", *words)
    assert engine.count(base) == 0


def test_a_materialized_view_into_memory(engine, refused, client, xid):
    base = engine.make("base", COLUMNS, DEFINITION)
    engine.make("sums", "key UInt32, n UInt64", "ENGINE = Memory")
    engine.query(
        f"CREATE MATERIALIZED VIEW {engine.table('mv')} TO {engine.table('sums')} AS "
        f"SELECT key, toUInt64(1) AS n FROM {base}"
    )
    refused(base, "TARGET_HAS_VIEWS", "mv", "sums", "Memory", "views=skip")
    # Unless the client says that it does not want them.
    skipped = f"{xid}.skip"
    client.begin(skipped).ok((200, 201))
    client.write(skipped, f"INSERT INTO {base} FORMAT TabSeparated", b"1\tx\n", views="skip").ok()
    client.commit(skipped).ok()
    assert engine.count(base) == 1
    assert engine.count(engine.table("sums")) == 0


@pytest.mark.parametrize("skip", [False, True])
def test_a_materialized_view_is_made_before_prepare(engine, client, xid, skip):
    """It would silently go without these rows; who said views=skip has said so."""
    base = engine.make("base", COLUMNS, DEFINITION)
    engine.make("sums", "key UInt32, n UInt64", "ENGINE = SummingMergeTree ORDER BY key PARTITION BY tuple()")
    client.begin(xid).ok((200, 201))
    more = {"views": "skip"} if skip else {}
    client.write(xid, f"INSERT INTO {base} (key) FORMAT TabSeparated", b"1\n", **more).ok()
    engine.query(
        f"CREATE MATERIALIZED VIEW {engine.table('mv')} TO {engine.table('sums')} AS "
        f"SELECT key, toUInt64(1) AS n FROM {base}"
    )
    if skip:
        client.commit(xid).ok()
        assert engine.count(base) == 1
    else:
        assert "mv" in client.prepare(xid).fails("SCHEMA_CHANGED").error["message"]
        assert "mv" in client.commit(xid).fails("SCHEMA_CHANGED").error["message"]
        client.rollback(xid).ok()


def test_table_function(engine, client, xid):
    base = engine.make("base", COLUMNS, DEFINITION)
    client.begin(xid).ok((200, 201))
    for target in (
        f"FUNCTION remote('127.0.0.1:{engine.server.tcp_port}', {engine.database}, base)",
        "FUNCTION file('x.csv', 'CSV', 'key UInt32, value String')",
    ):
        answer = client.write(xid, f"INSERT INTO {target} FORMAT TabSeparated", b"1\tx\n")
        assert answer.code in ("INVALID_QUERY", "TARGET_UNSUPPORTED"), answer
        assert "function" in answer.error["message"].lower()
    client.rollback(xid).ok()
    assert engine.count(base) == 0


@pytest.mark.own_account
def test_system_table(engine, refused):
    refused("system.one", "TARGET_UNSUPPORTED", "one")
