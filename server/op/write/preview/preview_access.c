/* SPDX-License-Identifier: Apache-2.0
 *
 * The steps that decide whether a statement may have previews. The step table is in preview.c.
 *
 * A preview has none of its table's grants, row policies and filters. So it is refused if any of these
 * could hide something from the caller. No answer is cached, and a doubt counts as no.
 */
#include "op/write/preview/preview_private.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "ch/ch_version.h"
#include "proto/text.h"
#include "sql/setting.h"
#include "sql/sql.h"
#include "sql/walk.h"
#include "tables/hidden/account_grants.h"
#include "views/readers/policy_files.h"
#include "views/readers/view_policies.h"

#include <stdlib.h>
#include <string.h>

#define FILTERS    "additional_table_filters"
#define ON_FLY     "apply_mutations_on_fly"
#define SEQUENTIAL "select_sequential_consistency"

/* ---- session ---- */

/* True if the text may give the setting a value. Only its SETTINGS can, so a column does not count. */
static bool text_sets(const char *text, const char *name)
{
    bool is_behind = false;
    for (struct walk walk = walk_of(text); walk_next(&walk);) {
        if (is_behind && walk_token_names(&walk, &walk.token, name))
            return true;
        is_behind = is_behind || walk_is_at(&walk, "SETTINGS");
    }
    return false;
}

/* Returns the next field of the answer, which is in hex; malloc'd. NULL: there is none. */
static char *take_field(const char **at)
{
    size_t len = strspn(*at, "0123456789ABCDEF");
    if (len % 2 || (*at)[len] != ';')
        return nullptr;
    char *field = mem_alloc(len / 2 + 1);
    for (size_t i = 0; i < len; i += 2)
        field[i / 2] = (char)(chxa_hex_value((*at)[i]) * 16 + chxa_hex_value((*at)[i + 1]));
    *at += len + 1;
    return field;
}

/* Returns a table that the filters may name, or NULL. They would miss its preview. */
static const struct wanted *find_filtered(const struct lending *lending, const char *filters)
{
    bool has_more = lending->caller->has_filters || text_sets(lending->text, FILTERS) ||
                    text_sets(lending->text, "profile");
    for (const struct wanted *one = lending->wants; one < lending->wants + lending->n_wants; one++)
        if (has_more || view_filters_may_name(filters, one->table) ||
            (one->view && view_filters_may_name(filters, one->view)))
            return one;
    return nullptr;
}

static void session_told(void *arg, const struct ch_answer *answer)
{
    enum { FIELD_FILTERS, FIELD_FINAL, FIELD_SEQUENTIAL, FIELD_ON_FLY, N_FIELDS };
    struct lending *lending = arg;
    struct op *op = &lending->op;
    if (answer->code) {
        op_end(op, as_caller_explain(answer, &op->error));
        return;
    }
    const char *at = answer->body;
    char **fields = mem_array(N_FIELDS, sizeof *fields);
    for (size_t i = 0; i < N_FIELDS; i++)
        fields[i] = take_field(&at);
    for (char *role = nullptr; (role = take_field(&at)); free(role))
        json_object_set_new_nocheck(lending->roles, role, json_true());
    bool is_whole = fields[N_FIELDS - 1] && *at == '.';
    const struct wanted *filtered =
        is_whole ? find_filtered(lending, fields[FIELD_FILTERS]) : nullptr;
    lending->is_final = !setting_is_off(fields[FIELD_FINAL]);
    lending->is_on_fly = !setting_is_off(fields[FIELD_ON_FLY]) || text_sets(lending->text, ON_FLY);
    lending->is_sequential =
        !setting_is_off(fields[FIELD_SEQUENTIAL]) || text_sets(lending->text, SEQUENTIAL);
    mem_free_texts(fields, N_FIELDS);
    if (!is_whole)
        op_fail(op, CHXA_E_CLICKHOUSE_UNAVAILABLE,
                "ClickHouse has not told the session's settings");
    else if (filtered)
        lending_refuse(lending, CHXA_E_ACCESS_DENIED, FILTERS " may limit what you see of %s.%s",
                       filtered->database, filtered->table);
    else
        op_next(op);
}

