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
#include "staging/delete/staging_kept.h"
#include "tables/delete/table_backlog.h"
#include "tables/delete/table_defaults.h"
#include "tables/delete/table_marks.h"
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
    json_t *sent_digests;        /* the sight's; or NULL */
    char *kept;                  /* the folder of its parts, while those digests lack hashes */
    enum digest_effort effort;
    bool owes_read; /* its rows must yet be compared with the sight's */
    bool has_asked_log, has_counted_replicas;
    bool
        has_only_grown; /* no compared row can have been replaced by one that is equal but for a default */
    bool is_rebuilt; /* an operator has converted the commit for another table */
    struct table_backlog backlog;
    json_t *changes;  /* see table_marks_add_changes */
    json_t *digests;  /* of the present */
    json_t *compared; /* the partitions whose old parts are being read, as keys */
    added_rows_cb *done;
    void *arg;
};

static op_step_run same_rows_condition, same_rows_table, same_rows_kept, same_rows_read,
    same_rows_backlog, same_rows_parts, same_rows_policies, same_rows_digest, same_rows_old;

static const struct op_step same_rows_steps[] = {
    /* a DELETE: read its condition */
    {"condition", same_rows_condition, STEP_READS, FOR_DELETE},
    /* load the table's definition */
    {"table", same_rows_table, STEP_READS | STEP_CACHED, FOR_DELETE},
    /* a large DELETE, once its partitions may have changed: hash the parts that it has kept */
    {"kept", same_rows_kept, STEP_LEADS, FOR_DELETE},
    /* a DELETE with digests, after a read: compare the rows of those two moments */
    {"read", same_rows_read, STEP_LEADS, FOR_DELETE},
    /* a replica: end if its log has nothing new; else wait for the others' rows, and look for mutations */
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
                            .sent_digests = json_incref(json_object_get(removal->sight, "digests")),
                            .effort = member_true(removal->sight, "is_large") ? DIGEST_LONG
                                                                              : DIGEST_USUAL,
                            .changes = mem_made(json_object()),
                            .done = done,
                            .arg = arg};
    if (member_true(removal->sight, "is_kept"))
        check->kept = staged_kept_path(&(struct kept_parts){
            check->target->roots[0], removal->reader, removal->entry->condition_number});
    op_start(&check->op, &same_rows_kind, user->coord, nullptr,
             removal->entry->condition ? same_rows_condition : same_rows_table);
}

