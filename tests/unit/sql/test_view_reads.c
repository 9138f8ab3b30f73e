/* SPDX-License-Identifier: Apache-2.0
 *
 * Which names the pattern of a Merge table may cover.
 */
#include "lib/suite.h"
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

int main(void)
{
    return suite_main(0, NULL, NULL, {reads_patterns_as_re2_does, ROWS(patterns)});
}
