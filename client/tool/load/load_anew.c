/* SPDX-License-Identifier: Apache-2.0
 *
 * Lets a named load start over under its id, if its transaction can never commit.
 *
 * The id is all that keeps a repeat from doubling the rows. So it is freed only after the node has
 * shown a clean rollback, and only that very record is removed: another run may have been faster.
 * A run that dies between the rollback and the removal leaves the rest to the next one.
 */
#include "client/tool/ask.h"
#include "load.h"
#include "proto/advice.h"
#include "proto/text.h"

#include <inttypes.h>

static bool may_have_rows(const json_t *record)
{
    return *member_text(record, "heuristic") || chxa_has_cause(record, CAUSES_HAZARD);
}

/* No conversion can help a commit that removes rows. */
static bool is_blocked_for_good(const json_t *record)
{
    return advice_is(record, "Prepared") && member_true(record, "blocked") &&
           (member_true(record, "deletes") || member_true(record, "overwrites")) &&
           chxa_has_cause(record, CAUSE_TABLE_ALTERED | CAUSE_ROWS_CHANGED);
}

/* True if a node or this tool has rolled it back. Anybody else may have meant to stop the load. */
static bool has_failed(const json_t *record)
{
    const char *given = member_text(record, "given_reason");
    return *given ? chxa_has_prefix(given, LOAD_REASON)
                  : *member_text(record, "reason") || chxa_has_cause(record, CAUSE_LEFT_WITH_ROWS);
}

bool load_anew_is_due(const struct load *load, const json_t *record)
{
    if (may_have_rows(record) || chxa_has_cause(record, CAUSE_SUPERSEDED))
        return false;
    if (chxa_has_prefix(advice_state(record), "Abort"))
        return has_failed(record) || load->has_other_columns;
    if (!advice_is(record, "Initialized"))
        return is_blocked_for_good(record) ||
               (advice_is(record, "Prepared") && load->has_other_columns && load->differs);
    int code = load->tool->failure;
    return load->has_other_columns || code == CHXA_ERR_SCHEMA_CHANGED ||
           code == CHXA_ERR_PARTS_LOST || code == CHXA_ERR_ROLLBACK_ONLY;
}

bool load_anew_ask(const struct load *load)
{
    struct chxa_error error;
    json_t *record = NULL;
    return ask(load->tool, NULL, "GET", ask_txn_path(load->xid, ""), NULL, &record, &error) ==
               TOOL_OK &&
           load_anew_is_due(load, record);
}

int load_anew_free_id(struct load *load, struct chxa_error *error)
{
    json_t *record = NULL;
    const char *path = ask_txn_path(load->xid, "");
    int rc = ask(load->tool, NULL, "GET", path, NULL, &record, error);
    if (rc == TOOL_OK && advice_is(record, "Aborted") && !may_have_rows(record)) {
        const char *seen = tool_printf("%" PRId64, member_number(record, "created_ms"));
        rc = ask(load->tool, NULL, "DELETE", ask_query_add(path, "created_ms", seen), NULL, &record,
                 error);
    }
    return rc == TOOL_NOT_FOUND ? TOOL_OK : rc;
}

int load_anew_clear(struct load *load, const json_t *record)
{
    struct chxa_error error;
    const char *why = member_text(record, "reason");
    why = *why ? why : member_text(record, "given_reason");
    tool_complain("%s starts over, because its earlier run cannot go on: %s", load->xid,
                  *why ? why : "the table's columns have changed");
    if (!advice_is(record, "Aborted") &&
        chxa_rollback(load->tool->client, load->xid, load->owner_url, LOAD_REASON "starts over", 0,
                      &error) != CHXA_OK &&
        error.code != CHXA_ERR_WRONG_STATE) /* its commit was decided after all */
        return ask_failed(load->tool, load->xid, &error);
    if (load_anew_free_id(load, &error) == TOOL_OK)
        return TOOL_OK;
    int rc = ask_failed(load->tool, load->xid, &error);
    tool_complain("nothing was loaded: run the same command again");
    return rc;
}
