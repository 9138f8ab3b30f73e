/* SPDX-License-Identifier: Apache-2.0
 *
 * The steps that decide which targets the caller of an audit may see. The step table is in audit.c.
 *
 * An audit table has none of its target's grants, row policies and filters. So a target is left out
 * if any of these could hide something. No answer is cached, and a doubt counts as no.
 */
#include "op/audit/audit_private.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "ch/ch_codes.h"
#include "ch/ch_version.h"
#include "scratch/readers.h"
#include "sql/sql.h"
#include "views/readers/view_rules.h"

#define POLICIES_VERSION "19.0" /* earlier servers have no row policies */

/* Sends the statement with the caller's login, and clears it. */
static void ask_as_caller(struct audit *audit, struct buf *sql, struct ch_shape shape,
                          ch_answer_cb *done)
{
    struct ch_param account[ACCESS_ACCOUNT_HEADERS];
    const struct ch_statement statement = {
        .sql = buf_str(sql),
        .params = audit->caller->roles.items,
        .n_params = audit->caller->roles.n,
        .account = account,
        .n_account = access_account(audit->caller, account),
        .shape = shape,
    };
    ch_query(audit->op.coord->client, &statement, done, audit);
    buf_clear(sql);
}

/* Ends the audit with ACCESS_DENIED and the GRANT that would allow it, which it clears. */
static void deny(struct audit *audit, const char *why, struct buf *grant)
{
    error_set(&audit->op.error, CHXA_E_ACCESS_DENIED, "%s. ", why);
    error_advise_grant(&audit->op.error, buf_str(grant));
    buf_clear(grant);
    op_end(&audit->op, CHXA_E_ACCESS_DENIED);
}

/* ---- allow ---- */

/* Fails the audit unless CHECK GRANT says that the caller may read their audit database. */
static void database_checked(void *arg, const struct ch_answer *answer)
{
    struct audit *audit = arg;
    if (answer->ch_code == CH_SYNTAX_ERROR) {
        op_fail(&audit->op, CHXA_E_TARGET_UNSUPPORTED,
                "this ClickHouse has no CHECK GRANT, so only chxad's own account may audit");
    } else if (answer->code || ch_grants(answer)) {
        op_next_or_end(&audit->op, answer->code, answer->error);
    } else {
        struct buf grant = {0};
        sql_put(&grant, "GRANT SELECT ON %i.* TO %i", audit->database, audit->caller->user);
        deny(audit, "the user may not read the database that gets their audit tables", &grant);
    }
}

/* Asks whether the caller may read their audit database. The node's own account skips to
 * "policies". */
void audit_allow(struct op *op)
{
    struct audit *audit = (struct audit *)op;
    if (audit->caller->is_node) {
        op_goto(op, audit_policies);
        return;
    }
    struct buf sql = {0};
    sql_put(&sql, "CHECK GRANT SELECT ON %i.*", audit->database);
    ask_as_caller(audit, &sql, CH_UNREAD, database_checked);
}

/* ---- mutators ---- */

static void readers_loaded(void *arg, int code, struct error *error, struct readers *readers)
{
    struct audit *audit = arg;
    if (code == 0)
        code = readers_check_mutators(readers, audit->database, error);
    readers_free(readers);
    op_next_or_end(&audit->op, code, error);
}

void audit_mutators(struct op *op)
{
    const struct coord *coord = op->coord;
    readers_load(coord->client, &coord->caps, coord->config->database, true, readers_loaded, op);
}

/* ---- grants ---- */

/* Leaves the current target out if the caller may not read all of it, and goes on to the next. */
static void target_checked(void *arg, const struct ch_answer *answer)
{
    struct audit *audit = arg;
    if (answer->code) {
        op_next_or_end(&audit->op, answer->code, answer->error);
        return;
    }
    struct audit_target *one = &audit->targets[audit->at++];
    if (!ch_grants(answer)) {
        struct buf why = {0};
        sql_put(&why, "the user may not read all of it. To allow it: GRANT SELECT ON %t TO %i",
                one->target.database, one->target.table, audit->caller->user);
        one->left_out = buf_take(&why);
    }
    op_goto(&audit->op, audit_grants);
}

/* Asks whether the caller has SELECT on the current target. The step repeats for each target. */
void audit_grants(struct op *op)
{
    struct audit *audit = (struct audit *)op;
    if (audit->at == audit->n_targets) {
        op_next(op);
        return;
    }
    const struct chxa_target *target = &audit->targets[audit->at].target;
    struct buf sql = {0};
    sql_put(&sql, "CHECK GRANT SELECT ON %t", target->database, target->table);
    ask_as_caller(audit, &sql, CH_UNREAD, target_checked);
}

/* ---- filters ---- */

/* Leaves out each target that the caller's additional_table_filters may name. */
static void filters_read(void *arg, const struct ch_answer *answer)
{
    struct audit *audit = arg;
    for (size_t i = 0; answer->code == 0 && i < audit->n_targets; i++)
        if (view_filters_may_name(ch_text(answer->rows, 0, 0), audit->targets[i].target.table))
            mem_replace(&audit->targets[i].left_out,
                        "the user's additional_table_filters name it, and would not apply to an "
                        "audit table. Let an operator audit it");
    op_next_or_end(&audit->op, answer->code, answer->error);
}

void audit_filters(struct op *op)
{
    struct buf sql = {0};
    buf_puts(&sql, "SELECT value FROM system.settings WHERE name = 'additional_table_filters'");
    ask_as_caller((struct audit *)op, &sql, CH_ROW("t"), filters_read);
}

/* ---- policies ---- */

/* Leaves out each target with a policy for anybody, because others may read the caller's database. */
static void policies_read(void *arg, const struct ch_answer *answer)
{
    struct audit *audit = arg;
    if (answer->ch_code == CH_ACCESS_DENIED) {
        struct buf grant = {0};
        sql_put(&grant, "GRANT SHOW ROW POLICIES ON *.* TO %i",
                audit->op.coord->config->clickhouse_user);
        deny(audit, "an audit must know the row policies, and chxad's account may not see them",
             &grant);
        return;
    }
    for (struct audit_target *one = audit->targets; one < audit->targets + audit->n_targets; one++)
        for (size_t i = 0; i < ch_row_count(answer->rows); i++)
            if (view_policy_covers(json_array_get(answer->rows, i), one->target.database,
                                   one->target.table))
                mem_replace(&one->left_out, "it has a row policy, which would not apply to an "
                                            "audit table. Check its rows before you write them");
    op_next_or_end(&audit->op, answer->code, answer->error);
}

void audit_policies(struct op *op)
{
    if (ch_version_compare(op->coord->caps.version, POLICIES_VERSION) >= 0)
        view_rules_ask(op->coord->client, RULES_POLICIES, policies_read, op);
    else
        op_next(op);
}
