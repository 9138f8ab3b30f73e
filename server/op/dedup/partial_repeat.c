/* SPDX-License-Identifier: Apache-2.0
 *
 * See partial_repeat.h. This file checks the tables of one root or branch, on this node's server.
 */
#include "op/dedup/partial_repeat.h"

#include "base/mem.h"
#include "op/dedup/block_ids.h"
#include "op/dedup/dedup_step.h"
#include "op/dedup/equal_parts.h"
#include "op/dedup/part_claims.h"
#include "op/txn/txn.h"
#include "tables/table_window.h"

#include <stdlib.h>
#include <string.h>

/* The table of one entry in the record's writes. */
struct destination {
    struct chxa_target target; /* only its names */
    size_t source;             /* the index of the table that the INSERT named; maybe its own */
    char *token;               /* as in struct equal_parts_question */
    bool has_parts;
    uint64_t window; /* its size in blocks; 0: there is none, or it was not read */
};

struct search {
    struct op op;
    struct partial_repeat_question question;
    struct destination *tables;
    size_t n_tables, at;
    char window_name[HASH_HEX_BYTES + 1]; /* of the current table */
    enum partial_repeat found;
    partial_repeat_cb *done;
    void *arg;
};

static op_step_run read_window, find_ids, find_equal_parts;

static const struct op_step partial_repeat_steps[] = {
    /* for each table: ask whether it deduplicates, and skip it if not */
    {"window", read_window, STEP_READS, FOR_DEDUP},
    /* end if a direct INSERT has left the block id of a staged part */
    {"ids", find_ids, STEP_LEADS, FOR_DEDUP},
    /* end if an INSERT through chxad has left a part with the token */
    {"parts", find_equal_parts, STEP_LEADS, FOR_DEDUP},
};

OP_KIND(partial_repeat);

/* Returns the text with the view's name appended, malloc'd; either may be NULL. The name is needed
 * because views that fill the same table do not drop each other's rows. */
static char *with_view(const char *text, const char *view)
{
    return text && view ? mem_printf("%s\n%s", text, view) : mem_strdup(text);
}

/* Lists the table of each entry. The first entry with a write id is the source of the others. So a
 * share is a source even if a view has made it: at the shard, it is an INSERT of its own. */
static void list_tables(struct search *search, const struct chxa_record *record)
{
    size_t source = 0;
    search->tables = mem_array(record->n_writes + 1, sizeof *search->tables);
    for (size_t i = 0; i < record->n_writes; i++) {
        const struct chxa_write *write = &record->writes[i];
        if (strcmp(write->write_id, record->writes[source].write_id) != 0)
            source = i;
        search->tables[search->n_tables++] = (struct destination){
            .target = {.database = mem_strdup(write->target.database),
                       .table = mem_strdup(write->target.table)},
            .source = source,
            .token = with_view(search->question.token, source == i ? NULL : write->view),
            .has_parts = write->n_parts && write->parts[0].content &&
                         (write->view == NULL || search->question.with_views)};
    }
}

void partial_repeat_find_here(struct coord *coord, const struct partial_repeat_question *question,
                              partial_repeat_cb *done, void *arg)
{
    const struct txn *txn = txn_find(coord, question->xid);
    struct search *search = mem_alloc(sizeof *search);
    *search = (struct search){.op.xid = mem_strdup(question->xid),
                              .question = *question,
                              .found = REPEAT_NONE,
                              .done = done,
                              .arg = arg};
    if (txn && question->token)
        list_tables(search, &txn->record);
    op_start(&search->op, &partial_repeat_kind, coord, NULL, NULL);
}

static void next_table(struct search *search)
{
    search->at++;
    op_goto(&search->op, read_window);
}

static void end_with(struct search *search, enum partial_repeat found)
{
    search->found = found;
    op_end(&search->op, 0);
}

/* True if the table must be checked. That of a view is checked only if views may deduplicate, and
 * their source does not. */
static bool needs_check(const struct search *search, size_t at)
{
    const struct destination *table = &search->tables[at];
    return table->has_parts && (table->source == at || (search->question.with_views &&
                                                        !search->tables[table->source].window));
}

static void window_read(void *arg, int code, struct error *error, const struct table_window *window)
{
    struct search *search = arg;
    struct destination *table = &search->tables[search->at];
    if (dedup_failure_ends_step(&search->op, code, error))
        return;
    table->window = window->blocks;
    if (table->window == 0) {
        next_table(search);
        return;
    }
    part_claims_window_name(search->op.coord, window, table->target.database, table->target.table,
                            search->window_name);
    op_next(&search->op);
}

static void read_window(struct op *op)
{
    struct search *search = (struct search *)op;
    while (search->at < search->n_tables && !needs_check(search, search->at))
        search->at++;
    if (search->at == search->n_tables) {
        end_with(search, REPEAT_NONE);
        return;
    }
    const struct chxa_target *target = &search->tables[search->at].target;
    table_window_load(op->coord->client, &op->coord->caps, target->database, target->table, NULL, 0,
                      window_read, search);
}

static void ids_found(void *arg, int code, struct error *error, enum block_ids found)
{
    struct search *search = arg;
    if (code || found == IDS_NONE)
        op_next_or_end(&search->op, code, error);
    else
        end_with(search, found == IDS_ALL ? REPEAT_ALL : REPEAT_SOME);
}

static void find_ids(struct op *op)
{
    struct search *search = (struct search *)op;
    const struct destination *table = &search->tables[search->at];
    const struct block_ids_question question = {
        .xid = op->xid,
        .database = table->target.database,
        .table = table->target.table,
        .source = table->source == search->at ? NULL : &search->tables[table->source].target,
        .token = search->question.token,
        .is_async = search->question.is_async,
        .window = table->window};
    block_ids_find(op->coord, &question, ids_found, search);
}

static void equal_parts_found(void *arg, int code, const struct error *error, bool found)
{
    struct search *search = arg;
    if (dedup_failure_ends_step(&search->op, code, error))
        return;
    if (found)
        end_with(search, REPEAT_EQUAL_PART);
    else
        next_table(search);
}

static void find_equal_parts(struct op *op)
{
    struct search *search = (struct search *)op;
    const struct destination *table = &search->tables[search->at];
    const struct equal_parts_question question = {op->xid, &table->target, search->window_name,
                                                  table->token};
    equal_parts_find(op->coord, &question, equal_parts_found, search);
}

static void partial_repeat_finished(struct op *op, int code)
{
    struct search *search = (struct search *)op;
    search->done(search->arg, code, &op->error, search->found);
}

static void partial_repeat_release(struct op *op)
{
    struct search *search = (struct search *)op;
    for (size_t i = 0; i < search->n_tables; i++) {
        chxa_target_clear(&search->tables[i].target);
        free(search->tables[i].token);
    }
    free(search->tables);
    free(search);
}
