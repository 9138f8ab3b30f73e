/* SPDX-License-Identifier: Apache-2.0
 *
 * See table_size.h. A worker reads the parts' uncompressed sizes, then a query fetches the table's.
 * In that order, a part that is attached meanwhile counts twice rather than not at all.
 */
#include "tables/table_size.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "sql/sql.h"
#include "sql/table_engine.h"
#include "staging/part_checksums.h"
#include "staging/part_dirs.h"

#include <inttypes.h>
#include <stdlib.h>

enum measure { ROWS, COMPRESSED, UNCOMPRESSED, MEASURES };

static const struct {
    const char *setting, *unit;
    const char *sum; /* over system.parts */
} measures[MEASURES] = {
    [ROWS] = {"max_table_size_rows", "rows",
              "sumIf(rows, active AND partition_id NOT LIKE 'patch-%')"},
    [COMPRESSED] = {"max_table_size_bytes_compressed", "bytes on disk", "sum(bytes_on_disk)"},
    /* That setting also counts the marks and the primary index. */
    [UNCOMPRESSED] = {"max_table_size_bytes_uncompressed", "uncompressed bytes",
                      "sum(data_uncompressed_bytes + bytes_on_disk - data_compressed_bytes)"},
};

struct sized_part {
    char *root, *xid;
    uint64_t number;
    uint64_t of[MEASURES];
    bool is_own;
};

struct table_size {
    const struct ch_table *table;
    struct sized_part *parts;
    size_t n_parts;
    uv_work_t work;
    struct ch_client *client;
    table_size_cb *done;
    void *arg;
};

struct table_size *table_size_new(const struct ch_caps *caps, const struct ch_table *table)
{
    bool limited = caps->limits_size;
    for (size_t i = 0; i < MEASURES && !limited; i++) {
        uint64_t limit = 0;
        limited = table_engine_number(table->engine_plain, measures[i].setting, &limit) && limit;
    }
    if (!limited)
        return NULL;
    struct table_size *size = mem_alloc(sizeof *size);
    size->table = table;
    return size;
}

void table_size_add(struct table_size *size, const char *xid, const struct chxa_write *write,
                    bool is_own)
{
    for (size_t i = 0; i < write->n_parts; i++) {
        const struct chxa_part *part = &write->parts[i];
        size->parts = mem_grow(size->parts, size->n_parts, sizeof *size->parts);
        size->parts[size->n_parts++] = (struct sized_part){
            .root = mem_strdup(write->target.roots[part->disk]),
            .xid = mem_strdup(xid),
            .number = part->number,
            .of = {[ROWS] = part->rows, [COMPRESSED] = part->bytes, [UNCOMPRESSED] = part->bytes},
            .is_own = is_own,
        };
    }
}

/* Adds what compression has saved. A part that cannot be read is on its way into the table, or is
 * lost, which the prepare finds next. */
static void read_uncompressed(struct sized_part *part)
{
    struct error ignored = {0};
    struct part_checksums listed = {0};
    int staged = -1, dir = -1;
    if (dirs_open_staged(part->root, part->xid, false, &staged, &ignored) == 0 && staged >= 0)
        dir = dirs_open_at(staged, staged_part_name(part->number).text);
    size_t n = dir >= 0 && part_checksums_read(dir, &listed) == 0 ? listed.n_files : 0;
    for (size_t i = 0; i < n; i++)
        if (listed.files[i].plain_bytes > listed.files[i].bytes)
            part->of[UNCOMPRESSED] += listed.files[i].plain_bytes - listed.files[i].bytes;
    part_checksums_clear(&listed);
    dirs_close(&dir);
    dirs_close(&staged);
    error_clear(&ignored);
}

static void read_parts(uv_work_t *work)
{
    struct table_size *size = work->data;
    for (size_t i = 0; i < size->n_parts; i++)
        read_uncompressed(&size->parts[i]);
}

/* Returns the most that these parts can have added to the table before the last one is attached. */
static uint64_t before_last(const struct table_size *size, enum measure measure, bool with_others)
{
    uint64_t sum = 0, least = UINT64_MAX;
    for (const struct sized_part *part = size->parts; part < size->parts + size->n_parts; part++)
        if (part->is_own || with_others) {
            sum += part->of[measure];
            least = part->of[measure] < least ? part->of[measure] : least;
        }
    return sum ? sum - least : 0;
}

/* Fails if the parts would not fit one of the limits. The row has, for each measure, the server's
 * limit and what the table has. */
static int judge(const struct table_size *size, const json_t *rows, struct error *error)
{
    const struct ch_table *table = size->table;
    size_t column = 0;
    for (enum measure i = 0; i < MEASURES; i++) {
        uint64_t limit = ch_number(rows, 0, column++);
        uint64_t has = ch_number(rows, 0, column++);
        table_engine_number(table->engine_plain, measures[i].setting, &limit);
        if (limit && has + before_last(size, i, false) > limit)
            return error_set(error, CHXA_E_CLICKHOUSE_REJECTED,
                             "%s.%s has %" PRIu64 " %s, and its %s is %" PRIu64
                             ", so ClickHouse would refuse the commit: raise the limit or delete "
                             "data, and try again; or roll back",
                             table->database, table->table, has, measures[i].unit,
                             measures[i].setting, limit);
        if (limit && has + before_last(size, i, true) > limit)
            error_set(error, CHXA_E_BUSY,
                      "other prepared transactions need the room that %s leaves in %s.%s: try "
                      "again when they have ended",
                      measures[i].setting, table->database, table->table);
    }
    return error->code;
}

static void answered(void *arg, const struct ch_answer *answer)
{
    struct table_size *size = arg;
    int code = answer->code ? answer->code : judge(size, answer->rows, answer->error);
    size->done(size->arg, code, answer->error);
    for (size_t i = 0; i < size->n_parts; i++) {
        free(size->parts[i].root);
        free(size->parts[i].xid);
    }
    free(size->parts);
    free(size);
}

static void parts_read(uv_work_t *work, int status)
{
    struct table_size *size = work->data;
    const struct ch_table *table = size->table;
    struct buf sql = {0};
    (void)status; /* nobody cancels it */
    for (size_t i = 0; i < MEASURES; i++)
        sql_put(&sql, "%s (SELECT sum(toUInt64OrZero(value)) FROM system.%s WHERE name = %q), %s",
                i ? "," : "SELECT",
                table->replicated ? "replicated_merge_tree_settings" : "merge_tree_settings",
                measures[i].setting, measures[i].sum);
    sql_put(&sql, " FROM system.parts WHERE database = %q AND table = %q", table->database,
            table->table);
    ch_select_tables(size->client, CH_ROW("nnnnnn"), answered, size, "%b", &sql);
}

void table_size_check(struct table_size *size, struct ch_client *client, table_size_cb *done,
                      void *arg)
{
    size->client = client;
    size->done = done;
    size->arg = arg;
    size->work.data = size;
    uv_queue_work(ch_client_loop(client), &size->work, read_parts, parts_read);
}
