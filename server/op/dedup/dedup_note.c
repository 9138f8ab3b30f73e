/* SPDX-License-Identifier: Apache-2.0
 *
 * Writes down where a transaction's rows went, so that dedup_judge.c can later tell whether they
 * are still there. See dedup.h. A note is
 *
 *   {"db.table": {"identity": …, "path": …, "views": how many, "blocks": {"partition id": number}}}
 */
#include "op/dedup/dedup.h"

#include "base/mem.h"
#include "op/dedup/dedup_step.h"
#include "op/dedup/filled_tables.h"

#include <stdlib.h>

struct noting {
    struct op op;
    struct filled_tables tables;
    dedup_note_cb *done;
    void *arg;
};

static op_step_run note_table;

static const struct op_step dedup_note_steps[] = {
    /* for each table: read the highest block number of each partition that got rows */
    {"table", note_table, STEP_READS, FOR_DEDUP},
};

OP_KIND(dedup_note);

void dedup_note(struct coord *coord, const struct chxa_record *record, dedup_note_cb *done,
                void *arg)
{
    struct noting *noting = mem_alloc(sizeof *noting);
    *noting = (struct noting){
        .op.xid = mem_strdup(record->xid), .tables.note = json_object(), .done = done, .arg = arg};
    filled_tables_list(&noting->tables, record);
    op_start(&noting->op, &dedup_note_kind, coord, NULL, NULL);
}

static void window_read(void *arg, int code, struct error *error, const struct table_window *window)
{
    struct noting *noting = arg;
    struct filled_tables *tables = &noting->tables;
    if (dedup_failure_ends_step(&noting->op, code, error))
        return;
    json_t *blocks = json_object();
    for (size_t i = 0; i < window->n_partitions; i++)
        json_object_set_new(blocks, window->partitions[i].id,
                            json_integer((json_int_t)window->partitions[i].last_block));
    json_object_set_new(tables->note, tables->filled[tables->at++].key,
                        json_pack("{s:s?, s:s, s:I, s:o}", "identity", window->identity, "path",
                                  window->path, "views", (json_int_t)window->n_views, "blocks",
                                  blocks));
    op_goto(&noting->op, note_table);
}

static void note_table(struct op *op)
{
    struct noting *noting = (struct noting *)op;
    if (!filled_tables_load(op->coord, &noting->tables, window_read, noting))
        op_end(op, 0);
}

static void dedup_note_finished(struct op *op, int code)
{
    struct noting *noting = (struct noting *)op;
    noting->done(noting->arg, code, &op->error, noting->tables.note);
}

static void dedup_note_release(struct op *op)
{
    struct noting *noting = (struct noting *)op;
    filled_tables_clear(&noting->tables);
    free(noting);
}
