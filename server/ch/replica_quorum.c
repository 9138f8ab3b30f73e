/* SPDX-License-Identifier: Apache-2.0
 *
 * See replica_quorum.h. A look takes three queries, because 18.16 reads system.zookeeper only by a
 * literal path: the table's path, the names of its replicas, and the parts of all of them.
 */
#include "ch/replica_quorum.h"

#include "base/mem.h"
#include "proto/member.h"
#include "sql/sql.h"
#include "staging/part_files.h"

#include <stdlib.h>
#include <string.h>

#define MONTH_BYTES 6u /* an old-syntax name starts with its month, which is its partition */
/* With more partitions, a filter would make the query too long. */
#define FILTER_PARTITIONS_MAX 1000u

/* Returns the rows of a JSONCompact answer, or NULL with the error set. The caller releases them. */
static json_t *rows_of(const struct ch_answer *answer)
{
    json_t *root = answer->code ? NULL : json_loadb(answer->body, answer->body_bytes, 0, NULL);
    json_t *rows = json_incref(json_object_get(root, "data"));
    json_decref(root);
    if (rows == NULL)
        error_set(answer->error, CHXA_E_CLICKHOUSE_UNAVAILABLE, "cannot ask for the replicas: %s",
                  answer->code ? error_message(answer->error) : "the answer is not JSON");
    return rows;
}

static void send_query(struct ch_client *client, struct buf *sql, uint64_t timeout_ms,
                       ch_answer_cb *done, void *arg)
{
    buf_puts(sql, " FORMAT JSONCompact");
    ch_query(client, &(struct ch_statement){.sql = buf_str(sql), .timeout_ms = timeout_ms}, done,
             arg);
    buf_clear(sql);
}

/* ---- counting replicas ---- */

struct counting {
    replica_count_cb *done;
    void *arg;
};

static void counted(void *arg, const struct ch_answer *answer)
{
    struct counting *counting = arg;
    json_t *rows = rows_of(answer);
    const json_t *row = json_array_get(rows, 0);
    struct replica_count count = {strtoull(member_at(row, 0), NULL, 10),
                                  strtoull(member_at(row, 1), NULL, 10)};
    if (rows && count.total == 0)
        error_set(answer->error, CHXA_E_CLICKHOUSE_UNAVAILABLE,
                  "cannot count the replicas: the table has no session with its ZooKeeper");
    counting->done(counting->arg, answer->error->code, answer->error, count);
    json_decref(rows);
    free(counting);
}

void replica_count_load(struct ch_client *client, const struct ch_table *table, uint64_t timeout_ms,
                        replica_count_cb *done, void *arg)
{
    struct counting *counting = mem_alloc(sizeof *counting);
    *counting = (struct counting){done, arg};
    struct buf sql = {0};
    sql_put(&sql,
            "SELECT toString(total_replicas), toString(active_replicas) FROM system.replicas"
            " WHERE database = %q AND table = %q",
            table->database, table->table);
    send_query(client, &sql, timeout_ms, counted, counting);
}

/* ---- parts as ranges of blocks ---- */

struct span {
    char *partition;
    uint64_t first, last;
};

struct spans {
    struct span *items;
    size_t n;
};

static void spans_clear(struct spans *spans)
{
    for (size_t i = 0; i < spans->n; i++)
        free(spans->items[i].partition);
    free(spans->items);
    *spans = (struct spans){0};
}

static void spans_add(struct spans *spans, struct span span)
{
    spans->items = mem_grow(spans->items, spans->n, sizeof *spans->items);
    spans->items[spans->n++] = span;
}

/* False if the name is not a part's. */
static bool spans_add_part(struct spans *spans, const char *name, bool old_syntax)
{
    struct part_name part;
    if (!part_name_parse(name, old_syntax, &part))
        return false;
    char *partition = mem_strndup(name, old_syntax ? MONTH_BYTES : part.partition_len);
    spans_add(spans, (struct span){partition, part.min_block, part.max_block});
    return true;
}

/* A part sorts before those that it covers. */
static int by_position(const void *left, const void *right)
{
    const struct span *a = left, *b = right;
    int order = strcmp(a->partition, b->partition);
    if (order)
        return order;
    if (a->first != b->first)
        return a->first < b->first ? -1 : 1;
    return (a->last < b->last) - (a->last > b->last);
}

