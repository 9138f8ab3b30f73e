/* SPDX-License-Identifier: Apache-2.0
 *
 * See same_rows.h.
 */
#include "op/commit/delete/same_rows.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "ch/ch_codes.h"
#include "op/commit/commit_private.h"
#include "op/commit/delete/old_rows.h"
#include "op/shards/views/cluster_rules.h"
#include "proto/member.h"
#include "record/record_overwrite.h"
#include "sql/sql.h"
#include "staging/delete/staging_delete.h"
#include "tables/delete/table_backlog.h"
#include "tables/delete/table_marks.h"
#include "tables/schema/table_schema.h"
#include "views/readers/view_policies.h"

#include <stdlib.h>
#include <string.h>

struct check {
    struct op op;
    struct removal removal;
    const struct chxa_target *target;
    struct ch_table table;
    struct joined_delete joined; /* its one condition, if any */
    json_t *scope;               /* the partitions that it can reach, as keys; NULL: all */
    json_t *columns;             /* that are hashed */
    json_t *read_marks;          /* borrowed; or NULL */
    json_t *sent_digests;        /* borrowed from the sight; or NULL */
    bool is_rebuilt;             /* an operator has converted the commit for another table */
    struct table_backlog backlog;
    json_t *changes; /* see table_marks_add_changes */
    json_t *digests; /* of the present */
    added_rows_cb *done;
    void *arg;
};

static op_step_run same_rows_condition, same_rows_table, same_rows_read, same_rows_backlog,
    same_rows_parts, same_rows_policies, same_rows_digest, same_rows_old;

static const struct op_step same_rows_steps[] = {
    /* a DELETE: read its condition */
    {"condition", same_rows_condition, STEP_READS, FOR_DELETE},
    /* load the table's definition */
    {"table", same_rows_table, STEP_READS | STEP_CACHED, FOR_DELETE},
    /* a DELETE with digests, after a read: compare the rows of those two moments */
    {"read", same_rows_read, STEP_LEADS, FOR_DELETE},
    /* wait until a replica has the rows of the others, and look for unfinished mutations */
    {"backlog", same_rows_backlog, STEP_READS, FOR_DELETE},
    /* find the partitions that may have changed; without any, end */
    {"parts", same_rows_parts, STEP_READS, FOR_DELETE},
    /* check that no row policy hides rows from the node's account */
    {"policies", same_rows_policies, STEP_READS, FOR_DELETE},
    /* count and hash the matching rows there, and compare them with the sight's digests */
    {"digest", same_rows_digest, STEP_READS, FOR_DELETE},
    /* without those: compare them with the old parts */
    {"old", same_rows_old, STEP_LEADS, FOR_DELETE},
};
OP_KIND(same_rows);

void same_rows_check(const struct op *user, const struct removal *removal, added_rows_cb *done,
                     void *arg)
{
    struct check *check = mem_alloc(sizeof *check);
    *check = (struct check){.op.xid = mem_strdup(user->xid),
                            .removal = *removal,
                            .target = &removal->entry->target,
                            .sent_digests = json_object_get(removal->sight, "digests"),
                            .changes = mem_made(json_object()),
                            .done = done,
                            .arg = arg};
    op_start(&check->op, &same_rows_kind, user->coord, nullptr,
             removal->entry->condition ? same_rows_condition : same_rows_table);
}

static const char *way_out(const struct check *check)
{
    return check->removal.is_decided
               ? "It is decided, so use chxa resolve --discard, which leaves this table as it is. "
                 "Then delete the rows that the job has copied from it, or its next run copies "
                 "them again"
               : "Roll back, and run the job again";
}

static const char *moment(const struct check *check)
{
    return check->read_marks ? "this transaction had read it" : "the removal was sent";
}

/* Before the decision, clients then stop waiting, and roll back. */
static enum causes cause(const struct check *check)
{
    return check->removal.is_decided ? 0 : CAUSE_ROWS_CHANGED;
}

static void refuse(struct check *check)
{
    error_set_caused(
        &check->op.error, CHXA_E_BLOCKED, cause(check),
        "rows were added to %s.%s, or changed or removed there, after %s, and the removal "
        "matches them. %s. To replace whatever is there, use chxa_delete or an overwrite, and "
        "do not read the table in the transaction",
        check->target->database, check->target->table, moment(check), way_out(check));
    op_end(&check->op, CHXA_E_BLOCKED);
}

/* ---- condition, table ---- */

