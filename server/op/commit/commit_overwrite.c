/* SPDX-License-Identifier: Apache-2.0
 *
 * The commit steps for a table that is overwritten (record/record_overwrite.h). They take the place of
 * those from "look" to "settle". The step table is in commit.c, the model in tests/model/overwrite.pml.
 *
 * The pass before the decision fills a carrier for each table. The second pass replaces the
 * partitions of one table after the other. Only then does it finish each, because that may take long.
 *
 * After a DROP PARTITION, a table may also get rows for other partitions. The commit then lists it
 * twice, and attaches those parts as it does for any table. "Table" here means the first of the two.
 *
 * Invariants
 *   - A REPLACE is sent only after the decision, from a carrier that has just been counted.
 *   - Sending it again does no harm until the journal says done: the commits that clash wait
 *     (commit_hold.c), and rows that others insert before Committed may go, unless delete/added_rows.h
 *     protects them. After that it is never sent again. A journal that is gone proves nothing, and blocks the commit.
 *   - The journal says done only when no REPLACE can arrive late, because its carrier is dropped;
 *     when no old row can come back; and when the new ones are durable.
 *   - The table gets all of its parts or none. An operator can give up only the whole table.
 *   - Once its parts are converted, <xid>:converted overwrites it, and we only drop our carriers.
 *
 * After a crash in   recovery finds
 *   survey … mark    the old rows, and perhaps a carrier, which it drops.
 *   replace … seal   each partition old or new; if ClickHouse died too, perhaps both, or broken new
 *                    parts. The staged parts are untouched, and it replaces all partitions again.
 */
#include "op/commit/commit_overwrite.h"

#include "base/log.h"
#include "base/mem.h"
#include "ch/ch_sync.h"
#include "op/commit/commit.h"
#include "op/commit/commit_moved.h"
#include "op/commit/commit_state.h"
#include "op/commit/merge_wake.h"
#include "op/txn/txn_writes.h"
#include "op/write/preview/carrier.h"
#include "proto/member.h"
#include "record/record_overwrite.h"
#include "sql/sql.h"
#include "staging/part_replaced.h"
#include "tables/table_replace.h"

#include <stdlib.h>
#include <string.h>

#define PARTITIONS_PER_ALTER 100U /* so that its answer comes in time */
#define OUTLIVE_FIRST_MS     5U
#define OUTLIVE_MAX_MS       250U

struct commit_overwrite {
    const struct chxa_write *entry;
    json_t *wanted;                /* the partition ids; NULL: all */
    json_t *rows;                  /* {partition id: staged rows} */
    struct chxa_part *parts;       /* as "survey" found them; shallow */
    struct staged_note note;       /* the journal on the overwrite itself */
    struct part_list folders;      /* in the table's folders, as last listed */
    struct table_partitions found; /* the partitions to replace */
    void *next;                    /* iterates over them, from one ALTER to the next */
    char *carrier, *shape;         /* its name, and the definition that it copies; or NULL */
    char *failed_shape;            /* the definition at the last refusal; or NULL */
    uint64_t above;                /* the table's highest block before the REPLACE */
    struct replaced_parts old;     /* as "outlive" last found them */
    bool is_sized;                 /* each of its writes has checked its own limit */
    bool replaced;                 /* ClickHouse has confirmed every REPLACE */
};

struct commit_overwrite *commit_overwrite_new(const struct chxa_record *record,
                                              const struct chxa_target *target)
{
    const struct chxa_write *entry = overwrite_find(record, target);
    if (entry == NULL || entry->target.n_roots == 0)
        return NULL;
    struct commit_overwrite *overwrite = mem_alloc(sizeof *overwrite);
    overwrite->entry = entry;
    overwrite->wanted = overwrite_partitions(record, entry);
    overwrite->is_sized = true;
    for (const struct chxa_write *other = record->writes; other < record->writes + record->n_writes;
         other++)
        if (other->overwrite && !other->dropped && target_equal(&other->target, target))
            overwrite->is_sized &= other->by_statement;
    return overwrite;
}

