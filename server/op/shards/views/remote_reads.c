/* SPDX-License-Identifier: Apache-2.0
 *
 * See remote_reads.h.
 */
#include "op/shards/views/remote_reads.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "sql/grants/view_columns.h"
#include "sql/insert_lexer.h"
#include "sql/sql.h"
#include "views/readers/policy_files.h"

#include <stdlib.h>
#include <string.h>

/* NAMED: as the view has it. A row without an ADDRESS is for a remote(). */
enum { NAMED, ADDRESS, CLUSTER, SHARD, IS_ELSEWHERE, USER, IS_LOCAL, SERVER_PATH };

#define EXPANDED                                                                                   \
    "arrayFold((text, m) -> replaceAll(text, concat('{', m.1, '}'), m.2),"                         \
    " (SELECT groupArray((macro, substitution)) FROM system.macros), named)"
/* The lists are of strings. */
#define SERVERS_OF_CLUSTERS                                                                        \
    "SELECT DISTINCT named, concat(host_name, ':', toString(port)) AS address, cluster,"           \
    " concat(toString(shard_num), ' ', cluster) AS shard, '' AS elsewhere,"                        \
    " user, if(is_local, 'yes', '') AS own"                                                        \
    " FROM system.clusters ARRAY JOIN [%s] AS named WHERE named = '' OR cluster = " EXPANDED       \
    " ORDER BY named, address"
/* An address is surely not ours if it has another port, or if a cluster says so. A call's SHARD is its
 * first address, whose server describes the table, with the port. */
#define CALLS                                                                                      \
    "WITH splitByRegexp('[,|]', named) AS places, places[1] AS place,"                             \
    " if(match(place, ':[0-9]+$'), place, concat(place, ':', toString(tcpPort()))) AS full"        \
    " SELECT DISTINCT arrayJoin([%s]) AS named, '' AS address, '' AS cluster, full AS shard,"      \
    " if(arrayAll(a -> toUInt16OrZero(extract(a, ':([0-9]+)$')) NOT IN (0, tcpPort()) OR"          \
    " has((SELECT groupArray(host_name) FROM system.clusters WHERE NOT is_local AND"               \
    " port = tcpPort()), replaceRegexpOne(a, ':[0-9]+$', '')), places),"                           \
    " 'yes', '') AS elsewhere, '' AS user, if(has(arrayMap(host -> concat(host, ':',"              \
    " toString(tcpPort())), ['localhost', '127.0.0.1', hostName(), fqdn()]), full), 'yes', '') "   \
    "AS own"

struct listing {
    struct ch_client *client;
    const struct view_graph *graph;
    json_t *servers; /* rows */
    uv_work_t work;
    struct policy_files files;
    remote_reads_cb *done;
    void *arg;
};

/* ---- what is read ---- */

/* Appends the words and quoted names of an SQL text. Literals are left out, because the result goes
 * to other nodes and they may be secrets. */
static void put_names(struct buf *out, const char *text)
{
    struct insert_lexer lexer = {.text = text, .len = strlen(text)};
    for (struct token token = insert_lexer_next(&lexer);
         token.kind != TOKEN_END && token.kind != TOKEN_ERROR; token = insert_lexer_next(&lexer))
        if (token.kind == TOKEN_WORD || token.kind == TOKEN_QUOTED)
            buf_printf(out, " %.*s", (int)(token.end - token.begin), text + token.begin);
}

/* Appends a FROM clause for the read's table, or nothing if its name is unknown. */
static void put_table(struct buf *out, const struct view_read *read)
{
    if (read->pattern)
        sql_put(out, " FROM merge(%q, %q)", read->database ? read->database : "", read->pattern);
    else if (read->table && read->database)
        sql_put(out, " FROM %t", read->database, read->table);
    else if (read->table) /* only a view with parameters is looked for in every database */
        sql_put(out, " FROM %i(x = 0)", read->table);
}

/* True if both reads get rows from the same cluster, as the same user. */
static bool share_servers_and_user(const struct view_read *one, const struct view_read *other)
{
    return one->cluster && !one->is_unread && other->cluster && !other->is_unread &&
           strcmp(one->cluster, other->cluster) == 0 &&
           one->has_addresses == other->has_addresses &&
           (one->definer && other->definer ? strcmp(one->definer, other->definer) == 0
                                           : one->definer == other->definer);
}

/* Appends the text for the member `reads`: the tables that the view reads from the servers of
 * `first`, and then all names that may be their columns. A read without a name, as in cluster(c,
 * view(…)), may be of any table that the view names. */
static void put_reads(struct buf *out, const struct view *view, const struct view_read *first)
{
    const struct view_read *read, *end = view->reads.items + view->reads.n;
    const char *select = view->definition + view->select;
    bool reads_any = false;
    for (read = first; read < end; read++)
        if (share_servers_and_user(read, first)) {
            reads_any = reads_any || !(read->table || read->pattern);
            put_table(out, read);
        }
    for (read = view->reads.items; read < end; read++) {
        if (reads_any && !read->is_unread)
            put_table(out, read);
        if (read->columns && !read->knows_user &&
            (view_columns_reads_all(select, read) || view_columns_reads_all(view->reached, read)))
            put_names(out, read->columns);
    }
    put_names(out, select);
    put_names(out, view->reached);
}

