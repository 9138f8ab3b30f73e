# SPDX-License-Identifier: Apache-2.0
"""What the sweep leaves out, and the differences from a direct INSERT that it accepts. Each has its reason.

Names are regular expressions for a whole entry of a catalogue, or for "CASE on ROUTE".
"""
import os
import re

OUTSIDE = "it names another service, or a file outside the test's folders"
RANDOM = "it makes ClickHouse fail at random, so no two INSERTs are alike"
SETTINGS_LEFT_OUT = {
    "format_avro_schema_registry_url|url_base|ai_function_.*_credentials": OUTSIDE,
    "input_format_record_errors_file_path|output_format_schema": OUTSIDE,
    ".*fault_(injection_)?probability.*|ast_fuzzer_runs": RANDOM,
    "(min|max)_os_cpu_wait_time_ratio_to_throw": "it makes ClickHouse fail whenever the machine is busy",
    "unknown_packet_in_send_data": "for ClickHouse's own tests: it breaks the protocol between its servers",
}
LEFT_OUT = {
    "types": {r"(Dynamic with )?Tuple\(\) on shards": "on 25.8, a direct INSERT fails within ClickHouse"},
    "states": {"timeSeriesPredictLinearToGrid": "25.8 refuses a column of the type that it names for this state"}
    if os.environ.get("CHXA_CLICKHOUSE") == "25.8"
    else {},
    "formats": {
        "AvroConfluent": "it asks a schema registry",
        "Puffin(Metadata)?": "Iceberg's statistics, which ClickHouse cannot write, and which hold no rows",
    },
    "callers": SETTINGS_LEFT_OUT
    | {
        "run_query_in_background": "chxad refuses the caller; a direct INSERT's rows come late, and spoil other cases",
        "insert_quorum = auto on replicas": "with one replica, a direct INSERT hangs",
        "max_network_bytes = 1 on shards": "ClickHouse keeps it on the pooled connection, so later direct INSERTs fail",
    },
    "accounts": SETTINGS_LEFT_OUT,
    "tables": {
        "fault_probability_.*": RANDOM,
        "add_minmax_index_for_numeric_columns = 1 on convert": "25.8 forbids the ALTER of a column with that index",
        "enable_the_endpoint_id_with_zookeeper_name_prefix = 1 on replicas": "a direct INSERT is not fetched either",
        "shared_merge_tree_merge_coordinator_distribution_algorithm": "of ClickHouse Cloud; no other value is known",
        "object_typed_shared_data_serialization_version": "it has only one value",
        "replicated_fetches_min_part_level = 1 on replicas": "the other replica waits for minutes, as it should",
    },
}

# At 1, these refuse nearly every statement. Such a limit in the profile of chxad's account may simply be refused.
ABSURD = (
    "max_(ast_depth|ast_elements|expanded_ast_elements|parser_depth|parser_backtracks|query_size|analyze_depth)|"
    "max_(subquery_depth|memory_usage.*|sessions_for_user|concurrent_queries_for_.*|temporary_data_on_disk_size_.*)|"
    "http_max_(fields|field_.*_size|uri_size|chunk_size|request_header_size)|readonly|allow_ddl|"
    "query_plan_max_optimizations_to_apply|max_temporary_(non_const_)?columns"
)
# At 1, these forbid reading system.settings. chxad lifts them to read a profile, and so does not see them.
UNSEEN = "max_(rows|bytes)_to_read(_leaf)?|max_columns_to_read|max_temporary_(non_const_)?columns"
# Settings of a caller that have no effect in a transaction, as the manual lists them.
NO_EFFECT = (
    f"dialect|implicit_transaction|limit|offset|additional_result_filter|use_query_cache|{UNSEEN}|parts_to_throw_insert|"
    "max_(memory_usage|sessions|concurrent_queries|temporary_data_on_disk_size)_for_(user|all_users)|"
    ".*_format_native_.*_types_in_binary_format|"  # chxad decides how a share travels
    "min_chunk_bytes_for_parallel_parsing|input_format_json_max_object_size"  # a small body is parsed by one thread
)
# Settings under which a direct INSERT fails on some route. This list only saves time.
STRICT = {
    "callers": f"{ABSURD}|insert_quorum|max_partitions_per_insert_block|force_(primary_key|index_by_date)|"
    "force_(optimize_projection.*|data_skipping_ind(ic|ex)es)|format_csv_delimiter|insert_shard_id|max_network_bytes|"
    "insert_allow_materialized_columns|insert_distributed_one_random_shard|input_format_json_max_depth|"
    "format_binary_max_.*|input_format_binary_max_type_complexity|input_format_tsv_crlf_end_of_line|"
    "format_(csv|tsv)_null_representation|implicit_table_at_top_level|make_distributed_plan|"
    "additional_table_filters|join_default_strictness",
    "tables": "max_parts_in_total|parts_to_(throw|delay)_insert|table_readonly|table_disk|disk|max_table_size_.*|"
    "max_projections|replicated_fetches_min_part_level|add_minmax_index_for_numeric_columns|enable_the_endpoint_id_.*",
}

