/* SPDX-License-Identifier: Apache-2.0
 *
 * See copy_place.h.
 */
#include "op/copies/copy_place.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "op/copies/replica_view.h"
#include "op/shards/branch.h"
#include "op/shards/peers.h"
#include "proto/member.h"
#include "sql/sql.h"

#include <stdlib.h>
#include <string.h>

json_t *copy_place_table(const struct replica *replica)
{
    return mem_made(json_pack("{s:s,s:s,s:s,s:s,s:s*}", "database", replica->database, "table",
                              replica->table, "path", replica->path, "replica",
                              replica_name(replica), "zookeeper", replica->zookeeper));
}

/* Selects the mark of the asking node's replica, in one row for each table. Another ZooKeeper may have
 * the same paths and names, but not a replica with that server's address and zxid. */
static void load_marks(struct coord *coord, const json_t *tables, ch_answer_cb *done, void *arg)
{
    struct buf sql = {0};
    buf_puts(&sql, "SELECT ifNull(arrayJoin([");
    for (size_t i = 0; i < json_array_size(tables); i++) {
        const json_t *table = json_array_get(tables, i);
        char *path =
            mem_printf("%s/replicas/%s", member_text(table, "path"), member_text(table, "replica"));
        buf_printf(&sql, "%s(SELECT hex(sipHash64(any(concat(toString(czxid), ' ', value))))",
                   i ? ", " : "");
        replica_put_from(json_string_value(json_object_get(table, "zookeeper")), path, &sql);
        buf_puts(&sql, " AND name = 'host')");
        free(path);
    }
    buf_puts(&sql, "]), '')");
    const struct ch_statement statement = {
        .sql = buf_str(&sql), .shape = CH_ROWS("t"), .timeout_ms = BRANCH_GRACE_MS};
    ch_query(coord->client, &statement, done, arg);
    buf_clear(&sql);
}

/* ---- asking ---- */

struct search {
    struct coord *coord;
    json_t *tables; /* with their marks */
    json_t *nodes;  /* the names of those to ask */
    size_t n_running;
    struct buf failures; /* the errors of the nodes that could not say */
    struct buf unfit;    /* the names of those that said no */
    copy_place_cb *done; /* NULL: answered */
    void *arg;
};

struct candidate {
    struct search *search;
    char *node;
};

static void search_free(struct search *search)
{
    json_decref(search->tables);
    json_decref(search->nodes);
    buf_clear(&search->failures);
    buf_clear(&search->unfit);
    free(search);
}

static void note_refusal(struct search *search, const char *node, const struct error *error)
{
    if (error->code == CHXA_E_TARGET_UNSUPPORTED)
        buf_printf(&search->unfit, "%s%s", search->unfit.len ? " or " : "", node);
    else
        buf_printf(&search->failures, "%s%s", search->failures.len ? "; " : "",
                   error_message(error));
}

static void tell_none(struct search *search)
{
    struct buf *text = &search->failures;
    int code = text->len ? CHXA_E_MEMBER_UNAVAILABLE : CHXA_E_TARGET_UNSUPPORTED;
    if (search->unfit.len)
        buf_printf(
            text,
            "%sthe ClickHouse of node %s does not have another, writable replica of each table",
            text->len ? "; " : "", buf_str(&search->unfit));
    struct error why = {.code = code, .message = buf_take(text)};
    search->done(search->arg, NULL, &why);
    error_clear(&why);
}

static void answered(void *arg, const struct peer_answer *answer)
{
    struct candidate *candidate = arg;
    struct search *search = candidate->search;
    copy_place_cb *done = search->done;
    if (answer->code) {
        note_refusal(search, candidate->node, answer->error);
    } else if (done) {
        search->done = NULL;
        done(search->arg, candidate->node, NULL);
    }
    if (--search->n_running == 0) {
        if (search->done)
            tell_none(search);
        search_free(search);
    }
    free(candidate->node);
    free(candidate);
}

static void ask_nodes(struct search *search)
{
    json_t *body = mem_made(json_pack("{s:O}", "tables", search->tables));
    search->n_running = json_array_size(search->nodes);
    for (size_t i = 0; i < json_array_size(search->nodes); i++) {
        const char *node = json_string_value(json_array_get(search->nodes, i));
        struct candidate *candidate = mem_alloc(sizeof *candidate);
        *candidate = (struct candidate){search, mem_strdup(node)};
        const struct peer_request request = {.node = node,
                                             .method = "POST",
                                             .path = "/v1/replicas",
                                             .body = body,
                                             .timeout_ms = BRANCH_GRACE_MS};
        peers_ask(search->coord->peers, &request, answered, candidate);
    }
    json_decref(body);
}

