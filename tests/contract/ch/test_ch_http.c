/* SPDX-License-Identifier: Apache-2.0
 *
 * Requests, quoting and rewritten INSERTs on a real server (CHXA_TEST_CLICKHOUSE). The same suite
 * for every version; nothing here asks which one it is.
 */
#include "ch_lab.h"
#include "sql/insert_head.h"

#include <signal.h>
#include <sys/resource.h>
#include <sys/stat.h>

static bool drained;

static void on_drain(void *arg)
{
    (void)arg;
    drained = true;
}

static void wait_for(const struct lab_answer *answer)
{
    while (!answer->body)
        ck_assert(loop_turn(&lab_loop) || answer->body);
}

/* What a statement answers, without the end of its line. */
static char *value(const char *sql)
{
    char *text = (char *)(uintptr_t)lab_sql("%s", sql);
    text[strcspn(text, "\n")] = '\0';
    return text;
}

static struct ch_request *upload(const char *sql, struct lab_answer *answer)
{
    struct ch_statement statement = {.sql = sql, .timeout_ms = 60000};
    lab_answer_clear(answer);
    return ch_upload(lab_client, &statement, on_drain, lab_answered, answer);
}

/* Writes as a well-behaved caller does; false when it was answered meanwhile. */
static bool write_rows(struct ch_request *request, struct lab_answer *answer, const void *data,
                       size_t len)
{
    if (answer->body)
        return false;
    drained = false;
    if (!ch_upload_write(request, data, len)) {
        while (!drained && !answer->body)
            loop_turn(&lab_loop);
    } else {
        uv_run(&lab_loop, UV_RUN_NOWAIT);
    }
    return !answer->body;
}

static void setup(void)
{
    lab_setup();
    lab_sql("CREATE TABLE " LAB_DATABASE ".t (x UInt64) ENGINE = Memory");
}

/* ---- quoting ---- */

static const char *const names[] = {
    "plain",
    "select",
    "a b",
    "a.b",
    "a`b",
    "a``b",
    "`",
    "a'b",
    "a\"b",
    "a\\b",
    "\\",
    "a\\`b",
    "a\\'b",
    "a\\nb",
    "a\nb",
    "a\tb",
    "таблица",
    "表",
    "a;b",
    "a--b",
    "a/*b",
    "a%b",
    "%41",
    "a#b",
    "{a:Identifier}",
    "$a$",
    "1",
    " a ",
    "a\rb",
    "a\\x41b",
    "a\x01"
    "b",
};

START_TEST(names_are_quoted)
{
    const char *name = names[_i];
    struct buf sql = {0};
    struct lab_answer answer = {0};
    char *database = mem_printf(LAB_DATABASE "_%s", name);

    buf_puts(&sql, "CREATE DATABASE ");
    sql_identifier(&sql, database);
    value(buf_str(&sql));
    buf_clear(&sql);
    buf_puts(&sql, "CREATE TABLE ");
    sql_table(&sql, database, name);
    buf_puts(&sql, " (");
    sql_identifier(&sql, name);
    buf_puts(&sql, " UInt64) ENGINE = MergeTree ORDER BY ");
    sql_identifier(&sql, name);
    value(buf_str(&sql));
    buf_clear(&sql);

    struct ch_table table = lab_load_fine(database, name);
    struct stat status;
    ck_assert_str_eq(table.table, name);
    ck_assert_int_eq(stat(table.disks[0].table_path, &status), 0);
    ch_table_scratch_ddl(&table, LAB_DATABASE, "copy", &sql);
    value(buf_str(&sql));
    buf_clear(&sql);
    ch_table_clear(&table);

    /* An INSERT that names it, through the lexer and back. */
    buf_puts(&sql, "INSERT INTO ");
    sql_table(&sql, database, name);
    buf_puts(&sql, "(");
    sql_identifier(&sql, name);
    buf_puts(&sql, ") FORMAT TSV");
    struct insert_head head = {0};
    struct error error = {0};
    ck_assert_msg(insert_head_parse(sql.data, sql.len, &head, &error) == 0, "%s",
                  error_message(&error));
    ck_assert_str_eq(head.database, database);
    ck_assert_str_eq(head.table, name);
    struct buf again = {0};
    insert_head_rewrite(sql.data, sql.len, &head, head.database, head.table, &again);
    answer = lab_insert(buf_str(&again), "7\n");
    ck_assert_msg(answer.code == 0, "%s", answer.message);
    insert_head_clear(&head);
    buf_clear(&again);
    buf_clear(&sql);

    buf_puts(&sql, "SELECT name FROM system.tables WHERE database = ");
    sql_string(&sql, database);
    char *listed = mem_strdup(value(buf_str(&sql)));
    ck_assert_uint_eq(sql_tsv_unescape(listed), strlen(name));
    ck_assert_str_eq(listed, name);
    free(listed);
    buf_clear(&sql);
    buf_puts(&sql, "SELECT ");
    sql_identifier(&sql, name);
    buf_puts(&sql, " FROM ");
    sql_table(&sql, database, name);
    ck_assert_str_eq(value(buf_str(&sql)), "7");
    buf_clear(&sql);
    buf_puts(&sql, "DROP DATABASE ");
    sql_identifier(&sql, database);
    value(buf_str(&sql));
    buf_clear(&sql);
    free(database);
    lab_answer_clear(&answer);
}