static void condition_work(struct op *op)
{
    struct check *check = (struct check *)op;
    struct chxa_write entry = *check->removal.entry; /* shallow */
    const struct chxa_record alone = {.xid = op->xid, .writes = &entry, .n_writes = 1};
    op->work_code = staged_delete_join(&alone, check->target, &check->joined, &op->work_error);
}

static void same_rows_condition(struct op *op)
{
    op_blocking(op, condition_work, op_worked);
}

static json_t *scope_of(const struct check *check)
{
    const struct removal *removal = &check->removal;
    if (!removal->entry->condition && removal->sight == nullptr)
        return overwrite_partitions(removal->record, removal->entry);
    const char *list =
        removal->entry->condition ? check->joined.partition : member_text(removal->sight, "drops");
    if (list == nullptr || strcmp(list, OVERWRITE_ALL) == 0)
        return nullptr;
    json_t *ids = mem_made(json_object());
    overwrite_ids_add(ids, list);
    return ids;
}

/* Returns the marks of this server, or else those of another replica, which has the same blocks. */
static json_t *find_marks(const struct check *check)
{
    const char *path = check->table.zookeeper_path;
    json_t *nodes = json_object_get(check->removal.read, "nodes");
    json_t *marks = json_object_get(nodes, check->op.coord->config->node);
    for (void *at = json_object_iter(nodes); at && path && *path && marks == nullptr;
         at = json_object_iter_next(nodes, at))
        if (strcmp(member_text(json_object_iter_value(at), "path"), path) == 0)
            marks = json_object_iter_value(at);
    return marks;
}

static void table_loaded(void *arg, int code, struct error *error, struct ch_table *table)
{
    struct check *check = arg;
    struct op *op = &check->op;
    const struct removal *removal = &check->removal;
    if (code) {
        op_next_or_end(op, code, error);
        return;
    }
    ch_table_copy(table, &check->table);
    check->scope = scope_of(check);
    check->read_marks = find_marks(check);
    check->columns = check->sent_digests ? json_incref(json_object_get(removal->sight, "columns"))
                                         : table_digest_columns(table);
    if (!removal->entry->condition) {
        char *uuid = table_schema_uuid(table->schema);
        check->is_rebuilt = removal->is_decided && removal->sight &&
                            strcmp(uuid, member_text(removal->sight, "uuid")) != 0;
        check->removal.own = check->is_rebuilt ? nullptr : removal->own;
        free(uuid);
    }
    if (check->read_marks == nullptr && member_true(removal->read, "is_spread"))
        op_fail(op, CHXA_E_BLOCKED,
                "this node did not answer when the transaction read %s.%s, so the commit may "
                "remove rows that were added since. %s",
                table->database, table->table, way_out(check));
    else if (check->read_marks == nullptr && removal->sight == nullptr)
        op_end(op, 0); /* it has read another shard */
    else if (check->read_marks && check->sent_digests && !removal->is_decided)
        op_next(op);
    else
        op_goto(op, same_rows_backlog);
}

/* The commit has just checked the table, so this needs no query. */
static void same_rows_table(struct op *op)
{
    const struct chxa_target *target = ((struct check *)op)->target;
    const struct ch_table_wanted wanted = {target->database, target->table, nullptr, op};
    table_cache_request(op->coord->tables, &op->coord->caps,
                        &(struct table_request){.ask = TABLE_KNOWN}, &wanted, 1, table_loaded);
}

/* ---- read, old ---- */

static bool is_in(const json_t *partitions, const char *id)
{
    return partitions == nullptr || json_object_get(partitions, id);
}

/* Forgets the changes that cannot matter. */
static void sift_changes(struct check *check)
{
    json_int_t counted = PARTITION_GROWN;
    if (!check->removal.is_decided)
        counted |= PARTITION_SHRUNK | PARTITION_MUTATED;
    else if (check->removal.entry->condition || check->read_marks)
        counted |= PARTITION_MUTATED;
    const char *id = nullptr;
    const json_t *change = nullptr;
    void *next = nullptr;
    json_object_foreach_safe(check->changes, next, id,
                             change) if (!is_in(check->scope, id) ||
                                         (json_integer_value(change) & counted) == 0)
        json_object_del(check->changes, id);
}

