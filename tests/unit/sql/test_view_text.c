/* SPDX-License-Identifier: Apache-2.0
 *
 * Definitions of materialized views as both reference engines print them. That they do is in tests/e2e/tables/test_views.py.
 */
#include "base/mem.h"
#include "lib/suite.h"
#include "sql/view_text.h"

#include <stdlib.h>
#include <string.h>

static const struct {
    const char *create, *database, *table, *select; /* select NULL: it cannot be understood */
} definitions[] = {
    {"CREATE MATERIALIZED VIEW w.v TO w.t (`k` UInt32) AS SELECT k FROM w.src", "w", "t",
     "SELECT k FROM w.src"},
    {"CREATE MATERIALIZED VIEW w.`a b` TO `1`.`t``\\`x` ( k UInt32,  n UInt64) AS SELECT 1", "1",
     "t``x", "SELECT 1"},
    {"CREATE MATERIALIZED VIEW w.v (`k` UInt32 DEFAULT CAST(1 AS UInt32)) ENGINE = MergeTree ORDER "
     "BY "
     "k AS WITH q AS (SELECT 1 AS k) SELECT k FROM q",
     NULL, NULL, "WITH q AS (SELECT 1 AS k) SELECT k FROM q"},
    {"CREATE MATERIALIZED VIEW w.v TO w.t DEFINER = `AS` SQL SECURITY DEFINER AS SELECT 1", "w",
     "t", "SELECT 1"},
    {"CREATE MATERIALIZED VIEW w.v REFRESH EVERY 1 HOUR APPEND TO w.t (`k` UInt32) AS SELECT 1",
     "w", "t", "SELECT 1"},
    {"CREATE MATERIALIZED VIEW w.v TO w.t (`k` UInt32)", NULL, NULL, NULL},
    {"CREATE MATERIALIZED VIEW w.v TO t AS SELECT 1", NULL, NULL, NULL},
    {"CREATE LIVE VIEW w.v AS SELECT 1", NULL, NULL, NULL},
    {"CREATE MATERIALIZED VIEW w.v TO w.t (`k", NULL, NULL, NULL},
    {"", NULL, NULL, NULL},
};

START_TEST(definition)
{
    char *database = NULL, *table = NULL;
    size_t select = 0;
    bool good = view_text_read(definitions[_i].create, &database, &table, &select);
    ck_assert_int_eq(good, definitions[_i].select != NULL);
    ck_assert_pstr_eq(database, definitions[_i].database);
    ck_assert_pstr_eq(table, definitions[_i].table);
    if (good)
        ck_assert_str_eq(definitions[_i].create + select, definitions[_i].select);
    free(database);
    free(table);
}

/* The source is w.src, its copy is in `m`. */
static const struct {
    const char *select, *moved;
    size_t reads;
} selects[] = {
    {"SELECT k FROM w.src", "SELECT k FROM `m`.src", 1},
    {"SELECT src.k, w.src.k FROM w.src AS w", "SELECT src.k, `m`.src.k FROM `m`.src AS w", 1},
    {"SELECT k FROM `w`.`src` WHERE k IN (SELECT max(k) FROM w.src)",
     "SELECT k FROM `m`.`src` WHERE k IN (SELECT max(k) FROM `m`.src)", 2},
    {"SELECT 'w.src', \"w\".\"src\" FROM w.src2", "SELECT 'w.src', `m`.\"src\" FROM w.src2", 1},
    {"SELECT a.w.src FROM x.w", "SELECT a.w.src FROM x.w", 0},
    {"SELECT w.srcs FROM w.dim AS w", "SELECT w.srcs FROM w.dim AS w", 0},
    {"SELECT t.1.2, 1.5, $$ w.src $$ FROM w . src", "SELECT t.1.2, 1.5, $$ w.src $$ FROM `m` . src",
     1},
    {"", "", 0},
};