size_t commit_overwrite_sort(const struct commit_overwrite *overwrite, struct chxa_part *parts,
                             size_t n_parts)
{
    if (!overwrite_is_drop(overwrite->entry))
        return n_parts;
    struct chxa_part *others = mem_array(n_parts, sizeof *others);
    size_t n_replacing = 0;
    size_t n_others = 0;
    for (size_t i = 0; i < n_parts; i++) {
        if (json_object_get(overwrite->wanted, parts[i].partition_id))
            parts[n_replacing++] = parts[i];
        else
            others[n_others++] = parts[i];
    }
    for (size_t i = 0; i < n_others; i++)
        parts[n_replacing + i] = others[i];
    free(others);
    return n_replacing;
}

void commit_overwrite_free(struct commit_overwrite *overwrite)
{
    if (overwrite == NULL)
        return;
    json_decref(overwrite->wanted);
    json_decref(overwrite->rows);
    json_decref(overwrite->found.bytes);
    part_list_clear(&overwrite->folders);
    table_replaced_clear(&overwrite->old);
    free(overwrite->parts);
    free(overwrite->carrier);
    free(overwrite->shape);
    free(overwrite->failed_shape);
    free(overwrite);
}

bool commit_is_replaced(const struct commit_table *table)
{
    return table->overwrite && table->overwrite->replaced && !table->done;
}

bool commit_can_replace(const struct commit_table *table)
{
    const struct commit_overwrite *overwrite = table->overwrite;
    return overwrite && overwrite->carrier && overwrite->note.linked && !overwrite->note.done;
}

/* Returns the table whose REPLACE may have been sent: the current one, or that of the commit whose
 * converted rows these are. */
static const struct commit_table *find_sent(const struct commit *commit)
{
    const struct commit_table *table = commit_table(commit);
    if (table->overwrite == nullptr || table->overwrite->note.sent)
        return table->overwrite ? table : nullptr;
    const struct txn *origin = commit_origin_of(commit->op.coord, commit->op.xid);
    const struct commit *theirs = origin ? commit_of(origin) : nullptr;
    for (size_t i = 0; theirs && i < theirs->n_tables; i++)
        if (theirs->tables[i].overwrite && target_equal(theirs->tables[i].target, table->target))
            return &theirs->tables[i];
    return nullptr;
}

json_t *commit_parts_sent(const struct commit *commit)
{
    const struct commit_table *table = find_sent(commit);
    if (table == nullptr)
        return nullptr;
    json_t *parts = mem_made(json_object());
    for (size_t i = 0; i < table->n_parts; i++) {
        const char *id = table->parts[i].part.partition_id;
        json_object_set_new(parts, id, json_integer(member_number(parts, id) + 1));
    }
    return mem_made(json_pack("{s:s, s:s, s:o}", "database", commit->op.coord->config->database,
                              "table", commit_table(commit)->overwrite->carrier, "parts", parts));
}

static struct commit_overwrite *overwrite_of(const struct op *op)
{
    return commit_table((const struct commit *)op)->overwrite;
}

/* Forgets the table's carrier, so that the next "unload" drops it. */
static void let_carrier_go(struct commit_overwrite *overwrite)
{
    mem_replace(&overwrite->carrier, NULL);
}

static bool is_converted(const struct commit_table *table)
{
    return table->n_parts && table->parts[0].fate == FATE_GIVEN_UP;
}

/* ClickHouse also refuses a carrier if an ALTER has come since "check". So after the first refusal
 * with a definition, this checks the table again, and returns true. */
[[nodiscard]] static bool recheck_ends_step(struct commit *commit)
{
    struct commit_table *table = commit_table(commit);
    char **failed = &table->overwrite->failed_shape;
    if (*failed && strcmp(*failed, table->now.shape) == 0)
        return false;
    mem_replace(failed, table->now.shape);
    table->unsure = true;
    op_goto(&commit->op, commit_quiet);
    return true;
}