# At 1, and beside some other settings, these make a part of each row. A row's place in its part then says nothing.
ALONE = "max_insert_block_size.*"

# Here a refusal that names the entry is not enough: it must be listed below.
NEVER_REFUSED = {"accounts", "types", "states", "formats"}

# Names, what the refusal says, and why it is right.
NO_SELECT = (
    "implicit_table_at_top_level|make_distributed_plan|page",
    "Unknown table|READ ON FILE|cannot distribute|Stateless worker client|requires `limit`",
    "SELECT 1 fails",
)
# In a profile, these change the answer to every SELECT, so also to the one that reads the profile.
RESHAPING = "compression|filter|(framing_output_|output_)?format|select"
REFUSALS = {
    "accounts": [
        (ABSURD, r"Code: \d+|readonly", "no statement of chxad can keep to it"),
        NO_SELECT,
        (
            f"{RESHAPING}|run_query_in_background",
            "NOT_READY.*(answer cannot be read|did not report its version)",
            "the node cannot learn which overrides its server has",
        ),
        ("database", "NOT_READY.*Database x does not exist", "the profile names a database that is missing"),
        ("force_data_skipping_ind(ic|ex)es", "force_data_skipping|vector of identifiers", "no value turns it off"),
        ("allow_python_table_function", "a constraint forbids", "chDB lets nobody turn it on again"),
        ("deduplicate_insert_select", "Deduplication for INSERT SELECT", "force_enable refuses chxad's test of views"),
        ("insert_quorum", "quorum of 2 cannot be reached", "it is the quorum of a caller who has none"),
        (UNSEEN, r"Code: \d+", "chxad does not see it, so it applies to the views of every write"),
    ],
    "callers": [
        (ABSURD, r"Code: \d+", "chxad checks the login and reads the profile with a SELECT"),
        NO_SELECT,
        (RESHAPING, "cannot read the profile", "a known limit"),
        ("max_(rows|bytes|result)_.*", "Limit for .* exceeded", "with break, the write fails and loses no rows"),
    ],
}

# Types whose samples ClickHouse cannot read back from its own text formats.
NO_TEXT = "AggregateFunction|Dynamic|Variant|Geometry|GEOMETRY|Interval|Nothing"

# Functions that a shard only knows with a setting, which the caller then sends.
EXPERIMENTAL = "timeSeries.*|flameGraph|sequenceNextNode"

# States that get longer, and change the order of ties, whenever ClickHouse reads and writes them. Only their sorted
# results are compared.
UNSTEADY = "topK.*|approx_top_.*"
# States whose result is a sum of floats, in the order of a hash table. Only their bytes are compared.
UNSTEADY_RESULT = "timeSeries(Deriv|PredictLinear)ToGrid"
# On 25.8, a direct INSERT in this format has ended the server when other formats had come before it.
NEEDS_NEW_SERVER = "ORC"


def left_out(kind, entry):
    return next((reason for names, reason in LEFT_OUT.get(kind, {}).items() if re.fullmatch(names, entry)), "")


def has_no_effect(entry):
    return bool(re.fullmatch(NO_EFFECT, entry))


def stands_alone(kind, entry):
    """True if a group with this entry would only be split."""
    is_strict = re.fullmatch(STRICT.get(kind, ""), entry) or re.fullmatch(ALONE, entry)
    return is_strict or (has_no_effect(entry) if kind == "callers" else refusal(kind, entry))


def refusal(kind, entry, message=None):
    """True if chxad may refuse the entry, with this message or with any."""
    return any(
        re.fullmatch(names, entry) and (message is None or re.search(words, message))
        for names, words, _ in REFUSALS.get(kind, [])
    )
