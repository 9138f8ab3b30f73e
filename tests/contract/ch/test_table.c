/* SPDX-License-Identifier: Apache-2.0
 *
 * Target tables as real servers describe them: what is loaded, what is refused and why, copies that
 * are faithful, and alterations that are noticed.
 */
#include "ch/ch_version.h"
#include "contract/ch/ch_tables.h"

#include <sys/stat.h>

START_TEST(test_caps)
{
    ck_assert_ptr_nonnull(lab_caps.version);
    ck_assert_int_eq(strncmp(lab_sql("SELECT version() FORMAT TSVRaw"), lab_caps.version,
                             strlen(lab_caps.version)),
                     0);
    ck_assert_int_eq(lab_caps.has_data_paths, lab_caps.has_disks);
    ck_assert_int_eq(lab_caps.has_uuid, lab_is_new());
    size_t n_if_new = ch_version_compare(lab_caps.version, "26.7") < 0 ? 4 : 6;
    n_if_new += *lab_sql("SELECT count() FROM system.settings"
                         " WHERE name = 'run_query_in_background' FORMAT TSVRaw") == '1';
    ck_assert_uint_eq(lab_caps.insert_params.n, lab_is_new() ? n_if_new : 1);
    ck_assert(lab_caps.has_mutations);
    ck_assert_ptr_nonnull(
        strstr(lab_caps.scratch_settings, "max_bytes_to_merge_at_max_space_in_pool = 1"));
    if (lab_is_new())
        ck_assert_ptr_nonnull(
            strstr(lab_caps.scratch_settings, "max_number_of_merges_with_ttl_in_pool = 0"));
}

/* What two tables must have in common, as text. */
static const char *describe(const char *database, const char *table)
{
    return lab_sql(
        "SELECT name, type, default_kind, default_expression%s FROM system.columns WHERE "
        "database = '%s' AND table = '%s' FORMAT TSV",
        lab_is_new() ? ", compression_codec, comment" : "", database, table);
}

static const char *describe_indexes(const char *database, const char *table)
{
    if (!lab_is_new())
        return "";
    return lab_sql("SELECT name, type, expr, granularity FROM system.data_skipping_indices WHERE "
                   "database = '%s' AND table = '%s' ORDER BY name FORMAT TSV",
                   database, table);
}

START_TEST(test_load)
{
    const struct lab_kind *kind = &lab_kinds[_i];
    if (!lab_make(kind))
        return;
    struct ch_table table = lab_load_fine(LAB_DATABASE, kind->name);
    ck_assert_str_eq(table.database, LAB_DATABASE);
    ck_assert_str_eq(table.table, kind->name);
    ck_assert_int_eq(table.replicated, (kind->needs & REPLICATION) != 0);
    ck_assert_int_eq(table.old_syntax, strstr(kind->name, "old") != NULL);
    ck_assert_uint_eq(table.n_disks, kind->needs & DISKS ? 2 : 1);
    ck_assert_uint_eq(table.n_views, 0);
    for (size_t i = 0; i < table.n_disks; i++) {
        struct stat status;
        ck_assert_int_eq(stat(table.disks[i].table_path, &status), 0);
        ck_assert_int_eq(
            strncmp(table.disks[i].table_path, table.disks[i].root, strlen(table.disks[i].root)),
            0);
        ck_assert_int_ne(table.disks[i].root[strlen(table.disks[i].root) - 1], '/');
    }
    struct buf ddl = {0};
    ch_table_scratch_ddl(&table, LAB_DATABASE, "s_copy", &ddl);
    lab_sql("%s", buf_str(&ddl));
    ck_assert_str_eq(describe(LAB_DATABASE, "s_copy"), describe(LAB_DATABASE, kind->name));
    ck_assert_str_eq(describe_indexes(LAB_DATABASE, "s_copy"),
                     describe_indexes(LAB_DATABASE, kind->name));
    struct ch_table copy = lab_load_fine(LAB_DATABASE, "s_copy");
    ck_assert(!copy.replicated);
    ck_assert_str_eq(copy.engine, table.engine);
    ck_assert_int_eq(copy.old_syntax, table.old_syntax);
    ck_assert_str_ne(copy.shape, table.shape);
    struct ch_table again = lab_load_fine(LAB_DATABASE, kind->name);
    ck_assert_str_eq(again.shape, table.shape);
    ck_assert_str_eq(again.schema, table.schema);
    buf_clear(&ddl);
    ch_table_clear(&again);
    ch_table_clear(&copy);
    ch_table_clear(&table);
}