START_TEST(strings_are_quoted)
{
    struct buf sql = {0};
    char all[256] = {0};
    for (int c = 1; c < 256; c++)
        all[c - 1] = (char)c;
    const char *texts[] = {
        all, "", "'", "\\", "\\'", "''", "\\\\'", "a\\0b", "x'; DROP TABLE y --"};
    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++) {
        buf_puts(&sql, "SELECT ");
        sql_string(&sql, texts[i]);
        char *got = mem_strdup(value(buf_str(&sql)));
        ck_assert_uint_eq(sql_tsv_unescape(got), strlen(texts[i]));
        ck_assert_str_eq(got, texts[i]);
        free(got);
        buf_clear(&sql);
    }
}

/* ---- statements ---- */

START_TEST(an_exception_is_taken_out_of_its_json)
{
    struct lab_answer answer = {0};
    const struct ch_statement statement = {
        .sql = "SELECT toString(throwIf(number = 0)) FROM numbers(1)", .shape = CH_JSON_ROWS("t")};
    lab_waiting = true;
    ch_query(lab_client, &statement, lab_answered, &answer);
    lab_wait();
    ck_assert_int_eq(answer.code, CHXA_E_CLICKHOUSE_REJECTED);
    ck_assert_msg(strncmp(answer.message, "Code: 395", 9) == 0, "%s", answer.message);
    lab_answer_clear(&answer);
}

START_TEST(exceptions_are_rejections)
{
    static const struct {
        const char *sql;
        int ch_code;
    } tests[] = {
        {"SELEC 1", 62},
        {"SELECT * FROM " LAB_DATABASE ".missing", 60},
        {"SELECT throwIf(number = 100000) FROM numbers(200000)", 395},
        {"SELECT sum(sleepEachRow(1)) FROM numbers(100) SETTINGS max_execution_time = 1", 159},
    };
    struct lab_answer answer = {0};
    for (size_t i = 0; i < sizeof tests / sizeof *tests; i++) {
        lab_answer_clear(&answer);
        answer = lab_run(tests[i].sql, NULL, 0);
        if (i == 2 && answer.ch_code == 46)
            continue; /* no such function on the oldest server */
        ck_assert_int_eq(answer.code, CHXA_E_CLICKHOUSE_REJECTED);
        ck_assert_msg(strncmp(answer.message, "Code: ", 6) == 0, "%s", answer.message);
        ck_assert_msg(answer.ch_code == tests[i].ch_code || i == 3, "%s", answer.message);
    }
    lab_answer_clear(&answer);
}

START_TEST(many_at_once)
{
    struct lab_answer answers[60] = {0};
    char sql[60][40];
    for (int i = 0; i < 60; i++) {
        snprintf(sql[i], sizeof sql[i], "SELECT %d + sleep(0.01)", i);
        struct ch_statement statement = {.sql = sql[i], .timeout_ms = 60000};
        ch_query(lab_client, &statement, lab_answered, &answers[i]);
    }
    for (int i = 0; i < 60; i++) {
        wait_for(&answers[i]);
        ck_assert_msg(answers[i].code == 0, "%s", answers[i].message);
        ck_assert_int_eq((int)strtol(answers[i].body, NULL, 10), i);
        lab_answer_clear(&answers[i]);
    }
}

static void count_processes(const char *query_id, int want)
{
    for (;;) { /* until the test's time limit */
        char sql[200];
        snprintf(sql, sizeof sql, "SELECT count() FROM system.processes WHERE query_id = '%s'",
                 query_id);
        if ((int)strtol(value(sql), NULL, 10) == want)
            return;
        uv_sleep(10);
    }
}

START_TEST(cancelled_upload_leaves_no_query)
{
    struct lab_answer answer = {0};
    struct ch_statement statement = {.sql = "INSERT INTO " LAB_DATABASE ".t FORMAT TSV",
                                     .query_id = "chxa-test-cancel"};
    struct ch_request *request = ch_upload(lab_client, &statement, on_drain, lab_answered, &answer);
    /* The servers begin when they have the first 256 KiB (max_query_size) of statement and body. */
    static char rows[1 << 20];
    memset(rows, '\n', sizeof rows);
    for (size_t i = 0; i < sizeof rows; i += 2)
        rows[i] = '1';
    ck_assert(write_rows(request, &answer, rows, sizeof rows));
    count_processes("chxa-test-cancel", 1);
    ch_request_cancel(request);
    wait_for(&answer);
    ck_assert_int_eq(answer.code, CHXA_E_CANCELLED);
    count_processes("chxa-test-cancel", 0);
    lab_answer_clear(&answer);
}

