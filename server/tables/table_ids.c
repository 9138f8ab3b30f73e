/* SPDX-License-Identifier: Apache-2.0
 *
 * See table_ids.h. The log is deduplication_logs/deduplication_log_<number>.txt in the table's folder
 * on its first disk. Each line has 1 (added) or 2 (dropped), a part and an id, with tabs between them.
 */
#include "tables/table_ids.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "proto/text.h"
#include "sql/sql.h"
#include "staging/part_dirs.h"
#include "tables/replica.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define LOG_FOLDER "deduplication_logs"
#define LOG_PREFIX "deduplication_log_"

/* For each id that is looked up by itself, ZooKeeper lists the names of all. */
constexpr size_t CANDIDATES_MAX = 9;

struct lookup {
    struct ch_client *client;
    struct ids_question question; /* without its table */
    json_t *ids;
    struct replica *replica;
    char **paths; /* of a plain table */
    size_t n_paths;
    uv_work_t work;
    struct error error;
    table_ids_cb *done;
    void *arg;
};

static void lookup_end(struct lookup *lookup, int code, struct error *error, bool is_behind)
{
    lookup->done(lookup->arg, code, error, lookup->ids, is_behind);
    json_decref(lookup->ids);
    if (lookup->replica)
        replica_free(lookup->replica);
    mem_free_texts(lookup->paths, lookup->n_paths);
    error_clear(&lookup->error);
    free(lookup);
}

/* ---- a plain table ---- */

struct log_numbers {
    uint64_t first, last;
};

/* Widens the range of the log's file numbers to include this directory entry. */
static int note_number(void *arg, int dir, const struct dirent64 *entry)
{
    struct log_numbers *numbers = arg;
    (void)dir;
    if (!chxa_has_prefix(entry->d_name, LOG_PREFIX))
        return 0;
    uint64_t number = strtoull(entry->d_name + strlen(LOG_PREFIX), NULL, 10);
    numbers->first = number < numbers->first ? number : numbers->first;
    numbers->last = number > numbers->last ? number : numbers->last;
    return 0;
}

/* Applies the lines of one log file to `kept`, which has the ids in the window, the oldest first.
 * A last line without its end is still being
 * written, and is skipped. */
static void replay_log(uint64_t window, char *text, json_t *kept)
{
    for (char *end; (end = strchr(text, '\n')) != NULL; text = end + 1) {
        *end = '\0';
        char *part = strchr(text, '\t'), *id = strrchr(text, '\t');
        if (part == id)
            continue;
        *id++ = '\0';
        if (*text == '2')
            json_object_del(kept, id);
        else
            json_object_set_new(kept, id, json_string(part + 1));
        if (json_object_size(kept) > window)
            json_object_del(kept, json_object_iter_key(json_object_iter(kept)));
    }
}

/* Replays the log files in one of the table's folders, in order. A missing file is no error,
 * because ClickHouse may remove the oldest meanwhile. Returns 0 or a negative errno. */
static int read_log(uint64_t window, const char *path, json_t *kept)
{
    struct log_numbers numbers = {UINT64_MAX, 0};
    int dir = dirs_open_below(path, LOG_FOLDER);
    if (dir < 0)
        return dir == -ENOENT ? 0 : dir;
    int listed = dirs_open_below(path, LOG_FOLDER);
    int result = listed < 0 ? listed : dirs_each(listed, note_number, &numbers);
    for (uint64_t number = numbers.first; result == 0 && number <= numbers.last; number++) {
        char *name = mem_printf(LOG_PREFIX "%llu.txt", (unsigned long long)number);
        struct buf content = {0};
        result = dirs_read_file(dir, name, 0, &content);
        result = result == -ENOENT ? 0 : result;
        char *text = buf_take(&content);
        replay_log(window, text, kept);
        free(text);
        free(name);
    }
    dirs_close(&dir);
    return result;
}

int table_ids_read(char *const *paths, size_t n_paths, uint64_t window, json_t *ids,
                   struct error *error)
{
    int code = 0;
    for (size_t i = 0; i < n_paths && code == 0; i++)
        if (paths[i])
            code =
                dirs_failed(error, read_log(window, paths[i], ids), "read", paths[i], LOG_FOLDER);
    return code;
}

/* Collects the wanted ids from a plain table's deduplication log, on a worker thread. */
static void read_logs(uv_work_t *work)
{
    struct lookup *lookup = work->data;
    json_t *kept = json_object(), *unused;
    const char *id;
    table_ids_read(lookup->paths, lookup->n_paths, lookup->question.window, kept, &lookup->error);
    uint64_t n_ids = json_object_size(kept) + lookup->question.n_ahead;
    for (void *at = json_object_iter(kept); at && n_ids-- > lookup->question.window;
         at = json_object_iter_next(kept, at))
        json_object_iter_set_new(kept, at, json_null());
    json_object_foreach (lookup->question.ids, id, unused)
        json_object_set(lookup->ids, id, json_object_get(kept, id));
    json_decref(kept);
}

static void logs_read(uv_work_t *work, int status)
{
    struct lookup *lookup = work->data;
    if (status != 0)
        error_set(&lookup->error, CHXA_E_CANCELLED, "the node is stopping");
    lookup_end(lookup, lookup->error.code, &lookup->error, false);
}

/* ---- a replicated table ---- */

/* Ends the lookup, and reports whether the replica has work left. */
static void queue_read(void *arg, const struct ch_answer *answer)
{
    lookup_end(arg, answer->code, answer->error,
               answer->code == 0 && ch_number(answer->rows, 0, 0) != 0);
}