/* Returns true, and ends the step, if a statement has failed. */
[[nodiscard]] static bool failure_ends_step(struct commit *commit, int code, struct error *error)
{
    if (code == CHXA_E_CLICKHOUSE_UNAVAILABLE || code == CHXA_E_CLICKHOUSE_UNKNOWN ||
        code == CHXA_E_CANCELLED)
        commit_wait_for_clickhouse(commit, error);
    else if (code)
        commit_trouble(commit, error);
    return code != 0;
}

static void list_work(struct op *op)
{
    const struct commit_table *table = commit_table((struct commit *)op);
    size_t n_paths = 0;
    char **paths = commit_all_paths(table, &n_paths);
    part_list_clear(&table->overwrite->folders);
    op->work_code =
        table_parts_read(paths, n_paths, false, &table->overwrite->folders, &op->work_error);
    free(paths);
}

/* ---- survey ---- */

static void survey_work(struct op *op)
{
    struct commit_overwrite *overwrite = overwrite_of(op);
    const struct chxa_write *entry = overwrite->entry;
    commit_look_work(op);
    if (op->work_code == 0)
        op->work_code =
            staged_overwrite_read(entry->target.roots[0], op->xid, entry->overwrite_number,
                                  &overwrite->note, &op->work_error);
    if (op->work_code == 0)
        list_work(op);
}

/* Sets op->error if the table cannot be overwritten as it is, or with what is staged. */
static int check_survey(struct commit *commit)
{
    struct op *op = &commit->op;
    const struct commit_table *table = commit_table(commit);
    const struct chxa_target *target = table->target;
    size_t n_missing = 0;
    size_t first = 0;
    for (size_t i = table->n_parts; i > 0; i--)
        if (!table->parts[i - 1].place.staged) {
            first = i - 1;
            n_missing++;
        }
    if (n_missing) {
        commit_tell_vanished(commit, n_missing, first);
        return op->error.code;
    }
    if (!table->overwrite->note.linked)
        return error_set_caused(
            &op->error, commit_is_decided(commit) ? CHXA_E_BLOCKED : CHXA_E_PARTS_LOST,
            CAUSE_ATTACH_UNKNOWN,
            "hazard: the transaction's journal under %s/chxa is gone, so it is not "
            "known whether %s.%s was overwritten",
            table->overwrite->entry->target.roots[0], target->database, target->table);
    if (commit_check_removal(commit) || overwrite_check(&op->txn->record, &op->error))
        return op->error.code;
    return commit_is_decided(commit)
               ? 0
               : table_replace_check(&op->coord->caps, &table->now, &op->error);
}

static void take_parts(const struct commit_table *table)
{
    struct commit_overwrite *overwrite = table->overwrite;
    free(overwrite->parts);
    json_decref(overwrite->rows);
    overwrite->parts = mem_array(table->n_parts, sizeof *overwrite->parts);
    for (size_t i = 0; i < table->n_parts; i++)
        overwrite->parts[i] = table->parts[i].part;
    overwrite->rows = carrier_rows(overwrite->parts, table->n_parts);
}

static void surveyed(struct op *op)
{
    struct commit *commit = (struct commit *)op;
    struct commit_table *table = commit_table(commit);
    if (commit_work_failed(op))
        return;
    if (table->overwrite->note.done) {
        table->done = true;
        commit_next_table(commit);
    } else if (op->txn->record.placed) {
        commit_give_up_placed(commit);
    } else if (check_survey(commit)) {
        commit_cannot_overwrite(commit, &op->error);
    } else {
        take_parts(table);
        op_next(op);
    }
}

