/* SPDX-License-Identifier: Apache-2.0
 *
 * See noted_reads.h.
 */
#include "op/write/job/noted_reads.h"

#include "base/clock.h"
#include "base/mem.h"
#include "op/shards/peers.h"
#include "op/write/job/save_reads.h"
#include "op/write/write_state.h"
#include "proto/member.h"
#include "tables/delete/table_marks.h"

#include <stdlib.h>
#include <string.h>

#define PEER_TIMEOUT_MS 5000U

struct noting {
    struct coord *coord;
    char *xid, *database, *select;
    int64_t created_ms;
    json_t *notes; /* the new ones */
    bool is_write;
    size_t n_waiting;
    struct error error;
    noted_reads_cb *done;
    void *arg;
};

/* A request to one node. */
struct asking {
    struct noting *noting;
    char *node;
};

/* ---- a transaction's notes ---- */

/* An id may be begun again while its struct txn stays. */
static bool has_notes(const struct txn *txn)
{
    return txn->write->reads.notes && txn->write->reads.created_ms == txn->record.created_ms;
}

static struct txn_reads *reads_of(struct txn *txn)
{
    struct txn_reads *reads = &txn->write->reads;
    if (!has_notes(txn)) {
        txn_reads_clear(reads);
        *reads = (struct txn_reads){.created_ms = txn->record.created_ms,
                                    .notes = mem_made(json_object()),
                                    .traced = mem_made(json_object())};
    }
    return reads;
}

json_t *noted_reads_copy(const struct txn *txn)
{
    return mem_made(has_notes(txn) ? json_deep_copy(txn->write->reads.notes) : json_object());
}

bool noted_reads_have(const struct txn *txn, const char *database, const char *table)
{
    char *key = mem_printf("%s.%s", database, table);
    bool have = has_notes(txn) && json_object_get(txn->write->reads.notes, key);
    free(key);
    return have;
}

void noted_reads_merge(json_t *notes, json_t *more)
{
    const char *key = NULL;
    json_t *note = NULL;
    json_object_foreach (more, key, note) {
        json_t *known = json_object_get(notes, key);
        json_t *nodes = json_object_get(known, "nodes");
        if (known == NULL) {
            json_object_set_new(notes, key, json_deep_copy(note));
            continue;
        }
        bool is_earlier = member_number(note, "time_ms") < member_number(known, "time_ms");
        const json_t *first = is_earlier ? note : known;
        /* Later marks cannot stand in for those of a node that has not answered. */
        bool keeps_gaps = member_true(first, "is_spread");
        if (is_earlier && keeps_gaps)
            json_object_clear(nodes);
        if (is_earlier)
            json_object_update(nodes, json_object_get(note, "nodes"));
        else if (!keeps_gaps)
            json_object_update_missing(nodes, json_object_get(note, "nodes"));
        json_object_set(known, "time_ms", json_object_get(first, "time_ms"));
        if (member_true(note, "is_spread"))
            json_object_set_new(known, "is_spread", json_true());
    }
}

/* ---- taking them ---- */

static struct txn *txn_of(const struct noting *noting)
{
    struct txn *txn = txn_find(noting->coord, noting->xid);
    return txn && txn->record.created_ms == noting->created_ms ? txn : NULL;
}

static void noting_end(void *arg, int code, struct error *error)
{
    struct noting *noting = arg;
    struct txn *txn = code ? NULL : txn_of(noting);
    if (txn) {
        struct txn_reads *reads = reads_of(txn);
        json_object_set_new_nocheck(reads->traced, noting->select, json_true());
        noted_reads_merge(reads->notes, noting->notes);
    }
    noting->done(noting->arg, code, error);
    error_clear(&noting->error);
    json_decref(noting->notes);
    free(noting->xid);
    free(noting->database);
    free(noting->select);
    free(noting);
}

/* No removal can follow if the transaction is ending, and has no write in flight. */
static void one_ended(struct noting *noting)
{
    if (--noting->n_waiting)
        return;
    struct txn *txn = noting->error.code ? NULL : txn_of(noting);
    if (txn && json_object_size(noting->notes) && txn->record.state == CHXA_INITIALIZED &&
        txn_is_ours(txn) && (txn->op == NULL || txn->writes_in_flight) && txn->coord->n_roots)
        save_reads_start(txn, noting->notes, noting->is_write, noting_end, noting);
    else
        noting_end(noting, noting->error.code, &noting->error);
}

