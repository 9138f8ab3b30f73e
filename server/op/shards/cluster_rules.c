/* SPDX-License-Identifier: Apache-2.0
 *
 * See cluster_rules.h.
 */
#include "op/shards/cluster_rules.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "ch/ch_ask.h"
#include "op/shards/peers.h"
#include "op/txn/coordinator.h"
#include "scratch/policy_files.h"
#include "sql/sql.h"

#include <stdlib.h>
#include <string.h>

#define TIMEOUT_MS       10000U
#define WARNING_PAUSE_MS 600000U

/* NAMED: as the view has it. A row without an ADDRESS is for a remote() at other servers. */
enum { NAMED, ADDRESS, CLUSTER, SHARD };

struct inquiry {
    struct coord *coord;
    struct view_graph *graph;
    json_t *servers; /* rows */
    size_t at;       /* of these rows; when telling, the part that is being read */
    json_t *told;    /* the shards of which a replica has, as keys */
    uv_work_t work;
    struct policy_files files;
    json_t *found;
    view_rules_cb *done;
    void *arg;
};

static struct inquiry *inquiry_new(struct coord *coord, json_t *found, view_rules_cb *done,
                                   void *arg)
{
    struct inquiry *inquiry = mem_alloc(sizeof *inquiry);
    *inquiry = (struct inquiry){.coord = coord, .found = mem_made(found), .done = done, .arg = arg};
    return inquiry;
}

static void inquiry_end(void *arg, int code, struct error *error, json_t *result)
{
    struct inquiry *inquiry = arg;
    inquiry->done(inquiry->arg, code, error, result);
    view_graph_release(inquiry->graph);
    json_decref(inquiry->servers);
    json_decref(inquiry->told);
    json_decref(inquiry->found);
    policy_files_clear(&inquiry->files);
    free(inquiry);
}

/* ---- asking ---- */

/* A refusal would stop the views whenever one replica is down. */
static void warn_untold(const struct inquiry *inquiry, const struct error *error)
{
    static uint64_t quiet_until_ms;
    const struct ch_table *table = &inquiry->graph->tables[0];
    if (clock_monotonic_ms() < quiet_until_ms)
        return;
    quiet_until_ms = clock_monotonic_ms() + WARNING_PAUSE_MS;
    log_warn("a view reads from a server whose row policies chxad cannot see",
             "table=\"%s.%s\" server=%s error=\"%s\"", table->database, table->table,
             ch_text(inquiry->servers, inquiry->at, ADDRESS), error_message(error));
}

static void note_told(struct inquiry *inquiry)
{
    json_object_set_new(inquiry->told, ch_text(inquiry->servers, inquiry->at, SHARD), json_true());
}

static bool is_untold(const struct inquiry *inquiry, size_t at)
{
    return !json_object_get(inquiry->told, ch_text(inquiry->servers, at, SHARD));
}

static void load_own(struct inquiry *inquiry)
{
    view_rules_load(inquiry->coord->client, inquiry->graph, inquiry->found, inquiry_end, inquiry);
}

static void read_files(uv_work_t *work)
{
    struct inquiry *inquiry = work->data;
    inquiry->files = policy_files_read(inquiry->graph->tables[0].server_path, false);
}

static void files_read(uv_work_t *work, int status)
{
    struct inquiry *inquiry = work->data;
    const json_t *servers = inquiry->servers;
    if (status != 0) {
        struct error error = {0};
        inquiry_end(inquiry, error_set(&error, CHXA_E_CANCELLED, "the node is stopping"), &error,
                    NULL);
        error_clear(&error);
        return;
    }
    for (size_t i = 0; inquiry->files.secretive && i < ch_row_count(servers); i++) {
        char *line = mem_printf("\n%s\n", ch_text(servers, i, CLUSTER));
        if (is_untold(inquiry, i) && strstr(inquiry->files.secretive, line))
            json_array_append_new(inquiry->found,
                                  json_pack("{s:s, s:s}", "cluster", ch_text(servers, i, NAMED),
                                            "untold", ch_text(servers, i, ADDRESS)));
        free(line);
    }
    load_own(inquiry);
}

static void all_asked(struct inquiry *inquiry)
{
    size_t i = 0, n = ch_row_count(inquiry->servers);
    while (i < n && !is_untold(inquiry, i))
        i++;
    inquiry->work.data = inquiry;
    if (i < n)
        uv_queue_work(ch_client_loop(inquiry->coord->client), &inquiry->work, read_files,
                      files_read);
    else
        load_own(inquiry);
}

static peer_answer_cb node_answered;

static void ask_next(struct inquiry *inquiry)
{
    struct coord *coord = inquiry->coord;
    for (; inquiry->at < ch_row_count(inquiry->servers); inquiry->at++) {
        const char *address = ch_text(inquiry->servers, inquiry->at, ADDRESS);
        struct error error = {0};
        char *node;
        if (*address == '\0')
            json_array_append_new(inquiry->found,
                                  json_pack("{s:s, s:b, s:b}", "cluster",
                                            ch_text(inquiry->servers, inquiry->at, NAMED),
                                            "has_addresses", true, "is_elsewhere", true));
        if (*address == '\0' || peers_is_own(coord->peers, address)) {
            note_told(inquiry);
            continue;
        }
        if (peers_choose(coord->peers, &address, 1, &node, &error) == 0) {
            const struct peer_request request = {
                .node = node, .method = "GET", .path = "/v1/policies", .timeout_ms = TIMEOUT_MS};
            peers_ask(coord->peers, &request, node_answered, inquiry);
            free(node);
            return;
        }
        warn_untold(inquiry, &error);
        error_clear(&error);
    }
    all_asked(inquiry);
}