void commit_survey(struct op *op)
{
    struct commit *commit = (struct commit *)op;
    if (commit->obey || overwrite_of(op)->replaced)
        commit_next_table(commit);
    else if (is_converted(commit_table(commit)))
        op_goto(op, commit_unload);
    else
        op_blocking(op, survey_work, surveyed);
}

/* ---- list ---- */

/* Fails with BLOCKED if a partition to replace is larger than the write's or the account's drop
 * limit, whichever is smaller. After the decision, neither applies. */
static int check_sizes(const struct commit *commit, struct error *error)
{
    const struct commit_table *table = commit_table(commit);
    const struct table_partitions *found = &table->overwrite->found;
    uint64_t limit = table_drop_limit_of(&commit->op.txn->record, table->target);
    const char *advice = " for the write: roll back, and write again with a higher value";
    if (limit == 0 || (found->bytes_max && found->bytes_max < limit)) {
        limit = found->bytes_max;
        advice = ": raise that in the profile of chxad's account, or roll back";
    }
    const char *id = NULL;
    const json_t *bytes = NULL;
    json_object_foreach (found->bytes, id, bytes)
        if (limit && (uint64_t)json_integer_value(bytes) > limit)
            return error_set(
                error, CHXA_E_BLOCKED,
                "partition %s of %s.%s has %lld bytes, and " TABLE_DROP_LIMIT " is %llu%s", id,
                table->target->database, table->target->table, (long long)json_integer_value(bytes),
                (unsigned long long)limit, advice);
    return 0;
}

static void listed(void *arg, const struct ch_answer *answer)
{
    struct commit *commit = arg;
    const struct commit_table *table = commit_table(commit);
    struct commit_overwrite *overwrite = table->overwrite;
    if (failure_ends_step(commit, answer->code, answer->error))
        return;
    const char *why = table_partitions_obstacle(answer->rows);
    if (why) {
        error_set(&commit->op.error, CHXA_E_TARGET_UNSUPPORTED, "%s.%s cannot be overwritten: %s",
                  table->target->database, table->target->table, why);
        commit_cannot_overwrite(commit, &commit->op.error);
        return;
    }
    json_decref(overwrite->found.bytes);
    overwrite->found = table_partitions_read(answer->rows, &overwrite->folders, overwrite->wanted);
    if (!commit_is_decided(commit) && !overwrite->is_sized &&
        !commit_completes_removal(commit->op.txn) && check_sizes(commit, &commit->op.error)) {
        commit_trouble(commit, &commit->op.error);
        return;
    }
    json_object_update_missing(overwrite->found.bytes, overwrite->rows);
    op_next(&commit->op);
}

/* Asks for the partitions to replace. One that has neither old nor new rows is left out, because
 * ClickHouse may refuse its id. */
static void list_partitions(struct op *op)
{
    const struct commit_table *table = commit_table((struct commit *)op);
    table_partitions_ask(op->coord->client, &op->coord->caps, &table->now,
                         table->now.replicated ? table->replica : NULL, listed, op);
}

static void synced(void *arg, int code, struct error *error)
{
    struct commit *commit = arg;
    if (!failure_ends_step(commit, code, error))
        list_partitions(&commit->op);
}

/* Finds the partitions to replace. After the decision, it first syncs with ZooKeeper if a partition
 * may only be emptied, because that may just have got its first rows on another replica. */
void commit_list(struct op *op)
{
    const struct commit *commit = (struct commit *)op;
    const struct commit_table *table = commit_table(commit);
    const json_t *wanted = table->overwrite->wanted;
    bool empties =
        wanted == NULL || json_object_size(wanted) > json_object_size(table->overwrite->rows);
    if (empties && table->now.replicated && commit_is_decided(commit))
        ch_sync_zookeeper(op->coord->client, table->target->database, table->target->table, synced,
                          op);
    else
        list_partitions(op);
}

/* ---- unload ---- */