/* ---- uploads ---- */

START_TEST(upload_in_pieces)
{
    struct lab_answer answer = {0};
    struct ch_request *request = upload("INSERT INTO " LAB_DATABASE ".t FORMAT TSV", &answer);
    for (int i = 0; i < 1000; i++) {
        char row[20];
        int len = snprintf(row, sizeof row, "%d\n", i);
        ck_assert(write_rows(request, &answer, row, (size_t)len));
    }
    ch_upload_end(request);
    wait_for(&answer);
    ck_assert_msg(answer.code == 0, "%s", answer.message);
    ck_assert_str_eq(value("SELECT count(), sum(x) FROM " LAB_DATABASE ".t"), "1000\t499500");
    lab_answer_clear(&answer);
}

START_TEST(upload_of_a_query_without_rows)
{
    struct lab_answer answer =
        lab_insert("INSERT INTO " LAB_DATABASE ".t SELECT number FROM numbers(10)", "");
    ck_assert_msg(answer.code == 0, "%s", answer.message);
    ck_assert_str_eq(value("SELECT count() FROM " LAB_DATABASE ".t"), "10");
    lab_answer_clear(&answer);
}

/* A bad row early in a long body: the server answers in the middle of it, and its text must come
 * through whatever becomes of the connection. */
START_TEST(bad_row_in_a_long_body)
{
    char rows[65536];
    for (size_t i = 0; i < sizeof rows; i += 8)
        memcpy(rows + i, "1234567\n", 8);
    for (int k = 0; k < 15; k++) {
        struct lab_answer answer = {0};
        struct ch_request *request = upload("INSERT INTO " LAB_DATABASE ".t FORMAT TSV", &answer);
        size_t good = (size_t)k * sizeof rows;
        for (size_t sent = 0; sent < 64u << 20; sent += sizeof rows) {
            if (sent == good)
                ch_upload_write(request, "not a number\n", 13);
            if (!write_rows(request, &answer, rows, sizeof rows))
                break;
        }
        if (!answer.body)
            ch_upload_end(request);
        wait_for(&answer);
        ck_assert_msg(answer.code == CHXA_E_CLICKHOUSE_REJECTED, "%d: %d %s", k, answer.code,
                      answer.code ? answer.message : "accepted");
        ck_assert_msg(strstr(answer.message, "Cannot parse") != NULL, "%s", answer.message);
        ck_assert_int_gt(answer.ch_code, 0);
        lab_answer_clear(&answer);
    }
    /* And the column that does not exist, known before the first row. */
    struct lab_answer answer = {0};
    struct ch_request *request = upload("INSERT INTO " LAB_DATABASE ".t (no) FORMAT TSV", &answer);
    for (size_t sent = 0; sent < 64u << 20; sent += sizeof rows) {
        if (!write_rows(request, &answer, rows, sizeof rows))
            break;
    }
    if (!answer.body)
        ch_upload_end(request);
    wait_for(&answer);
    ck_assert_int_eq(answer.code, CHXA_E_CLICKHOUSE_REJECTED);
    ck_assert_int_eq(answer.ch_code, 16);
    lab_answer_clear(&answer);
}

static long memory_peak_kb(void)
{
    struct rusage usage;
    getrusage(RUSAGE_SELF, &usage);
    return usage.ru_maxrss;
}

START_TEST(long_body_needs_no_memory)
{
    static char rows[65536];
    const size_t total = (size_t)512 << 20;
    struct lab_answer answer = {0};
    value("CREATE TABLE " LAB_DATABASE ".n (x UInt64) ENGINE = Null");
    long before = memory_peak_kb();
    struct ch_request *request = upload("INSERT INTO " LAB_DATABASE ".n FORMAT RowBinary", &answer);
    for (size_t sent = 0; sent < total; sent += sizeof rows)
        ck_assert(write_rows(request, &answer, rows, sizeof rows));
    ch_upload_end(request);
    wait_for(&answer);
    ck_assert_msg(answer.code == 0, "%s", answer.message);
    ck_assert_int_lt(memory_peak_kb() - before, 8000);
    lab_answer_clear(&answer);
}

int main(void)
{
    lab_require();
    signal(SIGPIPE, SIG_IGN);
    return suite_main(60, setup, lab_teardown, {names_are_quoted, ROWS(names)},
                      {strings_are_quoted, 1}, {exceptions_are_rejections, 1},
                      {an_exception_is_taken_out_of_its_json, 1}, {many_at_once, 1},
                      {cancelled_upload_leaves_no_query, 1}, {upload_in_pieces, 1},
                      {upload_of_a_query_without_rows, 1}, {bad_row_in_a_long_body, 1},
                      {long_body_needs_no_memory, 1});
}
