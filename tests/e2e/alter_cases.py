# SPDX-License-Identifier: Apache-2.0
"""Each kind of ALTER that can come between a write and its commit, for test_alter_matrix.py."""
import dataclasses
import fnmatch
import re

from servers import ROOT

COLUMNS = "k UInt32, day Date, b UInt32, c UInt32, s String, m UInt32 MATERIALIZED k * 3"


@dataclasses.dataclass
class Case:
    """Statements are separated by semicolons. One without {t}, the table, is the command of an ALTER."""

    alter: str  # between the prepare and the commit
    has: str = ""  # more columns, indexes and so on
    blocks: str = ""  # what the reason says; "": the commit continues
    harmless_since: str = ""  # on this version and later ones, it continues all the same
    mend: str = ""  # what a conversion needs first
    later: str = ""  # after the commit
    asks: str = ""  # queries, besides those of every case
    keys: str = "ORDER BY k"
    settings: str = ""
    since: str = "24.8"
    expires: bool = False  # the rows are equal only after a merge


INDEX = "INDEX i b TYPE minmax GRANULARITY 1"
OTHER_INDEX = "INDEX i c TYPE minmax GRANULARITY 1"
BY_INDEX = "SELECT k FROM {t} WHERE c IN (1011, 1025) SETTINGS force_data_skipping_indices = 'i'"
TOTALS = "PROJECTION p (SELECT s, sum(c) GROUP BY s)"
OTHER_TOTALS = "PROJECTION p (SELECT s, sum(c) GROUP BY s, b)"
SORTED = "PROJECTION p (SELECT * ORDER BY c)"
BY_TOTALS = "SELECT s, sum(c) FROM {t} GROUP BY s"
BY_OTHER_TOTALS = "SELECT s, b, sum(c) FROM {t} GROUP BY s, b"
BY_ORDER = "SELECT * FROM {t} WHERE c = 1025"
BY_STATISTICS = "SELECT k FROM {t} WHERE x > 12 AND x < 27 AND c > 5 SETTINGS allow_statistics_optimize = 1"
STATISTICS = "x UInt32 DEFAULT k STATISTICS(tdigest)"
SAMPLED = "ORDER BY (k, intHash32(k))"
ALIAS = "a UInt32 ALIAS b + 1"
DAY, CENTURY = "day + INTERVAL 1 DAY", "day + INTERVAL 80 YEAR"
OLD = "18.16"

