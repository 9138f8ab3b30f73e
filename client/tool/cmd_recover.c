/* SPDX-License-Identifier: Apache-2.0
 *
 * chxa recover acts like a sink's writer at startup. It fences older epochs, commits a checkpoint's
 * transactions, and rolls back the rest (or those given with --rollback). It shows the plan first.
 */
#include "ask.h"
#include "proto/advice.h"
#include "proto/text.h"
#include "text.h"
#include "waiting.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

/* The plan lists the sink's open transactions, then any others from --commit and --rollback. */
struct plan {
    struct tool *tool;
    const char *sink;
    json_t *state; /* SinkState */
    uint64_t epoch;
    size_t n_prepared_rollback;
    bool rolls_back_more; /* the node listed only some of the open transactions */
};

static bool is_listed(const struct tool_list *list, const char *xid)
{
    for (size_t i = 0; i < list->n; i++)
        if (strcmp(list->items[i], xid) == 0)
            return true;
    return false;
}

static const json_t *find_open(const struct plan *plan, const char *xid)
{
    size_t i;
    const json_t *record;
    json_array_foreach (json_object_get(plan->state, "open"), i, record)
        if (strcmp(member_text(record, "xid"), xid) == 0)
            return record;
    return NULL;
}

/* Predicts the node's decision. */
static const char *planned_action(const struct plan *plan, const json_t *record)
{
    const struct tool_options *options = plan->tool->options;
    const char *xid = member_text(record, "xid");
    bool commits = is_listed(&options->commit, xid);
    bool rolls_back = is_listed(&options->rollback, xid);
    if (!commits && !rolls_back && (uint64_t)member_number(record, "epoch") >= plan->epoch)
        return "none"; /* only older epochs are fenced */
    if (commits || advice_is(record, "Committing"))
        return "commit";
    return options->rollback.n == 0 || rolls_back ? "rollback" : "none";
}

/* record: NULL if the transaction is not open. */
static void add(json_t *planned, const char *xid, const json_t *record, const char *action)
{
    char *removal = strcmp(action, "commit") == 0 ? advice_removal(record) : NULL;
    json_array_append_new(planned, json_pack("{s:s, s:s?, s:s, s:s*}", "xid", xid, "state",
                                             record ? advice_state(record) : NULL, "action", action,
                                             "removes", removal));
    free(removal);
}

static void plan_unseen(const struct plan *plan, const struct tool_list *list, const char *action,
                        json_t *planned)
{
    for (size_t i = 0; i < list->n; i++)
        if (!find_open(plan, list->items[i]))
            add(planned, list->items[i], NULL, action);
}

/* Adds each transaction and its action to `planned`. Prints them, unless --json is given. */
static void put_plan(struct plan *plan, json_t *planned)
{
    size_t i;
    const json_t *record;
    const struct tool_options *options = plan->tool->options;
    json_array_foreach (json_object_get(plan->state, "open"), i, record) {
        const char *action = planned_action(plan, record);
        plan->n_prepared_rollback +=
            strcmp(action, "rollback") == 0 && advice_is(record, "Prepared");
        add(planned, member_text(record, "xid"), record, action);
    }
    plan->rolls_back_more = member_true(plan->state, "more") && options->rollback.n == 0;
    plan_unseen(plan, &options->commit, "commit", planned);
    plan_unseen(plan, &options->rollback, "rollback", planned);
    if (plan->tool->document)
        return;
    printf("sink %s, epoch %" PRId64 ": recovery with epoch %" PRIu64 "\n", plan->sink,
           member_number(plan->state, "epoch"), plan->epoch);
    json_array_foreach (planned, i, record) {
        const char *state = member_text(record, "state"), *action = member_text(record, "action");
        printf("  %-8s  %s (%s)\n", strcmp(action, "none") == 0 ? "leave" : action,
               member_text(record, "xid"), *state ? state : "not open: chxa show says why");
        if (json_object_get(record, "removes"))
            printf("  %-8s  removes %s\n", "", text_safe(member_text(record, "removes")));
    }
    if (member_true(plan->state, "more"))
        puts("  and more: chxa list --sink shows all");
}

static int ask_for_plan(const struct plan *plan)
{
    const struct tool_options *options = plan->tool->options;
    size_t n = plan->n_prepared_rollback;
    bool loses = n > 0 || plan->rolls_back_more;
    const char *what =
        tool_printf("%zu prepared transaction%s%s would be rolled back", n, n == 1 ? "" : "s",
                    plan->rolls_back_more ? ", and perhaps more," : "");
    if (options->force || (!loses && (options->yes || !ask_can_prompt())))
        return TOOL_OK;
    if (!ask_can_prompt()) {
        tool_complain("%s. Nothing was done; --force confirms it", what);
        return TOOL_DECLINED;
    }
    bool agreed = loses ? ask_person(tool_printf("%s. Type the sink's name:", what), plan->sink)
                        : ask_person("Go on? Type yes:", "yes");
    if (!agreed)
        tool_complain("nothing was done");
    return agreed ? TOOL_OK : TOOL_DECLINED;
}

