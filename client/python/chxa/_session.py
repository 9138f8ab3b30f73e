# SPDX-License-Identifier: Apache-2.0
"""What USE, SET and SET ROLE have left in a client's session.

At the client's own node, a write just names the session. A worker and another node cannot reach it, so their writes
get what it held when the transaction began, as parameters of the URL.
"""

import json
import weakref
from collections.abc import Callable
from typing import Any

from . import errors

Held = dict[str, list[str]]  # as urllib.parse.parse_qs gives it; only `role` has several values
QUERY = (
    b"SELECT currentDatabase(), currentRoles(), (SELECT groupArray([name, value]) FROM system.settings WHERE changed) "
    b"FORMAT JSONCompactEachRow"
)
_usual: weakref.WeakKeyDictionary[object, Held] = weakref.WeakKeyDictionary()  # by client: a new session's answer


def _parse(answer: bytes) -> Held:
    try:
        database, roles, settings = json.loads(answer)
        return {name: [value] for name, value in settings} | {"database": [database], "role": sorted(roles) or [""]}
    except (ValueError, TypeError):
        raise errors.BadAnswer(f"cannot read the client's session; ClickHouse answered {answer[:200]!r}") from None


def read(client: Any, session: str, ask: Callable[[dict[str, object]], bytes]) -> Held:
    """How the session differs from a new one. `ask` runs QUERY with these parameters: once, if nothing differs."""
    inside = _parse(ask({"session_id": session, "session_timeout": client.params.get("session_timeout")}))
    if inside != _usual.get(client):
        _usual[client] = _parse(ask({}))
    usual = _usual[client]
    overridden = {*client.params, *(["database"] if client.database else [])}
    return {name: values for name, values in inside.items() if values != usual.get(name) and name not in overridden}
