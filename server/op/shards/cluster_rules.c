/* SPDX-License-Identifier: Apache-2.0
 *
 * See cluster_rules.h.
 */
#include "op/shards/cluster_rules.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "ch/ch_ask.h"
#include "ch/ch_codes.h"
#include "op/shards/peers.h"
#include "op/txn/coordinator.h"
#include "proto/member.h"
#include "scratch/policy_files.h"
#include "sql/insert_lexer.h"
#include "sql/sql.h"
#include "sql/user_functions.h"

#include <stdlib.h>
#include <string.h>

#define TIMEOUT_MS       10000U
#define WARNING_PAUSE_MS 600000U

/* NAMED: as the view has it. A row without an ADDRESS is for a remote() at other servers. */
enum { NAMED, ADDRESS, CLUSTER, SHARD };

struct inquiry {
    struct coord *coord;
    struct view_graph *graph;
    bool wants_settings;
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

static bool has_secret(const struct inquiry *inquiry, size_t at)
{
    char *line = mem_printf("\n%s\n", ch_text(inquiry->servers, at, CLUSTER));
    bool has = inquiry->files.secretive && strstr(inquiry->files.secretive, line);
    free(line);
    return has;
}

static bool is_remote_call(const struct inquiry *inquiry, size_t at)
{
    return *ch_text(inquiry->servers, at, ADDRESS) == '\0';
}

static const char *address_of(const struct inquiry *inquiry, size_t at)
{
    return ch_text(inquiry->servers, at, is_remote_call(inquiry, at) ? NAMED : ADDRESS);
}

static void note(struct inquiry *inquiry, size_t at, const char *key)
{
    json_array_append_new(inquiry->found,
                          json_pack("{s:s, s:b, s:s}", "cluster",
                                    ch_text(inquiry->servers, at, NAMED), "has_addresses",
                                    is_remote_call(inquiry, at), key, address_of(inquiry, at)));
}

static void all_asked(struct inquiry *inquiry)
{
    for (size_t i = 0; i < ch_row_count(inquiry->servers); i++)
        if (is_untold(inquiry, i) && has_secret(inquiry, i))
            note(inquiry, i, "untold");
    view_rules_load(inquiry->coord->client, inquiry->graph, inquiry->found, inquiry->wants_settings,
                    inquiry_end, inquiry);
}

/* The literals stay here: they may be secrets. */
static void put_names(struct buf *out, const char *text)
{
    struct insert_lexer lexer = {.text = text, .len = strlen(text)};
    for (struct token token = insert_lexer_next(&lexer);
         token.kind != TOKEN_END && token.kind != TOKEN_ERROR; token = insert_lexer_next(&lexer))
        if (token.kind == TOKEN_WORD || token.kind == TOKEN_QUOTED)
            buf_printf(out, " %.*s", (int)(token.end - token.begin), text + token.begin);
}

static void put_table(struct buf *out, const struct view_read *read)
{
    if (read->pattern)
        sql_put(out, " FROM merge(%q, %q)", read->database ? read->database : "", read->pattern);
    else if (read->table && read->database)
        sql_put(out, " FROM %t", read->database, read->table);
    else if (read->table) /* only a view with parameters is looked for in every database */
        sql_put(out, " FROM %i(x = 0)", read->table);
}

/* Appends what the view reads at the servers of `named`, as cluster_rules_tell takes it. A read without
 * a name, as in cluster(c, view(…)), may be of any table that the view names. */
static void put_reads(struct buf *out, const struct view *view, const char *named)
{
    const struct view_read *read, *end = view->reads.items + view->reads.n;
    const char *select = view->definition + view->select;
    bool is_there = false, reads_any = false;
    for (read = view->reads.items; read < end; read++)
        if (read->cluster && strcmp(read->cluster, named) == 0 && !read->is_unread) {
            is_there = true;
            reads_any = reads_any || !(read->table || read->pattern);
            put_table(out, read);
        }
    for (read = view->reads.items; is_there && read < end; read++) {
        if (reads_any && !read->is_unread)
            put_table(out, read);
        if (read->columns && !read->knows_user &&
            (strstr(select, "SELECT *") || strstr(select, ".*")))
            put_names(out, read->columns);
    }
    if (is_there) {
        put_names(out, select);
        put_names(out, view->reached);
    }
}

static peer_answer_cb node_answered;

static void ask_node(struct inquiry *inquiry, const char *node)
{
    struct buf reads = {0};
    for (size_t i = 0; i < inquiry->graph->n_views; i++)
        put_reads(&reads, &inquiry->graph->views[i], ch_text(inquiry->servers, inquiry->at, NAMED));
    json_t *body = mem_made(json_pack("{s:o*}", "reads", json_string(buf_str(&reads))));
    const struct peer_request request = {.node = node,
                                         .method = "POST",
                                         .path = "/v1/policies",
                                         .body = body,
                                         .timeout_ms = TIMEOUT_MS};
    peers_ask(inquiry->coord->peers, &request, node_answered, inquiry);
    json_decref(body);
    buf_clear(&reads);
}

static void ask_next(struct inquiry *inquiry)
{
    struct coord *coord = inquiry->coord;
    for (; inquiry->at < ch_row_count(inquiry->servers); inquiry->at++) {
        const char *address = address_of(inquiry, inquiry->at);
        bool is_call = is_remote_call(inquiry, inquiry->at);
        struct error error = {0};
        char *node;
        if (is_call)
            note(inquiry, inquiry->at, "is_elsewhere");
        if (peers_is_own(coord->peers, address)) {
            note_told(inquiry);
            continue;
        }
        if (peers_choose(coord->peers, &address, 1, &node, &error) == 0) {
            ask_node(inquiry, node);
            free(node);
            return;
        }
        if (!is_call)
            warn_untold(inquiry, &error);
        error_clear(&error);
    }
    all_asked(inquiry);
}

static void take_policies(struct inquiry *inquiry, const struct peer_answer *answer)
{
    const json_t *policies = answer->code ? NULL : json_object_get(answer->body, "policies");
    struct error hidden = {0};
    if (policies == NULL && answer->code == 0)
        error_set(&hidden, CHXA_E_ACCESS_DENIED, "the account may not look at them");
    if (policies == NULL)
        warn_untold(inquiry, answer->code ? answer->error : &hidden);
    else
        note_told(inquiry);
    if (json_array_size(policies)) {
        json_object_set_new(answer->body, "cluster",
                            json_string(ch_text(inquiry->servers, inquiry->at, NAMED)));
        json_array_append(inquiry->found, answer->body);
    }
    error_clear(&hidden);
}

/* currentUser() is our user on all of a cluster's servers, but the roles are only with a secret. */
static void node_answered(void *arg, const struct peer_answer *answer)
{
    struct inquiry *inquiry = arg;
    const json_t *asks = answer->code ? NULL : json_object_get(answer->body, "asks");
    bool is_call = is_remote_call(inquiry, inquiry->at), runs_here = member_true(asks, "alias");
    if (member_true(asks, "user") && (runs_here || !is_call))
        note(inquiry, inquiry->at, "asks_user");
    if (member_true(asks, "roles") && (runs_here || has_secret(inquiry, inquiry->at)))
        note(inquiry, inquiry->at, "asks_roles");
    if (!is_call)
        take_policies(inquiry, answer);
    inquiry->at++;
    ask_next(inquiry);
}

static void read_files(uv_work_t *work)
{
    struct inquiry *inquiry = work->data;
    inquiry->files = policy_files_read(inquiry->graph->tables[0].server_path, false);
}

static void files_read(uv_work_t *work, int status)
{
    struct error error = {0};
    if (status != 0)
        inquiry_end(work->data, error_set(&error, CHXA_E_CANCELLED, "the node is stopping"), &error,
                    NULL);
    else
        ask_next(work->data);
    error_clear(&error);
}

static void servers_listed(void *arg, const struct ch_answer *answer)
{
    struct inquiry *inquiry = arg;
    inquiry->servers = json_incref(answer->rows);
    inquiry->work.data = inquiry;
    if (answer->code)
        inquiry_end(inquiry, answer->code, answer->error, NULL);
    else
        uv_queue_work(ch_client_loop(inquiry->coord->client), &inquiry->work, read_files,
                      files_read);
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

void cluster_rules_load(struct coord *coord, struct view_graph *graph, bool wants_settings,
                        view_rules_cb *done, void *arg)
{
    struct inquiry *inquiry = inquiry_new(coord, json_array(), done, arg);
    struct buf clusters = {0}, addresses = {0}, sql = {0};
    inquiry->graph = view_graph_hold(graph);
    inquiry->wants_settings = wants_settings;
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
    if (answer->ch_code == CH_ACCESS_DENIED && json_object_get(inquiry->found, "asks"))
        inquiry_end(inquiry, 0, &(struct error){0},
                    json_pack("{s:O}", "asks", json_object_get(inquiry->found, "asks")));
    else if (answer->code)
        inquiry_end(inquiry, answer->code, answer->error, NULL);
    else if (inquiry->at < sizeof told_parts / sizeof *told_parts &&
             json_array_size(json_object_get(inquiry->found, "policies")))
        view_rules_ask(inquiry->coord->client, (enum view_rules_part)inquiry->at, part_read,
                       inquiry);
    else
        inquiry_end(inquiry, 0, answer->error, json_incref(inquiry->found));
}

static void reads_traced(void *arg, int code, struct error *error, struct view_graph *graph)
{
    struct inquiry *inquiry = arg;
    if (code) {
        inquiry_end(inquiry, code, error, NULL);
        return;
    }
    const struct view *view = graph->views;
    bool has_alias = false;
    for (const struct view_read *read = view->reads.items; read < view->reads.items + view->reads.n;
         read++)
        has_alias = has_alias || (read->is_direct && read->knows_user && !read->is_plain_view);
    if (user_functions_are_in(view->reached))
        json_object_set_new(
            inquiry->found, "asks",
            json_pack("{s:b, s:b, s:b}", "user", strcasestr(view->reached, "user(") != NULL,
                      "roles",
                      strstr(view->reached, "Roles(") || strstr(view->reached, "Profiles("),
                      "alias", has_alias));
    view_rules_ask(inquiry->coord->client, RULES_POLICIES, part_read, inquiry);
}

void cluster_rules_tell(struct coord *coord, const char *reads, view_rules_cb *done, void *arg)
{
    view_graph_trace(coord->client, &coord->caps, reads, reads_traced,
                     inquiry_new(coord, json_object(), done, arg));
}
