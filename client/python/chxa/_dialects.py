# SPDX-License-Identifier: Apache-2.0
"""What differs among SQLAlchemy's dialects for ClickHouse.

Each function gives a DB-API connection a session of its own, in which chxad refuses an INSERT outside a transaction.
"""

import contextlib
import uuid
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple


class Link(NamedTuple):
    send: Callable[[str], object]  # one statement, in that session
    # Of each request; None on the native port. Each option goes into both, because proxies may drop either.
    parameters: dict[str, str] | None = None
    headers: dict[str, str] | None = None
    settings: dict[str, Any] | None = None  # of each statement on the native port

    @contextlib.contextmanager
    def unguarded(self) -> Iterator[None]:
        """For a statement that is meant to run at once. With the guard, the node would let it remove no row."""
        places = (self.parameters or self.settings, "chxa_txn_required"), (self.headers, "X-Chxa-Transaction-Required")
        guards = [(place, name, place.pop(name)) for place, name in places if place and name in place]
        try:
            yield
        finally:
            for place, name, value in guards:
                place[name] = value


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
    return Link(send, settings=client.settings)


ADOPTERS = {
    "clickhousedb+connect": _adopt_connect,
    "clickhouse+http": _adopt_http,
    "clickhouse+native": _adopt_native,
}