/* Returns the name of a carrier that no table needs any more, or NULL. */
static const char *find_spent(const struct commit *commit)
{
    const char *name = NULL;
    const json_t *unused = NULL;
    json_object_foreach (commit->carriers, name, unused) {
        bool is_needed = false;
        for (size_t i = 0; !is_needed && i < commit->n_tables; i++) {
            const struct commit_overwrite *overwrite = commit->tables[i].overwrite;
            is_needed = overwrite && overwrite->carrier && strcmp(overwrite->carrier, name) == 0;
        }
        if (!is_needed)
            return name;
    }
    return NULL;
}

static void unloaded(void *arg, const struct ch_answer *answer)
{
    struct commit *commit = arg;
    if (failure_ends_step(commit, answer->code, answer->error))
        return;
    json_object_del(commit->carriers, find_spent(commit));
    op_goto(&commit->op, commit_unload);
}

void commit_unload(struct op *op)
{
    struct commit *commit = (struct commit *)op;
    struct commit_overwrite *overwrite = overwrite_of(op);
    if (overwrite->replaced)
        let_carrier_go(overwrite);
    const char *spent = find_spent(commit);
    if (spent) {
        carrier_drop(op->coord, spent, unloaded, commit);
        op_sent(op);
    } else if (is_converted(commit_table(commit))) {
        commit_table(commit)->done = true;
        commit_next_table(commit);
    } else {
        op_goto(op, overwrite->replaced ? commit_outlive : commit_carry);
    }
}

static void left_dropped(void *arg, const struct ch_answer *answer)
{
    if (answer->code && answer->code != CHXA_E_CANCELLED)
        log_warn("cannot drop the temporary table of an overwrite", "name=%s error=\"%s\"",
                 (const char *)arg, error_message(answer->error));
    free(arg);
}

void commit_drop_carriers(struct commit *commit)
{
    const char *name = NULL;
    const json_t *unused = NULL;
    if (!commit->op.coord->halted)
        json_object_foreach (commit->carriers, name, unused)
            carrier_drop(commit->op.coord, name, left_dropped, mem_strdup(name));
    json_object_clear(commit->carriers);
}

/* ---- carry, count ---- */

static void carried(void *arg, int code, struct error *error)
{
    struct commit *commit = arg;
    if (code)
        let_carrier_go(overwrite_of(&commit->op));
    if (code == CHXA_E_CLICKHOUSE_REJECTED && recheck_ends_step(commit))
        return;
    if (!failure_ends_step(commit, code, error))
        op_next(&commit->op);
}

void commit_carry(struct op *op)
{
    struct commit *commit = (struct commit *)op;
    const struct commit_table *table = commit_table(commit);
    struct commit_overwrite *overwrite = table->overwrite;
    if (overwrite->carrier && strcmp(overwrite->shape, table->now.shape) == 0) {
        op_next(op);
        return;
    }
    if (op->coord->pool == NULL) { /* the node has stopped */
        commit_wait(commit, commit_quiet);
        return;
    }
    free(overwrite->carrier);
    overwrite->carrier = scratch_pool_name(op->coord->pool);
    mem_replace(&overwrite->shape, table->now.shape);
    if (commit->carriers == NULL)
        commit->carriers = mem_made(json_object());
    json_object_set_new(commit->carriers, overwrite->carrier, json_true());
    struct buf create = {0};
    ch_table_scratch_ddl(&table->now, op->coord->config->database, overwrite->carrier, &create);
    const struct carrier_plan plan = {
        .name = overwrite->carrier,
        .create = buf_str(&create),
        .target = table->target,
        .parts = overwrite->parts,
        .n_parts = table->n_parts,
    };
    carrier_make(op, &plan, carried, commit);
    buf_clear(&create);
}