START_TEST(test_wide)
{
    struct buf columns = {0};
    for (unsigned i = 0; i < 200; i++)
        buf_printf(&columns, "%scolumn_%03u %s", i ? ", " : "", i, i % 2 ? "String" : "UInt64");
    lab_sql("CREATE TABLE " LAB_DATABASE ".wide (%s) ENGINE = MergeTree ORDER BY column_000",
            buf_str(&columns));
    struct ch_table table = lab_load_fine(LAB_DATABASE, "wide");
    ck_assert_ptr_nonnull(strstr(table.schema, "column_199"));
    buf_clear(&columns);
    ch_table_clear(&table);
}

/* It keeps nothing, but its views may. */
START_TEST(test_null)
{
    lab_sql("CREATE TABLE " LAB_DATABASE ".nothing (k UInt64) ENGINE = Null");
    struct ch_table table = lab_load_fine(LAB_DATABASE, "nothing");
    ck_assert_str_eq(table.engine, TABLE_NULL);
    ck_assert_uint_eq(table.n_disks, 0);
    struct buf sql = {0};
    ch_table_scratch_ddl(&table, LAB_DATABASE, "s_copy", &sql);
    lab_sql("%s", buf_str(&sql));
    buf_clear(&sql);
    ch_table_clear(&table);
}

/* ---- refused ---- */

static void expect_refused(const char *name, int code, const char *advice)
{
    struct lab_table loaded = lab_load(LAB_DATABASE, name);
    ck_assert_msg(loaded.code == code, "%s: %d, %s", name, loaded.code, loaded.message);
    ck_assert_msg(strstr(loaded.message, advice) != NULL, "%s: %s does not say %s", name,
                  loaded.message, advice);
    ck_assert_msg(strstr(loaded.message, name) != NULL, "%s: %s", name, loaded.message);
    free(loaded.message);
    ch_table_clear(&loaded.table);
}

/* Before chxad has noticed it and ended. */
START_TEST(test_upgraded)
{
    lab_sql("CREATE TABLE " LAB_DATABASE
            ".upgraded (k UInt64) ENGINE = ReplicatedMergeTree('/lab/upgraded', 'r') ORDER BY k");
    lab_caps.has_metadata_version = false;
    struct ch_table table = lab_load_fine(LAB_DATABASE, "upgraded");
    ck_assert_int_eq(table.metadata_version, TABLE_VERSION_NONE);
    ch_table_clear(&table);
    lab_caps.version[0]++;
    struct lab_table loaded = lab_load(LAB_DATABASE, "upgraded");
    ck_assert_int_eq(loaded.code, CHXA_E_CLICKHOUSE_UNAVAILABLE);
    free(loaded.message);
    ch_table_clear(&loaded.table);
}

START_TEST(test_refused_disks)
{
    if (!lab_is_new() || getenv("CHXA_TEST_TMP") == NULL)
        return;
    lab_sql("CREATE TABLE " LAB_DATABASE
            ".objects (k UInt64) ENGINE = MergeTree ORDER BY k SETTINGS "
            "disk = disk(type = 'local_blob_storage', path = '%s/objects/')",
            getenv("CHXA_TEST_TMP"));
    expect_refused("objects", CHXA_E_TARGET_UNSUPPORTED, "not local");
}

/* A table's directory on another filesystem than its disk's root: its parts cannot be renamed in.
 */
START_TEST(test_refused_elsewhere)
{
    char elsewhere[] = "/dev/shm/chxa-lab-XXXXXX";
    struct stat here, there;
    if (lab_is_new() || stat("/dev/shm", &there) != 0)
        return;
    lab_sql("CREATE TABLE " LAB_DATABASE ".linked (k UInt64) ENGINE = MergeTree ORDER BY k");
    struct ch_table table = lab_load_fine(LAB_DATABASE, "linked");
    const char *path = table.disks[0].table_path;
    ck_assert_int_eq(stat(path, &here), 0);
    if (here.st_dev != there.st_dev && mkdtemp(elsewhere)) {
        char *kept = mem_printf("%s.kept", path);
        ck_assert_int_eq(rename(path, kept), 0);
        ck_assert_int_eq(symlink(elsewhere, path), 0);
        expect_refused("linked", CHXA_E_TARGET_UNSUPPORTED, "different filesystems");
        ck_assert_int_eq(unlink(path), 0);
        ck_assert_int_eq(rename(kept, path), 0);
        ck_assert_int_eq(rmdir(elsewhere), 0);
        free(kept);
    }
    ch_table_clear(&table);
}