CASES = {
    "nothing": Case("", has=f"{INDEX}, {TOTALS}", asks=BY_TOTALS),
    # Columns
    "add column": Case("ADD COLUMN e String", since=OLD),
    "add column with a default": Case("ADD COLUMN e UInt32 DEFAULT b + 1 AFTER k", since=OLD),
    "add materialized column": Case("ADD COLUMN e UInt32 MATERIALIZED b + 1", asks="SELECT k, e FROM {t}", since=OLD),
    "add nested column": Case("ADD COLUMN n.y Array(String)", has="`n.x` Array(UInt32) DEFAULT []"),
    "add ephemeral column": Case("ADD COLUMN e UInt32 EPHEMERAL"),
    "add column with a TTL": Case(
        f"ADD COLUMN e UInt32 MATERIALIZED b + 1 TTL {DAY}", asks="SELECT k, e FROM {t}", expires=True
    ),
    "add column to a projection": Case("ADD COLUMN e UInt32", has=SORTED, asks=BY_ORDER),
    "add column with a default to a projection": Case(
        "ADD COLUMN e UInt32 DEFAULT b + 1", has=SORTED, blocks="new column e", harmless_since="26.7", asks=BY_ORDER
    ),
    "add column with a default beside a projection": Case("ADD COLUMN e UInt32 DEFAULT b", has=TOTALS, asks=BY_TOTALS),
    "move column": Case("MODIFY COLUMN s String FIRST"),
    "drop column": Case("DROP COLUMN b", blocks="column b is gone", later="ADD COLUMN b String", since=OLD),
    "drop and add column": Case("DROP COLUMN b; ADD COLUMN b UInt32", since=OLD),
    "drop and add another column": Case("DROP COLUMN b; ADD COLUMN b Int64", blocks="b was UInt32", since=OLD),
    "rename column": Case("RENAME COLUMN b TO x", blocks="column b is gone", mend="RENAME COLUMN x TO b"),
    "type": Case("MODIFY COLUMN b UInt64", blocks="b was UInt32", since=OLD),
    "nullable": Case("MODIFY COLUMN s Nullable(String)", blocks="s was String"),
    "enum": Case("MODIFY COLUMN x Enum8('a' = 1, 'b' = 2)", has="x Enum8('a' = 1)", blocks="x was Enum8"),
    "default": Case("MODIFY COLUMN b UInt32 DEFAULT 5", blocks="column b was", since=OLD),
    "remove default": Case("MODIFY COLUMN x REMOVE DEFAULT", has="x UInt32 DEFAULT 0", blocks="column x was"),
    "materialized": Case("MODIFY COLUMN m UInt32 MATERIALIZED k * 4", blocks="column m was", since=OLD),
    "codec": Case("MODIFY COLUMN b CODEC(Delta, ZSTD)"),
    "remove codec": Case("MODIFY COLUMN x REMOVE CODEC", has="x UInt32 DEFAULT k CODEC(T64, ZSTD)"),
    "comments": Case("COMMENT COLUMN b 'new'; COMMENT COLUMN x ''; MODIFY COMMENT 'too'", has="x UInt8 COMMENT 'old'"),
    "column setting": Case("MODIFY COLUMN s MODIFY SETTING max_compress_block_size = 16"),
    "reset column setting": Case(
        "MODIFY COLUMN x RESET SETTING max_compress_block_size",
        has="x UInt32 DEFAULT k SETTINGS (max_compress_block_size = 16)",
    ),
    # Columns that no part stores
    "alias": Case("MODIFY COLUMN a UInt32 ALIAS c + 1", has=ALIAS, asks="SELECT k, a FROM {t}", since=OLD),
    "drop alias": Case("DROP COLUMN a", has=ALIAS, since=OLD),
    "store alias": Case("MODIFY COLUMN a UInt32 DEFAULT c + 1", has=ALIAS),
    "alias in an index": Case(
        "MODIFY COLUMN a UInt32 ALIAS c + 1",
        has=f"{ALIAS}, INDEX i a TYPE minmax GRANULARITY 1",
        blocks="column a",
        asks="SELECT k FROM {t} WHERE a = 1026",
    ),
    "alias in a materialized column": Case(
        "MODIFY COLUMN a UInt32 ALIAS c + 1",
        has=f"{ALIAS}, aa UInt32 ALIAS a * 2, x UInt32 MATERIALIZED aa + 1",
        blocks="column x",
        asks="SELECT k, x FROM {t} WHERE k > 9",
    ),
    # TTL
    "ttl": Case(f"MODIFY TTL {DAY} WHERE k % 2 = 0", blocks="the TTL was", expires=True),
    "remove ttl": Case("REMOVE TTL", keys=f"ORDER BY k TTL {CENTURY}", blocks="the TTL was"),
    "recompressing ttl": Case(f"MODIFY TTL {DAY} RECOMPRESS CODEC(ZSTD)", blocks="the TTL was"),
    "column ttl": Case(f"MODIFY COLUMN b UInt32 TTL {DAY}", blocks="column b was", expires=True),
    "remove column ttl": Case("MODIFY COLUMN x REMOVE TTL", has=f"x UInt32 TTL {CENTURY}", blocks="column x was"),
    # Indexes
    "add index": Case(f"ADD {OTHER_INDEX}; MATERIALIZE INDEX i", asks=BY_INDEX),
    "add bloom filter": Case("ADD INDEX i c TYPE bloom_filter GRANULARITY 1", asks=BY_INDEX),
    "clear index": Case("CLEAR INDEX i", has=OTHER_INDEX, asks=BY_INDEX),
    "drop index": Case("DROP INDEX i", has=INDEX, blocks="INDEX i", later=f"ADD {OTHER_INDEX}", asks=BY_INDEX),
    "drop and add index": Case(f"DROP INDEX i; ADD {OTHER_INDEX}", has=OTHER_INDEX, asks=BY_INDEX),
    "drop and add another index": Case(f"DROP INDEX i; ADD {OTHER_INDEX}", has=INDEX, blocks="INDEX i", asks=BY_INDEX),
    # Projections
    "add projection": Case(f"ADD {TOTALS}; MATERIALIZE PROJECTION p", asks=BY_TOTALS),
    "add sorted projection": Case(f"ADD {SORTED}", asks=BY_ORDER),
    "clear projection": Case("CLEAR PROJECTION p", has=TOTALS, asks=BY_TOTALS),
    "drop projection": Case("DROP PROJECTION p", has=TOTALS, blocks="PROJECTION p", asks=BY_TOTALS),
    "drop projection, add another later": Case(
        "DROP PROJECTION p", has=TOTALS, blocks="PROJECTION p", later=f"ADD {OTHER_TOTALS}", asks=BY_OTHER_TOTALS
    ),
    "drop and add projection": Case(f"DROP PROJECTION p; ADD {TOTALS}", has=TOTALS, asks=BY_TOTALS),
    "drop and add another projection": Case(
        f"DROP PROJECTION p; ADD {OTHER_TOTALS}", has=TOTALS, blocks="PROJECTION p", asks=BY_OTHER_TOTALS
    ),
    # Statistics and constraints
    "add statistics": Case("ADD STATISTICS x TYPE tdigest", has="x UInt32 DEFAULT k", asks=BY_STATISTICS),
    "modify statistics": Case("MODIFY STATISTICS x TYPE uniq", has=STATISTICS, asks=BY_STATISTICS),
    "drop statistics": Case(
        "DROP STATISTICS x", has=STATISTICS, later="ADD STATISTICS x TYPE uniq", asks=BY_STATISTICS
    ),
    "add constraint": Case("ADD CONSTRAINT small CHECK k < 1000"),
    "drop constraint": Case("DROP CONSTRAINT small", has="CONSTRAINT small CHECK k < 1000"),
    "drop and add another constraint": Case(
        "DROP CONSTRAINT small; ADD CONSTRAINT small ASSUME b < 1000", has="CONSTRAINT small CHECK k < 1000"
    ),
    # Keys
    "longer sorting key": Case("ADD COLUMN e UInt32, MODIFY ORDER BY (k, e)", since=OLD),
    "longer sorting key with a default": Case(
        "ADD COLUMN e UInt32, MODIFY ORDER BY (day, e); MODIFY COLUMN e UInt32 DEFAULT 100 - k",
        keys="ORDER BY day",
        blocks="sorting key",
        asks="SELECT groupArray(e) FROM (SELECT e FROM {t} WHERE k > 9 ORDER BY day, e)",
    ),
    "longer sorting key with an old name": Case(
        "DROP COLUMN b; ADD COLUMN b UInt32, MODIFY ORDER BY (day, b)",
        keys="ORDER BY day",
        blocks="sorting key",
        asks="SELECT groupArray(b) FROM (SELECT b FROM {t} ORDER BY day, b)",
    ),
    "shorter sorting key": Case("MODIFY ORDER BY k", keys="PRIMARY KEY k ORDER BY (k, b)", blocks="sorting key"),
    "sample by": Case(
        "MODIFY SAMPLE BY intHash32(k)", keys=SAMPLED, blocks="sampling key", asks="SELECT k FROM {t} SAMPLE 0.5"
    ),
    "remove sample by": Case("REMOVE SAMPLE BY", keys=f"{SAMPLED} SAMPLE BY intHash32(k)", blocks="sampling key"),
    # Rows: the staged ones are newer
    "update": Case("UPDATE b = 0 WHERE 1", since=OLD),
    "delete": Case("DELETE WHERE k > 0", since=OLD),
    "lightweight delete": Case("DELETE FROM {t} WHERE k > 0"),
    "clear column": Case("CLEAR COLUMN b IN PARTITION tuple()", since=OLD),
    "materialize column": Case("MATERIALIZE COLUMN m"),
    "truncate": Case("TRUNCATE TABLE {t}", since=OLD),
    # Settings that are not listed as harmless
    "names of files": Case(
        "MODIFY SETTING replace_long_file_name_to_hash = 0",
        has="a_long_name UInt32 DEFAULT k",
        settings="max_file_name_length = 8",
        blocks="setting replace_long_file_name_to_hash",
    ),
    "names of index files": Case(
        "MODIFY SETTING escape_index_filenames = 0",
        has="INDEX `i-1` c TYPE minmax GRANULARITY 1",
        blocks="setting escape_index_filenames",
        since="26.3",
    ),
    "reset setting": Case("RESET SETTING assign_part_uuids", settings="assign_part_uuids = 1", blocks="assign_part"),
}