static void counted(void *arg, const struct ch_answer *answer)
{
    struct commit *commit = arg;
    struct op *op = &commit->op;
    const struct commit_table *table = commit_table(commit);
    if (failure_ends_step(commit, answer->code, answer->error))
        return;
    if (!carrier_has_rows(answer, table->overwrite->rows)) {
        error_set(&op->error, CHXA_E_BLOCKED,
                  "the temporary table %s.%s does not have the rows that are staged for %s.%s",
                  op->coord->config->database, table->overwrite->carrier, table->target->database,
                  table->target->table);
        let_carrier_go(table->overwrite);
        commit_cannot_overwrite(commit, &op->error);
    } else if (commit_is_decided(commit)) {
        op_goto(op, commit_recheck);
    } else {
        commit_next_table(commit);
    }
}

/* Counts the carrier's rows, because a REPLACE from a carrier that lacks some would succeed. */
void commit_count(struct op *op)
{
    carrier_count(op->coord, overwrite_of(op)->carrier, counted, op);
}

/* ---- mark, replace ---- */

static void mark_work(struct op *op)
{
    struct commit_table *table = commit_table((struct commit *)op);
    struct commit_overwrite *overwrite = table->overwrite;
    const struct chxa_part itself = {.number = overwrite->entry->overwrite_number};
    size_t n_paths = 0;
    char **paths = commit_all_paths(table, &n_paths);
    op->work_code = table_highest_block(paths, n_paths, false, &overwrite->above, &op->work_error);
    free(paths);
    if (op->work_code == 0)
        op->work_code =
            staged_note_sent(overwrite->entry->target.roots[0], op->xid, &itself, 1, NULL,
                             overwrite->above, op->coord->config->fsync, &op->work_error);
    commit_look_at_definition(table);
}

static void marked(struct op *op)
{
    const struct commit_table *table = commit_table((struct commit *)op);
    if (commit_work_failed(op))
        return;
    table->overwrite->note.sent = true;
    table->overwrite->next = json_object_iter(table->overwrite->found.bytes);
    op_goto(op, table->altered ? commit_check : commit_replace);
}

void commit_mark(struct op *op)
{
    if (!commit_may_act((struct commit *)op))
        return;
    op_blocking(op, mark_work, marked);
    op_sent(op);
}

/* Goes on after a REPLACE, or waits or blocks if it has failed. It then gives up the carrier,
 * because a request that arrives late must not replace the parts of the next one, whose folders
 * "outlive" would miss. But a replicated table keeps it after an error that will pass: a replica
 * that has lost its session still needs it for its queue. */
static void replaced(void *arg, const struct ch_answer *answer)
{
    struct commit *commit = arg;
    struct op *op = &commit->op;
    const struct commit_table *table = commit_table(commit);
    if (answer->code == 0) {
        op_goto(op, commit_replace);
        return;
    }
    bool passes = answer->code != CHXA_E_CLICKHOUSE_REJECTED ||
                  commit_refusal_passes(answer->ch_code, error_message(answer->error));
    if (!passes || !table->now.replicated)
        let_carrier_go(table->overwrite);
    if (passes) {
        commit_wait_for_clickhouse(commit, answer->error);
        return;
    }
    if (recheck_ends_step(commit))
        return;
    error_set(&op->error, CHXA_E_BLOCKED, "cannot replace the partitions of %s.%s: %s",
              table->target->database, table->target->table, error_message(answer->error));
    commit_cannot_overwrite(commit, &op->error);
}

static void send_replace(struct commit *commit, const char *sql)
{
    struct op *op = &commit->op;
    const struct ch_caps *caps = &op->coord->caps;
    struct ch_params params = {0};
    ch_params_append(&params, &caps->create_params);
    ch_params_append(&params, &caps->drop_params);
    if (overwrite_of(op)->found.guards_emptying)
        ch_params_add(&params, TABLE_REPLACE_EMPTY, "1");
    if (commit_table(commit)->now.replicated) /* wait for this replica, and for no other */
        ch_params_add(&params, "alter_sync", "1");
    char *query_id = coord_query_id(op->coord, op->xid, "attach"); /* "quiet" looks for it */
    const struct ch_statement statement = {
        .sql = sql,
        .query_id = query_id,
        .params = params.items,
        .n_params = params.n,
    };
    ch_query(op->coord->client, &statement, replaced, commit);
    op_sent(op);
    free(query_id);
    ch_params_clear(&params);
}

