/* SPDX-License-Identifier: Apache-2.0
 *
 * See replica_view.h.
 */
#include "op/copies/replica_view.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "proto/member.h"
#include "sql/sql.h"
#include "tables/schema/table_schema.h"

#include <stdlib.h>
#include <string.h>

/* With more partitions, a filter would make the query too long. */
#define FILTER_PARTITIONS_MAX 1000u

struct question {
    void (*done)(void); /* one of the callbacks; cast back where it is called */
    void *arg;
};

const char *replica_name(const struct replica *replica)
{
    const char *slash = strrchr(replica->own_path, '/');
    return slash ? slash + 1 : replica->own_path;
}

static struct question *question_new(void (*done)(void), void *arg)
{
    struct question *question = mem_alloc(sizeof *question);
    *question = (struct question){done, arg};
    return question;
}

static uint64_t number_at(const json_t *rows, size_t column)
{
    return rows ? ch_number(rows, 0, column) : 0; /* NULL comes with an error */
}

/* ---- the view ---- */

enum {
    VIEW_REPLICAS,
    VIEW_BORN,
    VIEW_ACTIVE,
    VIEW_READONLY,
    VIEW_LOST,
    VIEW_LAST,
    VIEW_NEXT,
    VIEW_OWN_BORN,
    VIEW_UPSET,
    VIEW_TABLE_BORN,
    VIEW_TABLE_TIME,
    VIEW_KNOWN,
    VIEW_MUTATED,
    VIEW_ENTRIES
};

static void view_known(void *arg, const struct ch_answer *answer)
{
    struct question *question = arg;
    const json_t *rows = ch_row_count(answer->rows) ? answer->rows : NULL;
    if (rows == NULL && answer->code == 0)
        error_set(answer->error, CHXA_E_CLICKHOUSE_UNAVAILABLE,
                  "ClickHouse does not report the state of a replicated table");
    const struct replica_view view = {
        .born = number_at(rows, VIEW_BORN),
        .active = number_at(rows, VIEW_ACTIVE) != 0,
        .table_born = number_at(rows, VIEW_TABLE_BORN),
        .table_born_s = number_at(rows, VIEW_TABLE_TIME),
        .replicas_known = number_at(rows, VIEW_KNOWN),
        .mutated = number_at(rows, VIEW_MUTATED),
        .log_is_empty = number_at(rows, VIEW_ENTRIES) == 0,
        .own_born = number_at(rows, VIEW_OWN_BORN),
        .upset_s = number_at(rows, VIEW_UPSET),
        .readonly = number_at(rows, VIEW_READONLY) != 0,
        .lost = number_at(rows, VIEW_LOST),
        .log_last = number_at(rows, VIEW_LAST),
        .log_next = number_at(rows, VIEW_NEXT),
    };
    if (rows && view.born == 0 && number_at(rows, VIEW_REPLICAS) == 0) /* that proves nothing */
        error_set(answer->error, CHXA_E_CLICKHOUSE_UNAVAILABLE,
                  "ZooKeeper shows no replica of a replicated table");
    ((replica_view_cb *)question->done)(question->arg, answer->error->code, answer->error, &view);
    free(question);
}

/* A pzxid is at least the zxid that created the last child; only ZooKeeper also moves it for a removal,
 * and Keeper does not. The two lists are read apart, so that of `replicas` counts only if they agree. */
void replica_view_load(const struct coord *coord, const struct replica *replica, const char *about,
                       replica_view_cb *done, void *arg)
{
    char *replicas = mem_printf("%s/replicas", replica->path);
    struct buf sql = {0};
    buf_puts(&sql, "WITH (SELECT (maxIf(czxid, name = 'replicas'), maxIf(ctime, name = 'replicas'),"
                   " maxIf(pzxid, name = 'replicas'),"
                   " maxIf(mtime, name = 'lost_part_count' AND value NOT IN ('', '0')),"
                   " maxIf(pzxid, name = 'mutations' AND cversion > 0),"
                   " maxIf(numChildren, name = 'log'), maxIf(numChildren, name = 'replicas'))");
    replica_put_from(replica->zookeeper, replica->path, &sql);
    sql_put(&sql,
            ") AS whole, (SELECT (count(), maxIf(czxid, name = %q), maxIf(czxid, name = %q),"
            " maxIf(ctime, name = %q))",
            about, replica_name(replica), replica_name(replica));
    replica_put_from(replica->zookeeper, replicas, &sql);
    sql_put(&sql,
            ") AS listed SELECT toString(listed.1), toString(listed.2),"
            " toString(replica_is_active[%q]),"
            " toString(is_readonly OR is_session_expired OR zookeeper_exception != ''),"
            " toString(lost_part_count), toString(log_max_index), toString(log_pointer),"
            " toString(listed.3), toString(toUInt64(greatest(listed.4, whole.4))),"
            " toString(whole.1), toString(toUInt64(whole.2)),"
            " toString(if(whole.7 = listed.1, whole.3, 0)),"
            " toString(whole.5), toString(whole.6)"
            " FROM system.replicas WHERE database = %q AND table = %q",
            about, replica->database, replica->table);
    ch_select(coord->client, CH_JSON_ROWS("nnnnnnnnnnnnnn"), view_known,
              question_new((void (*)(void))done, arg), "%b", &sql);
    free(replicas);
}

