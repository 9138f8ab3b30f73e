/* SPDX-License-Identifier: Apache-2.0
 *
 * The table of answers, cell by cell, written down once more: what each state of a record, and each error, is to each call.
 * tests/java/test_jdbc_calls.py reads both tables from this file, and holds the JDBC driver to them.
 */
#include "client/src/xa_table.h"
#include "lib/suite.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static const char *code_name(int code)
{
    static const struct {
        int code;
        const char *name;
    } names[] = {
        {XA_OK, "OK"},           {XAER_PROTO, "PROTO"},       {XAER_NOTA, "NOTA"},
        {XAER_DUPID, "DUPID"},   {XAER_INVAL, "INVAL"},       {XAER_ASYNC, "ASYNC"},
        {XAER_RMERR, "RMERR"},   {XAER_RMFAIL, "RMFAIL"},     {XA_RETRY, "RETRY"},
        {XA_RBROLLBACK, "RB"},   {XA_RBTIMEOUT, "RBTIMEOUT"}, {XA_RBINTEGRITY, "RBINTEGRITY"},
        {XA_HEURCOM, "HEURCOM"}, {XA_HEURRB, "HEURRB"},       {XA_HEURMIX, "HEURMIX"},
        {XA_HEURHAZ, "HEURHAZ"}};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (names[i].code == code)
            return names[i].name;
    }
    return "?";
}

static const char *const event_names[XA_EVENT_COUNT] = {
    "start", "join", "prepare", "commit", "commit one", "rollback", "forget"};

/* clang-format off */
/* "-" is an answer that contradicts itself: XAER_RMFAIL, so that the TM asks again. */
static const struct {
    enum chxa_txn_state state;
    int heuristic;
    bool timed_out;
    const char *codes[XA_EVENT_COUNT];
} answers[] = {
    /*                                                   start    join    prepare   commit    one phase  rollback  forget */
    {CHXA_STATE_UNKNOWN, XA_OK, false, {"-", "NOTA", "NOTA", "NOTA", "NOTA", "OK", "NOTA"}},
    {CHXA_STATE_INITIALIZED, XA_OK, false, {"DUPID", "-", "-", "PROTO", "-", "-", "PROTO"}},
    {CHXA_STATE_PREPARED, XA_OK, false, {"DUPID", "PROTO", "-", "-", "PROTO", "-", "PROTO"}},
    {CHXA_STATE_COMMITTING, XA_OK, false, {"DUPID", "PROTO", "PROTO", "RMFAIL", "RMFAIL", "RMFAIL", "PROTO"}},
    {CHXA_STATE_COMMITTED, XA_OK, false, {"DUPID", "PROTO", "PROTO", "OK", "OK", "HEURCOM", "OK"}},
    {CHXA_STATE_COMMITTED, XA_HEURRB, false, {"DUPID", "PROTO", "PROTO", "HEURRB", "HEURRB", "HEURRB", "OK"}},
    {CHXA_STATE_COMMITTED, XA_HEURMIX, false, {"DUPID", "PROTO", "PROTO", "HEURMIX", "HEURMIX", "HEURMIX", "OK"}},
    {CHXA_STATE_COMMITTED, XA_HEURHAZ, false, {"DUPID", "PROTO", "PROTO", "HEURHAZ", "HEURHAZ", "HEURHAZ", "OK"}},
    {CHXA_STATE_ABORTING, XA_OK, false, {"DUPID", "RB", "RB", "HEURRB", "RB", "RMFAIL", "RMFAIL"}},
    {CHXA_STATE_ABORTED, XA_OK, false, {"DUPID", "RB", "RB", "HEURRB", "RB", "OK", "OK"}},
    {CHXA_STATE_ABORTED, XA_OK, true, {"DUPID", "RBTIMEOUT", "RBTIMEOUT", "HEURRB", "RBTIMEOUT", "OK", "OK"}},
};

/* clang-format on */