/* 0 if the part covers the key. Parts are nested or disjoint, so this suits bsearch. */
static int by_cover(const void *key, const void *part)
{
    const struct span *inner = key, *outer = part;
    int order = strcmp(inner->partition, outer->partition);
    if (order)
        return order;
    return inner->first < outer->first ? -1 : inner->last > outer->last;
}

/* Sorts the parts, and removes those that others cover. */
static void spans_reduce(struct spans *spans)
{
    size_t n = 0;
    if (spans->n)
        qsort(spans->items, spans->n, sizeof *spans->items, by_position);
    for (size_t i = 0; i < spans->n; i++) {
        if (n && by_cover(&spans->items[i], &spans->items[n - 1]) == 0)
            free(spans->items[i].partition);
        else
            spans->items[n++] = spans->items[i];
    }
    spans->n = n;
}

/* `spans` must be reduced. */
static bool spans_cover(const struct spans *spans, const struct span *span)
{
    return spans->n && bsearch(span, spans->items, spans->n, sizeof *spans->items, by_cover);
}

/* ---- watching parts ---- */

struct replica_watch {
    char *database, *table;
    bool old_syntax;
    json_t *partitions; /* {id: true if a part's name in it is not known}; empty: all */
    struct spans wanted;
    bool looked;   /* `wanted` is complete */
    json_t *place; /* [ZooKeeper's name, the table's path, this replica's name] */
    /* the running look */
    struct ch_client *client;
    uint64_t timeout_ms;
    replica_watch_cb *done;
    void *arg;
    json_t *replicas; /* [[name], …] */
};

enum place_cell { PLACE_ZOOKEEPER, PLACE_PATH, PLACE_REPLICA };

struct replica_watch *replica_watch_new(const struct ch_table *table)
{
    struct replica_watch *watch = mem_alloc(sizeof *watch);
    watch->database = mem_strdup(table->database);
    watch->table = mem_strdup(table->table);
    watch->old_syntax = table->old_syntax;
    watch->partitions = json_object();
    return watch;
}

void replica_watch_free(struct replica_watch *watch)
{
    if (watch == NULL)
        return;
    free(watch->database);
    free(watch->table);
    json_decref(watch->partitions);
    json_decref(watch->place);
    json_decref(watch->replicas);
    spans_clear(&watch->wanted);
    free(watch);
}

void replica_watch_add(struct replica_watch *watch, const char *partition_id, const char *name)
{
    bool unknown = name == NULL || !spans_add_part(&watch->wanted, name, watch->old_syntax);
    if (!member_true(watch->partitions, partition_id))
        json_object_set_new(watch->partitions, partition_id, json_boolean(unknown));
}

static void want_own_parts(struct replica_watch *watch, const struct spans *own)
{
    for (size_t i = 0; i < own->n; i++) {
        struct span span = own->items[i];
        if (json_object_size(watch->partitions) && !member_true(watch->partitions, span.partition))
            continue;
        span.partition = mem_strdup(span.partition);
        spans_add(&watch->wanted, span);
    }
    watch->looked = true;
}

static uint64_t fewest_copies(const struct spans *wanted, const struct spans *listed, size_t n)
{
    uint64_t fewest = UINT64_MAX;
    for (size_t i = 0; i < wanted->n; i++) {
        uint64_t copies = 0;
        for (size_t j = 0; j < n; j++)
            copies += spans_cover(&listed[j], &wanted->items[i]);
        if (copies && copies < fewest)
            fewest = copies;
    }
    return fewest;
}

/* Rows: [the replica's index, a part's name]. */
static void parts_listed(void *arg, const struct ch_answer *answer)
{
    struct replica_watch *watch = arg;
    size_t n = json_array_size(watch->replicas);
    struct spans *listed = mem_array(n, sizeof *listed);
    json_t *rows = rows_of(answer);
    for (size_t i = 0; i < json_array_size(rows); i++) {
        const json_t *row = json_array_get(rows, i);
        size_t replica = (size_t)json_integer_value(json_array_get(row, 0));
        if (replica < n)
            spans_add_part(&listed[replica], member_at(row, 1), watch->old_syntax);
    }
    for (size_t i = 0; rows && i < n; i++) {
        const char *name = member_at(json_array_get(watch->replicas, i), 0);
        spans_reduce(&listed[i]);
        if (!watch->looked && strcmp(name, member_at(watch->place, PLACE_REPLICA)) == 0)
            want_own_parts(watch, &listed[i]);
    }
    if (rows && !watch->looked)
        error_set(answer->error, CHXA_E_CLICKHOUSE_UNAVAILABLE,
                  "ZooKeeper does not list this replica of %s.%s", watch->database, watch->table);
    uint64_t copies = answer->error->code ? 0 : fewest_copies(&watch->wanted, listed, n);
    for (size_t i = 0; i < n; i++)
        spans_clear(&listed[i]);
    free(listed);
    json_decref(rows);
    watch->done(watch->arg, answer->error->code, answer->error, copies);
}

