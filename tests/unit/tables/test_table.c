/* SPDX-License-Identifier: Apache-2.0
 *
 * The pure part of table.h: engine clauses, scratch DDL, and the comparison of structures.
 */
#include "base/mem.h"
#include "lib/suite.h"
#include "sql/table_engine.h"
#include "tables/schema/table_schema.h"
#include "tables/table.h"

#include <stdlib.h>
#include <string.h>

/* ---- engine clauses ---- */

static const struct {
    const char *full, *plain;
} plains[] = {
    {"MergeTree ORDER BY k SETTINGS index_granularity = 8192",
     "MergeTree ORDER BY k SETTINGS index_granularity = 8192"},
    {"ReplicatedMergeTree('/t/{shard}/a', '{replica}') ORDER BY k", "MergeTree ORDER BY k"},
    {"ReplicatedReplacingMergeTree('/t/{shard}/a', '{replica}', ver) PARTITION BY d ORDER BY k",
     "ReplacingMergeTree(ver) PARTITION BY d ORDER BY k"},
    {"ReplicatedSummingMergeTree('/t', 'r', (a, b)) ORDER BY k",
     "SummingMergeTree((a, b)) ORDER BY k"},
    {"ReplicatedMergeTree ORDER BY k", "MergeTree ORDER BY k"},
    {"ReplicatedMergeTree() ORDER BY k", "MergeTree ORDER BY k"},
    {"ReplicatedReplacingMergeTree(ver) ORDER BY k", "ReplacingMergeTree(ver) ORDER BY k"},
    {"ReplicatedVersionedCollapsingMergeTree('/p', '{replica}', sign, ver) ORDER BY (k, ver)",
     "VersionedCollapsingMergeTree(sign, ver) ORDER BY (k, ver)"},
    {"ReplicatedMergeTree('/t/{shard}/old', '{replica}', d, k, 8192)", "MergeTree(d, k, 8192)"},
    {"ReplicatedSummingMergeTree('/t', 'r', d, (k, j), 8192, (x, y))",
     "SummingMergeTree(d, (k, j), 8192, (x, y))"},
    {"ReplicatedGraphiteMergeTree('/t', 'r', 'graphite_rollup') ORDER BY k",
     "GraphiteMergeTree('graphite_rollup') ORDER BY k"},
    {"ReplicatedGraphiteMergeTree('graphite_rollup') ORDER BY k",
     "GraphiteMergeTree('graphite_rollup') ORDER BY k"},
    {"GraphiteMergeTree('a', 'b') ORDER BY k", "GraphiteMergeTree('a', 'b') ORDER BY k"},
    {"ReplicatedMergeTree('/it\\'s, (a)/{shard}', 'r''1)') ORDER BY `a)b`",
     "MergeTree ORDER BY `a)b`"},
    {"ReplicatedMergeTree('/t', 'r') ORDER BY k TTL d + toIntervalDay(1) TO DISK 'd\\'2'",
     "MergeTree ORDER BY k TTL d + toIntervalDay(1) TO DISK 'd\\'2'"},
    {"Replicated", "Replicated"},
    {"ReplicatedMergeTree('/t', 'r' ORDER BY k", NULL},
    {"ReplicatedMergeTree('/t, 'r') ORDER BY k", NULL},
    {"MergeTree ORDER BY (k", NULL},
    {"MergeTree ORDER BY `k", NULL},
    {"", NULL},
    {"(a)", NULL},
    {"'MergeTree'", NULL},
};

START_TEST(test_plain)
{
    char *plain = table_engine_plain(plains[_i].full);
    if (plains[_i].plain == NULL) {
        ck_assert_ptr_null(plain);
        return;
    }
    ck_assert_ptr_nonnull(plain);
    ck_assert_str_eq(plain, plains[_i].plain);
    free(plain);
}

START_TEST(test_old_syntax)
{
    ck_assert(table_engine_is_old_syntax("MergeTree(d, k, 8192)"));
    ck_assert(table_engine_is_old_syntax("MergeTree(d, intHash64(k), (k, intHash64(k)), 8192)"));
    ck_assert(table_engine_is_old_syntax("SummingMergeTree(d, (k, j), 8192, (x, y))"));
    ck_assert(!table_engine_is_old_syntax("MergeTree ORDER BY k"));
    ck_assert(!table_engine_is_old_syntax("SummingMergeTree((a, b, c)) ORDER BY k"));
    ck_assert(!table_engine_is_old_syntax("SummingMergeTree((a, b, c))"));
    ck_assert(!table_engine_is_old_syntax("VersionedCollapsingMergeTree(sign, ver)"));
    ck_assert(!table_engine_is_old_syntax("MergeTree"));
}

