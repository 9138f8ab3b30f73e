/* SPDX-License-Identifier: Apache-2.0
 *
 * chxa commit, rollback, forget, resolve and abandon. Each acts on a list of ids, reports every
 * result, and exits with the worst code. Before discarding staged rows, the user must type the id
 * on a terminal, or pass --force.
 */
#include "ask.h"
#include "proto/advice.h"
#include "proto/advice_copies.h"
#include "proto/advice_list.h"
#include "proto/advice_offers.h"
#include "proto/text.h"
#include "text.h"
#include "view.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

/* The action as a phrase: "roll it back", "commit it". */
static const char *do_it(const struct tool *tool, const char *action)
{
    if (tool->options->waive_quorum)
        return "waive its quorum";
    if (tool->options->replace_later)
        return "let it replace a later run";
    return tool->command == TOOL_CMD_rollback ? "roll it back" : tool_printf("%s it", action);
}

static const char *action_of(const struct tool *tool)
{
    const struct tool_options *options = tool->options;
    return options->convert         ? "convert"
           : options->discard       ? "discard"
           : options->replace_later ? "replace_later"
           : options->waive_quorum  ? "waive_quorum"
                                    : tool_command_name(tool->command);
}

static bool may_commit(const struct tool *tool)
{
    return tool->command == TOOL_CMD_commit || tool->command == TOOL_CMD_resolve;
}

static void put_given_up(const struct tool *tool)
{
    char *text = advice_given_up(tool->ended);
    if (text && tool->document)
        json_object_set_new(tool->document, "given_up", json_string(text));
    else if (text)
        text_wrap(stdout, "", text, tool->width);
    free(text);
}

/* ---- checking the record first ---- */

/* "Prepared, 12 000 rows" */
static const char *describe(const json_t *record)
{
    int64_t n = member_number(record, "rows");
    char *removal = advice_removal(record);
    return tool_printf("%s, %s row%s%s%s", advice_state(record), text_count(n), n == 1 ? "" : "s",
                       removal ? ", and its commit removes " : "",
                       removal ? (char *)tool_keep(removal) : "");
}

/* Follows the state table in PROTOCOL.md. */
static bool is_allowed(const struct tool *tool, const json_t *record)
{
    switch (tool->command) {
    case TOOL_CMD_commit:
        return advice_is(record, "Initialized")
                   ? tool->options->one_phase
                   : !advice_is(record, "Aborting") && !advice_is(record, "Aborted");
    case TOOL_CMD_rollback:
        return !advice_is(record, "Committing") && !advice_is(record, "Committed");
    case TOOL_CMD_forget:
        return advice_finished(record);
    case TOOL_CMD_resolve:
        if (tool->options->waive_quorum)
            return advice_is(record, "Committing");
        return member_true(record, "blocked");
    default:
        return !advice_finished(record);
    }
}

/* True if another node would do it while the owner is down. */
static bool can_stand_in(const struct tool *tool, const json_t *record, const json_t *live)
{
    const char *copy = advice_copies_node(record);
    if (*member_text(record, "parent"))
        return false;
    if (tool->command == TOOL_CMD_rollback)
        return !advice_may_be_committed(record);
    return (tool->command == TOOL_CMD_commit || tool->options->waive_quorum) &&
           advice_copies_spare_owner(record) && (*copy == '\0' || json_object_get(live, copy));
}

/* Predicts the exit code of an action that the state allows. *ret_but: why it would fail. */
static int foretell(struct tool *tool, json_t *record, const char **ret_but)
{
    const char *owner = member_text(record, "owner");
    bool abandons = tool->command == TOOL_CMD_abandon;
    advice_set_reader(record, ask_reader(tool));
    char *whom = advice_whom_to_ask(
        record, abandons || tool->command == TOOL_CMD_resolve ? ADVICE_TO_OPERATE : ADVICE_TO_END);
    if (whom) {
        *ret_but = tool_printf(", but only %s may do this", (char *)tool_keep(whom));
        return ask_exit_of(&(struct chxa_error){.code = CHXA_ERR_ACCESS_DENIED});
    }
    json_t *live = advice_finished(record) ? NULL : ask_live_nodes(tool);
    bool is_known = live, is_live = json_object_get(live, owner);
    bool is_stood_in = live && can_stand_in(tool, record, live);
    json_decref(live);
    if (is_known && is_live == abandons && !is_stood_in) {
        *ret_but = tool_printf(", but node %s is %s", owner, is_live ? "running" : "down");
        return is_live ? TOOL_REFUSED : TOOL_UNREACHABLE;
    }
    if (tool->command == TOOL_CMD_commit && member_true(record, "blocked")) {
        *ret_but = tool_printf(chxa_has_cause(record, CAUSE_OVERTAKEN) ? ", but %s"
                                                                       : ", but at the last try %s",
                               member_text(record, "reason"));
        return TOOL_UNKNOWN;
    }
    *ret_but = "";
    return TOOL_OK;
}