static const char *way_out(const struct check *check)
{
    if (!check->removal.is_decided)
        return "Roll back, and run the job again";
    if (check->removal.own)
        return "It is decided, and may have replaced those rows already, so look at the table. "
               "Use chxa resolve --discard, which leaves it as it is. If it still has rows that "
               "the job has copied from it, delete them, or its next run copies them again";
    return "It is decided, so use chxa resolve --discard, which leaves this table as it is. Then "
           "delete the rows that the job has copied from it, or its next run copies them again";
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

static bool is_in(const json_t *partitions, const char *id)
{
    return partitions == nullptr || json_object_get(partitions, id);
}

static json_t *sent_marks(const struct check *check)
{
    return json_object_get(check->removal.sight, "marks");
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
    check->read_marks = removal->other_marks ? removal->other_marks : find_marks(check);
    check->columns = check->sent_digests ? json_incref(json_object_get(removal->sight, "columns"))
                                         : table_digest_columns(table);
    if (!removal->entry->condition) {
        check->is_rebuilt =
            removal->is_decided && removal->sight &&
            strcmp(table->structure->uuid, member_text(removal->sight, "uuid")) != 0;
        check->removal.own = check->is_rebuilt ? nullptr : removal->own;
    }
    /* These changes stay listed, because one may have come between the sight's digests and its marks. */
    check->owes_read = check->read_marks && check->sent_digests && !removal->is_decided;
    if (check->owes_read)
        table_marks_add_changes(check->read_marks, sent_marks(check), check->changes);
    sift_changes(check);
    if (check->read_marks == nullptr && member_true(removal->read, "is_spread"))
        op_fail(op, CHXA_E_BLOCKED,
                "this node did not answer when the transaction read %s.%s, so the commit may "
                "remove rows that were added since. %s",
                table->database, table->table, way_out(check));
    else if (check->read_marks == nullptr && removal->sight == nullptr)
        op_end(op, 0); /* it has read another shard */
    else
        op_next(op);
}

/* The commit has just checked the table, so this needs no query. */
static void same_rows_table(struct op *op)
{
    const struct chxa_target *target = ((struct check *)op)->target;
    const struct ch_table_wanted wanted = {target->database, target->table, nullptr, op};
    table_cache_request(op->coord->tables, &op->coord->caps,
                        &(struct table_request){.ask = TABLE_KNOWN}, &wanted, 1, table_loaded);
}

/* ---- comparing digests ---- */

static void defaults_known(void *arg, int code, struct error *error, bool vary)
{
    struct check *check = arg;
    if (code || (vary && check->has_only_grown))
        op_next_or_end(&check->op, code, error);
    else if (!vary)
        refuse(check);
    else
        op_end(
            &check->op,
            error_set_caused(
                &check->op.error, CHXA_E_BLOCKED, cause(check),
                "rows were added to %s.%s, or changed or removed there, after %s. The removal may "
                "match them: old parts lack a column whose default differs at each read, so chxad "
                "cannot tell. Store it with ALTER TABLE … MATERIALIZE COLUMN. %s",
                check->target->database, check->target->table, moment(check), way_out(check)));
}

/* Ends the step, and goes on if these partitions (NULL: all) have the same rows. marks: those of `then`. */
static void compare(struct check *check, const json_t *marks, json_t *then, json_t *now,
                    const json_t *partitions)
{
    json_t *ids = mem_made(json_copy(now));
    json_t *parts = mem_made(json_array());
    struct defaults_question question = {&check->table, mem_made(json_object()), parts};
    bool agree = true;
    check->has_only_grown =
        strcmp(check->table.engine, "MergeTree") == 0 && !check->backlog.is_mutating;
    if (!check->removal.is_decided)
        json_object_update(ids, then);
    for (void *at = json_object_iter(ids); agree && at; at = json_object_iter_next(ids, at)) {
        const char *id = json_object_iter_key(at);
        if (!is_in(partitions, id))
            continue;
        bool is_mutated = (member_number(check->changes, id) & PARTITION_MUTATED) != 0;
        /* A DELETE of an older version looks like a merge, but both jobs may have copied that row. */
        bool may_double = check->read_marks && !check->removal.is_decided &&
                          (is_mutated || check->backlog.is_mutating);
        agree = table_digests_agree(then, now, id, !may_double, question.columns);
        table_marks_add_parts(marks, id, parts);
        check->has_only_grown &= (member_number(check->changes, id) & ~PARTITION_GROWN) == 0;
    }
    if (!agree)
        refuse(check);
    else if (json_object_size(question.columns))
        table_defaults_ask(check->op.coord->client, &check->op.coord->caps, &question,
                           defaults_known, check);
    else
        op_next(&check->op);
    json_decref(question.columns);
    json_decref(parts);
    json_decref(ids);
}

/* ---- kept, read, old ---- */

static void read_old_rows(struct check *check, const json_t *marks, json_t *partitions,
                          const char *folder, old_rows_cb *done)
{
    const struct old_rows_question question = {.target = check->target,
                                               .table = &check->table,
                                               .condition = check->joined.condition.data,
                                               .columns = check->columns,
                                               .effort = check->effort,
                                               .marks = marks,
                                               .partitions = partitions,
                                               .folder = folder};
    old_rows_digest(&check->op, &question, done, check);
}

[[nodiscard]] static bool loss_ends_step(struct check *check, int code, struct error *error,
                                         const json_t *digests)
{
    if (code)
        op_next_or_end(&check->op, code, error);
    else if (digests == nullptr)
        op_end(
            &check->op,
            error_set_caused(
                &check->op.error, CHXA_E_BLOCKED, cause(check),
                "rows were added to %s.%s, or changed or removed there, after %s. The removal may "
                "match them, and ClickHouse no longer has the old parts to tell. %s",
                check->target->database, check->target->table, moment(check), way_out(check)));
    return code || digests == nullptr;
}

/* An unfinished mutation may reach any partition. */
static json_t *suspects(const struct check *check)
{
    return check->backlog.is_mutating ? check->scope : check->changes;
}

static bool needs_kept(const struct check *check)
{
    json_t *counts = check->kept ? check->sent_digests : nullptr;
    for (void *at = json_object_iter(counts); at; at = json_object_iter_next(counts, at))
        if (is_in(suspects(check), json_object_iter_key(at)))
            return true;
    return false;
}

static void kept_digested(void *arg, int code, struct error *error, json_t *digests)
{
    struct check *check = arg;
    if (loss_ends_step(check, code, error, digests))
        return;
    mem_replace(&check->kept, nullptr);
    json_decref(check->sent_digests);
    check->sent_digests = json_incref(digests);
    op_next(&check->op);
}

static void same_rows_kept(struct op *op)
{
    struct check *check = (struct check *)op;
    if (needs_kept(check))
        read_old_rows(check, sent_marks(check), check->sent_digests, check->kept, kept_digested);
    else
        op_next(op);
}

/* The old parts are compared with the sight if that has digests, and else with the present. */
static json_t *later_digests(const struct check *check)
{
    return check->sent_digests ? check->sent_digests : check->digests;
}

static json_t *old_marks(const struct check *check)
{
    return check->read_marks ? check->read_marks : sent_marks(check);
}

static void old_digested(void *arg, int code, struct error *error, json_t *digests)
{
    struct check *check = arg;
    if (!loss_ends_step(check, code, error, digests))
        compare(check, old_marks(check), digests, later_digests(check), check->compared);
}

/* A partition that has only grown had no matching rows if it has none later, unless merges make new values. */
static void compare_old_rows(struct check *check)
{
    bool keeps_values = strcmp(check->table.engine, "MergeTree") == 0 ||
                        strcmp(check->table.engine, "ReplacingMergeTree") == 0;
    const char *id = nullptr;
    json_t *change = nullptr;
    check->compared = mem_made(json_object());
    json_object_foreach (check->changes, id, change)
        if (json_object_get(later_digests(check), id) ||
            (!check->removal.is_decided &&
             (!keeps_values || json_integer_value(change) != PARTITION_GROWN)))
            json_object_set(check->compared, id, change);
    read_old_rows(check, old_marks(check), check->compared, nullptr, old_digested);
}

static void same_rows_read(struct op *op)
{
    struct check *check = (struct check *)op;
    bool is_owed = check->owes_read;
    check->owes_read = false;
    if (!is_owed)
        op_next(op);
    else if (member_true(check->removal.sight, "is_unsettled"))
        refuse(check);
    else
        compare_old_rows(check);
}

static void same_rows_old(struct op *op)
{
    struct check *check = (struct check *)op;
    if (check->sent_digests)
        op_next(op);
    else
        compare_old_rows(check);
}

/* ---- backlog, parts ---- */

/* Returns the marks of the moment with which the present is compared. */
static json_t *earlier_marks(const struct check *check)
{
    return check->sent_digests ? sent_marks(check) : old_marks(check);
}

/* For a table that is not replicated, "parts" can tell all. */
static bool asks_backlog(const struct check *check)
{
    return check->table.replicated || check->removal.own;
}

static void backlog_known(void *arg, const struct ch_answer *answer)
{
    struct check *check = arg;
    struct op *op = &check->op;
    if (answer->code == 0)
        table_backlog_take(&check->backlog, answer->rows);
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

/* This only saves queries, and so ignores an error. */
static void log_known(void *arg, const struct ch_answer *answer)
{
    struct check *check = arg;
    if (answer->code == 0 &&
        (json_int_t)ch_number(answer->rows, 0, 0) == member_number(sent_marks(check), "log"))
        op_end(&check->op, 0);
    else
        op_goto(&check->op, same_rows_backlog);
}

/* A replica without marks may have served the read, and may have lagged. */
static void replicas_counted(void *arg, const struct ch_answer *answer)
{
    struct check *check = arg;
    json_t *nodes = json_object_get(check->removal.read, "nodes");
    uint64_t n_marked = 0;
    for (void *at = json_object_iter(nodes); at; at = json_object_iter_next(nodes, at))
        n_marked += strcmp(member_text(json_object_iter_value(at), "path"),
                           member_text(check->read_marks, "path")) == 0;
    if (answer->code)
        op_next_or_end(&check->op, answer->code, answer->error);
    else if (n_marked >= ch_number(answer->rows, 0, 0))
        op_goto(&check->op, same_rows_backlog);
    else
        op_end(&check->op,
               error_set_caused(&check->op.error, CHXA_E_BLOCKED, cause(check),
                                "the node of a replica did not answer when the transaction read "
                                "%s.%s on the shards, so the "
                                "commit may remove rows that the read has missed. %s, once each "
                                "replica has a running chxad. "
                                "If the job moves no rows, it can also read before its BEGIN",
                                check->target->database, check->target->table, way_out(check)));
}

static bool must_count_replicas(const struct check *check)
{
    const struct removal *removal = &check->removal;
    return !check->has_counted_replicas && check->table.replicated && !removal->is_decided &&
           !removal->other_marks && member_true(removal->read, "is_spread");
}

/* The log tells only what has happened since the sight, which will not do after a read. */
static void same_rows_backlog(struct op *op)
{
    struct check *check = (struct check *)op;
    struct buf log = {};
    if (!check->has_asked_log && !check->read_marks && member_number(sent_marks(check), "log") &&
        table_backlog_put_log(&check->table, &log)) {
        check->has_asked_log = true;
        ch_caps_put_cheaper(&op->coord->caps, &log);
        ch_select(op->coord->client, CH_ROW("n"), log_known, op, "SELECT " TABLE_LOG_SIGN "%b",
                  &log);
    } else if (must_count_replicas(check)) {
        check->has_counted_replicas = true;
        ch_select_tables(
            op->coord->client, CH_ROW("n"), replicas_counted, op,
            "SELECT max(active_replicas) FROM system.replicas WHERE database = %q AND table = %q",
            check->target->database, check->target->table);
    } else if (asks_backlog(check)) {
        table_backlog_ask(op->coord->client, &op->coord->caps, &check->table, &check->backlog,
                          backlog_known, op);
    } else {
        op_next(op);
    }
}

static bool has_changed(const struct check *check, enum partition_change kind)
{
    const char *id = nullptr;
    const json_t *change = nullptr;
    json_object_foreach (check->changes, id, change)
        if (json_integer_value(change) & kind)
            return true;
    return false;
}

/* True if another job may have moved an older version, which the digests would not show. */
static bool may_miss_a_move(const struct check *check)
{
    return check->read_marks && !check->removal.is_decided &&
           (has_changed(check, PARTITION_MUTATED) || check->backlog.is_mutating) &&
           table_digest_is_only_final(&check->table);
}

/* result: the marks; or with `own`, the changes. */
static void parts_listed(void *arg, int code, struct error *error, json_t *result)
{
    struct check *check = arg;
    if (code) {
        op_next_or_end(&check->op, code, error);
        return;
    }
    if (!asks_backlog(check))
        check->backlog.is_mutating = member_number(result, "is_mutating") > 0;
    /* What a mutation does to rows that go anyway matters only if the job has seen them. */
    check->backlog.is_mutating &= check->removal.entry->condition || check->read_marks;
    if (check->removal.own)
        json_object_update(check->changes, result);
    else if (check->is_rebuilt)
        table_marks_add_growth(earlier_marks(check), result, check->changes);
    else
        table_marks_add_changes(earlier_marks(check), result, check->changes);
    sift_changes(check);
    if (!check->removal.entry->condition &&
        (has_changed(check, PARTITION_GROWN) || may_miss_a_move(check)))
        refuse(check);
    else if (needs_kept(check))
        op_goto(&check->op, same_rows_kept);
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
        table_marks_load_one(op->coord->client, &op->coord->caps, &check->table,
                             !asks_backlog(check), true, parts_listed, check);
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
    else if (check->sent_digests)
        compare(check, sent_marks(check), check->sent_digests, check->digests, suspects(check));
    else if (answer->mutations == MUTATIONS_MISS)
        op_next(op);
    else
        refuse(check);
}

static void same_rows_digest(struct op *op)
{
    const struct check *check = (struct check *)op;
    const struct digest_question question = {.table = &check->table,
                                             .condition = check->joined.condition.data,
                                             .partitions = suspects(check),
                                             .columns = check->columns,
                                             .effort = check->effort,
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
    json_decref(check->sent_digests);
    json_decref(check->compared);
    free(check->kept);
    free(check);
}