#define OURS "max_x = 1, async_insert = 0"

static const struct {
    const char *plain, *with;
} settings_cases[] = {
    {"MergeTree ORDER BY k", "MergeTree ORDER BY k SETTINGS " OURS},
    {"MergeTree ORDER BY k SETTINGS index_granularity = 8192",
     "MergeTree ORDER BY k SETTINGS index_granularity = 8192, " OURS},
    {"MergeTree ORDER BY k SETTINGS max_x = 7, storage_policy = 'a, b = (', async_insert = 1",
     "MergeTree ORDER BY k SETTINGS storage_policy = 'a, b = (', " OURS},
    {"MergeTree ORDER BY k SETTINGS max_x_y = 7",
     "MergeTree ORDER BY k SETTINGS max_x_y = 7, " OURS},
    {"MergeTree ORDER BY k SETTINGS gone = 7", "MergeTree ORDER BY k SETTINGS " OURS},
    {"MergeTree ORDER BY k SETTINGS disk = disk(type = 'local', path = '/x/'), a = 1",
     "MergeTree ORDER BY k SETTINGS disk = disk(type = 'local', path = '/x/'), a = 1, " OURS},
    /* A column that is called SETTINGS. */
    {"MergeTree ORDER BY SETTINGS", "MergeTree ORDER BY SETTINGS SETTINGS " OURS},
    {"MergeTree ORDER BY SETTINGS SETTINGS a = 1",
     "MergeTree ORDER BY SETTINGS SETTINGS a = 1, " OURS},
    {"MergeTree ORDER BY (SETTINGS = 1) SETTINGS a = 1",
     "MergeTree ORDER BY (SETTINGS = 1) SETTINGS a = 1, " OURS},
    {"MergeTree ORDER BY k TTL d TO DISK ' SETTINGS gone = 1'",
     "MergeTree ORDER BY k TTL d TO DISK ' SETTINGS gone = 1' SETTINGS " OURS},
    {"MergeTree(d, k, 8192)", "MergeTree(d, k, 8192)"},
};

START_TEST(test_settings)
{
    char *with = table_engine_with_settings(settings_cases[_i].plain, OURS, "gone = 0");
    ck_assert_str_eq(with, settings_cases[_i].with);
    free(with);
}

START_TEST(test_ddl)
{
    struct ch_table table = {.database = mem_strdup("my`db"),
                             .table = mem_strdup("t' \n"),
                             .engine_full = mem_strdup("MergeTree ORDER BY k")};
    struct buf out = {0};
    ch_table_scratch_ddl(&table, "chxa", "s_1", &out);
    ck_assert_ptr_nonnull(strstr(buf_str(&out), "CREATE TABLE `chxa`.`s_1` AS "));
    ck_assert_ptr_nonnull(strstr(buf_str(&out), " ENGINE = MergeTree ORDER BY k"));
    ck_assert_ptr_null(strstr(buf_str(&out), "`my`db`"));
    buf_clear(&out);
    ch_table_clear(&table);
}

/* ---- structures ---- */

static struct table_schema_column columns[8];
static const char *alters[4];
static struct table_schema schema;

/* As 26.7 writes it; what follows the type of s`, and the end of the list. */
#define CREATE(of_s, more)                                                                         \
    "CREATE TABLE a.`t(` (`d` Date COMMENT 'a, TTL (b', `k` UInt64 DEFAULT 7, `a` UInt64 ALIAS k " \
    "+ 1, `s\\`` String" of_s                                                                      \
    ", INDEX i k TYPE minmax GRANULARITY 1, PROJECTION p (SELECT k)" more ") ENGINE = X"

