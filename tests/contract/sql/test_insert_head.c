/* SPDX-License-Identifier: Apache-2.0
 *
 * Does a real server (CHXA_TEST_CLICKHOUSE) read the head of an INSERT as we do? Each statement is
 * rewritten from the table t to the table s and run. Whatever the server makes of it, t stays
 * empty; what every version reads must bring its row into s.
 */
#include "contract/ch/ch_lab.h"
#include "sql/insert_head.h"

#define T LAB_DATABASE ".t"

static const struct {
    const char *sql;
    const char *body;
    bool everywhere; /* read by the oldest version too */
} tests[] = {
    {"INSERT INTO " T " FORMAT TSV", "1\tx\n", true},
    {"insert into/**/" T "/**/(a)format TSV", "1\n", true},
    {"-- ` ' \"\nINSERT /* ' */ INTO TABLE " LAB_DATABASE " . `t` (b, a) FORMAT TSV", "x\t1\n",
     true},
    {"INSERT INTO `" LAB_DATABASE "`.\"t\"VALUES", "(1, ')')", true},
    {"INSERT INTO " T " VALUES (1, 'it''s; \\' ok');", "", true},
    {"INSERT INTO " T " VALUES (1, 'goes on ", "here')", true},
    {"INSERT INTO " T " FORMAT TSV;", "1\tx\n", true},
    {"INSERT INTO " T " FORMAT TSV 1\tin the text", "", true},
    {"INSERT INTO " T " FORMAT TSV\n1\tx; INSERT INTO " T " FORMAT TSV", "", true},
    {"INSERT INTO " T " FORMAT JSONEachRow", "{\"a\":1,\"b\":\"\"}", true},
    {"INSERT INTO " T " SELECT 1, ';' FROM system.one -- ; end", "", true},
    {"INSERT INTO " T " (b) SELECT 'x' UNION ALL SELECT 'y';", "", true},
    {"INSERT INTO " T " WITH 1 AS x SELECT x, '' FROM (SELECT 1) SETTINGS max_threads = 1", "",
     false},
    {"INSERT INTO " T " SELECT 1, '' FROM system.one SETTINGS max_threads = 1", "", true},
    {"WITH x AS (SELECT 1 AS a) INSERT INTO " T " (a) SELECT a FROM x", "", false},
    {"INSERT INTO " T " (* EXCEPT (b)) FORMAT TSV", "1\n", false},
    {"INSERT INTO " T " SETTINGS max_threads = 1, log_comment = ', t' FORMAT TSV", "1\tx\n", false},
    {"INSERT INTO " T " SETTINGS optimize_on_insert VALUES", "(1, '')", false},
    {"INSERT INTO " T " SELECT a, b FROM input('a UInt8, b String') FORMAT TSV", "1\tx\n", false},
    {"INSERT INTO " T " (SELECT 1, '')", "", false},
    {"INSERT INTO " T " ((SELECT 1, '') UNION ALL (SELECT 2, ''))", "", false},
    {"INSERT INTO " T " (FROM system.one SELECT 1, '')", "", false},
    {"INSERT INTO " T " VALUES (1, $x$ ; ' $x$)", "", false},
    {"# comment\nINSERT INTO " T " #! another\n VALUES (1, '')", "", false},
    {"\xEF\xBB\xBF\xC2\xA0INSERT INTO " T " VALUES (1, '')", "", false},
    {"INSERT INTO " T " SELECT 1, ‘it's’ FROM system.one", "", false},
};

static void setup(void)
{
    lab_setup();
    lab_sql("CREATE TABLE " T " (a UInt8, b String) ENGINE = Memory");
    lab_sql("CREATE TABLE " LAB_DATABASE ".s (a UInt8, b String) ENGINE = Memory");
}

START_TEST(server_reads_it_alike)
{
    const char *sql = tests[_i].sql;
    struct insert_head head = {0};
    struct error error = {0};
    struct buf rewritten = {0};

    ck_assert_msg(insert_head_parse(sql, strlen(sql), &head, &error) == 0, "%s",
                  error_message(&error));
    ck_assert_str_eq(head.database, LAB_DATABASE);
    ck_assert_str_eq(head.table, "t");
    insert_head_rewrite(sql, strlen(sql), &head, LAB_DATABASE, "s", &rewritten);
    struct lab_answer answer = lab_insert(buf_str(&rewritten), tests[_i].body);
    ck_assert_str_eq(lab_sql("SELECT count() FROM " T), "0\n");
    if (answer.code == 0) {
        ck_assert_str_eq(lab_sql("SELECT count() > 0 FROM " LAB_DATABASE ".s"), "1\n");
    } else {
        ck_assert_msg(!tests[_i].everywhere, "%s: %s", sql, answer.message);
        ck_assert_int_eq(answer.code, CHXA_E_CLICKHOUSE_REJECTED);
        printf("not read by this server: %s\n", sql);
    }
    lab_answer_clear(&answer);
    insert_head_clear(&head);
    buf_clear(&rewritten);
}

/* A text of statement and rows, split into URL and body: the rows arrive byte for byte. */
START_TEST(text_is_split)
{
    static const struct {
        const char *sql, *want;
    } splits[] = {
        {"INSERT INTO " T " (b) FORMAT TSV\nx y\n", "x y\n"},
        {"INSERT INTO " T " (b) FORMAT TSV \t \r\n x\n", " x\n"},
        {"INSERT INTO " T " (b) FORMAT TSV ;\n", ";\n"},
        {"INSERT INTO " T " (b) FORMAT RowBinary\n\1\n", "\\n\n"},
        {"INSERT INTO " T " (b) FORMAT RowBinary\n\n0123456789", "0123456789\n"},
        {"INSERT INTO " T " (b) VALUES\n('x')", "x\n"},
    };
    for (size_t i = 0; i < sizeof splits / sizeof *splits; i++) {
        const char *sql = splits[i].sql;
        size_t len = strlen(sql);
        struct insert_head head = {0};
        struct error error = {0};
        struct buf rewritten = {0};
        ck_assert_int_eq(insert_head_parse(sql, len, &head, &error), 0);
        insert_head_rewrite(sql, head.data_begin, &head, LAB_DATABASE, "s", &rewritten);
        struct lab_answer answer =
            lab_insert(buf_str(&rewritten), sql + insert_head_rows(sql, len, &head));
        ck_assert_msg(answer.code == 0, "%s: %s", sql, answer.message);
        ck_assert_str_eq(lab_sql("SELECT b FROM " LAB_DATABASE ".s"), splits[i].want);
        lab_sql("TRUNCATE TABLE " LAB_DATABASE ".s");
        lab_answer_clear(&answer);
        insert_head_clear(&head);
        buf_clear(&rewritten);
    }
}

int main(void)
{
    lab_require();
    return suite_main(30, setup, lab_teardown, {server_reads_it_alike, ROWS(tests)},
                      {text_is_split, 1});
}
