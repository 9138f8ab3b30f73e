# SPDX-License-Identifier: Apache-2.0
"""An INSERT on the native port fails if its inbox gets other rows meanwhile."""

import contextlib

import pytest

from inbox_users import inboxes
from native_clients import (  # noqa: F401
    PLAIN,
    driver,
    keys,
    last_words,
    node,
    open_insert,
    port_of,
    run_script,
    send_keys,
    start_native,
)
from proxies import Relay


def add_a_row(engine):
    (inbox,) = inboxes(engine)
    engine.query(f"INSERT INTO {'.'.join(inbox.split())} SELECT 90")


def test_chxad_counts_for_an_old_client(engine, node):
    table, session = engine.make("t", "k UInt32", PLAIN), driver(port_of(node), engine)
    session.execute("BEGIN TRANSACTION")
    link = open_insert(session, "INSERT INTO t VALUES")
    send_keys(link, 1, 2)
    add_a_row(engine)
    send_keys(link)
    assert "changed the scratch table" in last_words(link)
    assert keys(engine, table) == []


@pytest.mark.slow
@pytest.mark.both_pairs
def test_clickhouse_counts_for_a_new_client(engine, node, home):
    class Meddler(Relay):
        def passed(self, way, data, source, to):
            if b"ROW!" in data:
                add_a_row(engine)
            return super().passed(way, data, source, to)

    table = engine.make("t", "k UInt32", PLAIN)
    home.joinpath("rows").write_bytes(b"ROW!")
    script = "BEGIN TRANSACTION; INSERT INTO t FROM INFILE 'rows' FORMAT RowBinary; COMMIT"
    with contextlib.closing(Meddler(("127.0.0.1", port_of(node)))) as relay:
        done = run_script(relay.listener.getsockname()[1], engine, home, script, "--compression=0")
    assert "changed the scratch table" in done.stderr
    assert keys(engine, table) == []