static bool is_sink(struct tool *tool, const char *name)
{
    struct view view;
    view_init(&view, tool);
    bool exists = view_sink(&view, name) != NULL;
    view_clear(&view);
    return exists;
}

/* Returns the record if the command may proceed. Otherwise reports why not (with --dry-run, what
 * would happen) and returns NULL. A dry run of --convert proceeds, because only the owner can test
 * whether the rows convert. */
static const json_t *look(struct tool *tool, const char *xid, const char *action, int *ret_rc)
{
    struct chxa_error error;
    json_t *record;
    *ret_rc = ask(tool, NULL, "GET", ask_txn_path(xid, ""), NULL, &record, &error);
    if (*ret_rc != TOOL_OK) {
        const char *sentence = "nothing was done";
        if (*ret_rc == TOOL_NOT_FOUND && tool->command == TOOL_CMD_forget && is_sink(tool, xid))
            sentence =
                tool_printf("this is a sink, and not a transaction; chxa retire %s%s forgets it",
                            chxa_dashes(xid), xid);
        ask_report(tool, xid, action, *ret_rc, sentence, NULL, &error);
        return NULL;
    }
    bool allowed = is_allowed(tool, record);
    if (allowed && (!tool->options->dry_run || tool->options->convert))
        return record;
    const char *but = "";
    int would = allowed ? foretell(tool, record, &but) : TOOL_REFUSED;
    bool incomplete = tool->command == TOOL_CMD_commit && advice_is(record, "Initialized");
    const char *now = describe(record), *doing = do_it(tool, action);
    /* A script gets the error that the node would have answered. */
    bool is_error = tool->document && !allowed && !tool->options->dry_run;
    error = (struct chxa_error){.code = CHXA_ERR_WRONG_STATE};
    snprintf(error.message, sizeof error.message, "the transaction is %s", advice_state(record));
    *ret_rc = ask_report(tool, xid, action, would,
                         allowed ? tool_printf("would %s (it is %s)%s", doing, now, but)
                                 : tool_printf("cannot %s: it is %s%s", doing, now,
                                               incomplete ? "; --one-phase allows it" : ""),
                         advice_state(record), is_error ? &error : NULL);
    return NULL;
}

/* ---- ending the transaction ---- */

/* Repeats the request until the transaction has ended or the deadline has passed. */
static int ask_end(struct tool *tool, const char *xid, const json_t *body, json_t **ret_answer,
                   struct chxa_error *ret_error)
{
    bool forgets = tool->command == TOOL_CMD_forget, abandons = tool->command == TOOL_CMD_abandon;
    int64_t until = tool_clock_ms(CLOCK_MONOTONIC) + tool->deadline_ms;
    /* Wait at most a second per request, so we can show what is causing a delay. */
    unsigned wait_ms = tool->deadline_ms < 2000 ? tool->deadline_ms / 2 : 1000;
    const char *wait = abandons ? "" : tool_printf("?wait_ms=%u", wait_ms), *told = NULL;
    const char *verb = tool_printf("/%s%s", tool_command_name(tool->command), wait);
    const char *path = ask_txn_path(xid, forgets ? "" : verb);
    if (tool->options->quorum.value)
        path = ask_query_add(path, "quorum", tool_printf("%" PRIu64, tool->options->quorum.value));
    int rc;
    do {
        rc = ask(tool, NULL, forgets ? "DELETE" : "POST", path, forgets ? NULL : body, ret_answer,
                 ret_error);
        if (ret_error->http_status != 202)
            break;
        const char *reason = advice_obstacle(*ret_answer);
        if ((told == NULL || strcmp(told, reason) != 0) && ask_can_prompt())
            tool_complain("%s: %s. Waiting for its end", xid,
                          *reason ? reason : advice_state(*ret_answer));
        told = reason;
        nanosleep(&(struct timespec){.tv_nsec = 20000000}, NULL); /* wait_ms_max may be 0 */
    } while (tool_clock_ms(CLOCK_MONOTONIC) < until);
    if (told && rc == TOOL_UNREACHABLE)
        return TOOL_UNKNOWN; /* it was under way */
    if (forgets && rc == TOOL_NOT_FOUND) {
        ret_error->code = CHXA_OK; /* it existed, so an earlier answer was lost */
        return TOOL_OK;
    }
    return rc;
}

