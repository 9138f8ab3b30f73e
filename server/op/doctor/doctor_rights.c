/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the grants that a table needs beyond an INSERT (doctor_private.h). It asks ClickHouse what
 * the caller may do directly, and then whether a transaction could do the same.
 *
 * A missing one is only a warning, because the table can be written without it.
 */
#include "op/doctor/doctor_private.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "ch/ch_codes.h"
#include "proto/member.h"
#include "sql/sql.h"

#include <stdlib.h>
#include <string.h>

/* What the caller may do directly. Each needs the grants of those before it, too. */
enum ability { MAY_INSERT, MAY_OVERWRITE, MAY_DELETE };

static const struct need {
    enum ability ability;
    enum grant_id grant;
    const char *purpose;
} needs[] = {
    {MAY_INSERT, GRANT_WRITE, "checking a repeated load"},
    {MAY_INSERT, GRANT_MERGE, "waking its merges"},
    {MAY_OVERWRITE, GRANT_REPLACE, "removing rows"},
    {MAY_DELETE, GRANT_MUTATE, "removing rows"},
    {MAY_DELETE, GRANT_TEMPORARY, "a DELETE with a subquery"},
    {MAY_DELETE, GRANT_SUBQUERY, "a DELETE with a subquery"},
};
#define N_NEEDS (sizeof needs / sizeof needs[0])

struct review {
    const struct doctor_request *request;
    const struct ch_table *table;
    json_t *finding;
    enum ability ability; /* the most, until ClickHouse says no */
    size_t at;            /* in needs */
    void (*done)(void *arg);
    void *arg;
};

static void review_end(struct review *review)
{
    review->done(review->arg);
    free(review);
}

/* Adds a remark to the finding's message, once. */
static void warn(struct review *review, const char *remark, const char *rest)
{
    const char *message = member_text(review->finding, "message");
    if (strstr(message, remark) == NULL)
        finding_set(review->finding, DOCTOR_WARNING, "%s; %s%s", message, remark, rest);
}

/* Ends the review, and returns true, if ClickHouse has not answered or has no CHECK GRANT. */
static bool ends_unanswered(struct review *review, const struct ch_answer *answer)
{
    if (answer->code == 0 && !review->request->coord->halted)
        return false;
    if (answer->code && answer->ch_code != CH_SYNTAX_ERROR)
        warn(review, "not all grants were checked: ", error_message(answer->error));
    review_end(review);
    return true;
}

static void ask_need(struct review *review);

static void need_told(void *arg, const struct ch_answer *answer)
{
    struct review *review = arg;
    const struct need *need = &needs[review->at++];
    if (ends_unanswered(review, answer))
        return;
    if (ch_denies(answer)) {
        warn(review, need->purpose, " needs a grant");
        finding_grant_listed(review->finding, review->request, need->grant,
                             review->table->database);
    }
    ask_need(review);
}

static void ask_need(struct review *review)
{
    if (review->at < N_NEEDS && needs[review->at].ability <= review->ability)
        doctor_check_grant(review->request, needs[review->at].grant, review->table, need_told,
                           review);
    else
        review_end(review);
}

static void ask_caller(struct review *review, const char *right, ch_answer_cb *done)
{
    struct buf sql = {0};
    sql_put(&sql, "CHECK GRANT %s ON %t", right, review->table->database, review->table->table);
    doctor_ask(review->request->coord, review->request->caller, &sql, done, review);
}

/* In a transaction, a TRUNCATE is an overwrite, so its user needs the ALTER DELETE that they lack. */
static void truncate_told(void *arg, const struct ch_answer *answer)
{
    struct review *review = arg;
    if (ends_unanswered(review, answer))
        return;
    if (ch_grants(answer)) {
        warn(review, "TRUNCATE", " needs a grant");
        finding_grant(review->finding, "GRANT %s ON %t TO %i", grant_rows[GRANT_REPLACE].rights,
                      review->table->database, review->table->table, doctor_user(review->request));
    } else {
        review->ability = MAY_INSERT;
    }
    ask_need(review);
}

static void delete_told(void *arg, const struct ch_answer *answer)
{
    struct review *review = arg;
    if (ends_unanswered(review, answer))
        return;
    if (ch_grants(answer))
        ask_need(review);
    else
        ask_caller(review, "TRUNCATE", truncate_told);
}

void doctor_rights(const struct doctor_request *request, const struct ch_table *table,
                   json_t *finding, void (*done)(void *arg), void *arg)
{
    enum ability most = request->hop ? MAY_OVERWRITE : MAY_DELETE; /* shards take no DELETE */
    struct review *review = mem_alloc(sizeof *review);
    *review = (struct review){request, table, finding, most, 0, done, arg};
    ask_caller(review, "ALTER DELETE", delete_told);
}
