/* SPDX-License-Identifier: Apache-2.0
 *
 * See copy_place.h.
 */
#include "op/copies/copy_place.h"

#include "base/mem.h"
#include "op/copies/replica_view.h"
#include "op/shards/branch.h"
#include "op/shards/peers.h"
#include "proto/member.h"
#include "sql/sql.h"

#include <stdlib.h>
#include <string.h>

json_t *copy_place_table(const struct replica *replica)
{
    return mem_made(json_pack("{s:s,s:s,s:s,s:s}", "database", replica->database, "table",
                              replica->table, "path", replica->path, "replica",
                              replica_name(replica)));
}

/* ---- asking ---- */

struct search {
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
        buf_clear(&search->failures);
        buf_clear(&search->unfit);
        free(search);
    }
    free(candidate->node);
    free(candidate);
}

bool copy_place_find(struct coord *coord, json_t *tables, const json_t *unwanted,
                     copy_place_cb *done, void *arg)
{
    size_t n;
    const struct store_node *nodes = store_directory(coord->store, &n);
    json_t *body = mem_made(json_pack("{s:O}", "tables", tables));
    struct search *search = mem_alloc(sizeof *search);
    *search = (struct search){.done = done, .arg = arg};
    for (size_t i = 0; i < n; i++) {
        if (!nodes[i].live || strcmp(nodes[i].name, coord->config->node) == 0 ||
            json_object_get(unwanted, nodes[i].name))
            continue;
        struct candidate *candidate = mem_alloc(sizeof *candidate);
        *candidate = (struct candidate){search, mem_strdup(nodes[i].name)};
        const struct peer_request request = {.node = nodes[i].name,
                                             .method = "POST",
                                             .path = "/v1/replicas",
                                             .body = body,
                                             .timeout_ms = BRANCH_GRACE_MS};
        search->n_running++;
        peers_ask(coord->peers, &request, answered, candidate);
    }
    json_decref(body);
    if (search->n_running)
        return true;
    free(search);
    return false;
}

/* ---- answering ---- */

struct question {
    size_t n_tables;
    coord_cb *done;
    void *arg;
};

static void counted(void *arg, const struct ch_answer *answer)
{
    struct question *question = arg;
    if (answer->code == 0 && ch_number(answer->rows, 0, 0) != question->n_tables)
        error_set(answer->error, CHXA_E_TARGET_UNSUPPORTED,
                  "its ClickHouse does not have another, writable replica of each table");
    question->done(question->arg,
                   &(struct coord_reply){.code = answer->error->code, .error = answer->error});
    free(question);
}

void coord_has_replicas(struct coord *coord, const json_t *tables, coord_cb *done, void *arg)
{
    struct question *question = mem_alloc(sizeof *question);
    *question = (struct question){json_array_size(tables), done, arg};
    struct buf sql = {0};
    buf_puts(&sql, "SELECT count() FROM system.replicas WHERE NOT is_readonly AND (0");
    for (size_t i = 0; i < question->n_tables; i++) {
        const json_t *table = json_array_get(tables, i);
        sql_put(&sql,
                " OR (database = %q AND table = %q AND zookeeper_path = %q AND replica_name != %q)",
                member_text(table, "database"), member_text(table, "table"),
                member_text(table, "path"), member_text(table, "replica"));
    }
    buf_puts(&sql, ")");
    const struct ch_statement statement = {
        .sql = buf_str(&sql), .shape = CH_ROW("n"), .timeout_ms = BRANCH_GRACE_MS};
    ch_query(coord->client, &statement, counted, question);
    buf_clear(&sql);
}