# Where the next number is no valid value, or changes nothing.
VALUES = {
    "deduplicate_merge_projection_mode": "'rebuild'",
    "default_compression_codec": "'ZSTD(2)'",
    "lightweight_mutation_projection_mode": "'drop'",
    "marks_compression_codec": "'LZ4'",
    "max_compress_block_size": "64",
    "max_concurrent_queries": "100",
    "max_partitions_to_read": "100",
    "max_table_size_bytes_compressed": "1000000000",
    "max_table_size_bytes_uncompressed": "1000000000",
    "max_table_size_rows": "1000000000",
    "merge_selector_algorithm": "'Trivial'",
    "merge_workload": "'default'",
    "min_free_disk_ratio_to_perform_insert": "0.0001",
    "mutation_workload": "'default'",
    "primary_key_compression_codec": "'LZ4'",
    "ratio_of_defaults_for_sparse_serialization": "1",
    "storage_policy": None,  # test_added_disks.py, test_tiers.py
    "table_readonly": None,  # test_will_commit.py
    "always_fetch_merged_part": None,  # on all replicas, it would stop the merges
    "min_rows_for_wide_part": "1000",
}
LARGE = re.compile(r"_to_(delay|throw)_insert|bandwidth|_age_to_force_merge_seconds|mutations_for_replica|_jbod")