static void old_rows_compared(void *arg, int code, struct error *error, enum old_rows verdict)
{
    struct check *check = arg;
    if (code || verdict == OLD_ROWS_SAME)
        op_next_or_end(&check->op, code, error);
    else if (verdict == OLD_ROWS_DIFFER)
        refuse(check);
    else
        op_end(
            &check->op,
            error_set_caused(
                &check->op.error, CHXA_E_BLOCKED, cause(check),
                "rows were added to %s.%s, or changed or removed there, after %s. The removal may "
                "match them, and ClickHouse no longer has the old parts to tell. %s",
                check->target->database, check->target->table, moment(check), way_out(check)));
}

static void compare_old_rows(struct check *check, const json_t *marks, const json_t *digests)
{
    const struct old_rows_question question = {.target = check->target,
                                               .table = &check->table,
                                               .condition = check->joined.condition.data,
                                               .columns = check->columns,
                                               .marks = marks,
                                               .changes = check->changes,
                                               .digests = digests};
    old_rows_compare(&check->op, &question, old_rows_compared, check);
}

/* These changes stay listed, because one may have come between the sight's digests and its marks. */
static void same_rows_read(struct op *op)
{
    struct check *check = (struct check *)op;
    const json_t *sight = check->removal.sight;
    table_marks_add_changes(check->read_marks, json_object_get(sight, "marks"), check->changes);
    sift_changes(check);
    if (member_true(sight, "is_unsettled"))
        refuse(check);
    else
        compare_old_rows(check, check->read_marks, check->sent_digests);
}

/* Returns the marks of the moment with which the present is compared. */
static json_t *earlier_marks(const struct check *check)
{
    return check->read_marks && check->sent_digests == nullptr
               ? check->read_marks
               : json_object_get(check->removal.sight, "marks");
}

static void same_rows_old(struct op *op)
{
    struct check *check = (struct check *)op;
    compare_old_rows(check, earlier_marks(check), check->digests);
}

/* ---- backlog, parts ---- */

static void backlog_known(void *arg, const struct ch_answer *answer)
{
    struct check *check = arg;
    struct op *op = &check->op;
    if (answer->code == 0)
        table_backlog_take(&check->backlog, answer->rows);
    /* What a mutation does to rows that go anyway matters only if the job has seen them. */
    check->backlog.is_mutating &= check->removal.entry->condition || check->read_marks;
    if (answer->code || !check->backlog.lags)
        op_next_or_end(op, answer->code, answer->error);
    else if (op->tries < BACKLOG_TRIES_MAX)
        op_retry(op, nullptr, BACKLOG_PAUSE_MS);
    else
        op_fail(op, check->removal.is_decided ? CHXA_E_CLICKHOUSE_UNAVAILABLE : CHXA_E_BLOCKED,
                "this replica of %s.%s lags, so the commit may remove rows that were added after "
                "%s. See system.replication_queue",
                check->target->database, check->target->table, moment(check));
}

static void same_rows_backlog(struct op *op)
{
    const struct check *check = (struct check *)op;
    table_backlog_ask(op->coord->client, &op->coord->caps, &check->table, &check->backlog,
                      backlog_known, op);
}

static bool has_grown(const struct check *check)
{
    const char *id = nullptr;
    const json_t *change = nullptr;
    json_object_foreach (check->changes, id, change)
        if (json_integer_value(change) & PARTITION_GROWN)
            return true;
    return false;
}

/* result: the marks; or with `own`, the changes. */
static void parts_listed(void *arg, int code, struct error *error, json_t *result)
{
    struct check *check = arg;
    if (code) {
        op_next_or_end(&check->op, code, error);
        return;
    }
    if (check->removal.own)
        json_object_update(check->changes, result);
    else if (check->is_rebuilt)
        table_marks_add_growth(earlier_marks(check), result, check->changes);
    else
        table_marks_add_changes(earlier_marks(check), result, check->changes);
    sift_changes(check);
    if (!check->removal.entry->condition && has_grown(check))
        refuse(check);
    else if (json_object_size(check->changes) ||
             (check->backlog.is_mutating && !check->removal.own))
        op_next(&check->op);
    else
        op_end(&check->op, 0);
}

static void same_rows_parts(struct op *op)
{
    struct check *check = (struct check *)op;
    if (check->removal.own)
        table_marks_compare(op->coord->client, check->target->database, check->target->table,
                            earlier_marks(check), check->removal.own, parts_listed, check);
    else
        table_marks_load_one(op->coord->client, &op->coord->caps, &check->table, parts_listed,
                             check);
}

/* ---- policies, digest ---- */