static void schema_reset(void)
{
    static const struct table_schema_column start[] = {{"d", "Date", "", ""},
                                                       {"k", "UInt64", "DEFAULT", "7"},
                                                       {"a", "UInt64", "ALIAS", "k + 1"},
                                                       {"s`", "String", "", ""}};
    memcpy(columns, start, sizeof start);
    alters[0] = "(RENAME COLUMN z TO y), mutation_1.txt";
    schema = (struct table_schema){.uuid = "9260fa85-7dbc-47c7-bf1e-451e077b4c02",
                                   .engine = "ReplacingMergeTree(v) PARTITION BY d ORDER BY k",
                                   .create = CREATE("", ""),
                                   .partition_key = "d",
                                   .sorting_key = "k",
                                   .primary_key = "k",
                                   .sampling_key = "",
                                   .columns = columns,
                                   .n_columns = 4,
                                   .alters = alters,
                                   .n_alters = 1};
}

/* Compares the start with what schema says now; checks that the reason names `reason`. */
static void expect(bool compatible, const char *reason)
{
    char *now = table_schema_encode(&schema);
    schema_reset();
    char *staged = table_schema_encode(&schema);
    char *why = NULL;
    ck_assert_ptr_nonnull(now);
    bool same = table_schema_compatible(staged, now, &why);
    ck_assert_msg(same == compatible, "%s -> %s: %s", staged, now, why ? why : "fine");
    if (!compatible)
        ck_assert_msg(strstr(why, reason) != NULL, "%s does not name %s", why, reason);
    free(why);
    free(staged);
    free(now);
}

static struct table_schema_column *column(const char *name)
{
    for (size_t i = 0; i < schema.n_columns; i++)
        if (strcmp(columns[i].name, name) == 0)
            return &columns[i];
    ck_abort_msg("no column %s", name);
}

START_TEST(test_compatible)
{
    schema_reset();
    expect(true, NULL);
    columns[schema.n_columns++] = (struct table_schema_column){"added", "String", "DEFAULT", "s"};
    expect(true, NULL);
    column("a")->type = "String"; /* an alias is in no part */
    expect(true, NULL);
    column("a")->default_kind = "";
    expect(true, NULL);
    column("a")->expression = "k + 2";
    expect(true, NULL);
    schema.create = CREATE(" CODEC(ZSTD(1))", ", INDEX j s TYPE minmax, `added` String TTL d + 1");
    expect(true, NULL);
    schema.create =
        CREATE(" COMMENT 'new' STATISTICS(uniq) SETTINGS (a = 1)", ", CONSTRAINT c CHECK k");
    expect(true, NULL);
    schema.sorting_key = "k, added";
    schema.engine = "ReplacingMergeTree(v) PARTITION BY d PRIMARY KEY k ORDER BY (k, added)";
    expect(true, NULL);
    schema.engine =
        "ReplacingMergeTree(v) PARTITION BY d ORDER BY k SETTINGS fsync_after_insert = 1";
    expect(true, NULL);
    schema.n_alters = 0; /* the server forgets old ones */
    expect(true, NULL);
    column("a")->name = "A"; /* the order of the columns does not matter */
    expect(true, NULL);
}

START_TEST(test_incompatible)
{
    schema_reset();
    schema.uuid = "9260fa85-7dbc-47c7-bf1e-451e077b4c03";
    expect(false, "UUID");
    schema.engine = "MergeTree ORDER BY k";
    expect(false, "engine");
    schema.engine = "ReplacingMergeTree(w) ORDER BY k";
    expect(false, "arguments");
    schema.partition_key = "toYYYYMM(d)";
    expect(false, "partition key");
    schema.primary_key = "d";
    expect(false, "primary key");
    schema.sampling_key = "k";
    expect(false, "sampling key");
    schema.sorting_key = "d, k";
    expect(false, "sorting key");
    schema.sorting_key = "kk";
    expect(false, "sorting key");
    schema.sorting_key = "";
    expect(false, "sorting key");
    column("s`")->type = "LowCardinality(String)";
    expect(false, "column s");
    column("s`")->name = "S";
    expect(false, "column s");
    column("s`")->default_kind = "ALIAS";
    expect(false, "column s");
    column("s`")->default_kind = "DEFAULT";
    expect(false, "column s");
    column("k")->default_kind = "MATERIALIZED";
    expect(false, "\"DEFAULT 7\" and is \"MATERIALIZED 7\"");
    column("k")->expression = "8";
    expect(false, "\"DEFAULT 7\" and is \"DEFAULT 8\"");
    schema.create = CREATE(" TTL d + toIntervalDay(1)", "");
    expect(false, "column s` was \"\" and is \"TTL d + toIntervalDay(1)\"");
    schema.create = CREATE(" COMMENT 'TTL'", ", INDEX i d TYPE minmax");
    expect(false, "INDEX i was \"k TYPE minmax GRANULARITY 1\" and is \"d TYPE minmax\"");
    schema.create = CREATE("", ", PROJECTION p (SELECT d)");
    expect(false, "PROJECTION p");
    schema.engine = "ReplacingMergeTree(v) PARTITION BY d ORDER BY k TTL d SETTINGS a = 1";
    expect(false, "the TTL was \"\" and is \"d\"");
    schema.n_columns = 0;
    expect(false, "column");
    alters[1] = "(RENAME COLUMN s TO k), mutation_2.txt"; /* and k to s */
    schema.n_alters = 2;
    expect(false, "RENAME COLUMN s TO k");
}

