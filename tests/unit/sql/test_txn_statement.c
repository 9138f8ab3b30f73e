/* SPDX-License-Identifier: Apache-2.0
 *
 * The statements that begin and end a transaction, and the sorting of all others.
 */
#include "sql/txn_statement.h"

#include "base/mem.h"
#include "lib/suite.h"

#include <stdlib.h>
#include <string.h>

static const struct {
    const char *text;
    const char *xid;
    enum txn_verb verb;
    bool is_clickhouses;
} sound[] = {
    {"BEGIN TRANSACTION", "", VERB_BEGIN, true},
    {"start transaction", "", VERB_BEGIN, true},
    {"Begin", "", VERB_BEGIN, false},
    {"BEGIN WORK", "", VERB_BEGIN, false},
    {"BEGIN TRANSACTION 'job:1.a_b-C'", "job:1.a_b-C", VERB_BEGIN, false},
    {"BEGIN/**/TRANSACTION'a'", "a", VERB_BEGIN, false},
    {"BEGIN TRANSACTION SETTINGS chxa_copies=2, chxa_compact = true", "", VERB_BEGIN, false},
    {"SET chxa_begin = 'a'", "a", VERB_BEGIN, false},
    {"set `CHXA_BEGIN`='a'", "a", VERB_BEGIN, false},
    {"COMMIT", "", VERB_COMMIT, true},
    {"COMMIT TRANSACTION", "", VERB_COMMIT, false},
    {"rollback", "", VERB_ROLLBACK, true},
    {"ROLLBACK WORK", "", VERB_ROLLBACK, false},
    {"PREPARE TRANSACTION 'a'", "a", VERB_PREPARE, false},
    {"SET chxa_prepare = 'a'", "a", VERB_PREPARE, false},
    {"COMMIT PREPARED 'a'", "a", VERB_COMMIT_PREPARED, false},
    {"SET chxa_commit = 'a'", "a", VERB_COMMIT_PREPARED, false},
    {"SET chxa_audit = 'a'", "a", VERB_AUDIT, false},
    {"ROLLBACK PREPARED 'a'", "a", VERB_ROLLBACK_PREPARED, false},
    {"SET chxa_rollback = 'a'", "a", VERB_ROLLBACK_PREPARED, false},
};
static const char *const heads[] = {"", " \n\t", "-- COMMIT\n", "/* x */", "# a\n", "\xEF\xBB\xBF"};
static const char *const tails[] = {"",     ";", " ;; \n", "\n FORMAT Native", "; format TSV;",
                                    " -- x"};

START_TEST(a_statement_is_read_in_each_form)
{
    for (int i = 0; i < ROWS(heads) * ROWS(tails); i++) {
        char *text =
            mem_printf("%s%s%s", heads[i % ROWS(heads)], sound[_i].text, tails[i / ROWS(heads)]);
        struct txn_statement got;
        for (size_t len = 0; len <= strlen(text); len++) {
            txn_statement_read(text, len, false, &got);
            ck_assert_msg(got.verb == VERB_UNDECIDED, "%zu bytes of %s", len, text);
        }
        txn_statement_read(text, strlen(text), true, &got);
        ck_assert_msg(got.verb == sound[_i].verb && got.problem == NULL, "%s", text);
        ck_assert_str_eq(got.xid, sound[_i].xid);
        ck_assert(got.is_clickhouses == sound[_i].is_clickhouses);
        free(text);
    }
}

static const struct {
    const char *text;
    enum txn_verb verb;
    const char *problem;
} malformed[] = {
    {"BEGIN; SELECT 1", VERB_BEGIN, "request of its own"},
    {"BEGIN TRANSACTION load", VERB_BEGIN, "nothing after it"},
    {"BEGIN TRANSACTION \"a\"", VERB_BEGIN, "nothing after it"},
    {"BEGIN TRANSACTION 'a", VERB_BEGIN, "nothing after it"},
    {"BEGIN TRANSACTION $$a$$", VERB_BEGIN, "single quotes"},
    {"BEGIN TRANSACTION ''", VERB_BEGIN, "1-280"},
    {"BEGIN TRANSACTION 'a''b'", VERB_BEGIN, "1-280"},
    {"BEGIN FORMAT", VERB_BEGIN, "name of a format"},
    {"SET chxa_begin", VERB_BEGIN, "expected ="},
    {"SET chxa_begin = {id:String}", VERB_BEGIN, "single quotes"},
    {"SET chxa_begin = 'a', max_threads = 1", VERB_BEGIN, "no other setting"},
    {"SET a = [1, 2], chxa_commit = 'a'", VERB_COMMIT_PREPARED, "no other setting"},
    {"COMMIT 'a'", VERB_COMMIT, "nothing after it"},
    {"COMMIT PREPARED", VERB_COMMIT_PREPARED, "single quotes"},
    {"ROLLBACK TO SAVEPOINT a", VERB_ROLLBACK, "nothing after it"},
    {"PREPARE TRANSACTION", VERB_PREPARE, "single quotes"},
};

