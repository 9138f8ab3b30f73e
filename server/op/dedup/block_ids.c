/* SPDX-License-Identifier: Apache-2.0
 *
 * See block_ids.h.
 */
#include "op/dedup/block_ids.h"

#include "base/mem.h"
#include "op/dedup/dedup_step.h"
#include "op/dedup/expected_ids.h"
#include "op/dedup/part_fate.h"
#include "op/dedup/rows_left.h"
#include "staging/part_files.h"
#include "tables/table_ids.h"

#include <stdlib.h>
#include <string.h>

struct search {
    struct op op;
    struct block_ids_question question;
    struct ch_table table;
    struct expected_ids expected;
    json_t *known;       /* the earlier parts that have one of those ids, as in part_fate.h */
    bool knows_all;      /* there is one for each staged part */
    bool is_behind;      /* this replica may not have fetched them yet */
    enum rows_left left; /* of their rows */
    enum block_ids found;
    block_ids_cb *done;
    void *arg;
};

static op_step_run load_table, find_ids, find_fate, find_rows, decide;

static const struct op_step block_ids_steps[] = {
    /* load the table, and compute the ids that the batch would get there */
    {"table", load_table, STEP_READS | STEP_CACHED, FOR_DEDUP},
    /* look for those ids in the table's window; end if it has none */
    {"ids", find_ids, STEP_READS, FOR_DEDUP},
    /* without a token: find out what has become of the parts with those ids */
    {"fate", find_fate, STEP_READS, FOR_DEDUP},
    /* with a token, or after a DELETE: look for the rows themselves */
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
                              .known = json_array(),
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
 * the commit will check it. Ends if the ids cannot be computed from the parts. */
static void load_table(struct op *op)
{
    struct search *search = (struct search *)op;
    const struct block_ids_question *question = &search->question;
    const struct ch_table_wanted wanted = {question->database, question->table, NULL, search};
    if (question->token == NULL && expected_ids_hash_blocks(op->coord))
        op_end(op, 0);
    else
        table_cache_request(op->coord->tables, &op->coord->caps,
                            &(struct table_request){.ask = TABLE_KNOWN}, &wanted, 1, table_loaded);
}

/* Lists the earlier parts whose ids match a staged part. */
static void ids_found(void *arg, int code, struct error *error, json_t *ids, bool is_behind)
{
    struct search *search = arg;
    const struct block_ids_question *question = &search->question;
    if (dedup_failure_ends_step(&search->op, code, error))
        return;
    json_t *matched = json_object(), *part;
    const char *id;
    json_object_foreach (ids, id, part) {
        char *partition = mem_strndup(id, strcspn(id, "_"));
        const char *key = question->token ? partition : id;
        struct part_name name;
        if (json_object_get(search->expected.wanted, key)) {
            json_t *known = json_pack("[s, s]", partition, "");
            if (part_name_parse(json_string_value(part), false, &name))
                json_array_append_new(known, json_integer((json_int_t)name.min_block));
            json_array_append_new(search->known, known);
            json_object_set_new(matched, key, json_true());
        }
        free(partition);
    }
    search->knows_all = json_object_size(matched) == json_object_size(search->expected.wanted);
    search->is_behind = is_behind;
    json_decref(matched);
    if (json_array_size(search->known) == 0)
        op_end(&search->op, 0);
    else if (question->token) /* the first try may have stored only its first blocks */
        op_goto(&search->op, find_rows);
    else
        op_next(&search->op);
}

static void find_ids(struct op *op)
{
    struct search *search = (struct search *)op;
    const struct ids_question question = {.table = &search->table,
                                          .endings = search->expected.endings,
                                          .candidates = search->expected.candidates,
                                          .folder = search->expected.folder,
                                          .window = search->question.window};
    table_ids_find(op->coord->client, &op->coord->caps, &question, ids_found, search);
}

/* Concludes from the parts' fate which rows are left. FATE_UNKNOWN counts as kept: a merge cannot
 * hide a DROP PART here, because that would have removed the id. */
static void fate_found(void *arg, int code, struct error *error, enum part_fate fate)
{
    struct search *search = arg;
    if (dedup_failure_ends_step(&search->op, code, error))
        return;
    if (fate == FATE_KEPT || fate == FATE_UNKNOWN)
        search->left = LEFT_ALL;
    else
        search->left = fate == FATE_DROPPED ? LEFT_NONE : LEFT_SOME;
    op_goto(&search->op, fate == FATE_THINNED ? find_rows : decide);
}

static void find_fate(struct op *op)
{
    struct search *search = (struct search *)op;
    const struct fate_question question = {.database = search->question.database,
                                           .table = search->question.table,
                                           .parts = search->known};
    part_fate_find(op->coord->client, &question, fate_found, search);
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
    if (search->left == LEFT_ALL && search->knows_all)
        search->found = IDS_ALL;
    else if (search->left != LEFT_NONE || search->question.token)
        search->found = IDS_SOME;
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
    json_decref(search->known);
    free(search);
}
