/* SPDX-License-Identifier: Apache-2.0
 *
 * What is known of a table without asking is what asking says, after whatever was done to it.
 */
#include "contract/ch/ch_lab.h"

#include "base/clock.h"

#define SETTLED_US 1100000u /* see table_stamp.c */
#define TABLE      "cached"

static struct table_cache *cache;

static void setup(void)
{
    lab_setup();
    cache = table_cache_new(lab_client);
}

static void teardown(void)
{
    table_cache_free(cache);
    lab_teardown();
}

static struct lab_table ask(enum table_ask how)
{
    struct lab_table ret = {0};
    lab_waiting = true;
    table_cache_load(cache, &lab_caps, how, LAB_DATABASE, TABLE, NULL, lab_loaded, &ret);
    lab_wait();
    return ret;
}

static void lab_table_clear(struct lab_table *loaded)
{
    free(loaded->message);
    ch_table_clear(&loaded->table);
}

static size_t ask_views(enum table_ask how)
{
    struct lab_table loaded = ask(how);
    ck_assert_msg(loaded.code == 0, "%s", loaded.message);
    size_t n = loaded.table.n_views;
    lab_table_clear(&loaded);
    return n;
}

/* A table that is known for sure: looked at before a question and after it. */
static void make_known(void)
{
    lab_sql("CREATE TABLE " LAB_DATABASE "." TABLE
            " (d Date, k UInt64, a UInt64, b String) ENGINE = "
            "MergeTree PARTITION BY toYYYYMM(d) ORDER BY k");
    usleep(SETTLED_US);
    ask_views(TABLE_KNOWN);
    ask_views(TABLE_KNOWN);
}

START_TEST(test_views)
{
    make_known();
    lab_sql("CREATE MATERIALIZED VIEW " LAB_DATABASE
            ".mv ENGINE = MergeTree ORDER BY k AS SELECT k "
            "FROM " LAB_DATABASE "." TABLE);
    /* That it was not noticed is how we see that nothing was asked. */
    ck_assert_uint_eq(ask_views(TABLE_KNOWN), 0);
    struct lab_table loaded = ask(TABLE_VIEWS);
    ck_assert_uint_eq(loaded.table.n_views, 1);
    lab_table_clear(&loaded);
    ck_assert_uint_eq(ask_views(TABLE_KNOWN), 1);
    lab_sql("DROP TABLE " LAB_DATABASE ".mv");
    ck_assert_uint_eq(ask_views(TABLE_KNOWN), 1);
    ck_assert_uint_eq(ask_views(TABLE_ANEW), 0);
}

/* Nothing is believed of a file that is younger than a filesystem's tick. */
START_TEST(test_young)
{
    make_known();
    lab_sql("ALTER TABLE " LAB_DATABASE "." TABLE " ADD COLUMN c UInt8");
    clock_shift(-60000, 0); /* keeps the file young, however long the queries take */
    ask_views(TABLE_KNOWN);
    ask_views(TABLE_KNOWN);
    lab_sql("CREATE MATERIALIZED VIEW " LAB_DATABASE
            ".mv ENGINE = MergeTree ORDER BY k AS SELECT k "
            "FROM " LAB_DATABASE "." TABLE);
    ck_assert_uint_eq(ask_views(TABLE_KNOWN), 1);
    clock_shift(0, 0);
}

#define ALTER "ALTER TABLE " LAB_DATABASE "." TABLE " "
#define LIKE  LAB_DATABASE ".other AS " LAB_DATABASE "." TABLE
#define MOVE  "RENAME TABLE " LAB_DATABASE "." TABLE " TO " LAB_DATABASE ".away"

static const struct change {
    const char *sql[3];
    bool is_new;  /* not for 18.16 */
    bool changes; /* the definition */
} changes[] = {
    {{"INSERT INTO " LAB_DATABASE "." TABLE " VALUES ('2024-01-01', 1, 1, '')"}, false, false},
    {{ALTER "DELETE WHERE k = 1"}, false, false},
    {{ALTER "ADD COLUMN c UInt8"}, false, true},
    {{ALTER "MODIFY COLUMN a UInt32"}, false, true},
    {{ALTER "MODIFY COLUMN a DEFAULT 7"}, false, true},
    {{ALTER "DROP COLUMN a"}, false, true},
    {{ALTER "ADD COLUMN z UInt64, MODIFY ORDER BY (k, z)"}, false, true},
    {{ALTER "DROP COLUMN a", ALTER "ADD COLUMN a UInt64 AFTER k"}, true, true},
    {{ALTER "RENAME COLUMN a TO c"}, true, true},
    {{ALTER "MODIFY SETTING parts_to_delay_insert = 7"}, true, true},
    {{ALTER "MODIFY TTL d + INTERVAL 100 YEAR"}, true, true},
    {{ALTER "ADD INDEX i a TYPE minmax"}, true, true},
    {{"DROP TABLE " LAB_DATABASE "." TABLE}, false, true},
    {{MOVE}, false, true},
    {{"CREATE TABLE " LIKE, MOVE, "RENAME TABLE " LAB_DATABASE ".other TO " LAB_DATABASE "." TABLE},
     false,
     true},
    {{"CREATE TABLE " LIKE, "EXCHANGE TABLES " LAB_DATABASE ".other AND " LAB_DATABASE "." TABLE},
     true,
     true},
    {{"RENAME DATABASE " LAB_DATABASE " TO lab_away", "CREATE DATABASE " LAB_DATABASE,
      "CREATE TABLE " LAB_DATABASE "." TABLE " AS lab_away." TABLE
      " ENGINE = MergeTree ORDER BY k"},
     true,
     true},
};
#define CHANGES (sizeof changes / sizeof changes[0])