static void node_answered(void *arg, const struct peer_answer *answer)
{
    struct inquiry *inquiry = arg;
    if (answer->code)
        warn_untold(inquiry, answer->error);
    else
        note_told(inquiry);
    if (answer->code == 0 && json_array_size(json_object_get(answer->body, "policies"))) {
        json_object_set_new(answer->body, "cluster",
                            json_string(ch_text(inquiry->servers, inquiry->at, NAMED)));
        json_array_append(inquiry->found, answer->body);
    }
    inquiry->at++;
    ask_next(inquiry);
}

static void servers_listed(void *arg, const struct ch_answer *answer)
{
    struct inquiry *inquiry = arg;
    inquiry->servers = json_incref(answer->rows);
    if (answer->code)
        inquiry_end(inquiry, answer->code, answer->error, NULL);
    else
        ask_next(inquiry);
}

/* The lists are of strings. */
#define SERVERS_OF_CLUSTERS                                                                        \
    "SELECT DISTINCT named, concat(host_name, ':', toString(port)) AS address, cluster,"           \
    " concat(toString(shard_num), ' ', cluster) AS shard"                                          \
    " FROM system.clusters ARRAY JOIN [%s] AS named WHERE named = '' OR cluster ="                 \
    " arrayFold((text, m) -> replaceAll(text, concat('{', m.1, '}'), m.2),"                        \
    " (SELECT groupArray((macro, substitution)) FROM system.macros), named)"                       \
    " ORDER BY named, address"
/* An address is surely not ours if it has another port, or if a cluster says so. */
#define ADDRESSES_ELSEWHERE                                                                        \
    "SELECT DISTINCT arrayJoin([%s]) AS named, '', '', '' WHERE arrayAll(a ->"                     \
    " toUInt16OrZero(extract(a, ':([0-9]+)$')) NOT IN (0, tcpPort()) OR has((SELECT"               \
    " groupArray(host_name) FROM system.clusters WHERE NOT is_local AND port = tcpPort()),"        \
    " replaceRegexpOne(a, ':[0-9]+$', '')), splitByRegexp('[,|]', named))"

void cluster_rules_load(struct coord *coord, struct view_graph *graph, view_rules_cb *done,
                        void *arg)
{
    struct inquiry *inquiry = inquiry_new(coord, json_array(), done, arg);
    struct buf clusters = {0}, addresses = {0}, sql = {0};
    inquiry->graph = view_graph_hold(graph);
    inquiry->told = mem_made(json_object());
    for (const struct view *view = graph->views; view < graph->views + graph->n_views; view++)
        for (size_t i = 0; i < view->reads.n; i++) {
            const struct view_read *read = &view->reads.items[i];
            struct buf *list = read->has_addresses ? &addresses : &clusters;
            if (read->cluster)
                sql_put(list, list->len ? ", %q" : "%q", read->cluster);
        }
    if (clusters.len)
        buf_printf(&sql, "(" SERVERS_OF_CLUSTERS ")", buf_str(&clusters));
    if (addresses.len)
        buf_printf(&sql, "%s(" ADDRESSES_ELSEWHERE ")", sql.len ? " UNION ALL " : "",
                   buf_str(&addresses));
    if (sql.len)
        ch_select_tables(coord->client, CH_JSON_ROWS("tttt"), servers_listed, inquiry,
                         "SELECT * FROM (%b)", &sql);
    else
        ask_next(inquiry);
    buf_clear(&clusters);
    buf_clear(&addresses);
}

/* ---- telling ---- */

static const char *const told_parts[] = {
    [RULES_POLICIES] = "policies",
    [RULES_ROLES] = "roles",
    [RULES_FUNCTIONS] = "functions",
    [RULES_PLAIN_VIEWS] = "views",
};

/* Without policies, the other parts do not matter. */
static void part_read(void *arg, const struct ch_answer *answer)
{
    struct inquiry *inquiry = arg;
    json_object_set(inquiry->found, told_parts[inquiry->at++], answer->rows);
    if (answer->code)
        inquiry_end(inquiry, answer->code, answer->error, NULL);
    else if (inquiry->at < sizeof told_parts / sizeof *told_parts &&
             json_array_size(json_object_get(inquiry->found, "policies")))
        view_rules_ask(inquiry->coord->client, (enum view_rules_part)inquiry->at, part_read,
                       inquiry);
    else
        inquiry_end(inquiry, 0, answer->error, json_incref(inquiry->found));
}

void cluster_rules_tell(struct coord *coord, view_rules_cb *done, void *arg)
{
    view_rules_ask(coord->client, RULES_POLICIES, part_read,
                   inquiry_new(coord, json_object(), done, arg));
}
