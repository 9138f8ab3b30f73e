/* SPDX-License-Identifier: Apache-2.0
 *
 * The name that a column has after the renames which system.mutations lists.
 */
#include "tables/schema/table_renames.h"

#include "lib/suite.h"

#include <stdlib.h>

static const struct {
    const char *column, *name, *alters[3];
} cases[] = {
    {"a", "a", {NULL}},
    {"a", "b", {"RENAME COLUMN a TO b, mutation_2.txt"}},
    {"a", "b2", {"(RENAME COLUMN IF EXISTS a TO b2), 0000000008"}},
    {"a", "a", {"(RENAME COLUMN aa TO b), 0000000001", "(DROP COLUMN a), 0000000002"}},
    {"a TO b", "c`), 1", {"(RENAME COLUMN `a TO b` TO `c\\`), 1`), mutation_2.txt"}},
    {"n.a", "n.b c", {"(RENAME COLUMN `n.a` TO n.`b c`), mutation_2.txt"}},
    {"a", "a", {"RENAME COLUMN a TO `b, mutation_2.txt"}},
    /* By the mutations' numbers, and not by their texts. */
    {"a", "c", {"RENAME COLUMN b TO c, mutation_10.txt", "RENAME COLUMN a TO b, mutation_9.txt"}},
    {"a", "b", {"RENAME COLUMN b TO c, mutation_9.txt", "RENAME COLUMN a TO b, mutation_10.txt"}},
    {"a", "a", {"RENAME COLUMN a TO b, 0000000000", "RENAME COLUMN b TO a, 0000000001"}},
    {"a", "b", {"RENAME COLUMN a TO b, 0000000003", "RENAME COLUMN b TO c, 0000000003"}},
    {"b", "c", {"RENAME COLUMN a TO b, 0000000003", "RENAME COLUMN b TO c, 0000000003"}},
    {"b", NULL, {"RENAME COLUMN a TO b, 0000000003", "RENAME COLUMN b TO a, 0000000004"}},
};

START_TEST(test_follow)
{
    size_t n = 0;
    while (cases[_i].alters[n])
        n++;
    char *name = table_renames_follow(cases[_i].alters, n, cases[_i].column);
    ck_assert_pstr_eq(name, cases[_i].name);
    char *origin = name ? table_renames_origin(cases[_i].alters, n, name) : NULL;
    ck_assert_pstr_eq(origin, name ? cases[_i].column : NULL);
    free(origin);
    free(name);
}

int main(void)
{
    return suite_main(0, NULL, NULL, {test_follow, sizeof cases / sizeof *cases});
}