/* ---- the remote reads ---- */

/* Adds one remote read for each server of the read's cluster, or one for its remote(). */
static void add_remote_reads(json_t *remote_reads, const struct listing *listing, size_t view,
                             const struct view_read *read)
{
    const json_t *servers = listing->servers;
    struct buf reads = {0};
    put_reads(&reads, &listing->graph->views[view], read);
    for (size_t i = 0; i < ch_row_count(servers); i++) {
        bool is_call = *ch_text(servers, i, ADDRESS) == '\0';
        if (strcmp(ch_text(servers, i, NAMED), read->cluster) != 0 ||
            is_call != read->has_addresses)
            continue;
        bool has_secret = policy_files_has_secret(&listing->files, ch_text(servers, i, CLUSTER));
        json_array_append_new(
            remote_reads,
            json_pack("{s:i, s:s, s:b, s:o*, s:s, s:s, s:o*, s:b, s:b, s:b, s:o*, s:b}", "view",
                      (int)view, "cluster", read->cluster, "has_addresses", is_call, "definer",
                      json_string(read->definer), "address",
                      ch_text(servers, i, is_call ? SHARD : ADDRESS), "shard",
                      ch_text(servers, i, SHARD), "reads", json_string(buf_str(&reads)),
                      "has_secret", !is_call && has_secret, "is_call", is_call, "is_elsewhere",
                      *ch_text(servers, i, IS_ELSEWHERE) != '\0', "user",
                      json_string(ch_text(servers, i, USER)), "is_local",
                      *ch_text(servers, i, IS_LOCAL) != '\0'));
    }
    buf_clear(&reads);
}

/* True if the read goes to other servers, and no earlier read of the view has the same servers and
 * user. */
static bool is_first_of_its_kind(const struct view *view, const struct view_read *read)
{
    const struct view_read *first = view->reads.items;
    while (first < read && !share_servers_and_user(first, read))
        first++;
    return first == read && share_servers_and_user(read, read);
}

/* Builds the list of remote reads for all views, and passes it to the callback. */
static void deliver_list(const struct listing *listing, struct error *error)
{
    json_t *remote_reads = mem_made(json_array());
    for (size_t i = 0; i < listing->graph->n_views; i++) {
        const struct view *view = &listing->graph->views[i];
        for (size_t j = 0; j < view->reads.n; j++)
            if (is_first_of_its_kind(view, &view->reads.items[j]))
                add_remote_reads(remote_reads, listing, i, &view->reads.items[j]);
    }
    listing->done(listing->arg, error->code, error, remote_reads);
    json_decref(remote_reads);
}

static void listing_end(struct listing *listing, struct error *error)
{
    deliver_list(listing, error);
    json_decref(listing->servers);
    policy_files_clear(&listing->files);
    free(listing);
}

/* Reads from ClickHouse's configuration which clusters have a secret, on a worker thread. */
static void read_files(uv_work_t *work)
{
    struct listing *listing = work->data;
    const char *path = ch_text(listing->servers, 0, SERVER_PATH);
    listing->files = policy_files_read(*path ? path : NULL, false);
}

static void files_read(uv_work_t *work, int status)
{
    struct error error = {0};
    if (status != 0)
        error_set(&error, CHXA_E_CANCELLED, "the node is stopping");
    listing_end(work->data, &error);
    error_clear(&error);
}

/* Keeps the clusters' servers, and starts reading the configuration. Ends the listing if there are
 * none. */
static void servers_listed(void *arg, const struct ch_answer *answer)
{
    struct listing *listing = arg;
    listing->servers = json_incref(answer->rows);
    listing->work.data = listing;
    if (answer->code || ch_row_count(answer->rows) == 0)
        listing_end(listing, answer->error);
    else
        uv_queue_work(ch_client_loop(listing->client), &listing->work, read_files, files_read);
}

void remote_reads_list(struct ch_client *client, const struct view_graph *graph,
                       remote_reads_cb *done, void *arg)
{
    struct listing *listing = mem_alloc(sizeof *listing);
    struct buf clusters = {0}, addresses = {0}, sql = {0};
    *listing = (struct listing){.client = client, .graph = graph, .done = done, .arg = arg};
    for (const struct view *view = graph->views; view < graph->views + graph->n_views; view++)
        for (size_t i = 0; i < view->reads.n; i++) {
            const struct view_read *read = &view->reads.items[i];
            struct buf *list = read->has_addresses ? &addresses : &clusters;
            if (read->cluster && !read->is_unread)
                sql_put(list, list->len ? ", %q" : "%q", read->cluster);
        }
    if (clusters.len)
        buf_printf(&sql, "(" SERVERS_OF_CLUSTERS ")", buf_str(&clusters));
    if (addresses.len)
        buf_printf(&sql, "%s(" CALLS ")", sql.len ? " UNION ALL " : "", buf_str(&addresses));
    if (sql.len)
        ch_select_tables(client, CH_JSON_ROWS("tttttttt"), servers_listed, listing,
                         "SELECT *, " POLICY_FILES_PATH " FROM (%b)", &sql);
    else
        listing_end(listing, &(struct error){0});
    buf_clear(&clusters);
    buf_clear(&addresses);
}