START_TEST(every_state_of_a_record_to_every_call)
{
    for (size_t i = 0; i < sizeof answers / sizeof answers[0]; i++) {
        for (enum xa_event e = 0; e < XA_EVENT_COUNT; e++) {
            const char *want = answers[i].codes[e];
            if (strcmp(want, "-") == 0)
                want = "RMFAIL";
            const char *got = code_name(cx_xa_table_answer(
                answers[i].state, e, answers[i].heuristic, answers[i].timed_out));
            ck_assert_msg(strcmp(got, want) == 0, "%s %s: %s, not %s",
                          chxa_state_name(answers[i].state), event_names[e], got, want);
        }
    }
}

/* clang-format off */
/* name, its code, XA code, outcome known?; then each call; the last is commit with TMNOWAIT */
static const struct {
    int code, xa_code;
    bool known;
    const char *codes[XA_EVENT_COUNT];
    const char *nowait;
} errors[] = {
    {CHXA_ERR_STORE_UNAVAILABLE, XAER_RMFAIL, true, {"RMFAIL", "RMFAIL", "RMFAIL", "RMFAIL", "RMFAIL", "RMFAIL", "RMFAIL"}, "RMFAIL"},
    {CHXA_ERR_UNREACHABLE, XAER_RMFAIL, true, {"RMFAIL", "RMFAIL", "RMFAIL", "RMFAIL", "RMFAIL", "RMFAIL", "RMFAIL"}, "RMFAIL"},
    {CHXA_ERR_LOST, XAER_RMFAIL, false, {"RMFAIL", "RMFAIL", "RMFAIL", "RMFAIL", "RMFAIL", "RMFAIL", "RMFAIL"}, "RMFAIL"},
    {CHXA_ERR_PENDING, XAER_RMFAIL, false, {"RMFAIL", "RMFAIL", "RMFAIL", "RMFAIL", "RMFAIL", "RMFAIL", "RMFAIL"}, "RETRY"},
    {CHXA_ERR_BLOCKED, XAER_RMFAIL, false, {"RMFAIL", "RMFAIL", "RMFAIL", "RMFAIL", "RMFAIL", "RMFAIL", "RMFAIL"}, "RETRY"},
    {CHXA_ERR_BUSY, XAER_RMFAIL, true, {"RMFAIL", "RMFAIL", "RMFAIL", "RMFAIL", "RMFAIL", "RMFAIL", "RMFAIL"}, "RETRY"},
    /* a fault in the node: commit must not say that the rows are gone */
    {CHXA_ERR_INTERNAL, XAER_RMERR, false, {"RMFAIL", "RMFAIL", "RMFAIL", "RMFAIL", "RMFAIL", "RMFAIL", "RMFAIL"}, "RMFAIL"},
    {CHXA_ERR_INVALID_RECORD, XAER_RMERR, true, {"RMERR", "RMERR", "RMERR", "RMFAIL", "RMFAIL", "RMFAIL", "RMFAIL"}, "RMFAIL"},
    {CHXA_ERR_INVALID_REQUEST, XAER_INVAL, true, {"RMERR", "RMERR", "RMERR", "RMFAIL", "RMFAIL", "RMFAIL", "RMFAIL"}, "RMFAIL"},
    {CHXA_ERR_CREDENTIALS, XAER_RMERR, true, {"RMERR", "RMERR", "RMERR", "RMFAIL", "RMFAIL", "RMFAIL", "RMFAIL"}, "RMFAIL"},
    {CHXA_ERR_SCHEMA_CHANGED, XA_RBINTEGRITY, true, {"RBINTEGRITY", "RBINTEGRITY", "RBINTEGRITY", "RMFAIL", "RBINTEGRITY", "RMFAIL", "RMFAIL"}, "RMFAIL"},
    {CHXA_ERR_TXN_NOT_FOUND, XAER_NOTA, true, {"RMFAIL", "NOTA", "NOTA", "NOTA", "NOTA", "OK", "NOTA"}, "NOTA"},
    {CHXA_ERR_ROLLED_BACK, XA_HEURRB, true, {"DUPID", "RB", "RB", "HEURRB", "RB", "OK", "OK"}, "HEURRB"},
    {CHXA_ERR_HEURISTIC, XA_HEURMIX, true, {"HEURMIX", "HEURMIX", "HEURMIX", "HEURMIX", "HEURMIX", "HEURMIX", "HEURMIX"}, "HEURMIX"},
    {CHXA_ERR_HEURISTIC, 0, true, {"HEURHAZ", "HEURHAZ", "HEURHAZ", "HEURHAZ", "HEURHAZ", "HEURHAZ", "HEURHAZ"}, "HEURHAZ"},
    {CHXA_OK, 0, true, {"OK", "OK", "OK", "OK", "OK", "OK", "OK"}, "OK"},
    /* a 409 from which the state is missing says nothing */
    {CHXA_ERR_WRONG_STATE, XAER_PROTO, true, {"RMERR", "RMERR", "RMERR", "RMFAIL", "RMFAIL", "RMFAIL", "RMFAIL"}, "RMFAIL"},
};

