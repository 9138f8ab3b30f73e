/* SPDX-License-Identifier: Apache-2.0
 *
 * See replica_log.h. A look asks for the replicas' names, then for their pointers, and only then for
 * their queues.
 */
#include "tables/replica_log.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "sql/sql.h"
#include "tables/replica.h"

#include <stdlib.h>
#include <string.h>

#define ENTRY_PREFIX "log-"

struct replica_log {
    char *database, *table;
    struct replica *replica; /* NULL before the first look */
    uint64_t end;            /* the number of the log's next entry */
    bool has_end;
    json_t *finished; /* the names of the replicas that count, as keys */
    json_t *lagging;  /* … and of the others */
    /* the running look */
    json_t *past; /* likewise: their pointer is past the end */
    struct ch_client *client;
    replica_watch_cb *done;
    void *arg;
};

struct replica_log *replica_log_new(const struct ch_table *table)
{
    struct replica_log *log = mem_alloc(sizeof *log);
    log->database = mem_strdup(table->database);
    log->table = mem_strdup(table->table);
    log->finished = mem_made(json_object());
    log->lagging = mem_made(json_object());
    log->past = mem_made(json_object());
    return log;
}

void replica_log_free(struct replica_log *log)
{
    if (log == NULL)
        return;
    replica_free(log->replica);
    json_decref(log->finished);
    json_decref(log->lagging);
    json_decref(log->past);
    free(log->database);
    free(log->table);
    free(log);
}

const json_t *replica_log_lagging(const struct replica_log *log)
{
    return log->lagging;
}

static void look_end(struct replica_log *log)
{
    log->done(log->arg, 0, &(struct error){0}, json_object_size(log->finished));
}

static void look_failed(struct replica_log *log, const char *why)
{
    struct error error = {0};
    error_set(&error, CHXA_E_CLICKHOUSE_UNAVAILABLE, "cannot ask for the replicas: %s", why);
    log->done(log->arg, error.code, &error, 0);
    error_clear(&error);
}

/* True if the query has failed. It then ends the look. */
static bool has_failed(struct replica_log *log, const struct ch_answer *answer)
{
    if (answer->code)
        look_failed(log, error_message(answer->error));
    return answer->code != 0;
}

/* Adds a SELECT of `label` and `value` over the children of a znode below the table's. */
static void put_select(const struct replica_log *log, const char *label, const char *value,
                       const char *below, struct buf *sql)
{
    char *path = mem_printf("%s/%s", log->replica->path, below);
    sql_put(sql, "%sSELECT %q, toString(%s)", sql->len ? " UNION ALL " : "", label, value);
    replica_put_from(log->replica->zookeeper, path, sql);
    free(path);
}

static void put_select_of(const struct replica_log *log, const char *replica, const char *value,
                          const char *below, struct buf *sql)
{
    char *path = mem_printf("replicas/%s%s", replica, below);
    put_select(log, replica, value, path, sql);
    free(path);
}

/* Sends the query, or ends the look if there is nothing to ask. */
static void select_or_end(struct replica_log *log, struct buf *sql, ch_answer_cb *done)
{
    if (sql->len)
        ch_select(log->client, CH_JSON_ROWS("tt"), done, log, "%b", sql);
    else
        look_end(log);
}

/* Counts the replicas whose queue the answer does not list, and ends the look.
 * Rows: [a replica, an entry of its queue that replaces a partition or copies another replica]. */
static void queues_listed(void *arg, const struct ch_answer *answer)
{
    struct replica_log *log = arg;
    const json_t *rows = answer->rows;
    if (has_failed(log, answer))
        return;
    for (size_t i = 0; i < ch_row_count(rows); i++)
        json_object_del(log->past, ch_text(rows, i, 0));
    json_object_update(log->finished, log->past);
    for (void *at = json_object_iter(log->past); at; at = json_object_iter_next(log->past, at))
        json_object_del(log->lagging, json_object_iter_key(at));
    look_end(log);
}

/* Asks for the queues of the replicas whose pointer is past the log's end.
 * Rows: [a replica, its pointer; 0 if it is lost]. A replica that has been lost skips the log. It
 * fetches the parts of another one, with entries that have no source. */
static void pointers_listed(void *arg, const struct ch_answer *answer)
{
    struct replica_log *log = arg;
    struct buf sql = {0};
    const json_t *rows = answer->rows;
    if (has_failed(log, answer))
        return;
    json_object_clear(log->past);
    for (size_t i = 0; i < ch_row_count(rows); i++) {
        const char *name = ch_text(rows, i, 0);
        if (strtoull(ch_text(rows, i, 1), NULL, 10) < log->end)
            continue;
        json_object_set_new(log->past, name, json_true());
        put_select_of(log, name, "name", "/queue", &sql);
        buf_puts(&sql, " AND match(value, '\\n(REPLACE_RANGE|source replica: )\\n')");
    }
    select_or_end(log, &sql, queues_listed);
}

/* Asks for the pointers of the replicas that do not count yet.
 * Rows: ["replica", a name], and at the first look ["log", the last entry]. */
static void replicas_listed(void *arg, const struct ch_answer *answer)
{
    struct replica_log *log = arg;
    struct buf sql = {0};
    const json_t *rows = answer->rows;
    if (has_failed(log, answer))
        return;
    json_object_clear(log->lagging);
    for (size_t i = 0; i < ch_row_count(rows); i++) {
        const char *name = ch_text(rows, i, 1);
        if (strcmp(ch_text(rows, i, 0), "log") == 0) {
            if (chxa_has_prefix(name, ENTRY_PREFIX))
                log->end = strtoull(name + strlen(ENTRY_PREFIX), NULL, 10) + 1;
        } else if (json_object_get(log->finished, name) == NULL) {
            json_object_set_new(log->lagging, name, json_true());
            put_select_of(log, name,
                          "if(countIf(name = 'is_lost' AND value = '1') > 0, '0', anyIf(value, "
                          "name = 'log_pointer'))",
                          "", &sql);
        }
    }
    log->has_end = true;
    select_or_end(log, &sql, pointers_listed);
}

static void list_replicas(struct replica_log *log)
{
    struct buf sql = {0};
    put_select(log, "replica", "name", "replicas", &sql);
    if (!log->has_end)
        put_select(log, "log", "max(name)", "log", &sql);
    select_or_end(log, &sql, replicas_listed);
}

static void replica_loaded(void *arg, int code, struct error *error, struct replica *replica)
{
    struct replica_log *log = arg;
    if (code) {
        look_failed(log, error_message(error));
        return;
    }
    log->replica = replica;
    list_replicas(log);
}

void replica_log_look(struct replica_log *log, struct ch_client *client, const struct ch_caps *caps,
                      replica_watch_cb *done, void *arg)
{
    log->client = client;
    log->done = done;
    log->arg = arg;
    if (log->replica)
        list_replicas(log);
    else
        replica_load(client, caps, log->database, log->table, replica_loaded, log);
}
