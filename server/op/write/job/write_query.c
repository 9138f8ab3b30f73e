/* SPDX-License-Identifier: Apache-2.0
 *
 * The steps for a write whose own statement would miss what its transaction has changed
 * (missed_rows.h). It is refused. The last step notes what it reads (noted_reads.h).
 */
#include "op/write/write_private.h"

#include "op/write/delete/write_delete.h"
#include "op/write/job/missed_rows.h"
#include "op/write/job/noted_reads.h"
#include "op/write/job/unread_values.h"
#include "proto/member.h"
#include "proto/text.h"

#include <ctype.h>
#include <string.h>

#define MISSED_ADVICE                                                                              \
    "Either commit first, or run the job between BEGIN and COMMIT in SQL, and keep such rows in "  \
    "a temporary table. If the committed rows are enough, give the statement SETTINGS "            \
    "chxa_committed_reads = 1"
#define REMOVED_ADVICE                                                                             \
    "It would still see the removed rows. Either commit first, or exclude them in its WHERE and "  \
    "give it SETTINGS chxa_committed_reads = 1. If an INSERT is to replace the rows that it "      \
    "reads, give it chxa_delete or chxa_overwrite, and send no separate removal"

static void take_result(void *arg, int code, struct error *error, const struct missed *missed)
{
    struct coord_write *write = arg;
    if (write_gave_up(write))
        return;
    if (missed->table)
        op_fail(&write->op, CHXA_E_INVALID_QUERY,
                "the statement reads %s, and would miss what this transaction has changed "
                "there. %s",
                missed->table, missed->has_lost ? REMOVED_ADVICE : MISSED_ADVICE);
    else
        op_next_or_end(&write->op, code, error);
}

static bool may_miss(const struct coord_write *write)
{
    const struct txn *txn = write->op.txn;
    return write->caller && write->share.hop == 0 && !write->asks_committed && !write->replaying &&
           (txn->record.n_writes || batch_count(txn));
}

/* True if the rows of VALUES may have a subquery or a call. This only spares most of them the lexer. */
static bool may_select(const struct buf *rows)
{
    const char *text = buf_str(rows);
    if (strlen(text) < rows->len || strcasestr(text, "select"))
        return true;
    for (const char *open = text; (open = strchr(open, '(')) != NULL; open++) {
        const char *behind = open;
        while (behind > text && isspace((unsigned char)behind[-1]))
            behind--;
        if (behind > text && !strchr(",()[", behind[-1]))
            return true;
    }
    return false;
}

bool write_notes_reads(const struct coord_write *write)
{
    /* No removal can follow in an implicit transaction. */
    bool may_remove = write_removes(write) || !chxa_has_prefix(write->op.xid, "insert:");
    return may_remove && write->caller && write->share.hop == 0 && !write->replaying &&
           (write->condition || write->head.reads || insert_head_has_values(&write->head));
}

op_step_run *write_first_check(const struct coord_write *write)
{
    if (!may_miss(write))
        return write_notes_reads(write) ? write_query : write_after_reads(write);
    if (write->condition)
        return write_condition;
    return write->head.reads || insert_head_has_values(&write->head) ? write_query
                                                                     : write_after_reads(write);
}

/* ---- condition ---- */

void write_condition(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    struct query_tables tables = {0};
    const struct missed_question question = {&tables, write_named_database(write), NULL};
    query_tables_add(&tables, write->condition, strlen(write->condition), write_find_name, write);
    if (missed_rows_find(op->txn, &question, take_result, write))
        op_next(op);
    query_tables_clear(&tables);
}

/* ---- query ---- */

/* Returns false if its VALUES may name more. */
static bool add_tables_of_query(struct coord_write *write, struct query_tables *tables)
{
    const struct buf *rows = &write->kept;
    size_t len =
        insert_head_has_values(&write->head) ? strlen(write->query) : write->head.data_begin;
    bool is_whole = query_tables_add(tables, write->query, len, write_find_name, write);
    if (may_select(rows))
        is_whole &= query_tables_add(tables, rows->data, rows->len, write_find_name, write);
    for (size_t i = 0; i < json_array_size(write->own.temporary); i++)
        json_object_del(tables->bare, member_at(write->own.temporary, i));
    return is_whole && !write->kept_is_full;
}

/* From now on, the VALUES may have no subquery. Fails if those so far have one. */
static int guard_values(struct coord_write *write)
{
    struct error *error = &write->op.error;
    const char *rows = write->query + write->head.data_begin;
    write->unread = unread_values_new();
    if (unread_values_put(write->unread, rows, strlen(rows), error) ||
        unread_values_put(write->unread, "\n", 1, error))
        return error->code;
    return unread_values_put(write->unread, buf_str(&write->kept), write->kept.len, error);
}

static void find_missed(struct coord_write *write)
{
    struct query_tables tables = {0};
    bool is_whole = add_tables_of_query(write, &tables);
    const struct missed_question question = {
        &tables, write_current_database(write),
        write_removes(write) && !write->condition ? &write->write.target : NULL};
    if (may_miss(write) && !is_whole && insert_head_has_values(&write->head) && guard_values(write))
        op_end(&write->op, write->op.error.code);
    else if (!may_miss(write) || missed_rows_find(write->op.txn, &question, take_result, write))
        op_next(&write->op);
    query_tables_clear(&tables);
}

/* Returns true if the step has ended, or runs again when the VALUES and their tables are known. */
[[nodiscard]] static bool values_wait_ends_step(struct coord_write *write)
{
    const struct buf *rows = &write->kept;
    if (write->own.filler == NULL && !write_collect(write))
        return true;
    return write_names_ends_step(write, write->query, strlen(write->query), write_query) ||
           (may_select(rows) && write_names_ends_step(write, rows->data, rows->len, write_query));
}

void write_query(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    if (write_gave_up(write) ||
        (insert_head_has_values(&write->head) && values_wait_ends_step(write)))
        return;
    write_check_keys(write, find_missed);
}

/* ---- note ---- */

static void reads_noted(void *arg, int code, struct error *error)
{
    struct coord_write *write = arg;
    if (write_gave_up(write))
        return;
    if (code)
        op_next_or_end(&write->op, code, error);
    else
        op_goto(&write->op, write_note_reads);
}

/* Runs again after each note, because a condition has another database than the query. */
void write_note_reads(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    struct query_tables of_query = {0};
    struct query_tables of_condition = {0};
    if (write_notes_reads(write))
        add_tables_of_query(write, &of_query);
    if (write_notes_reads(write) && write->condition)
        query_tables_add(&of_condition, write->condition, strlen(write->condition), write_find_name,
                         write);
    if (noted_reads_add(op->txn, &of_query, write_current_database(write), true, reads_noted,
                        write) &&
        noted_reads_add(op->txn, &of_condition, write_named_database(write), true, reads_noted,
                        write))
        op_goto(op, write_after_reads(write));
    query_tables_clear(&of_query);
    query_tables_clear(&of_condition);
}
