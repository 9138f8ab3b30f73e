/* SPDX-License-Identifier: Apache-2.0
 *
 * The steps for a write whose own statement reads: they find its tables, note them (noted_reads.h), and
 * show it what its transaction has changed there (own_rows.h).
 */
#include "op/write/write_private.h"

#include "base/mem.h"
#include "op/write/delete/write_delete.h"
#include "op/write/job/noted_reads.h"
#include "op/write/job/own_rows.h"
#include "op/write/job/unread_values.h"
#include "op/write/write_state.h"
#include "proto/member.h"
#include "proto/text.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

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

static bool may_read(const struct coord_write *write)
{
    return write->condition || write->head.reads || insert_head_has_values(&write->head);
}

bool write_notes_reads(const struct coord_write *write)
{
    /* No removal can follow in an implicit transaction. */
    bool may_remove = write_removes(write) || !chxa_has_prefix(write->op.xid, "insert:");
    return may_remove && write->caller && write->share.hop == 0 && !write->replaying &&
           may_read(write);
}

op_step_run *write_first_check(const struct coord_write *write)
{
    return write_notes_reads(write) || (may_miss(write) && may_read(write))
               ? write_query
               : write_after_reads(write);
}

/* ---- query ---- */

/* Returns how much of the statement is SQL. */
static size_t query_bytes(const struct coord_write *write)
{
    return insert_head_has_values(&write->head) ? strlen(write->query) : write->head.data_begin;
}

/* Returns false if its VALUES may name more. */
static bool add_tables_of_query(struct coord_write *write, struct query_tables *tables)
{
    const struct buf *rows = &write->kept;
    bool is_whole =
        query_tables_add(tables, write->query, query_bytes(write), write_find_name, write);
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

static void guard_unread(struct coord_write *write)
{
    struct query_tables tables = {0};
    bool has_unread = may_miss(write) && insert_head_has_values(&write->head) &&
                      !add_tables_of_query(write, &tables);
    query_tables_clear(&tables);
    if (has_unread && guard_values(write))
        op_end(&write->op, write->op.error.code);
    else
        op_next(&write->op);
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
    write_check_keys(write, guard_unread);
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
        op_goto(op, may_miss(write) ? write_rename : write_after_reads(write));
    query_tables_clear(&of_query);
    query_tables_clear(&of_condition);
}

/* ---- rename ---- */

static void text_renamed(void *arg, int code, struct error *error, struct own_rows *rows)
{
    struct coord_write *write = arg;
    enum write_text text = write->n_renamed++;
    write->renamed[text] = rows;
    if (write_gave_up(write))
        return;
    if (rows && text == TEXT_CONDITION) {
        mem_replace(&write->condition, buf_str(&rows->text));
    } else if (rows && text == TEXT_VALUES) {
        buf_clear(&write->kept);
        buf_append(&write->kept, rows->text.data, rows->text.len);
    } else if (rows) {
        buf_puts(&rows->text, write->query + query_bytes(write));
        mem_replace(&write->query, buf_str(&rows->text));
        insert_head_clear(&write->head);
        code = insert_head_parse(write->query, strlen(write->query), &write->head, error);
    }
    if (code)
        op_next_or_end(&write->op, code, error);
    else
        op_goto(&write->op, write_rename);
}

/* Returns just the SELECT if nothing else of the statement counts for what it reads, and else all. */
static const char *reading_part(const struct coord_write *write)
{
    const struct insert_head *head = &write->head;
    struct insert_lexer lexer = {.text = write->query, .len = head->target_begin};
    bool is_alone = head->source == INSERT_SELECT && token_take_word(&lexer, "INSERT") &&
                    (head->n_settings == 0 || head->settings[0].of_query);
    return write->query + (is_alone ? head->source_begin : 0);
}

/* Returns true if that text is known to read no changed table. */
static bool find_own_rows(struct coord_write *write, enum write_text text)
{
    if (text == TEXT_CONDITION ? write->condition == NULL
                               : text == TEXT_VALUES && !may_select(&write->kept))
        return true;
    struct own_question question = {
        .text = {write->query, query_bytes(write), write_current_database(write),
                 write->own.temporary, false, write_find_name, write},
        .own = write_removes(write) && !write->condition ? &write->write.target : NULL,
        .kept = write->op.txn->write->kept_reads,
        .caller = write->caller,
        .statement = reading_part(write),
        .ask = write->own.ask,
        .ask_arg = write->arg,
    };
    char *statement = NULL;
    if (text == TEXT_CONDITION) {
        question.text.text = write->condition;
        question.text.len = strlen(write->condition);
        question.text.database = write_named_database(write);
        question.own = NULL;
        question.ask = write->own.has_tables ? write->own.ask : NULL; /* as in freeze.c */
        question.statement = statement = mem_printf("DELETE WHERE %s", write->condition);
    } else if (text == TEXT_VALUES) {
        question.text.text = write->kept.data;
        question.text.len = write->kept.len;
        question.is_fixed = !write->body_ended;
        question.statement = statement = mem_printf("%s %s", write->query, write->kept.data);
    }
    struct ch_params params = write_caller_params(write, question.text.database);
    question.params = &params;
    bool reads_none = own_rows_find(write->op.txn, &question, text_renamed, write);
    ch_params_clear(&params);
    free(statement);
    return reads_none;
}

/* Runs again after each text that may read a changed table. */
void write_rename(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    for (; write->n_renamed < TEXT_COUNT; write->n_renamed++)
        if (!find_own_rows(write, write->n_renamed))
            return;
    op_goto(op, write_after_reads(write));
}