START_TEST(what_is_not_listed_blocks)
{
    schema_reset();
    schema.create = "CREATE TABLE a.t (`d` Date, PROJECTION p (SELECT k)) ENGINE = X";
    expect(false, "the INDEX i is gone");
    schema.create = "CREATE TABLE a.t (`d` Date, INDEX i k TYPE minmax GRANULARITY 1) ENGINE = X";
    expect(false, "the PROJECTION p is gone");
    schema.engine = "ReplacingMergeTree(v) PARTITION BY d ORDER BY k SETTINGS a = 'b, c = d'";
    expect(false, "the setting a is new: \"'b, c = d'\"");
    schema.engine = "ReplacingMergeTree(v) PARTITION BY d ORDER BY k FUTURE BY (d) SETTINGS a = 1";
    expect(false, "FUTURE BY (d)");
    schema.engine = "ReplacingMergeTree(v) FUTURE PARTITION BY d ORDER BY k";
    expect(false, "FUTURE");
    schema.create = CREATE(" FUTURE(1) CODEC(LZ4)", "");
    expect(false, "rest of s` is new: \"FUTURE (1)\"");
    schema.create = CREATE(" CODEC(LZ4) FUTURE", "");
    expect(false, "FUTURE");
    schema.create = CREATE("", ", FUTURE f (k)");
    expect(false, "FUTURE f (k)");
    schema.create = CREATE("", ") ENGINE = ReplicatedMergeTree('/a', 'b'");
    expect(false, "has become a Replicated table");
    schema.sorting_key = "k, d";
    expect(false, "sorting key");
}

/* It says nothing about settings, so they may be as they were. */
START_TEST(a_schema_of_a_released_revision)
{
    static const char staged[] =
        "{\"alters\":{},\"arguments\":\"v\",\"columns\":{\"d\":[\"Date\",true,\"\"]},"
        "\"engine\":\"ReplacingMergeTree\",\"indexes\":{\"PROJECTION p\":\"(SELECT k)\"},"
        "\"partition_key\":\"d\",\"primary_key\":\"k\",\"sampling_key\":\"\","
        "\"sorting_key\":\"k\",\"ttl\":\"\",\"uuid\":\"\"}";
    schema_reset();
    schema.n_alters = 0;
    schema.engine = "ReplacingMergeTree(v) PARTITION BY d ORDER BY k SETTINGS a = 1";
    schema.create = CREATE(" FUTURE", ") ENGINE = ReplicatedMergeTree('/a', 'b'");
    char *now = table_schema_encode(&schema), *why = NULL;
    ck_assert(table_schema_compatible(staged, now, &why));
    free(now);
    schema.create = "CREATE TABLE a.t (`d` Date) ENGINE = X";
    now = table_schema_encode(&schema);
    ck_assert(!table_schema_compatible(staged, now, &why));
    ck_assert_str_eq(why, "the PROJECTION p is gone");
    free(why);
    free(now);
}

START_TEST(test_odd_names)
{
    schema_reset();
    column("s`")->name = "tab\t\"quote' \xc3\xa9 \xff\xfe";
    char *staged = table_schema_encode(&schema);
    column("tab\t\"quote' \xc3\xa9 \xff\xfe")->name = "tab\t\"quote' \xc3\xa9 \xff\xfd";
    char *now = table_schema_encode(&schema);
    char *why = NULL;
    ck_assert(table_schema_compatible(staged, staged, &why));
    ck_assert(!table_schema_compatible(staged, now, &why));
    free(why);
    free(now);
    why = NULL;
    ck_assert(!table_schema_compatible("", staged, &why));
    free(why);
    why = NULL;
    ck_assert(!table_schema_compatible(staged, "[1]", &why));
    free(why);
    free(staged);
}

