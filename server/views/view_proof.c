/* SPDX-License-Identifier: Apache-2.0
 *
 * See view_proof.h. ClickHouse runs a view once for each way on which rows reach it. An Alias starts an
 * INSERT of its own, so the table behind each one is counted separately.
 */
#include "views/view_proof.h"

#include "base/mem.h"
#include "proto/grants.h"
#include "proto/member.h"
#include "sql/sql.h"
#include "tables/hidden/table_unseen.h"
#include "tables/hidden/view_count.h"

#include <stdlib.h>
#include <string.h>

struct proof {
    struct ch_client *client;
    const struct ch_caps *caps;
    const struct view_graph *graph;
    uint64_t *runs;   /* by table: how often an INSERT into it runs a view of the graph */
    size_t table;     /* that is being counted */
    size_t next_view; /* where the search for an Alias goes on */
    view_proof_cb *done;
    void *arg;
};

/* ---- views ---- */

static bool is_source(const struct ch_table *table, const struct view *view)
{
    return !view->is_alias && strcmp(view->from_table, table->table) == 0 &&
           strcmp(view->from_database, table->database) == 0;
}

/* Each round carries the counts at least one table upstream, and no chain has more than all tables. */
static uint64_t *count_runs(const struct view_graph *graph)
{
    uint64_t *runs = mem_array(graph->n_tables, sizeof *runs);
    bool has_changed = true;
    for (size_t round = 0; has_changed && round < graph->n_tables; round++) {
        has_changed = false;
        for (size_t table = graph->n_tables; table-- > 0;) {
            uint64_t n = 0;
            for (size_t i = 0; i < graph->n_views; i++)
                if (is_source(&graph->tables[table], &graph->views[i]))
                    n += 1 + runs[graph->views[i].target];
            has_changed |= n != runs[table];
            runs[table] = n;
        }
    }
    return runs;
}

/* why: ClickHouse has given no count; or NULL. */
static int refuse(const struct proof *proof, const char *why, struct error *error)
{
    const struct ch_table *table = &proof->graph->tables[0];
    const struct grant_names names = {.user = ch_client_user(proof->client)};
    char *grant = mem_made(grant_statement(GRANT_SEE, &names));
    error_set(
        error, CHXA_E_TARGET_HAS_VIEWS,
        "rows for %s.%s cannot be staged, because they %sfeed a materialized view that "
        "chxad's ClickHouse account cannot see%s%s. With views=skip, a write leaves all views "
        "out. ",
        table->database, table->table, why ? "may " : "",
        why ? ", and ClickHouse does not count the views: " : "", why ? why : "");
    error_advise_grant(error, grant);
    free(grant);
    return error->code;
}

/* Moves on to the table behind the next Alias. False: none is left. */
static bool find_next_table(struct proof *proof)
{
    while (proof->next_view < proof->graph->n_views) {
        const struct view *view = &proof->graph->views[proof->next_view++];
        proof->table = view->target;
        if (view->is_alias)
            return true;
    }
    return false;
}

static void ask(struct proof *proof);

static void counted(void *arg, int code, struct error *error, uint64_t n_runs)
{
    struct proof *proof = arg;
    if (code == CHXA_E_CLICKHOUSE_REJECTED)
        code = refuse(proof, error_message(error), error);
    else if (code == 0 && n_runs != proof->runs[proof->table])
        code = refuse(proof, NULL, error);
    if (code == 0 && find_next_table(proof)) {
        ask(proof);
        return;
    }
    proof->done(proof->arg, code, error);
    free(proof->runs);
    free(proof);
}

static void ask(struct proof *proof)
{
    const struct ch_table *table = &proof->graph->tables[proof->table];
    view_count_ask(proof->client, proof->caps, table->database, table->table, counted, proof);
}

void view_proof_check(struct ch_client *client, const struct ch_caps *caps,
                      const struct view_graph *graph, view_proof_cb *done, void *arg)
{
    struct proof *proof = mem_alloc(sizeof *proof);
    *proof = (struct proof){.client = client,
                            .caps = caps,
                            .graph = graph,
                            .runs = count_runs(graph),
                            .done = done,
                            .arg = arg};
    ask(proof);
}

/* ---- tables behind Merge ---- */

bool view_proof_is_pattern(const struct view_read *read)
{
    return read->pattern && !read->cluster && !read->definer && !read->is_unread;
}

static bool reads_by_pattern(const struct view *view, const char *database, const char *table)
{
    for (size_t i = 0; i < view->reads.n; i++) {
        const struct view_read *read = &view->reads.items[i];
        if (view_proof_is_pattern(read) && view_read_names(read, database, table) &&
            (read->database || (read->databases && view_read_matches(read->databases, database))))
            return true;
    }
    return false;
}

int view_proof_check_patterns(const struct ch_client *client, const struct view_graph *graph,
                              const json_t *unseen, struct error *error)
{
    for (size_t i = 0; i < json_array_size(unseen); i++) {
        const char *database = member_at(json_array_get(unseen, i), UNSEEN_DATABASE);
        const char *table = member_at(json_array_get(unseen, i), UNSEEN_NAME);
        for (const struct view *view = graph->views; view < graph->views + graph->n_views; view++) {
            if (!reads_by_pattern(view, database, table))
                continue;
            struct buf grant = {0};
            sql_put(&grant, "GRANT SELECT ON %t TO %i", database, table, ch_client_user(client));
            error_set(error, CHXA_E_TARGET_HAS_VIEWS,
                      "rows for %s.%s cannot be staged, because they feed the materialized view "
                      "%s.%s, which reads a Merge table over a table that chxad's ClickHouse "
                      "account cannot see. ",
                      graph->tables[0].database, graph->tables[0].table, view->database,
                      view->name);
            error_advise_grant(error, buf_str(&grant));
            buf_clear(&grant);
            return error->code;
        }
    }
    return 0;
}