/* record: as read before the request. */
static int finish(struct tool *tool, const json_t *record, const char *action, const json_t *body)
{
    static const char *const done[TOOL_CMD_COUNT] = {[TOOL_CMD_commit] = "committed",
                                                     [TOOL_CMD_rollback] = "rolled back",
                                                     [TOOL_CMD_forget] = "forgotten"};
    const char *xid = member_text(record, "xid");
    struct chxa_error error;
    json_t *answer;
    int rc = ask_end(tool, xid, body, &answer, &error);
    const char *state = json_string_value(json_object_get(answer, "state"));
    const char *heuristic = member_text(answer, "heuristic"), *reason = advice_obstacle(answer);
    if (rc == TOOL_OK && !advice_finished(record) && !advice_is(record, "Aborting"))
        json_array_append(tool->ended, answer);
    if (rc == TOOL_OK && tool->command == TOOL_CMD_commit && *heuristic)
        return ask_report(
            tool, xid, action, TOOL_REFUSED,
            strcmp(heuristic, "hazard") == 0
                ? "committed as hazard: chxa show says what to check"
                : tool_printf("committed, but an operator gave up some of its rows: %s", heuristic),
            state, NULL);
    const char *sentence =
        rc == TOOL_OK && tool->options->dry_run
            ? tool_printf("would %s it; it is %s now", action, state)
        : rc == TOOL_OK && tool->command == TOOL_CMD_rollback && *heuristic
            ? "ended as hazard: its rows may be in their tables"
        : rc == TOOL_OK && tool->options->discard && *heuristic
            ? tool_printf("%s: it is %s now, and its tables %s some of its rows: see chxa show",
                          action, state, strcmp(heuristic, "hazard") == 0 ? "may lack" : "lack")
        : rc == TOOL_OK && done[tool->command] ? done[tool->command]
        : rc == TOOL_OK                        ? tool_printf("%s: it is %s now", action, state)
        : error.http_status == 202
            ? tool_printf("not finished yet; it is %s%s%s. It continues by itself as long as chxad "
                          "runs. The same command waits for it",
                          state, *reason ? ": " : "", reason)
        : error.code == CHXA_ERR_BLOCKED ? "not finished; chxa show says what to do"
        : rc == TOOL_UNKNOWN             ? "the outcome is not known: run the command again"
        : rc == TOOL_REFUSED             ? "refused"
                                         : "failed";
    return ask_report(tool, xid, action, rc, sentence, state, &error);
}

/* A person may have thought for long. Meanwhile, the id may have come to stand for other rows. */
static int look_again(struct tool *tool, const json_t *shown, const char *action)
{
    const char *xid = member_text(shown, "xid");
    int rc;
    const json_t *now = look(tool, xid, action, &rc);
    if (now == NULL || (member_number(now, "created_ms") == member_number(shown, "created_ms") &&
                        member_number(now, "prepared_ms") == member_number(shown, "prepared_ms")))
        return rc;
    return ask_report(tool, xid, action, TOOL_REFUSED,
                      "nothing was done: it was prepared, or begun again, meanwhile",
                      advice_state(now), NULL);
}

/* Refuses a commit that would pass an earlier transaction of its sink, which the user has not named. */
static int check_order(struct tool *tool, const json_t *record, const char *action)
{
    const char *xid = member_text(record, "xid"), *name = member_text(record, "sink");
    if (!may_commit(tool) || tool->options->dry_run || !*name || !advice_is(record, "Prepared"))
        return TOOL_OK;
    struct chxa_error error;
    json_t *sink;
    int rc = ask(tool, NULL, "GET", ask_sink_path(name), NULL, &sink, &error);
    if (rc == TOOL_UNREACHABLE || rc == TOOL_UNKNOWN)
        return ask_report(tool, xid, action, rc, "nothing was done", NULL, &error);
    const char *first = advice_comes_first(record, json_object_get(sink, "open"));
    return first ? ask_report(tool, xid, action, TOOL_REFUSED, tool_printf(ADVICE_NOT_FIRST, first),
                              advice_state(record), NULL)
                 : TOOL_OK;
}