/* What a policy hides is unknown, and not absent. A mutation ignores policies. */
static void rules_loaded(void *arg, int code, struct error *error, json_t *rules)
{
    struct check *check = arg;
    const struct view_user nobody = {.name = VIEW_NOBODY};
    const struct view_user account = {.name = ch_client_user(check->op.coord->client)};
    const struct view_read read = {.database = check->table.database, .table = check->table.table};
    const struct view_sight sight = {rules, &read, &nobody, &account, false};
    const char *policy = code ? nullptr : view_policies_differ(&sight);
    char *user = sql_text("%i", account.name);
    if (policy)
        op_end(
            &check->op,
            error_set_caused(
                &check->op.error, CHXA_E_BLOCKED, cause(check),
                "rows were added to %s.%s, or changed or removed there, after %s. The row policy "
                "%s keeps chxad from seeing whether the removal matches them. %s. Beside a steady "
                "writer, let the policies show all rows to %s",
                read.database, read.table, moment(check), policy, way_out(check), user));
    else
        op_next_or_end(&check->op, code, error);
    free(user);
    json_decref(rules);
}

static void same_rows_policies(struct op *op)
{
    struct ch_table table;
    ch_table_copy(&((struct check *)op)->table, &table);
    struct view_graph *alone = view_graph_alone(&table);
    cluster_rules_load(op->coord, alone, (struct view_rules_wants){.all_policies = true},
                       rules_loaded, op);
    view_graph_release(alone);
}

/* An unfinished mutation may reach any partition. */
static json_t *suspects(const struct check *check)
{
    return check->backlog.is_mutating ? check->scope : check->changes;
}

/* True if one of the suspects in `listed` has other rows than when the DELETE was sent. */
static bool any_differs(const struct check *check, json_t *listed)
{
    for (void *at = json_object_iter(listed); at; at = json_object_iter_next(listed, at))
        if (is_in(suspects(check), json_object_iter_key(at)) &&
            !table_digests_agree(check->sent_digests, check->digests, json_object_iter_key(at)))
            return true;
    return false;
}

/* ClickHouse's message may quote the condition, and every user can read a transaction's reason. */
static void digested(void *arg, const struct ch_answer *last, const struct digest_answer *answer)
{
    struct check *check = arg;
    struct op *op = &check->op;
    const struct chxa_target *target = check->target;
    check->digests = json_incref(answer->digests);
    if (last->ch_code == CH_UNKNOWN_IDENTIFIER && check->removal.is_decided) {
        op_end(op, 0); /* the DELETE fails too, and says what to do */
        return;
    }
    if (last->code)
        op_fail(op,
                last->code == CHXA_E_CLICKHOUSE_REJECTED &&
                        !commit_refusal_passes(last->ch_code, error_message(last->error))
                    ? CHXA_E_BLOCKED
                    : CHXA_E_CLICKHOUSE_UNAVAILABLE,
                "cannot test the removal on the new rows of %s.%s (ClickHouse's code %d)",
                target->database, target->table, last->ch_code);
    else if (answer->mutations == MUTATIONS_UNKNOWN)
        op_fail(op, CHXA_E_CLICKHOUSE_UNAVAILABLE,
                "an unfinished mutation of %s.%s may change the rows that are to go. See "
                "system.mutations",
                target->database, target->table);
    else if (check->sent_digests == nullptr && answer->mutations == MUTATIONS_MISS)
        op_next(op);
    else if (check->sent_digests == nullptr || any_differs(check, check->digests) ||
             (!check->removal.is_decided && any_differs(check, check->sent_digests)))
        refuse(check);
    else
        op_end(op, 0);
}

static void same_rows_digest(struct op *op)
{
    const struct check *check = (struct check *)op;
    const struct digest_question question = {.table = &check->table,
                                             .condition = check->joined.condition.data,
                                             .partitions = suspects(check),
                                             .columns = check->columns,
                                             .is_mutating = check->backlog.is_mutating};
    table_digest_take(op->coord->client, &op->coord->caps, &question, digested, op);
}

/* ---- the end ---- */

static void same_rows_finished(struct op *op, int code)
{
    struct check *check = (struct check *)op;
    check->done(check->arg, code, &op->error);
}

static void same_rows_release(struct op *op)
{
    struct check *check = (struct check *)op;
    ch_table_clear(&check->table);
    joined_delete_clear(&check->joined);
    json_decref(check->scope);
    json_decref(check->columns);
    json_decref(check->changes);
    json_decref(check->digests);
    free(check);
}