/* Keeps the ids that ZooKeeper has. If there are any, asks whether this replica lags. */
static void parts_read(void *arg, const struct ch_answer *answer)
{
    struct lookup *lookup = arg;
    for (size_t i = 0; i < ch_row_count(answer->rows); i++)
        json_object_set_new_nocheck(lookup->ids, ch_text(answer->rows, i, 0),
                                    json_string(ch_text(answer->rows, i, 1)));
    if (answer->code || json_object_size(lookup->ids) == 0)
        lookup_end(lookup, answer->code, answer->error, false);
    else
        ch_select_tables(lookup->client, CH_ROW("n"), queue_read, lookup,
                         "SELECT countIf(queue_size > 0 OR log_max_index >= greatest(log_pointer,"
                         " 1)) FROM system.replicas WHERE database = %q AND table = %q",
                         lookup->replica->database, lookup->replica->table);
}

/* Selects the wanted ids. ClickHouse reads each znode of the folder for that, whatever the
 * condition and the columns are. */
static void read_folder(struct lookup *lookup)
{
    const struct replica *replica = lookup->replica;
    char *path = mem_printf("%s/%s", replica->path, lookup->question.folder);
    struct buf sql = {0};
    const char *id;
    json_t *unused;
    buf_puts(&sql, "SELECT name, value");
    replica_put_from(replica->zookeeper, path, &sql);
    buf_puts(&sql, " AND name IN (''");
    json_object_foreach (lookup->question.ids, id, unused)
        sql_put(&sql, ", %q", id);
    buf_puts(&sql, ")");
    ch_select_tables(lookup->client, CH_ROWS("tt"), parts_read, lookup, "%b", &sql);
    free(path);
}

/* Ends the lookup if ClickHouse has read nothing but the znode that always exists. */
static void candidates_counted(void *arg, const struct ch_answer *answer)
{
    uint64_t n_read;
    if (answer->code == 0 && ch_answer_count(answer, "read_rows", &n_read) && n_read == 1)
        lookup_end(arg, 0, answer->error, false);
    else
        read_folder(arg);
}

/* Appends a condition that makes ClickHouse read the znodes whose paths begin with parent/name.
 * The pattern ends in "_", because one that ends in "%" may be rewritten to startsWith, which
 * system.zookeeper does not read by. */
static void put_prefix(struct buf *sql, const char *parent, const char *name)
{
    char *path = mem_printf("%s/%s", parent, name);
    struct buf pattern = {0};
    for (const char *c = path; *c; c++)
        buf_printf(&pattern, *c == '_' || *c == '%' ? "\\%c" : "%c", *c);
    buf_puts(&pattern, "_");
    sql_put(sql, "path LIKE %q", buf_str(&pattern));
    buf_clear(&pattern);
    free(path);
}

/* Finds out whether any of the ids exists. system.zookeeper can read single znodes only for a LIKE, each
 * of which adds to what is read. They then fail that condition, since `path` is their parent, but the
 * answer's summary counts them. The table's znode "columns" shows that this server works that way.
 * A server that finds no path in the conditions reads all of ZooKeeper, so one is an equality. */
static void count_candidates(struct lookup *lookup)
{
    static const struct ch_param params[] = {{"allow_unrestricted_reads_from_keeper", "1"}};
    char *folder = mem_printf("%s/%s", lookup->replica->path, lookup->question.folder);
    struct buf sql = {0};
    const char *id;
    json_t *unused;
    buf_puts(&sql, "SELECT name FROM system.zookeeper WHERE ");
    json_object_foreach (lookup->question.ids, id, unused) {
        put_prefix(&sql, folder, id);
        buf_puts(&sql, " AND ");
    }
    put_prefix(&sql, lookup->replica->path, "columns");
    sql_put(&sql, " AND path = concat(%q, '/columns')", lookup->replica->path);
    const struct ch_statement statement = {
        .sql = buf_str(&sql), .params = params, .n_params = 1, .shape = CH_ROWS("t")};
    ch_query(lookup->client, &statement, candidates_counted, lookup);
    buf_clear(&sql);
    free(folder);
}

/* Starts reading ZooKeeper: first only the wanted ids if that is possible, and else the whole
 * folder. */
static void replica_loaded(void *arg, int code, struct error *error, struct replica *replica)
{
    struct lookup *lookup = arg;
    lookup->replica = replica;
    if (code)
        lookup_end(lookup, code, error, false);
    else if (json_object_size(lookup->question.ids) <= CANDIDATES_MAX && replica->zookeeper == NULL)
        count_candidates(lookup);
    else
        read_folder(lookup);
}

void table_ids_find(struct ch_client *client, const struct ch_caps *caps,
                    const struct ids_question *question, table_ids_cb *done, void *arg)
{
    const struct ch_table *table = question->table;
    struct lookup *lookup = mem_alloc(sizeof *lookup);
    *lookup = (struct lookup){
        .client = client, .question = *question, .ids = json_object(), .done = done, .arg = arg};
    lookup->question.table = NULL;
    if (table->replica_path) {
        replica_loaded(lookup, 0, NULL, replica_of(table, caps));
        return;
    }
    if (table->replicated) {
        replica_load(client, caps, table->database, table->table, replica_loaded, lookup);
        return;
    }
    lookup->paths = mem_array(table->n_disks + 1, sizeof *lookup->paths);
    for (size_t i = 0; i < table->n_disks; i++)
        lookup->paths[lookup->n_paths++] = mem_strdup(table->disks[i].table_path);
    lookup->work.data = lookup;
    uv_queue_work(ch_client_loop(client), &lookup->work, read_logs, logs_read);
}
