# SPDX-License-Identifier: Apache-2.0
"""Profiles of callers, and servers that have them. Each user has the profile of the same name."""
import pytest

import servers
from tables import Engine


def fixed(name):
    return f"<constraints><{name}><readonly/></{name}></constraints>"


def settings(**values):
    return "".join(f"<{name}>{value}</{name}>" for name, value in values.items())


BOTH = {
    "quorate": settings(insert_quorum=2),
    "empty": settings(empty_result_for_aggregation_by_empty_set=1),
    "extreme": settings(extremes=1),
    "short": settings(max_result_rows=1, result_overflow_mode="break", max_rows_to_read=10),
    "hasty": settings(max_execution_time=1, timeout_overflow_mode="break"),
    "reader": settings(readonly=1),
    "semicolon": settings(format_csv_delimiter=";"),
    "lenient": settings(input_format_skip_unknown_fields=1, input_format_allow_errors_num=1),
    "strict": settings(input_format_skip_unknown_fields=0),
    "nulls": settings(join_use_nulls=1),
    "single": settings(max_threads=1),
}
NEWER = {
    "cached": settings(use_query_cache=1, insert_quorum=0),
    "paged": settings(limit=1, offset=1),
    "verbose": settings(show_table_uuid_in_table_create_query_if_not_nil=1),
    "careful": fixed("max_table_size_to_drop"),
    "stable": fixed("allow_suspicious_codecs"),
    "threaded": settings(max_threads=4) + fixed("max_threads"),
    "parallel": fixed("output_format_parallel_formatting"),
    "asynchronous": settings(async_insert=1) + fixed("async_insert"),
    "sequential": settings(insert_quorum=2, insert_quorum_parallel=0),
    "tokyo": settings(session_timezone="Asia/Tokyo"),
    "zoned": fixed("session_timezone"),
    "wide": settings(max_partitions_per_insert_block=0),
    "narrow": settings(max_partitions_per_insert_block=2),
    "dated": settings(compatibility="20.3"),
    "skipping": settings(input_format_csv_skip_first_lines=1),
    "frugal": settings(max_memory_usage=3000000000) + fixed("max_memory_usage"),
    "filtered": settings(additional_table_filters="{'t':'k > 1'}"),
}


def accounts(profiles):
    """The `users` and `profiles` of a server."""
    return {
        "profiles": "".join(f"<{user}>{text}</{user}>" for user, text in profiles.items()),
        "users": "".join(
            f"<{user}><password/><networks><ip>127.0.0.1</ip></networks><profile>{user}</profile>"
            f"<quota>default</quota></{user}>"
            for user in profiles
        ),
    }


@pytest.fixture
def engine(lab, engine_name, home):
    """Like the usual one, on a server with these users."""

    def make():
        is_old = engine_name == "18.16"
        kind, profiles = (servers.ClickHouse18, BOTH) if is_old else (servers.ClickHouse26, BOTH | NEWER)
        server = kind(lab.folder / f"profiled-{engine_name}", lab.zookeeper)
        vars(server).update(accounts(profiles))
        return server

    engine = Engine(lab._once(f"profiled {engine_name}", make), home.name.replace("home-", "db"))
    engine.clean_staged()
    engine.create()
    return engine