/* Asks for the statement's settings and roles. It also reads from each view, because only ClickHouse
 * knows whether the view's definer may still do that. */
void preview_session(struct op *op)
{
    struct lending *lending = (struct lending *)op;
    struct buf *sql = &lending->asked.sql;
    if (op->coord->caps.lacks_access_control) {
        lending->is_sequential = text_sets(lending->text, SEQUENTIAL);
        op_goto(op, preview_load);
        return;
    }
    bool knows_on_fly = ch_version_compare(op->coord->caps.version, "24.10") >= 0;
    sql_put(
        sql,
        "SELECT concat(arrayStringConcat(arrayMap(field -> concat(hex(field), ';'), arrayConcat(["
        "toString(getSetting('" FILTERS "')), toString(getSetting('final')),"
        " toString(getSetting('" SEQUENTIAL "')), %s], enabledRoles()))), '.'",
        knows_on_fly ? "toString(getSetting('" ON_FLY "'))" : "'0'");
    for (const struct wanted *one = lending->wants; one < lending->wants + lending->n_wants; one++)
        if (one->view)
            sql_put(sql, ", ifNull(toString((SELECT count() FROM %t WHERE 2 < 1)), '')",
                    one->view_database, one->view);
    buf_puts(sql, ")");
    lending_ask(lending, session_told);
}

/* ---- grants ---- */

/* Appends the i-th grant that the caller needs. Returns false if there are no more. */
static bool put_grant(const struct lending *lending, size_t i, struct buf *sql)
{
    if (i > 2 * lending->n_wants)
        return false;
    const struct wanted *one = &lending->wants[i / 2];
    if (i == 2 * lending->n_wants)
        sql_put(sql, "SELECT ON %i.*", lending->database);
    else if (i % 2 && one->view)
        sql_put(sql, "SELECT ON %t", one->view_database, one->view);
    else
        sql_put(sql, "SELECT ON %t", one->database, one->table);
    return true;
}

static void grants_checked(void *arg, const struct ch_answer *answer)
{
    struct lending *lending = arg;
    struct op *op = &lending->op;
    size_t n = lending->n_checked++;
    if (answer->code) {
        op_end(op, as_caller_explain(answer, &op->error));
    } else if (!ch_grants(answer) && n > 0) {
        struct buf grant = {};
        put_grant(lending, n - 1, &grant);
        char *statement = sql_text("GRANT %b TO %i", &grant, lending->user);
        error_set(&op->error, CHXA_E_ACCESS_DENIED,
                  "to read what a transaction has changed, you must be allowed to read all columns "
                  "of that table, and your own database of chxad. " COMMITTED_ADVICE ". ");
        error_advise_grant(&op->error, statement);
        free(statement);
        op_end(op, CHXA_E_ACCESS_DENIED);
    } else if (ch_grants(answer) && (n == 0 || n > 2 * lending->n_wants)) {
        op_next(op);
    } else {
        op_goto(op, preview_grants);
    }
}

/* Asks for all grants at once. After a no, the step repeats for each, to tell which is missing. */
void preview_grants(struct op *op)
{
    struct lending *lending = (struct lending *)op;
    struct as_caller *asked = &lending->asked;
    if (op->coord->caps.lacks_check_grant) {
        if (lending->caller->is_node &&
            strcmp(lending->user, op->coord->config->clickhouse_user) == 0)
            op_next(op);
        else
            lending_refuse(
                lending, CHXA_E_TARGET_UNSUPPORTED,
                "this ClickHouse has no CHECK GRANT, so only chxad's own account can read "
                "what a transaction has changed in %s.%s",
                lending->wants->database, lending->wants->table);
        return;
    }
    buf_puts(&asked->sql, "CHECK GRANT ");
    put_grant(lending, lending->n_checked ? lending->n_checked - 1 : 0, &asked->sql);
    for (size_t i = 1; lending->n_checked == 0 && i <= 2 * lending->n_wants; i++) {
        buf_puts(&asked->sql, ", ");
        put_grant(lending, i, &asked->sql);
    }
    ch_params_append(&asked->params, &lending->caller->roles);
    as_caller_send(asked, grants_checked, lending);
}