START_TEST(moved)
{
    struct buf out = {0};
    size_t reads;
    ck_assert(view_text_move(selects[_i].select, "w", "src", "m", &out, &reads));
    ck_assert_str_eq(buf_str(&out), selects[_i].moved);
    ck_assert_uint_eq(reads, selects[_i].reads);
    buf_clear(&out);
}

START_TEST(odd_names)
{
    struct buf out = {0};
    size_t reads;
    ck_assert(
        view_text_move("SELECT 1 FROM `1 \\`w`.`s.r\\\\c`", "1 `w", "s.r\\c", "m`", &out, &reads));
    ck_assert_str_eq(buf_str(&out), "SELECT 1 FROM `m\\``.`s.r\\\\c`");
    ck_assert_uint_eq(reads, 1);
    buf_clear(&out);
}

START_TEST(broken)
{
    struct buf out = {0};
    size_t reads;
    ck_assert(!view_text_move("SELECT 'x FROM w.src", "w", "src", "m", &out, &reads));
    buf_clear(&out);
}

static const char *find(void *arg, const char *database, const char *table)
{
    static const char *const known[][2] = {
        {"j", "CREATE TABLE w.j (`k` UInt8 DEFAULT f(1, 2), `a b` String ALIAS user(), "
              "`c` String ALIAS `a b`, `d` String COMMENT ' ALIAS ') ENGINE = Log"},
        {"v", "CREATE VIEW w.v (`c` String) AS SELECT c FROM w.j"},
        {"circle", "CREATE VIEW w.circle (`k` UInt8) AS SELECT k FROM w.circle"},
    };
    (void)arg;
    for (size_t i = 0; i < sizeof known / sizeof *known; i++)
        if (strcmp(database, "w") == 0 && strcmp(table, known[i][0]) == 0)
            return known[i][1];
    return "";
}

static const struct {
    const char *select, *reached;
} reaches[] = {
    {"SELECT k, d, 'c', x.y FROM w.j", ""},
    {"SELECT c, 'w.v' FROM other.v", ""},
    {"SELECT x.`a b` FROM w.j AS x", "\n `a b` String ALIAS user()\n"},
    {"SELECT 1 IN (w.v)",
     "\nSELECT c FROM w.j\n\n `c` String ALIAS `a b`\n\n `a b` String ALIAS user()\n"},
    {"SELECT * FROM w.circle", "\nSELECT k FROM w.circle\n"},
    {"SELECT 'x FROM w.v", ""},
};

START_TEST(reached)
{
    char *text = view_text_reached(reaches[_i].select, find, NULL);
    ck_assert_str_eq(text, reaches[_i].reached);
    free(text);
}

static const struct {
    const char *select;
    bool joins, repeats;
} shapes[] = {
    {"SELECT a, f(b, c) FROM w.src ARRAY JOIN a, b GROUP BY a, b SETTINGS x = 1, y = 2", false,
     false},
    {"SELECT a FROM w.src LEFT ARRAY JOIN a LEFT JOIN w.j USING (a)", true, false},
    {"SELECT a FROM (SELECT a, b FROM w.src) AS s, w.j", true, false},
    {"SELECT a FROM w.settings, w.j", true, false},
    {"SELECT a FROM w.src LIMIT 1, 2", false, false},
    {"WITH c AS (SELECT * FROM w.src) SELECT c.a, 1 AS c FROM c", false, false},
    {"WITH c AS (SELECT * FROM w.src) SELECT 1 FROM c AS a INNER JOIN c AS b ON 1", true, true},
    {"WITH `c d` AS MATERIALIZED (SELECT a FROM w.src) SELECT a FROM `c d` WHERE -a IN (`c d`)",
     false, true},
};

START_TEST(shape)
{
    ck_assert(view_text_joins(shapes[_i].select) == shapes[_i].joins);
    ck_assert(view_text_repeats_query(shapes[_i].select) == shapes[_i].repeats);
}

int main(void)
{
    return suite_main(0, NULL, NULL, {definition, ROWS(definitions)}, {moved, ROWS(selects)},
                      {odd_names, 1}, {broken, 1}, {reached, ROWS(reaches)}, {shape, ROWS(shapes)});
}