void commit_replace(struct op *op)
{
    struct commit *commit = (struct commit *)op;
    const struct commit_table *table = commit_table(commit);
    struct commit_overwrite *overwrite = table->overwrite;
    if (overwrite->next == NULL) {
        overwrite->replaced = true;
        commit_next_table(commit);
        return;
    }
    if (!commit_may_act(commit))
        return;
    struct buf sql = {0};
    sql_put(&sql, "ALTER TABLE %t", table->target->database, table->target->table);
    for (size_t n = 0; n < PARTITIONS_PER_ALTER && overwrite->next; n++) {
        sql_put(&sql, "%s REPLACE PARTITION ID %q FROM %t", n ? "," : "",
                json_object_iter_key(overwrite->next), op->coord->config->database,
                overwrite->carrier);
        overwrite->next = json_object_iter_next(overwrite->found.bytes, overwrite->next);
    }
    send_replace(commit, buf_str(&sql));
    buf_clear(&sql);
}

/* ---- outlive, shed ---- */

static void look_again(struct op *op)
{
    op_retry(op, NULL, op_backoff_ms(op->tries, OUTLIVE_FIRST_MS, OUTLIVE_MAX_MS));
}

/* Looks at the folders again, even if the sweep has failed: it is a hint, which changes no rows. */
static void swept(void *arg, const struct ch_answer *answer)
{
    struct op *op = arg;
    if (answer->code)
        log_debug("replaced parts were not swept", "xid=%s error=\"%s\"", op->xid,
                  error_message(answer->error));
    look_again(op);
}

static const char *cause_of_wait(const struct replaced_parts *old)
{
    if (old->fate == REPLACED_DUE)
        return "Its next cleanup will do that";
    if (old->fate == REPLACED_AGES)
        return "The table's setting old_parts_lifetime delays that";
    if (old->mutates)
        return "A running mutation of the table delays that: see system.mutations";
    return old->merges ? "A running SELECT or merge delays that"
                       : "A running SELECT or BACKUP delays that: see system.processes";
}

static void active_known(void *arg, const struct ch_answer *answer)
{
    struct commit *commit = arg;
    struct op *op = &commit->op;
    struct commit_table *table = commit_table(commit);
    struct commit_overwrite *overwrite = table->overwrite;
    struct replaced_parts *old = &overwrite->old;
    if (failure_ends_step(commit, answer->code, answer->error))
        return;
    table_replaced_clear(old);
    *old = table_replaced_judge(answer->rows, &overwrite->folders, overwrite->found.bytes,
                                overwrite->above);
    if (old->fate == REPLACED_GONE) {
        txn_note(op->txn, NULL);
        op_goto(op, commit_flush);
    } else if (old->fate == REPLACED_BACK) {
        log_warn("replaced parts are back after a restart of ClickHouse; replacing them again",
                 "xid=%s table=\"%s.%s\" part=%s", op->xid, table->target->database,
                 table->target->table, old->name);
        overwrite->replaced = false;
        table->unsure = true;
        op_goto(op, commit_quiet);
    } else if (json_object_size(old->stale)) {
        op_next(op);
    } else {
        txn_note(op->txn,
                 "waiting until ClickHouse removes the replaced parts of %s.%s, such as %s, which "
                 "a restart would bring back. %s",
                 table->target->database, table->target->table, old->name, cause_of_wait(old));
        if (old->fate == REPLACED_DUE && !old->merges && !old->mutates)
            table_sweep(op->coord->client, &table->now, swept, op);
        else
            look_again(op);
    }
}

