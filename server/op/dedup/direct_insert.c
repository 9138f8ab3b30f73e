/* SPDX-License-Identifier: Apache-2.0
 *
 * Tells whether a staged write repeats an INSERT that has left no claim. One that went directly to ClickHouse
 * has left its ids in the table's window. One that 0.9.0 knew by its token has left a record.
 *
 * Either way the rows decide, because the first attempt may have stored only its first blocks, and a DELETE
 * leaves the ids. It changes nothing but a carrier, which is dropped at startup.
 */
#include "op/dedup/dedup.h"

#include "base/mem.h"
#include "op/dedup/dedup_step.h"
#include "op/dedup/remembered.h"
#include "op/dedup/rows_left.h"
#include "op/dedup/token_upgrade.h"
#include "sql/table_engine.h"
#include "tables/table_ids.h"
#include "tables/table_window.h"

#include <stdlib.h>
#include <string.h>

constexpr size_t ASKED_MAX = 3000; /* the ids must fit into a query */

struct search {
    struct op op;
    struct direct_question question;
    uint64_t window;   /* of a plain table */
    size_t n_asked;    /* of the claims */
    json_t *asked;     /* {id: its block}, for the current query */
    json_t *known;     /* the set of the blocks whose ids the table has */
    char **partitions; /* of the entry's parts */
    bool is_behind;    /* this replica may not have fetched them yet */
    bool
        is_pushed_out; /* the transaction's earlier writes would do that to one, unless they are repeats */
    bool is_second;     /* as in token_upgrade_xid */
    bool has_old_token; /* that transaction is committed */
    enum direct_verdict verdict;
    direct_cb *done;
    void *arg;
};

static op_step_run read_window, find_ids, read_old_token, find_rows;

static const struct op_step direct_insert_steps[] = {
    /* a plain table that does not name the size of its window: ask for it */
    {"window", read_window, STEP_READS | STEP_CACHED, FOR_DEDUP},
    /* look for the write's ids in the table's window, a page at a time */
    {"ids", find_ids, STEP_READS, FOR_DEDUP},
    /* if it has none: read the record that the token would have named; end if there is none */
    {"token", read_old_token, STEP_LEADS, FOR_DEDUP},
    /* look for the rows */
    {"rows", find_rows, STEP_LEADS, FOR_DEDUP},
};

OP_KIND(direct_insert);

void direct_insert_find(struct coord *coord, const struct direct_question *question,
                        direct_cb *done, void *arg)
{
    struct search *search = mem_alloc(sizeof *search);
    *search = (struct search){.op.xid = mem_strdup(question->xid),
                              .question = *question,
                              .asked = mem_made(json_object()),
                              .known = mem_made(json_object()),
                              .done = done,
                              .arg = arg};
    op_start(&search->op, &direct_insert_kind, coord, nullptr,
             question->claims ? read_window : read_old_token);
}

static void window_read(void *arg, int code, struct error *error, const struct table_window *window)
{
    struct search *search = arg;
    search->window = code ? 0 : window->blocks;
    op_next_or_end(&search->op, code, error);
}

static void read_window(struct op *op)
{
    struct search *search = (struct search *)op;
    const struct ch_table *table = search->question.table;
    if (table->replicated ||
        table_engine_number(table->engine_plain, TABLE_PLAIN_WINDOW, &search->window))
        op_next(op);
    else
        table_window_load(op->coord->client, &op->coord->caps, table->database, table->table,
                          nullptr, 0, window_read, search);
}

static void ids_found(void *arg, int code, struct error *error, json_t *ids, bool is_behind)
{
    struct search *search = arg;
    if (dedup_failure_ends_step(&search->op, code, error))
        return;
    const char *id;
    json_t *part;
    json_object_foreach (ids, id, part) {
        search->is_pushed_out |= json_is_null(part);
        json_object_set_new(search->known, json_string_value(json_object_get(search->asked, id)),
                            json_true());
    }
    search->is_behind |= is_behind;
    if (search->n_asked < search->question.claims->n)
        op_goto(&search->op, find_ids);
    else
        op_goto(&search->op, json_object_size(search->known) ? find_rows : read_old_token);
}