static void take_marks(const struct noting *noting, const char *node, json_t *marks)
{
    const char *key = NULL;
    json_t *of_table = NULL;
    json_object_foreach (marks, key, of_table)
        json_object_set(json_object_get(json_object_get(noting->notes, key), "nodes"), node,
                        of_table);
}

static void own_marks_loaded(void *arg, int code, struct error *error, json_t *marks)
{
    struct noting *noting = arg;
    if (code)
        error_move(&noting->error, error);
    take_marks(noting, noting->coord->config->node, marks);
    one_ended(noting);
}

/* A node that fails stops only a commit that removes rows there. */
static void peer_answered(void *arg, const struct peer_answer *answer)
{
    struct asking *asking = arg;
    if (answer->code == 0)
        take_marks(asking->noting, asking->node, json_object_get(answer->body, "tables"));
    one_ended(asking->noting);
    free(asking->node);
    free(asking);
}

static void ask_peers(struct noting *noting, json_t *tables)
{
    struct coord *coord = noting->coord;
    json_t *body = json_pack("{s:O}", "tables", tables);
    size_t n = 0;
    const struct store_node *nodes = store_directory(coord->store, &n);
    for (size_t i = 0; i < n; i++) {
        if (!nodes[i].live || strcmp(nodes[i].name, coord->config->node) == 0)
            continue;
        const struct peer_request request = {.node = nodes[i].name,
                                             .method = "POST",
                                             .path = "/v1/marks",
                                             .body = body,
                                             .timeout_ms = PEER_TIMEOUT_MS};
        struct asking *asking = mem_alloc(sizeof *asking);
        *asking = (struct asking){noting, mem_strdup(nodes[i].name)};
        noting->n_waiting++;
        peers_ask(coord->peers, &request, peer_answered, asking);
    }
    json_decref(body);
}

/* Begins a note for the table, unless `known` covers this read. Adds it to the lists of those that need
 * marks from this server, and from the others. */
static void add_read(const struct noting *noting, const struct view_read *read, const json_t *known,
                     json_t *here, json_t *elsewhere)
{
    const char *database = read->database ? read->database : noting->database;
    char *key = mem_printf("%s.%s", database, read->table);
    const json_t *note = json_object_get(known, key);
    if (note == NULL || (read->cluster && !member_true(note, "is_spread"))) {
        json_object_set_new(here, key, json_pack("[s, s]", database, read->table));
        if (read->cluster)
            json_object_set(elsewhere, key, json_object_get(here, key));
        json_object_set_new(noting->notes, key,
                            json_pack("{s:I, s:b, s:{}}", "time_ms", (json_int_t)clock_wall_ms(),
                                      "is_spread", json_object_get(elsewhere, key) != NULL,
                                      "nodes"));
    }
    free(key);
}

static void traced(void *arg, int code, struct error *error, struct view_graph *graph)
{
    struct noting *noting = arg;
    struct txn *txn = code ? NULL : txn_of(noting);
    json_t *here = mem_made(json_object());
    json_t *elsewhere = mem_made(json_object());
    if (code)
        error_move(&noting->error, error);
    for (size_t i = 0; txn && i < graph->views->reads.n; i++) {
        const struct view_read *read = &graph->views->reads.items[i];
        if (read->table && (read->is_merge_tree || read->cluster) &&
            view_read_gets_rows(read, noting->database))
            add_read(noting, read, reads_of(txn)->notes, here, elsewhere);
    }
    if (json_object_size(here)) {
        noting->n_waiting++;
        table_marks_load(noting->coord->client, &noting->coord->caps, here, own_marks_loaded,
                         noting);
    }
    if (json_object_size(elsewhere))
        ask_peers(noting, elsewhere);
    json_decref(here);
    json_decref(elsewhere);
    one_ended(noting);
}

bool noted_reads_add(struct txn *txn, const struct query_tables *tables, const char *database,
                     bool is_write, noted_reads_cb *done, void *arg)
{
    char *select = query_tables_select(tables, database);
    if (select == NULL || json_object_get(reads_of(txn)->traced, select)) {
        free(select);
        return true;
    }
    struct noting *noting = mem_alloc(sizeof *noting);
    *noting = (struct noting){.coord = txn->coord,
                              .xid = mem_strdup(txn_xid(txn)),
                              .database = mem_strdup(database),
                              .select = select,
                              .created_ms = txn->record.created_ms,
                              .notes = mem_made(json_object()),
                              .is_write = is_write,
                              .n_waiting = 1,
                              .done = done,
                              .arg = arg};
    view_graph_trace(txn->coord->client, &txn->coord->caps, select, traced, noting);
    return false;
}