/* Without UUIDs the folder's inode tells one table from another of the same structure. */
START_TEST(types_by_name)
{
    struct table_schema_column own[] = {{"a", "Int64", "", ""},
                                        {"ab", "DateTime('UTC')", "DEFAULT", "now()"},
                                        {"q\"z", "String", "", ""},
                                        {"e", "Enum8('\\\\' = 1)", "", ""}};
    struct table_schema one = {.uuid = "",
                               .engine = "MergeTree() ORDER BY a",
                               .create = "",
                               .partition_key = "",
                               .sorting_key = "a",
                               .primary_key = "a",
                               .sampling_key = "",
                               .columns = own,
                               .n_columns = 4};
    struct ch_table loaded = {.schema = table_schema_encode(&one)}, table;
    loaded.structure = table_schema_parse(loaded.schema);
    ch_table_copy(&loaded, &table);
    ch_table_clear(&loaded); /* the copy keeps the structure */
    size_t len = 0;
    const char *type = ch_table_type(&table, "a", &len);
    ck_assert(type && len == 5 && strncmp(type, "Int64", 5) == 0);
    type = ch_table_type(&table, "ab", &len);
    ck_assert(type && len == 15 && strncmp(type, "DateTime('UTC')", len) == 0);
    static const char *const none[] = {"b",       "A",      "z",           "", "q\"z", "e",
                                       "columns", "engine", "a\":[\"Int64"};
    for (size_t i = 0; i < sizeof none / sizeof *none; i++)
        ck_assert_ptr_null(ch_table_type(&table, none[i], &len));
    ch_table_clear(&table);
}

START_TEST(another_folder_is_another_table)
{
    schema_reset();
    const char *uuid = schema.uuid;
    for (int with_uuid = 0; with_uuid < 2; with_uuid++) {
        schema.uuid = with_uuid ? uuid : "";
        char *plain = table_schema_encode(&schema);
        char *staged = table_schema_add_folder(plain, 7), *same = table_schema_add_folder(plain, 7);
        char *other = table_schema_add_folder(plain, 8), *why = NULL;
        ck_assert(table_schema_compatible(staged, same, &why));
        ck_assert_int_eq(table_schema_compatible(staged, other, &why), with_uuid);
        char *told = table_schema_uuid(staged);
        ck_assert_str_eq(told, schema.uuid);
        free(told);
        if (!with_uuid)
            ck_assert_ptr_nonnull(strstr(why, "folder"));
        free(why);
        free(plain);
        free(staged);
        free(same);
        free(other);
    }
}

START_TEST(another_replica_has_its_own_identity_and_settings)
{
    char *why = NULL;
    schema_reset();
    schema.engine = "ReplacingMergeTree(v) PARTITION BY d ORDER BY k SETTINGS a = 1, b = 1";
    char *staged = table_schema_encode(&schema);
    schema.engine = "ReplacingMergeTree(v) PARTITION BY d ORDER BY k SETTINGS b = 2, c = 2";
    schema.uuid = "";
    schema.tiered = true;
    char *plain = table_schema_encode(&schema), *now = table_schema_add_folder(plain, 8);
    char *own = table_schema_at_replica(staged, now);
    ck_assert(table_schema_compatible(own, now, &why) && table_schema_compatible(now, own, &why));
    ck_assert(table_schema_is_tiered(own) && !table_schema_same_table(staged, now));
    schema.partition_key = "k";
    char *altered = table_schema_encode(&schema);
    char *kept = table_schema_at_replica(staged, altered);
    ck_assert(!table_schema_compatible(kept, altered, &why) && strstr(why, "partition key"));
    char *const texts[] = {why, staged, plain, now, own, altered, kept};
    for (int i = 0; i < ROWS(texts); i++)
        free(texts[i]);
}

int main(void)
{
    return suite_main(0, NULL, NULL, {test_plain, ROWS(plains)}, {test_old_syntax, 1},
                      {test_settings, ROWS(settings_cases)}, {test_ddl, 1}, {test_compatible, 1},
                      {test_incompatible, 1}, {what_is_not_listed_blocks, 1},
                      {a_schema_of_a_released_revision, 1}, {test_odd_names, 1}, {types_by_name, 1},
                      {another_folder_is_another_table, 1},
                      {another_replica_has_its_own_identity_and_settings, 1});
}