static void own_marks_known(void *arg, const struct ch_answer *answer)
{
    struct search *search = arg;
    if (answer->code || ch_row_count(answer->rows) != json_array_size(search->tables)) {
        error_set(answer->error, CHXA_E_CLICKHOUSE_UNAVAILABLE,
                  "cannot read this server's replicas in ZooKeeper: %s",
                  error_message(answer->error));
        search->done(search->arg, NULL, answer->error);
        search_free(search);
        return;
    }
    for (size_t i = 0; i < json_array_size(search->tables); i++)
        json_object_set_new(json_array_get(search->tables, i), "mark",
                            json_string(ch_text(answer->rows, i, 0)));
    ask_nodes(search);
}

bool copy_place_find(struct coord *coord, json_t *tables, const json_t *unwanted,
                     copy_place_cb *done, void *arg)
{
    size_t n;
    const struct store_node *nodes = store_directory(coord->store, &n);
    struct search *search = mem_alloc(sizeof *search);
    *search = (struct search){.coord = coord,
                              .tables = mem_made(json_deep_copy(tables)),
                              .nodes = mem_made(json_array()),
                              .done = done,
                              .arg = arg};
    for (size_t i = 0; i < n; i++)
        if (nodes[i].live && strcmp(nodes[i].name, coord->config->node) != 0 &&
            !json_object_get(unwanted, nodes[i].name))
            json_array_append_new(search->nodes, json_string(nodes[i].name));
    if (json_array_size(search->nodes) == 0) {
        search_free(search);
        return false;
    }
    load_marks(coord, tables, own_marks_known, search);
    return true;
}

/* ---- answering ---- */

struct question {
    struct coord *coord;
    json_t *tables;
    coord_cb *done;
    void *arg;
};

static void conclude(struct question *question, const struct ch_answer *answer, bool fits)
{
    if (answer->code == 0 && !fits)
        error_set(answer->error, CHXA_E_TARGET_UNSUPPORTED,
                  "its ClickHouse does not have another, writable replica of each table");
    question->done(question->arg,
                   &(struct coord_reply){.code = answer->error->code, .error = answer->error});
    json_decref(question->tables);
    free(question);
}

static void marks_known(void *arg, const struct ch_answer *answer)
{
    struct question *question = arg;
    size_t n = json_array_size(question->tables);
    bool fits = answer->code == 0 && ch_row_count(answer->rows) == n;
    for (size_t i = 0; fits && i < n; i++)
        fits = strcmp(ch_text(answer->rows, i, 0),
                      member_text(json_array_get(question->tables, i), "mark")) == 0;
    conclude(question, answer, fits);
}

static void counted(void *arg, const struct ch_answer *answer)
{
    struct question *question = arg;
    bool fits =
        answer->code == 0 && ch_number(answer->rows, 0, 0) == json_array_size(question->tables);
    if (fits && json_array_size(question->tables))
        load_marks(question->coord, question->tables, marks_known, question);
    else
        conclude(question, answer, fits);
}

void coord_has_replicas(struct coord *coord, const json_t *tables, coord_cb *done, void *arg)
{
    struct question *question = mem_alloc(sizeof *question);
    *question = (struct question){coord, mem_made(json_deep_copy(tables)), done, arg};
    struct buf sql = {0};
    buf_puts(&sql, "SELECT count() FROM system.replicas WHERE NOT is_readonly AND (0");
    for (size_t i = 0; i < json_array_size(tables); i++) {
        const json_t *table = json_array_get(tables, i);
        sql_put(&sql,
                " OR (database = %q AND table = %q AND zookeeper_path = %q AND replica_name != %q",
                member_text(table, "database"), member_text(table, "table"),
                member_text(table, "path"), member_text(table, "replica"));
        const char *zookeeper = member_text(table, "zookeeper");
        if (coord->caps.has_zookeeper_names)
            sql_put(&sql, " AND zookeeper_name = %q", *zookeeper ? zookeeper : "default");
        buf_puts(&sql, ")");
    }
    buf_puts(&sql, ")");
    const struct ch_statement statement = {
        .sql = buf_str(&sql), .shape = CH_ROW("n"), .timeout_ms = BRANCH_GRACE_MS};
    ch_query(coord->client, &statement, counted, question);
    buf_clear(&sql);
}
