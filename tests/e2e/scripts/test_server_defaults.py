# SPDX-License-Identifier: Apache-2.0
"""The tests' servers have ClickHouse's own settings. chDB changes some, and lib/versions.py puts them back."""

import pytest

NEEDED = {
    "allow_settings_after_format_in_insert": "chxad must cope with it, because a `compatibility` before 22.4 sets it",
    "async_insert_poll_timeout_ms": "an idle server would wake up every 10 ms",
}
NEEDED_BY = {"26.3": {"throw_if_no_data_to_insert": "ClickHouse's own HTTP port accepts an empty body too"}}
# chDB is compiled with another value, so the column `default` is wrong too.
TRUE_DEFAULTS = {"mutations_sync": "0"}


@pytest.mark.versions
@pytest.mark.both_pairs
@pytest.mark.usefixtures("only_26")
def test_only_the_needed_settings_differ(engine):
    rows = engine.server.rows("SELECT name, value, default FROM system.settings", settings={"user": "default"})
    differing = {
        name for name, value, default in rows if TRUE_DEFAULTS.get(name, default) not in (value, f"auto({value})")
    }
    assert differing == {*NEEDED, *NEEDED_BY.get(engine.server.version, ())}