/* ---- fetches ---- */

static void fetches_known(void *arg, const struct ch_answer *answer)
{
    struct question *question = arg;
    json_t *rows = answer->rows;
    uint64_t any = number_at(rows, 2) > 0;
    ((replica_fetches_cb *)question->done)(question->arg, answer->error->code, answer->error,
                                           number_at(rows, 0) + any, number_at(rows, 1) + any);
    free(question);
}

/* Reads the replica's pending fetches from its queue in ZooKeeper, which gets an entry together
 * with the log's pointer. system.replication_queue gets it a moment later. */
void replica_fetches_load(const struct coord *coord, const struct replica *replica,
                          json_t *partitions, replica_fetches_cb *done, void *arg)
{
    char *queue = mem_printf("%s/queue", replica->own_path);
    struct buf sql = {0};
    buf_puts(&sql, "WITH toUInt64OrZero(extract(name, '[0-9]+$')) AS number,"
                   " extract(value, '\\n(?:attach|get)\\n([^_\\n]+)_') AS fetched"
                   " SELECT toString(min(number)), toString(max(number)), toString(count())");
    replica_put_from(replica->zookeeper, queue, &sql);
    buf_puts(&sql, " AND fetched != ''");
    if (json_object_size(partitions) <= FILTER_PARTITIONS_MAX) {
        buf_puts(&sql, " AND fetched IN (''");
        for (void *at = json_object_iter(partitions); at;
             at = json_object_iter_next(partitions, at))
            sql_put(&sql, ", %q", json_object_iter_key(at));
        buf_puts(&sql, ")");
    }
    ch_select(coord->client, CH_JSON_ROW("nnn"), fetches_known,
              question_new((void (*)(void))done, arg), "%b", &sql);
    free(queue);
}

/* ---- folders ---- */

static void folders_known(void *arg, const struct ch_answer *answer)
{
    struct question *question = arg;
    json_t *rows = answer->rows, *folders = mem_made(json_object());
    for (size_t i = 0; i < json_array_size(rows); i++) {
        const json_t *row = json_array_get(rows, i);
        json_object_set(folders, member_at(row, 0), json_array_get(row, 1));
    }
    ((replica_folders_cb *)question->done)(question->arg, answer->error->code, answer->error,
                                           folders);
    json_decref(folders);
    free(question);
}

void replica_folders_load(const struct coord *coord, const struct chxa_target *target,
                          const char *const *hashes, size_t n, replica_folders_cb *done, void *arg)
{
    struct buf sql = {0};
    sql_put(&sql,
            "SELECT hash_of_all_files, path FROM system.parts WHERE database = %q AND table = %q"
            " AND active AND position(path, '/detached/') = 0 AND hash_of_all_files IN (",
            target->database, target->table);
    for (size_t i = 0; i < n; i++)
        sql_put(&sql, i ? ", %q" : "%q", hashes[i]);
    buf_puts(&sql, ")");
    ch_select(coord->client, CH_JSON_ROWS("tt"), folders_known,
              question_new((void (*)(void))done, arg), "%b", &sql);
}

/* ---- names ---- */

static void names_known(void *arg, const struct ch_answer *answer)
{
    struct question *question = arg;
    json_t *rows = answer->rows;
    const json_t *row = json_array_get(rows, 0);
    ((replica_names_cb *)question->done)(question->arg, answer->error->code, answer->error,
                                         row ? member_at(row, 0) : NULL,
                                         row ? member_at(row, 1) : NULL);
    free(question);
}

void replica_names_load(const struct coord *coord, const struct chxa_target *target,
                        replica_names_cb *done, void *arg)
{
    const struct table_structure *staged = table_schema_parse(target->schema);
    ch_select(coord->client, CH_JSON_ROWS("tt"), names_known,
              question_new((void (*)(void))done, arg),
              "WITH toString(uuid) = %q AND notEmpty(uuid) AS is_same"
              " SELECT database, name FROM system.tables"
              " WHERE database IN (SELECT database FROM system.replicas)"
              " AND startsWith(engine, 'Replicated') AND (is_same OR (database = %q AND name = %q))"
              " ORDER BY is_same DESC",
              staged->uuid, target->database, target->table);
    table_structure_release(staged);
}
