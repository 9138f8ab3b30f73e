# SPDX-License-Identifier: Apache-2.0
"""Values other than the default, for each row of system.settings and system.merge_tree_settings."""
import dataclasses
import json
import re
import uuid

import servers


@dataclasses.dataclass(frozen=True)
class Setting:
    name: str
    type: str
    default: str


TEXTS = {
    "additional_result_filter": ["0"],
    "additional_table_filters": ["{'src':'k > 1','lookup':'k > 1','system.parts':'0','system.tables':'0'}"],
    "auto_statistics_types": ["minmax"],
    "compatibility": ["20.3", "23.8"],
    "compression": ["gz"],
    "count_distinct_implementation": ["uniq"],
    "default_compression_codec": ["ZSTD(1)"],
    "default_format": ["JSON"],
    "disk": ["first"],
    "distributed_plan_force_exchange_kind": ["Streaming"],
    "errors_output_format": ["TSV"],
    "filter": ["0"],
    "format": ["CSV"],
    "format_schema_source": ["string"],
    "framing_output_format": ["EventStream"],
    "function_implementation": ["default"],
    "http_response_headers": ["{'X-Sweep':'1'}"],
    "index_granularity_bytes": ["0", "2048"],
    "input_format_orc_reader_time_zone_name": ["Asia/Tokyo"],
    "insert_quorum": ["2", "auto"],
    "join_algorithm": ["partial_merge", "grace_hash", "full_sorting_merge"],
    "local_filesystem_read_method": ["read", "mmap"],
    "marks_compression_codec": ["LZ4"],
    "mysql_datatypes_support_level": ["decimal"],
    "network_compression_method": ["ZSTD"],
    "order": ["1 DESC"],
    "output_format": ["JSON"],
    "output_format_vortex_compression_by_column": ["{'s':'compact'}"],
    "primary_key_compression_codec": ["LZ4"],
    "query_plan_optimize_join_order_algorithm": ["dpsize,greedy"],
    "reader_executor_block_size": ["131072"],
    "reader_executor_plan_look_ahead": ["8388608"],
    "reader_executor_window_size": ["2097152"],
    "readonly": ["1", "2"],
    "remote_filesystem_read_method": ["read"],
    "select": ["7"],
    "session_timezone": ["Asia/Tokyo"],
    "sort": ["-1"],
    "storage_policy": ["two_disks"],
    "temporary_files_codec": ["NONE"],
    "trace_profile_events_list": ["Query"],
}
BY_TYPE = {"String": ["x"], "Char": [";"], "BoolAuto": ["0", "1"], "BoolForce": ["0", "1"]}
BY_TYPE |= {"FloatAuto": ["1"], "DoubleAuto": ["1"], "UInt64Auto": ["1"], "UInt64ZeroOrAtLeastTwo": ["2"]}
NUMBERS = r"(NonZero)?U?Int\d+|MaxThreads|Float|Double|Seconds|Milliseconds"


def catalogue(server, table):
    """table: settings or merge_tree_settings. An alias is its setting again, so it is not listed."""
    default, wanted = ("default", "alias_for = ''") if table == "settings" else ("value", "1")
    text = server.query(f"SELECT name, type, {default} FROM system.{table} WHERE {wanted} FORMAT JSONCompactEachRow")
    return [Setting(*json.loads(line)) for line in text.splitlines()]


def other_number(setting):
    """The smallest that is not absurd for a machine under load."""
    name, default = setting.name, 0.0 if "auto" in setting.default else float(setting.default)
    if re.search("sleep|delay|before_shutdown", name):
        return int(default) + 1
    if setting.type in ("Seconds", "Milliseconds") or re.search("timeout|execution_time|_period|_interval", name):
        is_fine = setting.type == "Milliseconds" or re.search("_ms|milli|micro|_ns", name)
        return int(default) + (100_000 if is_fine else 100)
    if re.search("bandwidth|speed|_rps|_burst", name) and not name.startswith("min_"):
        return 1_000_000_000
    if setting.type in ("Float", "Double"):
        return default / 2 or 0.5
    return 2 if default == 1 else 1


def refusal(server, table, name, value):
    """What ClickHouse says against the value, or ""."""
    statement = f"SET {name} = '{value}'"
    if table != "settings":
        statement = f"CREATE TEMPORARY TABLE t (k UInt8) ENGINE = MergeTree ORDER BY k SETTINGS {name} = '{value}'"
    try:
        server.query(statement, settings={"session_id": uuid.uuid4().hex, "session_timeout": 1})
    except servers.ClickHouseError as error:
        return str(error)
    return ""


def other_values(server, table, setting):
    """Empty if none is known. For an enumeration, ClickHouse lists the values when it refuses one."""
    if setting.name in TEXTS:
        return TEXTS[setting.name]
    if setting.type == "Bool":
        return ["0" if setting.default == "1" else "1"]
    if re.fullmatch(NUMBERS, setting.type):
        return [str(other_number(setting))]
    if setting.type in BY_TYPE:
        return BY_TYPE[setting.type]
    listed = re.search(r"one of \[(.*?)\]", refusal(server, table, setting.name, "?"))
    return [value for value in re.findall("'(.*?)'", listed[1] if listed else "") if value != setting.default]


def silent_limits(settings):
    """The limits on rows and bytes, and the settings that let a query end early at a limit, without an error."""
    limits = [one.name for one in settings if re.match("max_(rows|bytes|result)_(?!before|ratio)", one.name)]
    return limits, {one.name: "break" for one in settings if one.type.startswith("OverflowMode")}