/* Appends the FROM and WHERE for all replicas (NULL), or for one replica's parts. */
static void from_zookeeper(const struct replica_watch *watch, const char *replica, struct buf *sql)
{
    const char *table = member_at(watch->place, PLACE_PATH);
    const char *zookeeper = member_at(watch->place, PLACE_ZOOKEEPER);
    char *path = replica ? mem_printf("%s/replicas/%s/parts", table, replica)
                         : mem_printf("%s/replicas", table);
    sql_put(sql, " FROM system.zookeeper WHERE path = %q", path);
    if (strcmp(zookeeper, "default") != 0)
        sql_put(sql, " AND zookeeperName = %q", zookeeper);
    free(path);
}

static void in_partitions(const struct replica_watch *watch, struct buf *sql)
{
    size_t n = json_object_size(watch->partitions), at = 0;
    const char *id;
    const json_t *unknown;
    if (n == 0 || n > FILTER_PARTITIONS_MAX)
        return;
    buf_puts(sql, watch->old_syntax ? " WHERE substring(name, 1, 6)"
                                    : " WHERE splitByChar('_', name)[1]");
    json_object_foreach (watch->partitions, id, unknown)
        sql_put(sql, at++ ? ", %q" : " IN (%q", id);
    buf_puts(sql, ")");
}

static void replicas_listed(void *arg, const struct ch_answer *answer)
{
    struct replica_watch *watch = arg;
    json_decref(watch->replicas);
    watch->replicas = rows_of(answer);
    if (watch->replicas && json_array_size(watch->replicas) == 0)
        error_set(answer->error, CHXA_E_CLICKHOUSE_UNAVAILABLE,
                  "ZooKeeper lists no replica of %s.%s", watch->database, watch->table);
    if (answer->error->code) {
        watch->done(watch->arg, answer->error->code, answer->error, 0);
        return;
    }
    struct buf sql = {0};
    buf_puts(&sql, "SELECT replica, name FROM (");
    for (size_t i = 0; i < json_array_size(watch->replicas); i++) {
        buf_printf(&sql, "%sSELECT toUInt32(%zu) AS replica, name", i ? " UNION ALL " : "", i);
        from_zookeeper(watch, member_at(json_array_get(watch->replicas, i), 0), &sql);
    }
    buf_puts(&sql, ")");
    in_partitions(watch, &sql);
    send_query(watch->client, &sql, watch->timeout_ms, parts_listed, watch);
}

static void list_replicas(struct replica_watch *watch)
{
    struct buf sql = {0};
    buf_puts(&sql, "SELECT name");
    from_zookeeper(watch, NULL, &sql);
    send_query(watch->client, &sql, watch->timeout_ms, replicas_listed, watch);
}

static void place_known(void *arg, const struct ch_answer *answer)
{
    struct replica_watch *watch = arg;
    json_t *rows = rows_of(answer);
    watch->place = json_incref(json_array_get(rows, 0));
    if (rows && watch->place == NULL)
        error_set(answer->error, CHXA_E_CLICKHOUSE_UNAVAILABLE,
                  "ClickHouse has no replicated table %s.%s", watch->database, watch->table);
    json_decref(rows);
    if (watch->place)
        list_replicas(watch);
    else
        watch->done(watch->arg, answer->error->code, answer->error, 0);
}

void replica_watch_look(struct replica_watch *watch, struct ch_client *client,
                        const struct ch_caps *caps, uint64_t timeout_ms, replica_watch_cb *done,
                        void *arg)
{
    watch->client = client;
    watch->timeout_ms = timeout_ms;
    watch->done = done;
    watch->arg = arg;
    if (watch->place) {
        list_replicas(watch);
        return;
    }
    struct buf sql = {0};
    sql_put(&sql,
            "SELECT %s, zookeeper_path, replica_name FROM system.replicas"
            " WHERE database = %q AND table = %q",
            caps->has_zookeeper_names ? "zookeeper_name" : "'default'", watch->database,
            watch->table);
    send_query(client, &sql, timeout_ms, place_known, watch);
}
