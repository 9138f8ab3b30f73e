/* SPDX-License-Identifier: Apache-2.0
 *
 * Sees to it that overwrite=written misses no partition whose rows cancel (op/txn/uncombined.h).
 *
 * A table never has both that value and a write whose rows its engine has combined. Whichever comes
 * second is refused. The journal does not say which writes were combined, so after a restart any of
 * them may have been.
 */
#include "op/write/write_private.h"

#include "base/mem.h"
#include "op/txn/txn_writes.h"
#include "op/txn/uncombined.h"
#include "op/write/write_state.h"
#include "proto/member.h"
#include "record/record_overwrite.h"
#include "sql/table_engine.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

/* What a table's recorded writes have, and those that are being recorded. */
enum past { PAST_UNSEEN, PAST_NEITHER, PAST_COMBINED, PAST_WRITTEN };

static char *name_of(const struct ch_table *table)
{
    return mem_printf("%s.%s", table->database, table->table);
}

/* Returns whether the table's earlier writes had overwrite=written, or may have had their rows
 * combined. Writes from before a restart count as combined, unless they had that option. */
static enum past past_of(const struct txn *txn, const struct ch_table *table)
{
    const struct chxa_target target = {.database = table->database, .table = table->table};
    char *name = name_of(table);
    enum past past = (enum past)member_number(txn->write->pasts, name);
    free(name);
    for (size_t i = 0; past == PAST_UNSEEN && i < txn->record.n_writes; i++)
        if (target_equal(&txn->record.writes[i].target, &target))
            past = uncombined_rows_decide(&txn->record, &target) ? PAST_WRITTEN : PAST_COMBINED;
    return past == PAST_UNSEEN ? PAST_NEITHER : past;
}

/* True if overwrite=written applies to the i-th table, by this write or an earlier one. */
static bool has_overwrite_written(const struct coord_write *write, size_t i)
{
    const char *value = write->overwrite.value;
    return (i == 0 && value && strcmp(value, OVERWRITE_WRITTEN) == 0) ||
           past_of(write->op.txn, &write->graph->tables[i]) == PAST_WRITTEN;
}

bool write_must_not_combine(const struct coord_write *write)
{
    for (size_t i = 0; i < n_filled(write); i++)
        if (table_engine_cancels(write->graph->tables[i].engine) && has_overwrite_written(write, i))
            return true;
    return false;
}

/* True if the INSERT may have had rows for a partition of the table, and left no part there. */
static bool may_have_cancelled(struct coord_write *write, size_t i)
{
    const struct write_insert insert = insert_of(write);
    const char *value = write->is_uncombined ? insert_head_setting(insert.head, WRITE_COMBINES)
                                             : write_setting(&insert, NULL, WRITE_COMBINES);
    const struct chxa_write *entry = filled_at(write, i).entry;
    uint64_t rows = 0;
    if (value ? chxa_has_word("0 false", value, strncasecmp) : write->is_uncombined)
        return false;
    for (size_t j = 0; j < n_filled(write); j++)
        rows += filled_at(write, j).entry->rows;
    bool has_the_only_one = entry->n_parts && strcmp(entry->parts[0].partition_id, "all") == 0;
    return rows != write->rows_written && !has_the_only_one;
}

/* Refuses overwrite=written for the i-th table if its engine may have cancelled rows of this write
 * or of an earlier one. */
static int check_table(struct coord_write *write, size_t i, struct error *error)
{
    const struct ch_table *table = &write->graph->tables[i];
    const char *advice = NULL;
    int code = CHXA_E_INVALID_REQUEST;
    if (past_of(write->op.txn, table) == PAST_COMBINED) {
        advice = "Name the partitions by their ids; or roll back, and give overwrite=written to "
                 "the table's first write";
    } else if (!may_have_cancelled(write, i)) {
        return 0;
    } else if (write->is_uncombined) {
        code = CHXA_E_SETTING_REFUSED;
        advice = "Leave " WRITE_COMBINES " out of the statement";
    } else {
        code = CHXA_E_BUSY;
        advice = "This write began before the one with overwrite: send it again";
    }
    return error_set(error, code,
                     "overwrite=written cannot tell all partitions of the rows for %s.%s, because "
                     "its %s may have cancelled some of them. %s",
                     table->database, table->table, table->engine, advice);
}

int write_check_written(struct coord_write *write, struct error *error)
{
    struct txn *txn = write->op.txn;
    for (size_t i = 0; i < n_filled(write); i++) {
        const struct ch_table *table = &write->graph->tables[i];
        if (!table_engine_cancels(table->engine))
            continue;
        enum past past = has_overwrite_written(write, i) ? PAST_WRITTEN
                         : may_have_cancelled(write, i)  ? PAST_COMBINED
                                                         : past_of(txn, table);
        if (past == PAST_WRITTEN && check_table(write, i, error))
            return error->code;
        char *name = name_of(table);
        if (txn->write->pasts == NULL)
            txn->write->pasts = mem_made(json_object());
        json_object_set_new(txn->write->pasts, name, json_integer(past));
        free(name);
    }
    return 0;
}
