/* SPDX-License-Identifier: Apache-2.0
 *
 * Which names give way to another table, and which stay. e2e/sql/test_own_names.py lets ClickHouse judge.
 */
#include "base/buf.h"
#include "lib/suite.h"
#include "sql/job/table_rename.h"

static const char *rename_t(void *, const char *database, const char *table)
{
    return strcmp(database, "d") == 0 && (strcmp(table, "t") == 0 || strcmp(table, "tmp") == 0)
               ? "`P`"
               : nullptr;
}

static const char *own_name(void *, const char *name)
{
    return strcmp(name, "t") == 0 ? "t" : nullptr;
}

static struct buf renamed(const char *text, bool has_external)
{
    json_t *temporary = json_pack("[s]", "tmp");
    const struct named_text named = {text,         strlen(text), "d",    temporary,
                                     has_external, own_name,     nullptr};
    struct buf out = {};
    table_rename(&named, rename_t, nullptr, &out);
    json_decref(temporary);
    return out;
}

/* Without a second text, it stays as it is. */
static const char *const texts[][2] = {
    {"SELECT count() AS t FROM t", "SELECT count() AS t FROM `P`"},
    {"SELECT 'FROM t' FROM `d` . /* */ \"t\" FINAL", "SELECT 'FROM t' FROM `P` FINAL"},
    {"SELECT 1 FROM t`x`", "SELECT 1 FROM `P` `x`"},
    {"SELECT 1 FROM {t:Identifier}, o.t", "SELECT 1 FROM `P`, o.t"},
    {"SELECT t.a,d.t.b FROM t", "SELECT t.a, t.b FROM `P` AS `t`"},
    {"SELECT t.a FROM t AS t", "SELECT t.a FROM `P` AS t"},
    {"SELECT * FROM t JOIN u USING a", "SELECT * FROM `P` AS `t` JOIN u USING a"},
    {"SELECT a * b, count(*) FROM t, u", "SELECT a * b, count(*) FROM `P`, u"},
    {"SELECT t.a FROM t, t UNION ALL SELECT t.a FROM t",
     "SELECT t.a FROM `P` AS `t`, t UNION ALL SELECT t.a FROM `P` AS `t`"},
    {"SELECT 1 FROM tmp, d.tmp", "SELECT 1 FROM tmp, `P`"},
    {"WITH t AS (SELECT t.a FROM t) SELECT t.a FROM t",
     "WITH t AS (SELECT t.a FROM `P` AS `t`) SELECT t.a FROM t"},
    {"SELECT t.a FROM (SELECT a FROM t) t", "SELECT t.a FROM (SELECT a FROM `P` AS `t`) t"},
    {"INSERT INTO t.t SELECT 1 FROM t AS x", "INSERT INTO t.t SELECT 1 FROM `P` AS x"},
    {"(1, (SELECT max(a) FROM t))", "(1, (SELECT max(a) FROM `P`))"},
    {"CREATE TEMPORARY TABLE c (a DEFAULT (SELECT 1 FROM t)) AS SELECT 1 FROM t",
     "CREATE TEMPORARY TABLE c (a DEFAULT (SELECT 1 FROM t)) AS SELECT 1 FROM `P`"},

    {"SELECT 1 FROM t AS x, u AS t"},
    {"SELECT 1 FROM numbers(1) t, t AS x"},
    {"SELECT t.a FROM t AS x"},
    {"SELECT 1 FROM t AS x WHERE 1 IN (t.a)"},
    {"SELECT d.t.a FROM t, o.t"},
    {"SELECT 1 FROM d.tmp WHERE a IN tmp"},
    {"SELECT tmp.a FROM d.tmp WHERE a IN (SELECT a FROM tmp)"},
    {"WITH t AS (SELECT 1) SELECT t.a FROM d.t"},
    {"WITH RECURSIVE t AS (SELECT 1 UNION ALL SELECT 1 FROM t) SELECT 1 FROM t"},
    {"WITH t (a) AS MATERIALIZED (SELECT 1) SELECT 1 FROM t"},
    {"WITH “t” AS (SELECT 1) SELECT 1 FROM t"},
    {"SELECT 1 FROM t, u AS {x:Identifier}"},
    {"SELECT 1 FROM t(a = 1) WHERE 1 IN t"},
    {"SELECT 1 FROM t /* a /* b */ */"},
    {"CREATE VIEW v AS SELECT 1 FROM t"},
    {"CREATE TEMPORARY TABLE c AS view(SELECT 1 FROM t)"},
    {"ALTER TABLE tmp DELETE WHERE a IN (SELECT a FROM t)"},
};

START_TEST(renames_what_is_sure)
{
    struct buf out = renamed(texts[_i][0], false);
    ck_assert_str_eq(buf_str(&out), texts[_i][texts[_i][1] != nullptr]);
    buf_clear(&out);
}

START_TEST(an_external_table_may_have_any_name)
{
    struct buf out = renamed("SELECT 1 FROM t, d.t", true);
    ck_assert_str_eq(buf_str(&out), "SELECT 1 FROM t, `P`");
    buf_clear(&out);
}

/* A walk for each name would not end within the test's time. */
START_TEST(renames_a_long_statement)
{
    struct buf query = {};
    for (unsigned i = 0; i < 20000; i++)
        buf_printf(&query, "%s (SELECT t.a FROM t)", i ? "," : "SELECT");
    struct buf out = renamed(query.data, false);
    ck_assert_ptr_null(strstr(out.data, "FROM t"));
    buf_clear(&out);
    buf_clear(&query);
}

int main(void)
{
    return suite_main(0, nullptr, nullptr, {renames_what_is_sure, ROWS(texts)},
                      {an_external_table_may_have_any_name, 1}, {renames_a_long_statement, 1});
}