static void folders_known(struct op *op)
{
    if (!commit_work_failed(op))
        table_replaced_ask(op->coord->client, &commit_table((struct commit *)op)->now, active_known,
                           op);
}

void commit_outlive(struct op *op)
{
    if (table_revives_parts(&op->coord->caps, &commit_table((struct commit *)op)->now))
        op_blocking(op, list_work, folders_known);
    else
        op_goto(op, commit_flush);
}

static void shed_work(struct op *op)
{
    const struct commit_table *table = commit_table((struct commit *)op);
    for (size_t i = 0; op->work_code == 0 && i < table->now.n_disks; i++)
        op->work_code = replaced_shed(table->now.disks[i].table_path, table->overwrite->old.stale,
                                      &op->work_error);
}

static void shed(struct op *op)
{
    if (!commit_work_failed(op))
        op_retry(op, commit_outlive, OUTLIVE_FIRST_MS);
}

/* Renames the folders of stale parts, so that ClickHouse never loads them again. No statement
 * removes such a part before old_parts_lifetime is over. */
void commit_shed(struct op *op)
{
    if (!commit_may_act((struct commit *)op))
        return;
    op_blocking(op, shed_work, shed);
    op_sent(op);
}

/* ---- flush, seal ---- */

static void flush_work(struct op *op)
{
    const struct commit_table *table = commit_table((struct commit *)op);
    for (size_t i = 0; op->work_code == 0 && i < table->now.n_disks; i++)
        op->work_code = replaced_sync(table->now.disks[i].table_path, table->overwrite->found.bytes,
                                      &op->work_error);
}

/* Goes on if the fsync has succeeded. Otherwise the partitions must be replaced again, because a
 * second fsync could falsely succeed. */
static void flushed(struct op *op)
{
    overwrite_of(op)->replaced = op->work_code == 0;
    if (!commit_work_failed(op))
        op_next(op);
}

void commit_flush(struct op *op)
{
    if (!op->coord->config->fsync) {
        op_next(op);
        return;
    }
    op_blocking(op, flush_work, flushed);
    op_sent(op);
}

/* Journals the parts as done, and then the overwrite itself. Only the last line counts. The parts'
 * lines let whoever finds the folder remove them. */
static void seal_work(struct op *op)
{
    const struct commit_table *table = commit_table((struct commit *)op);
    const struct chxa_write *entry = table->overwrite->entry;
    const struct chxa_part itself = {.number = entry->overwrite_number};
    bool durable = op->coord->config->fsync;
    struct chxa_part *parts = mem_array(table->n_parts, sizeof *parts);
    for (size_t disk = 0; op->work_code == 0 && disk < table->target->n_roots; disk++) {
        size_t n = 0;
        for (size_t i = 0; i < table->n_parts; i++)
            if (table->parts[i].part.disk == disk)
                parts[n++] = table->parts[i].part;
        if (n)
            op->work_code = staged_note_done(table->target->roots[disk], op->xid, parts, n, durable,
                                             &op->work_error);
    }
    free(parts);
    if (op->work_code == 0)
        op->work_code =
            staged_note_done(entry->target.roots[0], op->xid, &itself, 1, durable, &op->work_error);
}

static void sealed(struct op *op)
{
    struct commit *commit = (struct commit *)op;
    struct commit_table *table = commit_table(commit);
    if (commit_work_failed(op))
        return;
    for (size_t i = 0; i < table->n_parts; i++)
        table->parts[i].place.note.done = true;
    table->done = true;
    log_info("partitions replaced", "xid=%s table=\"%s.%s\" partitions=%zu", op->xid,
             table->target->database, table->target->table,
             json_object_size(table->overwrite->found.bytes));
    merge_wakes_add(op->coord->commits->wakes, &table->now);
    commit->at = commit->n_tables; /* the pass is over */
    commit_continue_pass(commit);
}

void commit_seal(struct op *op)
{
    op_blocking(op, seal_work, sealed);
    op_sent(op);
}