START_TEST(test_changes)
{
    const struct change *change = &changes[_i];
    if (change->is_new && !lab_is_new())
        return;
    make_known();
    struct lab_table before = ask(TABLE_KNOWN);
    for (size_t i = 0; i < 3 && change->sql[i]; i++)
        lab_sql("%s", change->sql[i]);
    struct lab_table known = ask(TABLE_KNOWN);
    struct lab_table asked = lab_load(LAB_DATABASE, TABLE);
    ck_assert_int_eq(known.code, asked.code);
    if (asked.code == 0) {
        ck_assert_str_eq(known.table.schema, asked.table.schema);
        ck_assert_str_eq(known.table.shape, asked.table.shape);
        ck_assert_str_eq(known.table.disks[0].table_path, asked.table.disks[0].table_path);
        bool same = table_stamp_equal(&before.table.stamp, &asked.table.stamp);
        ck_assert_int_eq(same, !change->changes);
    }
    lab_table_clear(&before);
    lab_table_clear(&known);
    lab_table_clear(&asked);
    if (lab_is_new())
        lab_sql("DROP DATABASE IF EXISTS lab_away");
}

#define SEVERAL 4u

static unsigned n_loaded;

static void one_loaded(void *arg, int code, struct error *error, struct ch_table *table)
{
    struct lab_table *ret = arg;
    ck_assert_ptr_null(ret->message); /* once for each */
    ret->code = code;
    ret->message = mem_strdup(error_message(error));
    ret->table = *table;
    *table = (struct ch_table){0};
    lab_waiting = ++n_loaded < SEVERAL;
}

/* Known, new, not there, and replicated: as if each had been asked for by itself. */
START_TEST(test_several)
{
    static const char *const names[SEVERAL] = {TABLE, "fresh", "missing", "replicated"};
    struct lab_table loaded[SEVERAL] = {0};
    struct ch_table_wanted wanted[SEVERAL];
    make_known();
    lab_sql("CREATE TABLE " LAB_DATABASE
            ".fresh (k UInt64, c String) ENGINE = MergeTree ORDER BY k");
    lab_sql("CREATE TABLE " LAB_DATABASE
            ".replicated (k UInt64) ENGINE = ReplicatedMergeTree('/lab/several', 'r') ORDER BY k");
    for (size_t i = 0; i < SEVERAL; i++)
        wanted[i] = (struct ch_table_wanted){LAB_DATABASE, names[i], NULL, &loaded[i]};
    lab_waiting = true;
    table_cache_load_several(cache, &lab_caps, TABLE_KNOWN, wanted, SEVERAL, one_loaded);
    ck_assert_uint_eq(n_loaded, 0); /* never inside the call */
    lab_wait();
    for (size_t i = 0; i < SEVERAL; i++) {
        struct lab_table alone = lab_load(LAB_DATABASE, names[i]);
        ck_assert_msg(loaded[i].code == alone.code, "%s: %s", names[i], loaded[i].message);
        ck_assert_pstr_eq(loaded[i].table.shape, alone.table.shape);
        ck_assert_pstr_eq(loaded[i].table.schema, alone.table.schema);
        ck_assert_int_eq(loaded[i].table.metadata_version, alone.table.metadata_version);
        lab_table_clear(&loaded[i]);
        lab_table_clear(&alone);
    }
    lab_sql("DROP TABLE " LAB_DATABASE ".replicated");
}

/* When the first of two is there, both are asked for again: the other gets known before that question looks. */
static struct lab_table again[2];
static const struct ch_table_wanted wanted_again[] = {{LAB_DATABASE, "one", NULL, &again[0]},
                                                      {LAB_DATABASE, "two", NULL, &again[1]}};

static void one_of_two_loaded(void *arg, int code, struct error *error, struct ch_table *table)
{
    one_loaded(arg, code, error, table);
    if (n_loaded == 1)
        table_cache_load_several(cache, &lab_caps, TABLE_KNOWN, wanted_again, 2, one_loaded);
}

START_TEST(test_at_the_same_time)
{
    struct lab_table loaded[2] = {0};
    const struct ch_table_wanted wanted[] = {{LAB_DATABASE, "one", NULL, &loaded[0]},
                                             {LAB_DATABASE, "two", NULL, &loaded[1]}};
    for (size_t i = 0; i < 2; i++)
        lab_sql("CREATE TABLE " LAB_DATABASE ".%s (k UInt64) ENGINE = MergeTree ORDER BY k",
                wanted[i].table);
    lab_waiting = true;
    table_cache_load_several(cache, &lab_caps, TABLE_KNOWN, wanted, 2, one_of_two_loaded);
    lab_wait();
    for (size_t i = 0; i < 2; i++) {
        ck_assert_msg(again[i].code == 0, "%s", again[i].message);
        ck_assert_pstr_eq(again[i].table.shape, loaded[i].table.shape);
        lab_table_clear(&again[i]);
        lab_table_clear(&loaded[i]);
    }
}

int main(void)
{
    lab_require();
    return suite_main(60, setup, teardown, {test_views, 1}, {test_young, 1}, {test_several, 1},
                      {test_at_the_same_time, 1}, {test_changes, CHANGES});
}
