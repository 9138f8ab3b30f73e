/* SPDX-License-Identifier: Apache-2.0
 *
 * See block_ids.h.
 */
#include "op/dedup/block_ids.h"

#include "base/mem.h"
#include "op/dedup/dedup_step.h"
#include "op/dedup/expected_ids.h"
#include "op/dedup/rows_left.h"
#include "tables/table_ids.h"

#include <stdlib.h>
#include <string.h>

#define ASKED_MAX 4000U /* the endings must fit into a query */

struct search {
    struct op op;
    struct block_ids_question question;
    struct ch_table table;
    struct expected_ids expected;
    json_t *asked;       /* the endings of the current query */
    json_t *matched;     /* the staged partitions that have one of the ids */
    bool is_behind;      /* this replica may not have fetched them yet */
    enum rows_left left; /* of their rows */
    enum block_ids found;
    block_ids_cb *done;
    void *arg;
};

static op_step_run load_table, find_ids, find_rows, decide;

static const struct op_step block_ids_steps[] = {
    /* load the table, and compute the ids that the batch would get there */
    {"table", load_table, STEP_READS | STEP_CACHED, FOR_DEDUP},
    /* look for those ids in the table's window, a page at a time; end if it has none */
    {"ids", find_ids, STEP_READS, FOR_DEDUP},
    /* look for the rows, because the first try may have stored only its first blocks */
    {"rows", find_rows, STEP_LEADS, FOR_DEDUP},
    /* combine what is known of the ids and of the rows */
    {"decide", decide, STEP_LEADS, FOR_DEDUP},
};

OP_KIND(block_ids);

void block_ids_find(struct coord *coord, const struct block_ids_question *question,
                    block_ids_cb *done, void *arg)
{
    struct search *search = mem_alloc(sizeof *search);
    *search = (struct search){.op.xid = mem_strdup(question->xid),
                              .question = *question,
                              .asked = json_object(),
                              .matched = json_object(),
                              .found = IDS_NONE,
                              .done = done,
                              .arg = arg};
    op_start(&search->op, &block_ids_kind, coord, NULL, NULL);
}

static void table_loaded(void *arg, int code, struct error *error, struct ch_table *table)
{
    struct search *search = arg;
    struct txn *txn = txn_find(search->op.coord, search->question.xid);
    if (dedup_failure_ends_step(&search->op, code, error))
        return;
    if (txn == NULL) {
        op_end(&search->op, 0);
        return;
    }
    search->table = *table;
    *table = (struct ch_table){0};
    expected_ids_compute(txn, &search->question, &search->table, &search->expected);
    op_next(&search->op);
}

/* Takes the table from the cache without checking it for changes: the write has just loaded it, and
 * the commit will check it. */
static void load_table(struct op *op)
{
    struct search *search = (struct search *)op;
    const struct block_ids_question *question = &search->question;
    const struct ch_table_wanted wanted = {question->database, question->table, NULL, search};
    table_cache_request(op->coord->tables, &op->coord->caps,
                        &(struct table_request){.ask = TABLE_KNOWN}, &wanted, 1, table_loaded);
}

static void ids_found(void *arg, int code, struct error *error, json_t *ids, bool is_behind)
{
    struct search *search = arg;
    if (dedup_failure_ends_step(&search->op, code, error))
        return;
    const char *id;
    json_t *unused;
    json_object_foreach (ids, id, unused) {
        char *partition = mem_strndup(id, strcspn(id, "_"));
        if (json_object_get(search->expected.wanted, partition))
            json_object_set_new(search->matched, partition, json_true());
        free(partition);
    }
    search->is_behind |= is_behind;
    if (json_object_size(search->expected.endings))
        op_goto(&search->op, find_ids);
    else if (json_object_size(search->matched))
        op_next(&search->op);
    else
        op_end(&search->op, 0);
}

static void find_ids(struct op *op)
{
    struct search *search = (struct search *)op;
    json_t *left = search->expected.endings;
    json_object_clear(search->asked);
    while (json_object_size(left) && json_object_size(search->asked) < ASKED_MAX) {
        const char *ending = json_object_iter_key(json_object_iter(left));
        json_object_set_new_nocheck(search->asked, ending, json_true());
        json_object_del(left, ending);
    }
    const struct ids_question question = {.table = &search->table,
                                          .endings = search->asked,
                                          .candidates = search->expected.candidates,
                                          .folder = search->expected.folder,
                                          .window = search->question.window};
    table_ids_find(op->coord->client, &op->coord->caps, &question, ids_found, search);
}

static void rows_found(void *arg, int code, struct error *error, enum rows_left left)
{
    struct search *search = arg;
    search->left = left;
    op_next_or_end(&search->op, code, error);
}

static void find_rows(struct op *op)
{
    struct search *search = (struct search *)op;
    const struct block_ids_question *question = &search->question;
    rows_left_find(op->coord, question->xid, question->database, question->table, rows_found,
                   search);
}

/* Sets the result. A token counts even if its rows are gone, because ClickHouse remembers it after
 * a DELETE. */
static void decide(struct op *op)
{
    struct search *search = (struct search *)op;
    if (search->left != LEFT_ALL && search->is_behind) {
        op_fail(op, CHXA_E_BUSY, "This replica may not have them yet");
        return;
    }
    bool knows_all = json_object_size(search->matched) == json_object_size(search->expected.wanted);
    search->found = search->left == LEFT_ALL && knows_all ? IDS_ALL : IDS_SOME;
    op_next(op);
}

static void block_ids_finished(struct op *op, int code)
{
    struct search *search = (struct search *)op;
    search->done(search->arg, code, &op->error, search->found);
}

static void block_ids_release(struct op *op)
{
    struct search *search = (struct search *)op;
    ch_table_clear(&search->table);
    expected_ids_clear(&search->expected);
    json_decref(search->asked);
    json_decref(search->matched);
    free(search);
}
