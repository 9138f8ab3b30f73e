/* SPDX-License-Identifier: Apache-2.0
 *
 * Learns from the caller's session which tables a write's query parameters name
 * (sql/job/table_parameters.h). The checks of what it reads then know them like any other name.
 */
#include "op/write/write_private.h"

#include "base/mem.h"
#include "callers/session_apply.h"
#include "op/write/delete/write_delete.h"
#include "sql/job/table_parameters.h"

#include <stdlib.h>
#include <string.h>

struct asking {
    struct as_caller statement;
    struct coord_write *write;
    op_step_run *next;
};

const char *write_find_name(void *arg, const char *name)
{
    struct coord_write *write = arg;
    const char *value = table_parameters_find(write->names, name);
    return value ? value : session_find_parameter(&write->settings, name);
}

static void answered(void *arg, const struct ch_answer *answer)
{
    struct asking *asking = arg;
    struct coord_write *write = asking->write;
    struct op *op = &write->op;
    op_step_run *next = asking->next;
    free(asking);
    if (write_gave_up(write))
        return;
    if (answer->code)
        op_end(op, as_caller_explain(answer, &op->error));
    else if (table_parameters_take(write->names, answer->body, &op->error))
        op_end(op, op->error.code);
    else
        op_goto(op, next);
}

static bool has_session(const struct coord_write *write)
{
    return write->own.ask || as_caller_has_session(write);
}

bool write_names_ends_step(struct coord_write *write, const char *text, size_t len,
                           op_step_run *next)
{
    struct buf sql = {0};
    if (has_session(write))
        table_parameters_add(&write->names, text, len);
    if (!table_parameters_put_query(write->names, &sql))
        return false;
    struct asking *asking = mem_alloc(sizeof *asking);
    *asking = (struct asking){.statement = {.sql = sql}, .write = write, .next = next};
    if (write->own.ask)
        as_caller_ask_connection(&asking->statement, write, answered, asking);
    else
        as_caller_ask(&asking->statement, write, answered, asking);
    return true;
}

static op_step_run *after_names(const struct coord_write *write)
{
    return write->spread.cluster ? write_cluster : write_target;
}

op_step_run *write_after_access(const struct coord_write *write)
{
    const struct txn *txn = write->op.txn;
    bool is_checked =
        write_notes_reads(write) || write->condition || txn->record.n_writes || batch_count(txn);
    bool has_braces = (write->head.reads && memchr(write->query, '{', write->head.data_begin)) ||
                      (write->condition && strchr(write->condition, '{'));
    return is_checked && has_braces && has_session(write) ? write_names : after_names(write);
}

void write_names(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    if (write->condition)
        table_parameters_add(&write->names, write->condition, strlen(write->condition));
    if (!write_names_ends_step(write, write->query, write->head.data_begin, after_names(write)))
        op_goto(op, after_names(write));
}
