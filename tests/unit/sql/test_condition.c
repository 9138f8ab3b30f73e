/* SPDX-License-Identifier: Apache-2.0
 *
 * Which conditions, as ClickHouse prints them, may reach the node's account.
 */
#include "lib/suite.h"
#include "sql/delete/condition.h"

#define KEPT(value, more)                                                                          \
    "(SELECT untuple(chxa_keys) FROM format(RowBinaryWithNamesAndTypes, unhex(" value              \
    ")) ARRAY JOIN chxa_keys" more ")"

static const struct {
    const char *printed;
    const char *calls, *behind_in; /* NULL: it is refused */
} conditions[] = {
    {"(k IN (1, 2)) AND (`SELECT` = ' IN t') AND (n IN (NULL))", "", ""},
    {"k IN " KEPT("'01ff'", ""), "", ""},
    {"toDate(at) NOT IN (File('x'))", "'todate', 'file', ", "'file', "},
    {"arrayExists(rand, list)", "'arrayexists', lower('rand'), ", ""},
    {"k IN " KEPT("file('x')", ""), NULL, NULL},
    {"k IN " KEPT("'01'", " UNION ALL SELECT k FROM d.t"), NULL, NULL},
    {"k GLOBAL IN ((`null`))", NULL, NULL},
    {"k IN (true.t)", NULL, NULL},
    {"k IN (Inf)", NULL, NULL},
    {"globalNotInIgnoreSet(k, t)", NULL, NULL},
    {"decrypt('aes-128-ecb', '[HIDDEN]') = ''", NULL, NULL},
    {"0), (DELETE WHERE 1", NULL, NULL},
};

START_TEST(lists_the_calls_or_refuses)
{
    struct condition_calls calls = {0};
    struct error error = {0};
    ck_assert_int_eq(condition_prove(conditions[_i].printed, &calls, &error),
                     conditions[_i].calls ? 0 : CHXA_E_INVALID_QUERY);
    if (conditions[_i].calls) {
        ck_assert_str_eq(buf_str(&calls.all), conditions[_i].calls);
        ck_assert_str_eq(buf_str(&calls.behind_in), conditions[_i].behind_in);
    }
    buf_clear(&calls.all);
    buf_clear(&calls.behind_in);
    error_clear(&error);
}

int main(void)
{
    return suite_main(0, NULL, NULL, {lists_the_calls_or_refuses, ROWS(conditions)});
}