def harmless_settings(server):
    """{name: another value than its default} for the server's settings that chxad lets pass."""
    text = (ROOT / "server" / "ch" / "table_harmless.def").read_text()
    patterns = re.findall(r'^HARMLESS\("setting (\S+)"', text, re.M)
    found = {}
    for name, value, kind in server.rows(
        "SELECT name, value, type FROM system.merge_tree_settings WHERE NOT is_obsolete"
    ):
        if not any(fnmatch.fnmatchcase(name, pattern) for pattern in patterns):
            continue
        if name in VALUES:
            found[name] = VALUES[name]
        elif kind == "Bool":
            found[name] = 1 - int(value)
        else:
            found[name] = 1000000000 if LARGE.search(name) else int(float(value)) + 1
    return {name: value for name, value in found.items() if value is not None}


def settings_cases(server):
    """All harmless settings at once, in both directions."""
    values = harmless_settings(server)
    changes = ", ".join(f"{name} = {value}" for name, value in values.items())
    table = {"has": f"sparse UInt64, {OTHER_INDEX}, {TOTALS}", "asks": f"{BY_INDEX}; {BY_TOTALS}"}
    return {
        "harmless settings": Case(f"MODIFY SETTING {changes}", **table),
        "reset harmless settings": Case(f"RESET SETTING {', '.join(values)}", settings=changes, **table),
    }