static void find_ids(struct op *op)
{
    struct search *search = (struct search *)op;
    const struct direct_question *question = &search->question;
    const struct ch_caps *caps = &op->coord->caps;
    /* Such a server keeps the token of a queued INSERT as it is, in a folder of its own. */
    bool is_bare = question->is_queued && question->table->replicated && !caps->hashes_rows;
    json_object_clear(search->asked);
    while (search->n_asked < question->claims->n && json_object_size(search->asked) < ASKED_MAX) {
        const struct claim *claim = &question->claims->items[search->n_asked++];
        char *id = is_bare ? mem_printf("%s_%s", claim->partition, question->token)
                           : mem_strdup(claim->id);
        json_object_set_new_nocheck(search->asked, id,
                                    json_sprintf("%llu", (unsigned long long)claim->block));
        free(id);
    }
    const char *folder = caps->hashes_rows ? "deduplication_hashes" : "blocks";
    int64_t n_ahead = remembered_count_ahead(op->coord, op->xid, question->table->database,
                                             question->table->table, nullptr);
    const struct ids_question asked = {.table = question->table,
                                       .ids = search->asked,
                                       .folder = is_bare ? "async_blocks" : folder,
                                       .window = search->window,
                                       .n_ahead = (uint64_t)n_ahead};
    table_ids_find(op->coord->client, caps, &asked, ids_found, search);
}

static void old_token_read(void *arg, const struct coord_reply *reply)
{
    struct search *search = arg;
    enum chxa_state state = reply->code ? CHXA_UNKNOWN : reply->record->state;
    if (reply->code != CHXA_E_TXN_NOT_FOUND &&
        dedup_failure_ends_step(&search->op, reply->code, reply->error))
        return;
    search->has_old_token = state == CHXA_COMMITTED;
    if (search->has_old_token) {
        op_next(&search->op);
    } else if (state == CHXA_COMMITTING) {
        op_fail(&search->op, CHXA_E_BUSY, "Its transaction %s has not ended", reply->record->xid);
    } else if (search->is_second) {
        op_end(&search->op, 0);
    } else {
        search->is_second = true;
        op_goto(&search->op, read_old_token);
    }
}

static void read_old_token(struct op *op)
{
    struct search *search = (struct search *)op;
    const struct direct_question *question = &search->question;
    char xid[CHXA_XID_BYTES_MAX + 1];
    if (question->asks_old_token &&
        token_upgrade_xid(op->coord, question->table, question->token, search->is_second, xid))
        coord_get(op->coord, xid, old_token_read, search);
    else
        op_end(op, 0);
}

static void rows_found(void *arg, int code, struct error *error, enum rows_left left)
{
    struct search *search = arg;
    const struct direct_question *question = &search->question;
    if (dedup_failure_ends_step(&search->op, code, error))
        return;
    if (left != LEFT_ALL && search->is_behind) {
        op_fail(&search->op, CHXA_E_BUSY, "This replica may not have them yet");
        return;
    }
    bool knows_all =
        search->has_old_token ||
        (json_object_size(search->known) == question->entry->n_parts && !search->is_pushed_out);
    /* If the table knows the token, but not the rows, they may be others. */
    if (left == LEFT_NONE && (question->token == nullptr || search->has_old_token))
        search->verdict = DIRECT_NEW;
    else
        search->verdict = left == LEFT_ALL && knows_all ? DIRECT_STORED : DIRECT_UNSURE;
    op_next(&search->op);
}

static void find_rows(struct op *op)
{
    struct search *search = (struct search *)op;
    const struct direct_question *question = &search->question;
    search->partitions = mem_array(question->entry->n_parts + 1, sizeof *search->partitions);
    for (size_t i = 0; i < question->entry->n_parts; i++)
        search->partitions[i] = question->entry->parts[i].partition_id;
    const struct rows_leeway leeway = {.partitions = search->partitions,
                                       .n_partitions = question->entry->n_parts,
                                       .entry = question->entry,
                                       .has_defaults = question->token ||
                                                       question->claims->items[0].has_defaults};
    if (question->entry->n_parts)
        rows_left_find_like(op->coord, op->xid, question->table->database, question->table->table,
                            &leeway, rows_found, search);
    else /* they are on shards, or behind views */
        rows_found(search, 0, nullptr, LEFT_SOME);
}

static void direct_insert_finished(struct op *op, int code)
{
    struct search *search = (struct search *)op;
    search->done(search->arg, code, &op->error, search->verdict);
}

static void direct_insert_release(struct op *op)
{
    struct search *search = (struct search *)op;
    json_decref(search->asked);
    json_decref(search->known);
    free(search->partitions);
    free(search);
}