static struct tool_list planned_ids(const json_t *planned, const char *action)
{
    struct tool_list ids = {0};
    const json_t *entry;
    size_t i;
    json_array_foreach (planned, i, entry)
        if (strcmp(member_text(entry, "action"), action) == 0)
            tool_list_add(&ids, member_text(entry, "xid"));
    return ids;
}

/* Fails if the old writer has left a transaction after the plan was shown. */
static int check_left(struct plan *plan)
{
    int rc = ask_get(plan->tool, plan->sink, ask_sink_path(plan->sink), &plan->state);
    const json_t *record;
    size_t i;
    json_array_foreach (rc == TOOL_OK ? json_object_get(plan->state, "open") : NULL, i, record)
        if (advice_is(record, "Prepared") &&
            (uint64_t)member_number(record, "epoch") < plan->epoch) {
            tool_complain("%s was prepared meanwhile, and is left: run the command again",
                          member_text(record, "xid"));
            return TOOL_REFUSED;
        }
    return rc;
}

static int carry_out(struct plan *plan, const json_t *planned)
{
    struct tool *tool = plan->tool;
    const struct tool_options *options = tool->options;
    /* Without --force, the user has agreed only to what the plan shows. */
    bool is_exact = options->rollback.n == 0 && !options->force && !plan->rolls_back_more;
    struct tool_list commit = is_exact ? planned_ids(planned, "commit") : options->commit;
    struct tool_list rollback = is_exact ? planned_ids(planned, "rollback") : options->rollback;
    struct chxa_error error;
    waiting_begin();
    (void)!chxa_sink_recover(tool->client, plan->sink, plan->epoch, commit.items, commit.n,
                             rollback.items, is_exact || rollback.n ? rollback.n : CHXA_ALL_OTHERS,
                             0, &error);
    waiting_end();
    int rc = ask_exit_of(&error);
    if (rc != TOOL_OK) {
        ask_failed(tool, plan->sink, &error);
        if (error.code != CHXA_ERR_FENCED)
            tool_complain("run the same command again; chxa sinks %s%s shows what is still open",
                          chxa_dashes(plan->sink), plan->sink);
        return rc;
    }
    size_t i;
    const json_t *entry;
    json_array_foreach (planned, i, entry) {
        bool commits = strcmp(member_text(entry, "action"), "commit") == 0;
        if (strcmp(member_text(entry, "action"), "none") == 0)
            continue;
        ask_report(tool, member_text(entry, "xid"), member_text(entry, "action"), TOOL_OK,
                   commits ? "committed" : "rolled back", commits ? "Committed" : "Aborted", NULL);
    }
    if (!tool->document && json_array_size(planned) == 0)
        puts("nothing was open");
    return is_exact ? check_left(plan) : TOOL_OK;
}

static int recover_sink(struct tool *tool, const char *sink)
{
    struct plan plan = {.tool = tool, .sink = sink};
    int rc = ask_get(tool, sink, ask_sink_path(sink), &plan.state);
    if (rc != TOOL_OK)
        return rc;
    const struct tool_number epoch = tool->options->epoch;
    plan.epoch = epoch.given ? epoch.value : (uint64_t)member_number(plan.state, "epoch") + 1;
    json_t *planned = tool_keep_json(json_array());
    put_plan(&plan, planned);
    if (tool->document) {
        json_object_set_new(tool->document, "sink", json_string(sink));
        json_object_set_new(tool->document, "epoch", json_integer((json_int_t)plan.epoch));
        json_object_set(tool->document, "plan", planned);
    }
    /* A sink's entry never expires, so do not create one for a typo. */
    if (member_number(plan.state, "epoch") == 0 && !epoch.given &&
        json_array_size(json_object_get(plan.state, "open")) == 0) {
        tool_complain("there is no sink of this name; chxa sinks --all lists every sink. To fence "
                      "it all the same: --epoch 1");
        return TOOL_NOT_FOUND;
    }
    bool is_fenced = plan.epoch < (uint64_t)member_number(plan.state, "epoch");
    if (tool->options->dry_run && is_fenced)
        tool_complain("%s: an epoch that is older than the sink's is refused", sink);
    if (tool->options->dry_run)
        return is_fenced ? TOOL_REFUSED : TOOL_OK;
    rc = ask_for_plan(&plan);
    return rc == TOOL_OK ? carry_out(&plan, planned) : rc;
}

int tool_cmd_recover(struct tool *tool)
{
    const struct tool_list *lists[] = {&tool->options->commit, &tool->options->rollback};
    int rc = ask_check_id(tool->operands[0]);
    for (size_t k = 0; k < 2; k++)
        for (size_t i = 0; i < lists[k]->n && rc == TOOL_OK; i++)
            rc = ask_check_id(lists[k]->items[i]);
    return rc == TOOL_OK ? recover_sink(tool, tool->operands[0]) : rc;
}