static int end_one(struct tool *tool, const char *xid)
{
    const struct tool_options *options = tool->options;
    const char *action = action_of(tool);
    int rc;
    const json_t *record = look(tool, xid, action, &rc);
    if (record == NULL || (rc = check_order(tool, record, action)) != TOOL_OK)
        return rc;
    const char *what = NULL; /* describes what would be lost */
    bool checked = tool->command == TOOL_CMD_rollback && advice_may_be_committed(record);
    if (checked)
        what = "it may have been committed, and its client will write its rows again";
    else if (tool->command == TOOL_CMD_rollback && advice_is(record, "Prepared"))
        what = advice_only_removes(record) ? "its client relies on that removal"
                                           : "its client relies on these rows";
    else if (options->discard)
        what = "the rows that cannot be attached are given up";
    else if (tool->command == TOOL_CMD_abandon && *advice_copies_node(record))
        what = tool_printf(
            "its rows are given up, although node %s has a copy that chxa commit can publish",
            advice_copies_node(record));
    else if (tool->command == TOOL_CMD_abandon)
        what = tool_printf("the rows that node %s has staged for it are given up",
                           member_text(record, "owner"));
    if (what) {
        what = tool_printf("it is %s; %s", describe(record), what);
        rc = ask_to_lose(tool, xid, "id", action, what,
                         tool_printf("%s: %s. Type the id to %s:", xid, what, do_it(tool, action)));
    }
    if (rc == TOOL_OK && what && !options->force)
        rc = look_again(tool, record, action);
    if (rc != TOOL_OK)
        return rc;
    json_t *body = tool_keep_json(json_pack("{s:s*}", "reason", options->reason));
    if (tool->command == TOOL_CMD_resolve)
        json_object_set_new(body, "action", json_string(action));
    if (checked)
        json_object_set_new(body, "checked", json_true());
    if (options->change_values)
        json_object_set_new(body, "change_values", json_true());
    if (options->dry_run)
        json_object_set_new(body, "dry_run", json_true());
    return finish(tool, record, action, body);
}

/* ---- the order of a sink ---- */

/* Returns the transaction, or only its id if there is none. NULL if it cannot be read. */
static json_t *read_listed(struct tool *tool, const char *xid, struct chxa_error *error,
                           int *ret_rc)
{
    json_t *record;
    *ret_rc = ask(tool, NULL, "GET", ask_txn_path(xid, ""), NULL, &record, error);
    if (*ret_rc == TOOL_OK)
        return json_incref(record);
    return *ret_rc == TOOL_UNREACHABLE || *ret_rc == TOOL_UNKNOWN ? NULL
                                                                  : json_pack("{s:s}", "xid", xid);
}

/* Returns the transactions in the order in which to end them. NULL, after a report, if that is not known. */
static const json_t *put_in_order(struct tool *tool, const struct tool_list *ids, int *ret_rc)
{
    bool is_read = may_commit(tool) && ids->n > 1;
    json_t *records = tool_keep_json(json_array());
    for (size_t i = 0; i < ids->n; i++) {
        struct chxa_error error;
        size_t mark = tool_mark();
        json_t *record = is_read ? read_listed(tool, ids->items[i], &error, ret_rc)
                                 : json_pack("{s:s}", "xid", ids->items[i]);
        tool_release(mark);
        if (record == NULL) {
            ask_report(tool, ids->items[i], action_of(tool), *ret_rc,
                       "nothing was done, to any of them", NULL, &error);
            return NULL;
        }
        char *removal = advice_removal(record);
        json_object_set_new(record, "removes", json_string(removal ? removal : ""));
        free(removal);
        json_object_del(record, "writes"); /* they can be large */
        json_array_append_new(records, record);
    }
    *ret_rc = TOOL_OK;
    return tool_keep_json(advice_commit_order(records));
}

