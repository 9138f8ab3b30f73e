/* SPDX-License-Identifier: Apache-2.0
 *
 * Which passing statements take rows, and how they lose chxad's setting.
 */
#include "base/mem.h"
#include "lib/suite.h"
#include "sql/job/read_text.h"

#include <stdlib.h>

static const struct {
    const char *text;
    bool takes_rows;
} statements[] = {
    {"SELECT * FROM t", true},
    {"(SELECT * FROM t)", true},
    {"FROM t SELECT k", true},
    {"DESCRIBE (SELECT * FROM t)", false},
    {"EXPLAIN SELECT * FROM t", false},
    {"SELECT count() FROM t LIMIT 0 FORMAT JSON", false},
    {"SELECT * FROM (SELECT max(k) FROM t) AS q WHERE 1=0;", false},
    {"SELECT * FROM t WHERE 0 SETTINGS max_threads = 1", false},
    {"SELECT * FROM t WHERE 1 = 1", true},
    {"SELECT * FROM t WHERE 0 OR k", true},
    {"SELECT * FROM t LIMIT 0, 5", true},
    {"SELECT * FROM t LIMIT 01", true},
    {"SELECT * FROM t WHERE k IN (SELECT k FROM u LIMIT 0 SETTINGS a = 1)", true},
    {"SELECT * FROM t UNION ALL SELECT * FROM t LIMIT 0", true},
    {"SELECT count(), (SELECT max(k) FROM t) FROM u WHERE 0", true},
    {"CREATE TABLE u ENGINE = Log AS SELECT * FROM t", true},
    {"CREATE TABLE u ENGINE = Log EMPTY AS SELECT * FROM t", false},
    {"CREATE TABLE u AS t", false},
    {"CREATE VIEW u AS SELECT * FROM t", false},
    {"CREATE MATERIALIZED VIEW u ENGINE = Log POPULATE AS SELECT * FROM t", true},
};

START_TEST(tells_which_take_rows)
{
    const char *text = statements[_i].text;
    ck_assert_int_eq(read_text_takes_rows(text, strlen(text)), statements[_i].takes_rows);
}

static const struct {
    const char *text, *value, *left; /* the last without blanks */
} options[] = {
    {"SELECT 1 SETTINGS chxa_committed_reads = 1;", "1", "SELECT1;"},
    {"SELECT 1 SETTINGS a = 1, chxa_committed_reads = true", "1", "SELECT1SETTINGSa=1"},
    {"SELECT 1 SETTINGS chxa_committed_reads = 0, a = 1", "0", "SELECT1SETTINGSa=1"},
    {"SELECT 1 SETTINGS chxa_committed_reads = 2", NULL, "SELECT1SETTINGSchxa_committed_reads=2"},
    {"SELECT 1, chxa_committed_reads = 1", NULL, "SELECT1,chxa_committed_reads=1"},
};

START_TEST(takes_the_option)
{
    char *text = mem_strdup(options[_i].text);
    ck_assert_pstr_eq(read_text_take_option(text, strlen(text)), options[_i].value);
    size_t n = 0;
    for (const char *at = text; *at; at++)
        if (*at != ' ')
            text[n++] = *at;
    text[n] = '\0';
    ck_assert_str_eq(text, options[_i].left);
    free(text);
}

int main(void)
{
    return suite_main(0, NULL, NULL, {tells_which_take_rows, ROWS(statements)},
                      {takes_the_option, ROWS(options)});
}
