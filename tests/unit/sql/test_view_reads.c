/* SPDX-License-Identifier: Apache-2.0
 *
 * Which names the pattern of a Merge table may cover, and which grants a text needs.
 */
#include "lib/suite.h"
#include "sql/grants/view_calls.h"
#include "sql/view_reads.h"

static const struct {
    const char *pattern, *covered, *other; /* other: NULL if every name must count */
} patterns[] = {
    {"^t_\\d{2}$", "t_12", "t_dd"},
    {"^t[\\d_]+$", "t_1", "td"},
    {"^t[^\\d]$", "td", "t1"},
    {"^t[\\w-]+$", "ta-_1", "t.1"},
    {"^t[a\\-z\\]]+$", "t-]", "tb"},
    {"^t[[:upper:]\\d]\\d$", "t11", "ta1"},
    {"^\\.inner\\.\\w+$", ".inner.v", "_inner_v"},
    {"^t\\\\d$", "t\\d", "t\\1"},
    {"\\At\\D\\z", "ta", NULL},
    {"(?i)^T$", "t", NULL},
    {"t\\", "t", NULL},
};

START_TEST(reads_patterns_as_re2_does)
{
    const char *pattern = patterns[_i].pattern, *other = patterns[_i].other;
    ck_assert_msg(view_read_matches(pattern, patterns[_i].covered), "%s", pattern);
    ck_assert_msg(view_read_matches(pattern, other ? other : "any") == !other, "%s", pattern);
}

#define ANY "dictGet " VIEW_NO_DATABASE ".;"

/* The catalogue is empty, so no table needs a grant. */
static const struct {
    const char *text, *needs;
} calls[] = {
    {"dictGetOrNull('hr.d', 'v', k)", "dictGet hr.d;"},
    {"dictHas(hr.d, k) AS d", "dictGet hr.d;"},
    {"dictIsIn('hr.d' AS n, k, 1)", "dictGet hr.d;"},
    {"SELECT 1 FROM dictionary('hr.d')", "dictGet hr.d;"},
    {"dictHas('xml', k)", "dictGet " VIEW_NO_DATABASE ".xml;"},
    {"WITH 'hr.d' AS n SELECT dictHas(n, 1), dictHas(n, 2)", "dictGet hr.d;"},
    {"WITH 'hr.d' AS n SELECT arrayMap(n -> dictHas(n, 1), a)", ANY},
    {"WITH 'a.b' AS n SELECT (WITH 'hr.d' AS n SELECT dictHas(n, 1))", ANY},
    {"dictHas(concat('hr', '.', 'd'), k)", "dictGet hr.d;"},
    {"dictHas(concat('hr.d', n), k)", ANY},
    {"dictHas(concat(currentDatabase(), '.d'), k)", "dictGet " VIEW_NO_DATABASE ".d;"},
    {"dictHas(concat(currentDatabase(), '_hr.d'), k)", ANY},
    {"dictHas(n, k)", ANY},
    {"dictHas(lower('HR.D'), k)", ANY},
    {"SELECT file('f') FROM loop(icebergS3Cluster(c, n))", "source .FILE;source .S3;"},
    {"SELECT 'dictGet(', dictGet, url, URLHash(file) FROM dict_of(k = 1)", ""},
};

static const char *find_none(void *arg, const char *database, const char *table)
{
    (void)arg, (void)database, (void)table;
    return "";
}

static bool next_none(void *arg, const char *database, const char *pattern, size_t *at,
                      const char **ret_database, const char **ret_table)
{
    (void)arg, (void)database, (void)pattern, (void)ret_database, (void)ret_table;
    *at = 0;
    return false;
}

START_TEST(finds_the_grants_of_calls)
{
    const struct view_catalog catalog = {find_none, find_none, next_none, NULL};
    struct view_reads reads = view_reads_find(calls[_i].text, NULL, NULL, &catalog);
    struct buf needs = {0};
    for (size_t i = 0; i < reads.n; i++) {
        const struct view_read *read = &reads.items[i];
        if (read->right == VIEW_DICT_GET || read->right == VIEW_SOURCE)
            buf_printf(&needs, "%s %s.%s;", read->right == VIEW_SOURCE ? "source" : "dictGet",
                       read->database ? read->database : "", read->table);
    }
    ck_assert_str_eq(buf_str(&needs), calls[_i].needs);
    ck_assert(view_calls_need_grant(calls[_i].text) == (needs.len > 0));
    buf_clear(&needs);
    view_reads_clear(&reads);
}

int main(void)
{
    return suite_main(0, NULL, NULL, {reads_patterns_as_re2_does, ROWS(patterns)},
                      {finds_the_grants_of_calls, ROWS(calls)});
}
