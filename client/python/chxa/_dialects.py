# SPDX-License-Identifier: Apache-2.0
"""What differs among SQLAlchemy's dialects for ClickHouse.

Each function gives a DB-API connection a session of its own, in which chxad refuses an INSERT outside a transaction.
"""

import uuid
from collections.abc import Callable
from typing import Any, NamedTuple


class Link(NamedTuple):
    send: Callable[[str], object]  # one statement, in that session
    # Of each request; None on the native port. Each option goes into both, because proxies may drop either.
    parameters: dict[str, str] | None = None
    headers: dict[str, str] | None = None


def _http_link(send: Callable[[str], object], parameters: dict[str, str], headers: dict[str, str]) -> Link:
    parameters.update(session_id=f"chxa-{uuid.uuid4()}", chxa_txn_required="1")
    headers["X-Chxa-Transaction-Required"] = "1"
    return Link(send, parameters, headers)


def _adopt_connect(connection: Any) -> Link:
    return _http_link(connection.client.command, connection.client.params, connection.client.headers)


def _adopt_http(connection: Any) -> Link:
    return _http_link(connection.transport.raw, connection.transport.ch_settings, connection.transport.headers)


def _adopt_native(connection: Any) -> Link:
    """This dialect hangs up whenever a cursor is closed, and not when its connection is."""
    client, make_cursor = connection.transport, connection.cursor

    def drop_unread_rows() -> None:
        if client.connection.is_query_executing:
            client.disconnect()

    def cursor() -> Any:
        made = make_cursor()
        made.close = drop_unread_rows
        return made

    def send(statement: str) -> None:
        if statement == "ROLLBACK":
            drop_unread_rows()
        client.execute(statement)

    client.settings["chxa_txn_required"] = 1
    connection.cursor, connection.close = cursor, client.disconnect
    return Link(send)


ADOPTERS = {
    "clickhousedb+connect": _adopt_connect,
    "clickhouse+http": _adopt_http,
    "clickhouse+native": _adopt_native,
}
