/* SPDX-License-Identifier: Apache-2.0
 *
 * See advice_offers.h.
 */
#include "proto/advice_offers.h"

#include "proto/advice.h"
#include "proto/advice_copies.h"
#include "proto/member.h"
#include "proto/text.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Returns the joined texts, for the caller to free. Both programs terminate when out of memory. */
static char *join(const char *first, const char *second, const char *third)
{
    char *text;
    if (asprintf(&text, "%s%s%s", first, second, third) < 0)
        abort();
    return text;
}

bool advice_sees_all(const json_t *reader)
{
    return strcmp(member_text(reader, "role"), "user") != 0;
}

void advice_set_reader(json_t *record, json_t *reader)
{
    if (reader && strcmp(member_text(reader, "role"), "operator") != 0)
        json_object_set(record, "reader", reader);
}

char *advice_whom_to_ask(const json_t *record, enum advice_right right)
{
    const json_t *reader = json_object_get(record, "reader");
    const char *user = member_text(record, "user");
    if (reader == nullptr || (right == ADVICE_TO_WATCH && advice_sees_all(reader)))
        return nullptr;
    if (right != ADVICE_TO_END)
        return join("an operator", "", "");
    bool is_own = *user == '\0' || strcmp(user, member_text(reader, "user")) == 0;
    return is_own ? nullptr : join("user ", user, " or an operator");
}

/* Says why an unfinished transaction is not to be abandoned; or NULL. */
static const char *against_abandon(const json_t *record)
{
    if (!json_is_false(json_object_get(record, "owner_live")))
        return "its node is running";
    return advice_copies_at_hand(record) ? "a running node has a copy of its rows" : nullptr;
}

/* Says why an undecided transaction is not to be committed or rolled back; or NULL. */
static const char *against_decision(const json_t *record, bool commits)
{
    if (*member_text(record, "parent"))
        return "it ends only with its root";
    if (!commits)
        return advice_may_be_committed(record) ? "it may have been committed" : nullptr;
    if (member_true(record, "blocked"))
        return "its commit is blocked";
    return advice_copy_of(record, CHXA_TAIL_CONVERTED) ? "its rows could double" : nullptr;
}

/* Says why a commit is not to be retried, converted or discarded; or NULL. */
static const char *against_repair(const json_t *record, enum advice_action action)
{
    if (!member_true(record, "blocked") || member_true(record, "discarding"))
        return "its commit is not blocked";
    if (action == ADVICE_RETRY)
        return chxa_has_cause(record, CAUSE_SUPERSEDED)     ? "it could undo a later commit"
               : chxa_has_cause(record, CAUSE_ROWS_CHANGED) ? "its job must run again"
                                                            : nullptr;
    if (action == ADVICE_CONVERT)
        return advice_converts(record) ? nullptr : "its rows cannot be converted";
    return advice_discards(record) ? nullptr : "it removes rows, so it cannot commit in part";
}

char *advice_refusal(const json_t *record, enum advice_action action)
{
    bool decides = action == ADVICE_COMMIT || action == ADVICE_ROLLBACK;
    bool is_open = advice_is(record, "Prepared") ||
                   (action == ADVICE_ROLLBACK && advice_is(record, "Initialized"));
    if (decides ? !is_open : advice_finished(record))
        return join("it is ", advice_state(record), "");
    const char *against = advice_is_converting(record) ? "its rows are being converted"
                          : decides ? against_decision(record, action == ADVICE_COMMIT)
                          : action == ADVICE_ABANDON ? against_abandon(record)
                                                     : against_repair(record, action);
    if (against)
        return join(against, "", "");
    bool may_stand_in = action == ADVICE_ABANDON || (decides && advice_copies_spare_owner(record));
    if (json_is_false(json_object_get(record, "owner_live")) && !may_stand_in)
        return join("node ", member_text(record, "owner"), " is down");
    char *whom = advice_whom_to_ask(record, decides || action == ADVICE_RETRY ? ADVICE_TO_END
                                                                              : ADVICE_TO_OPERATE);
    char *refusal = whom ? join("only ", whom, " may do this") : nullptr;
    free(whom);
    return refusal;
}

#define ROWS_GO                                                                                    \
    "These rows are deleted. Nobody has seen them yet. That is right if their client writes them " \
    "again; if it does not, they are lost. "
#define OLD_ROWS_STAY "The tables keep the rows that its commit would remove. "
#define FOR_GOOD      "It cannot be undone."

const char *advice_effect(const json_t *record, enum advice_action action)
{
    bool only_removes = advice_only_removes(record);
    switch (action) {
    case ADVICE_COMMIT:
        return only_removes ? "No rows are added. " FOR_GOOD
                            : "These rows become visible. That is right only if their client will "
                              "not write them again; otherwise they double. " FOR_GOOD;
    case ADVICE_ROLLBACK:
        return only_removes                      ? "No rows are deleted. " OLD_ROWS_STAY FOR_GOOD
               : *member_text(record, "removes") ? ROWS_GO OLD_ROWS_STAY FOR_GOOD
                                                 : ROWS_GO FOR_GOOD;
    case ADVICE_RETRY:
        return "The commit is tried at once, not only after its pause.";
    case ADVICE_CONVERT:
        return "The staged rows are rewritten to the table as it is now, and committed. Dropped "
               "columns are left out, new ones get their defaults. If a value does not fit its "
               "new type, nothing is done.";
    case ADVICE_DISCARD:
        return "What can be committed is committed. All other rows are given up, at most these. "
               "Afterwards, the transaction's page says which rows to load again.";
    default:
        if (*member_text(record, "copy_of"))
            return "Do this only if the disk of that node is lost for good. Only this second copy "
                   "is given up. See its transaction before you load rows again, or they double.";
        return only_removes
                   ? "Do this only if the disk of that node is lost for good. Then run the job "
                     "again, because its tables may keep the rows that it was to remove."
                   : "Do this only if the disk of that node is lost for good. Its rows are given "
                     "up: load them again from their source. If the transaction was Committing, "
                     "look in its tables first which rows are there.";
    }
}