/* True unless the transaction is known to add no more rows. */
static bool may_commit_later(struct tool *tool, const char *xid)
{
    struct chxa_error error;
    int rc;
    const json_t *now = tool_keep_json(read_listed(tool, xid, &error, &rc));
    return rc != TOOL_NOT_FOUND && !advice_finished(now) && !advice_is(now, "Aborting");
}

/* ---- the commands ---- */

/* True if one prompt confirms all ids. Commands that lose rows prompt for each id instead. */
static bool asks_for_many(const struct tool *tool)
{
    return (tool->command == TOOL_CMD_commit || tool->command == TOOL_CMD_forget) &&
           tool->n_operands > 1 && !tool->options->yes && !tool->options->dry_run &&
           ask_can_prompt();
}

static bool confirm_many(const struct tool *tool, const json_t *records)
{
    const json_t *record;
    size_t i;
    json_array_foreach (records, i, record)
        if (*member_text(record, "removes") && !advice_finished(record))
            tool_complain("%s: its commit removes %s", member_text(record, "xid"),
                          text_safe(member_text(record, "removes")));
    if (ask_person(tool_printf("%s %zu transactions? Type yes:", tool_command_name(tool->command),
                               json_array_size(records)),
                   "yes"))
        return true;
    tool_complain("nothing was done");
    return false;
}

static int each_id(struct tool *tool)
{
    struct tool_list ids;
    const char *reason = tool->options->reason;
    if (reason && !(chxa_reason_valid(reason) &&
                    reason[strspn(reason, " ")])) /* our message is clearer than the node's */
        return tool_usage_error("--reason must be one line of 1 to %u bytes, and not only spaces",
                                CHXA_REASON_BYTES_MAX);
    int rc = ask_ids(tool, &ids);
    if (rc != TOOL_OK)
        return rc;
    if (tool->document)
        json_object_set_new(tool->document, "results", json_array());
    tool->ended = tool_keep_json(json_array());
    const json_t *records = put_in_order(tool, &ids, &rc), *record, *stuck = NULL;
    bool is_asked = records && asks_for_many(tool);
    if (is_asked && !confirm_many(tool, records))
        return TOOL_DECLINED;
    size_t i;
    json_array_foreach (records, i, record) {
        size_t mark = tool_mark();
        const char *xid = member_text(record, "xid"), *sink = member_text(record, "sink");
        if (stuck && strcmp(sink, member_text(stuck, "sink")) == 0 && !advice_finished(record)) {
            ask_report(tool, xid, action_of(tool), rc,
                       tool_printf("nothing was done: %s must be committed first",
                                   member_text(stuck, "xid")),
                       advice_state(record), NULL);
        } else {
            bool was_read = is_asked && tool->command == TOOL_CMD_commit;
            int one = was_read ? look_again(tool, record, action_of(tool)) : TOOL_OK;
            if (one == TOOL_OK)
                one = end_one(tool, xid);
            rc = tool_exit_worse(rc, one);
            if (one != TOOL_OK && *sink && !tool->options->dry_run && may_commit_later(tool, xid))
                stuck = record;
        }
        tool_release(mark);
    }
    put_given_up(tool);
    return rc;
}

int tool_cmd_commit(struct tool *tool)
{
    return each_id(tool);
}

int tool_cmd_rollback(struct tool *tool)
{
    return each_id(tool);
}

int tool_cmd_forget(struct tool *tool)
{
    return each_id(tool);
}

int tool_cmd_resolve(struct tool *tool)
{
    const struct tool_options *options = tool->options;
    if (options->convert + options->discard + options->replace_later + options->waive_quorum != 1)
        return tool_usage_error("resolve needs --convert or --discard, or --replace-later or "
                                "--waive-quorum; chxa commit tries again");
    if (options->change_values && !options->convert)
        return tool_usage_error("--change-values needs --convert");
    if (!options->convert && options->reason == NULL)
        return tool_usage_error("resolve --%s needs --reason, which is kept in the record",
                                options->discard         ? "discard"
                                : options->replace_later ? "replace-later"
                                                         : "waive-quorum");
    return each_id(tool);
}

int tool_cmd_abandon(struct tool *tool)
{
    if (tool->options->reason == NULL)
        return tool_usage_error("abandon needs --reason, which is kept in the record");
    return each_id(tool);
}
