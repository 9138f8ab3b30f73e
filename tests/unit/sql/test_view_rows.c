/* SPDX-License-Identifier: Apache-2.0
 *
 * Which views give the same rows, however their source's rows are split into INSERTs.
 */
#include "lib/suite.h"
#include "sql/batch/view_rows.h"

static const struct {
    const char *select;
    enum view_rows rows;
} views[] = {
    {"SELECT k, lower(s) AS `order`, 'LIMIT sum(' AS count FROM d.t WHERE k > 1", VIEW_ROWS_EACH},
    {"SELECT k, n FROM d.t ARRAY JOIN a LEFT JOIN d.j USING (k)", VIEW_ROWS_EACH},
    {"SELECT k FROM d.t GROUP BY k", VIEW_ROWS_GROUPS},
    {"SELECT count(), sumIf(v, k = 1), uniqState(s) FROM d.t", VIEW_ROWS_GROUPS},
    {"SELECT k, max(v), sum(v) FROM d.t GROUP BY k", VIEW_ROWS_GROUPS},
    {"SELECT k, avg(v) FROM d.t GROUP BY k", VIEW_ROWS_DEPENDS},
    {"SELECT countDistinct(v) FROM d.t", VIEW_ROWS_DEPENDS},
    {"SELECT k, count() AS n FROM d.t GROUP BY k HAVING n > 1", VIEW_ROWS_DEPENDS},
    {"SELECT DISTINCT k FROM d.t", VIEW_ROWS_DEPENDS},
    {"SELECT k FROM d.t LIMIT 1 BY k", VIEW_ROWS_DEPENDS},
    {"SELECT sum(v) OVER () FROM d.t", VIEW_ROWS_DEPENDS},
    {"SELECT k FROM d.t RIGHT JOIN d.j USING (k)", VIEW_ROWS_DEPENDS},
    {"SELECT rowNumberInBlock() FROM d.t", VIEW_ROWS_DEPENDS},
    {"SELECT * FROM (SELECT * APPLY max FROM d.t)", VIEW_ROWS_DEPENDS},
    {"SELECT intervalLengthSum(a, b) FROM d.t", VIEW_ROWS_DEPENDS},
    {"SELECT MVTEncode(shape) FROM d.t", VIEW_ROWS_DEPENDS},
    {"SELECT limit_cents FROM d.t SETTINGS join_use_nulls = 1", VIEW_ROWS_EACH},
    {"SELECT k FROM d.t SETTINGS join_use_nulls = 1, limit = 1", VIEW_ROWS_DEPENDS},
    {"SELECT k FROM d.t SETTINGS join_default_strictness = 'ANY'", VIEW_ROWS_DEPENDS},
    {"SELECT 'never closed FROM d.t", VIEW_ROWS_DEPENDS},
};

START_TEST(tells_what_depends_on_the_block)
{
    ck_assert_msg(view_rows_of(views[_i].select) == views[_i].rows, "%s", views[_i].select);
}

int main(void)
{
    return suite_main(0, NULL, NULL, {tells_what_depends_on_the_block, ROWS(views)});
}
