# SPDX-License-Identifier: Apache-2.0
"""What an error's message means, for programs. PROTOCOL.md lists the causes."""

from __future__ import annotations

import re

CLICKHOUSE_AWAY = "clickhouse_away"


def causes_of(named: list[str] | None, code: str, message: str) -> tuple[str, ...]:
    """Nodes before 0.4.0 name no causes. No other Python code reads chxa's own sentences."""
    if named is not None:
        return tuple(named)
    has_users_names = re.search(r"\b(the table .* at node|the journal of transaction) ", message, re.DOTALL)
    return (CLICKHOUSE_AWAY,) if code == "NOT_READY" and "ClickHouse" in message and not has_users_names else ()