START_TEST(a_malformed_one_keeps_its_verb)
{
    struct txn_statement got;
    txn_statement_read(malformed[_i].text, strlen(malformed[_i].text), true, &got);
    ck_assert_int_eq(got.verb, malformed[_i].verb);
    ck_assert_msg(got.problem && strstr(got.problem, malformed[_i].problem), "%s", got.problem);
    ck_assert(*got.xid == '\0' && !got.is_clickhouses);
}

START_TEST(an_id_has_at_most_280_characters)
{
    for (int len = 280; len <= 281; len++) {
        struct txn_statement got;
        char *text = mem_printf("BEGIN TRANSACTION '%0*d'", len, 0);
        txn_statement_read(text, strlen(text), true, &got);
        ck_assert_uint_eq(strlen(got.xid), len == 280 ? 280 : 0);
        ck_assert((got.problem == NULL) == (len == 280));
        free(text);
    }
}

static const struct {
    const char *text;
    enum txn_verb verb;
} others[] = {
    {"", VERB_READ},
    {"select 'COMMIT'", VERB_READ},
    {"SELECT 'open", VERB_READ},
    {"((SELECT 1))", VERB_READ},
    {"FROM t SELECT a", VERB_READ},
    {"WITH 'INSERT INTO' AS a SELECT a", VERB_READ},
    {"SELECT a FROM t GROUP BY parallel WITH TOTALS", VERB_READ},
    {"SHOW TABLES", VERB_READ},
    {"DESCRIBE t", VERB_READ},
    {"DESC t", VERB_READ},
    {"EXISTS t", VERB_READ},
    {"EXPLAIN AST INSERT INTO t VALUES", VERB_READ},
    {"USE db", VERB_SET},
    {"SET log_comment = 'chxa_begin', chxa_beginning = 1", VERB_SET},
    {"SET ROLE DEFAULT", VERB_SET},
    {"insert into t values (1)", VERB_INSERT},
    {"INSERT", VERB_INSERT},
    {"WITH a AS (SELECT 1) INSERT INTO t SELECT * FROM a", VERB_INSERT},
    {"SET DEFAULT ROLE NONE TO ann", VERB_OTHER},
    {"USE db PARALLEL WITH DROP TABLE t", VERB_OTHER},
    {"SELECT 1 AS a PARALLEL /* /* */ */ WITH DROP TABLE t", VERB_OTHER},
    {"SELECT 1 AS a /* /* */ */ PARALLEL WITH DROP TABLE t", VERB_OTHER},
    {"WITH 1 AS a /* /* */ */ INSERT INTO t SELECT a", VERB_OTHER},
    {"/* /* */ */ SELECT 1", VERB_OTHER},
    {"CREATE TABLE t AS SELECT 1", VERB_OTHER},
    {"CREATE OR REPLACE TEMPORARY TABLE t AS SELECT 1", VERB_INSERT},
    {"CREATE TEMPORARY TABLE t (a UInt8) PARALLEL WITH DROP TABLE u", VERB_OTHER},
    {"drop table if exists `t` sync", VERB_INSERT},
    {"DROP TABLE db.t", VERB_OTHER},
    {"DROP TEMPORARY TABLE t ON CLUSTER c", VERB_OTHER},
    {"ALTER TABLE {db:Identifier}.t DELETE WHERE 1", VERB_INSERT},
    {"ALTER TABLE db.t DROP PARTITION 1", VERB_INSERT},
    {"ALTER TABLE db.t DROP COLUMN partition", VERB_OTHER},
    {"SYSTEM FLUSH LOGS", VERB_OTHER},
    {"BEGINNING", VERB_OTHER},
    {"START MERGES", VERB_OTHER},
    {"PREPARE a AS SELECT 1", VERB_OTHER},
    {"\x01\x02", VERB_OTHER},
};

START_TEST(the_others_are_sorted)
{
    const char *text = others[_i].text;
    struct txn_statement got;
    txn_statement_read(text, strlen(text), true, &got);
    ck_assert_msg(got.verb == VERB_OTHER && got.problem == NULL, "%s", text);
    ck_assert_msg(txn_statement_sort(text, strlen(text), true) == others[_i].verb, "%s", text);
    for (size_t len = 0; len <= strlen(text); len++) {
        enum txn_verb early = txn_statement_sort(text, len, false);
        ck_assert_msg(early == VERB_UNDECIDED || early == others[_i].verb, "%zu of %s", len, text);
    }
}

START_TEST(the_first_word_lets_a_read_go)
{
    struct txn_statement got;
    txn_statement_read("SELECT ", 7, false, &got);
    ck_assert_int_eq(got.verb, VERB_OTHER);
}

int main(void)
{
    return suite_main(0, NULL, NULL, {a_statement_is_read_in_each_form, ROWS(sound)},
                      {a_malformed_one_keeps_its_verb, ROWS(malformed)},
                      {an_id_has_at_most_280_characters, 1}, {the_others_are_sorted, ROWS(others)},
                      {the_first_word_lets_a_read_go, 1});
}