/* ---- altered ---- */

static char *staged;

static void expect_compatible(bool compatible, const char *reason)
{
    struct ch_table now = lab_load_fine(LAB_DATABASE, "altered");
    char *why = NULL;
    bool same = table_schema_compatible(staged, now.schema, &why);
    ck_assert_msg(same == compatible, "%s -> %s: %s", staged, now.schema, why ? why : "fine");
    if (!compatible)
        ck_assert_msg(strstr(why, reason) != NULL, "%s does not say %s", why, reason);
    free(why);
    ch_table_clear(&now);
}

static void stage(void)
{
    lab_sql("DROP TABLE IF EXISTS " LAB_DATABASE ".altered");
    lab_sql("CREATE TABLE " LAB_DATABASE ".altered (d Date, k UInt64, a UInt64, b String) ENGINE = "
            "MergeTree PARTITION BY toYYYYMM(d) ORDER BY k");
    lab_sql("INSERT INTO " LAB_DATABASE ".altered SELECT toDate('2024-01-01'), number, 1, 'x' FROM "
            "numbers(10)");
    struct ch_table table = lab_load_fine(LAB_DATABASE, "altered");
    free(staged);
    staged = mem_strdup(table.schema);
    ch_table_clear(&table);
}

#define ALTER "ALTER TABLE " LAB_DATABASE ".altered "

START_TEST(test_altered)
{
    stage();
    expect_compatible(true, NULL);
    lab_sql(ALTER "ADD COLUMN added UInt64 DEFAULT 7");
    expect_compatible(true, NULL);
    lab_sql(ALTER "MODIFY COLUMN added DEFAULT 8");
    expect_compatible(true, NULL);
    lab_sql(ALTER "ADD COLUMN z UInt64, MODIFY ORDER BY (k, z)");
    expect_compatible(true, NULL);
    lab_sql(ALTER "DELETE WHERE k = 1");
    expect_compatible(true, NULL);
    if (lab_is_new()) {
        lab_sql(ALTER "ADD INDEX i1 a TYPE minmax");
        lab_sql(ALTER "COMMENT COLUMN a 'a, TTL (b'");
        lab_sql(ALTER "ADD COLUMN e UInt64 TTL d + INTERVAL 100 YEAR");
        expect_compatible(true, NULL);
        lab_sql(ALTER "MODIFY COLUMN a UInt64 TTL d + INTERVAL 100 YEAR");
        expect_compatible(false, "column a was \"\" and is \"TTL d + toIntervalYear(100)\"");
        lab_sql(ALTER "MODIFY COLUMN a REMOVE TTL");
        lab_sql(ALTER "MODIFY TTL d + INTERVAL 100 YEAR");
        expect_compatible(false, "TTL");
        lab_sql(ALTER "REMOVE TTL");
        expect_compatible(true, NULL);
        lab_sql(ALTER "RENAME COLUMN b TO c");
        expect_compatible(false, "column b");
    }
    stage();
    lab_sql(ALTER "MODIFY COLUMN a UInt64 DEFAULT k");
    expect_compatible(false, "column a was \"\" and is \"DEFAULT k\"");
    stage();
    lab_sql(ALTER "MODIFY COLUMN a String");
    expect_compatible(false, "column a");
    lab_sql(ALTER "MODIFY COLUMN a UInt64");
    expect_compatible(true, NULL); /* and so is all that was undone */
    lab_sql(ALTER "DROP COLUMN a");
    expect_compatible(false, "column a");
    lab_sql(ALTER "ADD COLUMN a UInt64 AFTER k");
    expect_compatible(true, NULL);
    stage();
    char *first = mem_strdup(staged);
    stage();
    char *why = NULL;
    if (lab_is_new())
        ck_assert(!table_schema_compatible(first, staged, &why));
    free(why);
    free(first);
    free(staged);
    staged = NULL;
}

int main(void)
{
    lab_require();
    return suite_main(60, lab_setup, lab_teardown, {test_caps, 1}, {test_load, LAB_KINDS},
                      {test_wide, 1}, {test_null, 1}, {test_upgraded, 1}, {test_refused_disks, 1},
                      {test_refused_elsewhere, 1}, {test_altered, 1});
}