/* ---- policies, strict ---- */

enum sight { SEES_ALL, SEES_SOME, HAS_NO_POLICY /* but others have one */ };

static enum sight sight_of(const struct lending *lending, const json_t *policies,
                           const struct wanted *one)
{
    bool has_any = false, has_own = false, sees_all = false;
    for (size_t i = 0; i < json_array_size(policies); i++) {
        const json_t *policy = json_array_get(policies, i);
        if (!view_policy_covers(policy, one->database, one->table) &&
            !(one->view && view_policy_covers(policy, one->view_database, one->view)))
            continue;
        if (one->view) /* it may read as its definer */
            return SEES_SOME;
        has_any = true;
        if (!view_rule_applies(policy, lending->user, lending->roles))
            continue;
        bool passes_all = view_policy_passes_all(policy);
        bool restricts = json_integer_value(json_array_get(policy, POLICY_RESTRICTS));
        if (restricts && !passes_all)
            return SEES_SOME;
        has_own = has_own || !restricts;
        sees_all = sees_all || (!restricts && passes_all);
    }
    if (sees_all || !has_any)
        return SEES_ALL;
    return has_own ? SEES_SOME : HAS_NO_POLICY;
}

static void refuse_limited(struct lending *lending, const struct wanted *one)
{
    lending_refuse(lending, CHXA_E_ACCESS_DENIED, "a row policy may limit what you see of %s.%s",
                   one->database, one->table);
}

static void policies_read(void *arg, const struct ch_answer *answer)
{
    struct lending *lending = arg;
    struct op *op = &lending->op;
    int code = account_grants_explain(op->coord->client, answer->code, answer->error);
    for (size_t i = 0; code == 0 && i < lending->n_wants; i++) {
        enum sight sight = sight_of(lending, answer->rows, &lending->wants[i]);
        if (sight == SEES_SOME) {
            refuse_limited(lending, &lending->wants[i]);
            return;
        }
        lending->wants[i].has_foreign_policy = sight == HAS_NO_POLICY;
    }
    op_next_or_end(op, code, answer->error);
}

static void sight_told(void *arg, int code, struct error *error)
{
    struct op *op = arg;
    if (code)
        op_next_or_end(op, code, error);
    else
        view_rules_ask(op->coord->client, RULES_POLICIES, policies_read, op);
}

/* An account that may not see the policies could get an empty list. */
void preview_policies(struct op *op)
{
    if (op->coord->caps.sees_all_tables)
        sight_told(op, 0, nullptr);
    else
        account_grants_ask(op->coord->client, &op->coord->caps, sight_told, op);
}

static void strict_work(struct op *op)
{
    struct lending *lending = (struct lending *)op;
    const char *server_path = lending->table->tables->server_path;
    struct policy_files files = policy_files_read(server_path, false);
    lending->is_strict = files.are_strict || server_path == nullptr;
    policy_files_clear(&files);
}

static void strict_told(struct op *op)
{
    struct lending *lending = (struct lending *)op;
    if (op->work_code == 0 && lending->is_strict)
        refuse_limited(lending, &lending->wants[lending->at]);
    else
        op_worked(op);
}

/* ClickHouse's configuration decides whether a user without a policy sees all rows, or none. */
void preview_strict(struct op *op)
{
    const struct lending *lending = (struct lending *)op;
    if (lending->wants[lending->at].has_foreign_policy)
        op_blocking(op, strict_work, strict_told);
    else
        op_next(op);
}