/* clang-format on */

START_TEST(every_kind_of_error_to_every_call)
{
    for (size_t i = 0; i < sizeof errors / sizeof errors[0]; i++) {
        struct chxa_error error = {.code = errors[i].code,
                                   .xa_code = errors[i].xa_code,
                                   .outcome =
                                       errors[i].known ? CHXA_OUTCOME_KNOWN : CHXA_OUTCOME_UNKNOWN};
        for (enum xa_event e = 0; e < XA_EVENT_COUNT; e++) {
            const char *got = code_name(cx_xa_answer_code(e, &error, XA_OK, false, false));
            ck_assert_msg(strcmp(got, errors[i].codes[e]) == 0, "%s at %s: %s, not %s",
                          chxa_error_name(error.code), event_names[e], got, errors[i].codes[e]);
        }
        const char *got = code_name(cx_xa_answer_code(XA_EVENT_COMMIT, &error, XA_OK, false, true));
        ck_assert_msg(strcmp(got, errors[i].nowait) == 0, "%s at commit with TMNOWAIT: %s, not %s",
                      chxa_error_name(error.code), got, errors[i].nowait);
    }
}

/* The standard allows XA_RETRY of xa_commit in two phases and of xa_start only; rollback codes never of a two-phase commit;
 * and XAER_RMERR of xa_commit would say that the rows are gone. Over all errors there are. */
START_TEST(no_code_where_the_standard_has_none)
{
    for (int number = 0; number < 120; number++) {
        for (int xa = -9; xa <= XA_RBEND; xa++) {
            for (int bits = 0; bits < 4 * 7; bits++) {
                struct chxa_error error = {.code = -number,
                                           .xa_code = xa,
                                           .outcome =
                                               bits & 1 ? CHXA_OUTCOME_UNKNOWN : CHXA_OUTCOME_KNOWN,
                                           .state = (enum chxa_txn_state)(bits / 4)};
                bool nowait = bits & 2;
                int commit = cx_xa_answer_code(XA_EVENT_COMMIT, &error, 0, false, nowait);
                int one = cx_xa_answer_code(XA_EVENT_COMMIT_ONE, &error, 0, false, nowait);
                int rollback = cx_xa_answer_code(XA_EVENT_ROLLBACK, &error, 0, false, nowait);
                int prepare = cx_xa_answer_code(XA_EVENT_PREPARE, &error, 0, false, nowait);
                if (commit == XAER_RMERR || one == XAER_RMERR || commit >= XA_RBBASE ||
                    one == XA_RETRY || rollback == XA_RETRY || prepare == XA_RETRY ||
                    rollback == XAER_NOTA || (!nowait && commit == XA_RETRY))
                    ck_abort_msg("error %d, XA code %d, state %d", number, xa, bits / 4);
                if (number == 0)
                    break;
                if ((commit == XA_OK || prepare == XA_OK || one == XA_OK) &&
                    -number != CHXA_ERR_WRONG_STATE && -number != CHXA_ERR_ROLLED_BACK)
                    ck_abort_msg("a failure %d that is XA_OK", number);
            }
        }
    }
}

int main(void)
{
    return suite_main(0, NULL, NULL, {every_state_of_a_record_to_every_call, 1},
                      {every_kind_of_error_to_every_call, 1},
                      {no_code_where_the_standard_has_none, 1});
}
