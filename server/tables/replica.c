/* SPDX-License-Identifier: Apache-2.0
 *
 * See replica.h. In 18.16, system.zookeeper accepts only a literal path, so we first read the path
 * from system.replicas.
 */
#include "tables/replica.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "ch/ch_shared.h"
#include "sql/sql.h"
#include "staging/part_files.h"

#include <stdlib.h>
#include <string.h>

void replica_free(struct replica *replica)
{
    if (replica == NULL)
        return;
    free(replica->database);
    free(replica->table);
    free(replica->zookeeper);
    free(replica->path);
    free(replica->own_path);
    free(replica);
}

struct replica *replica_of(const struct ch_table *table, const struct ch_caps *caps)
{
    struct replica *replica = mem_alloc(sizeof *replica);
    bool is_auxiliary = strcmp(table->zookeeper_name, "default") != 0;
    *replica = (struct replica){
        .database = mem_strdup(table->database),
        .table = mem_strdup(table->table),
        .zookeeper = is_auxiliary ? mem_strdup(table->zookeeper_name) : NULL,
        .path = mem_strdup(table->zookeeper_path),
        .own_path = mem_strdup(table->replica_path),
        .attach_adds_id = caps->attach_adds_id,
        .lacks_limits = true,
    };
    return replica;
}

/* A query in flight. */
struct question {
    struct ch_client *client;
    const struct replica *about; /* borrowed until the callback */
    void (*done)(void);          /* one of the callbacks; cast back where it is called */
    void *arg;
    struct replica *replica;              /* replica_load */
    const struct replica *const *several; /* replica_lists_load_several */
    size_t n_several;
    struct replica_trace *traces; /* replica_traces_load */
    size_t n_traces;
    struct replica_parts parts; /* replica_parts_load */
};

static struct question *question_new(struct ch_client *client, const struct replica *about,
                                     void *arg)
{
    struct question *question = mem_alloc(sizeof *question);
    question->client = client;
    question->about = about;
    question->arg = arg;
    return question;
}

static void question_free(struct question *question)
{
    free(question->parts.registered);
    free(question->parts.active);
    free(question->traces);
    free(question);
}

static void where_table(const struct replica *replica, struct buf *sql)
{
    sql_put(sql, " database = %q AND table = %q", replica->database, replica->table);
}

void replica_put_from(const char *zookeeper, const char *path, struct buf *sql)
{
    /* 25.8 refuses any further condition beside zookeeperName. The LIMIT keeps those outside. */
    if (zookeeper)
        sql_put(
            sql,
            " FROM (SELECT name, value, czxid, mzxid, pzxid, ctime, mtime, cversion, numChildren,"
            " version FROM system.zookeeper WHERE path = %q AND zookeeperName = %q"
            " LIMIT 1000000000000) WHERE 1",
            path, zookeeper);
    else
        sql_put(sql, " FROM system.zookeeper WHERE path = %q", path);
}

static void from_zookeeper(const struct replica *replica, const char *parent, const char *child,
                           struct buf *sql)
{
    char *path = mem_printf("%s%s", parent, child);
    replica_put_from(replica->zookeeper, path, sql);
    free(path);
}

/* ---- the replica ---- */

static void replica_read(const json_t *rows, struct replica *replica)
{
    enum { READONLY, PARTS_KEPT, IDS_KEPT, IDS_MAX, ZOOKEEPER, PATH, OWN_PATH };
    replica->readonly = ch_number(rows, 0, READONLY) != 0;
    replica->parts_kept_ms = ch_number(rows, 0, PARTS_KEPT) * 1000;
    replica->ids_kept_ms = ch_number(rows, 0, IDS_KEPT) * 1000;
    replica->ids_max = ch_number(rows, 0, IDS_MAX);
    if (strcmp(ch_text(rows, 0, ZOOKEEPER), "default") != 0)
        replica->zookeeper = mem_strdup(ch_text(rows, 0, ZOOKEEPER));
    replica->path = mem_strdup(ch_text(rows, 0, PATH));
    replica->own_path = mem_strdup(ch_text(rows, 0, OWN_PATH));
}

static void replica_known(void *arg, const struct ch_answer *answer)
{
    struct question *question = arg;
    struct replica *replica = question->replica;
    int code = answer->code;
    if (ch_row_count(answer->rows))
        replica_read(answer->rows, replica);
    else if (code == 0)
        code = error_set(answer->error, CHXA_E_BLOCKED,
                         "%s.%s is not a replicated table any more; or " TABLE_UNLISTED_ADVICE,
                         replica->database, replica->table);
    if (code) {
        replica_free(replica);
        replica = NULL;
    }
    ((replica_cb *)question->done)(question->arg, code, answer->error, replica);
    question_free(question);
}

/* Selects a numeric server setting. Yields 0 (nothing is kept) if the table overrides it. */
static void setting_of_replica(const struct replica *replica, const struct ch_caps *caps,
                               const char *name, struct buf *sql)
{
    sql_put(sql,
            "(SELECT any(toUInt64OrZero(value)) FROM system.%s WHERE name = %q) * (SELECT "
            "any(position(engine_full, %q) = 0) FROM system.tables WHERE database = %q AND name = "
            "%q), ",
            caps->has_replicated_settings ? "replicated_merge_tree_settings"
                                          : "merge_tree_settings",
            name, name, replica->database, replica->table);
}

void replica_load(struct ch_client *client, const struct ch_caps *caps, const char *database,
                  const char *table, replica_cb *done, void *arg)
{
    struct question *question = question_new(client, NULL, arg);
    question->done = (void (*)(void))done;
    struct replica *replica = question->replica = mem_alloc(sizeof *question->replica);
    replica->database = mem_strdup(database);
    replica->table = mem_strdup(table);
    replica->attach_adds_id = caps->attach_adds_id;
    struct buf sql = {0};
    buf_puts(&sql, "SELECT is_readonly, ");
    setting_of_replica(replica, caps, "old_parts_lifetime", &sql);
    setting_of_replica(replica, caps, "replicated_deduplication_window_seconds", &sql);
    setting_of_replica(replica, caps, "replicated_deduplication_window", &sql);
    buf_printf(&sql, "%s, zookeeper_path, replica_path FROM system.replicas WHERE",
               caps->has_zookeeper_names ? "zookeeper_name" : "'default'");
    where_table(replica, &sql);
    ch_select_tables(client, CH_ROWS("nnnnttt"), replica_known, question, "%b", &sql);
}

/* ---- lists ---- */

static const char *const id_folders[REPLICA_ID_FOLDERS] = {"/blocks", "/deduplication_hashes"};

/* A row is named after its folder. That of the oldest id has a slash in front. */
static void ids_read(struct replica_lists *lists, const char *name, uint64_t n, uint64_t zxid)
{
    for (size_t i = 0; i < REPLICA_ID_FOLDERS; i++) {
        if (strcmp(name, id_folders[i]) == 0) {
            lists->ids[i].oldest = zxid;
        } else if (strcmp(name, id_folders[i] + 1) == 0) {
            lists->ids[i].n = n;
            lists->ids[i].changed = zxid;
            lists->newer_ids |= i == REPLICA_HASHES;
            lists->now.ids = zxid > lists->now.ids ? zxid : lists->now.ids;
        }
    }
}

/* These are selected for all children of the table's znode: a condition costs more than their rows. */
#define LISTS_SELECT                                                                               \
    "SELECT name, cversion, numChildren, czxid, mzxid, pzxid, substring(value, 1, 1)"
enum {
    LIST_NAME,
    LIST_CHANGES,
    LIST_CHILDREN,
    LIST_CZXID,
    LIST_MZXID,
    LIST_PZXID,
    LIST_VALUE,
    LIST_PATH
};

/* Reads a replica's lists; by_path: from the rows with its path.
 *
 * A znode's cversion counts added plus deleted children, which gives exact numbers for the log. But
 * an INSERT may add its id, delete it and add it again, so for the ids we use the zxid of the last
 * change. On Keeper, that ignores deletions. Keeper also counts a child's new value in cversion, but
 * that raises both numbers of the log alike, and so can only make it seem less whole. */
static struct replica_lists lists_read(const struct replica *replica, const json_t *rows,
                                       bool by_path)
{
    struct replica_lists lists = {.cleared = UINT64_MAX};
    for (size_t i = 0; i < ch_row_count(rows); i++) {
        const char *name = ch_text(rows, i, LIST_NAME), *value = ch_text(rows, i, LIST_VALUE);
        uint64_t changes = ch_number(rows, i, LIST_CHANGES);
        uint64_t children = ch_number(rows, i, LIST_CHILDREN);
        if (by_path && strcmp(ch_text(rows, i, LIST_PATH), replica->path) != 0)
            continue;
        if (strcmp(name, "alter_partition_version") == 0) {
            lists.cleared = ch_number(rows, i, LIST_MZXID);
        } else if (strcmp(name, "lost_part_count") == 0) {
            lists.lost = *value && *value != '0' ? ch_number(rows, i, LIST_MZXID) : 0;
        } else if (strcmp(name, "log") == 0) {
            lists.born = ch_number(rows, i, LIST_CZXID);
            lists.now.log = (changes + children) / 2 + 1; /* + 1, because 0 means unknown */
            lists.log_deleted = changes > children ? (changes - children) / 2 : 0;
        } else {
            ids_read(&lists, name, children, ch_number(rows, i, LIST_PZXID));
        }
    }
    if (!replica->attach_adds_id)
        lists.now.ids = 0;
    else if (lists.cleared != UINT64_MAX && lists.cleared > lists.now.ids)
        lists.now.ids = lists.cleared;
    return lists;
}

static void lists_known(void *arg, const struct ch_answer *answer)
{
    struct question *question = arg;
    const struct replica_lists lists = lists_read(question->about, answer->rows, false);
    ((replica_lists_cb *)question->done)(question->arg, answer->code, answer->error, &lists);
    question_free(question);
}

void replica_lists_load(struct ch_client *client, const struct replica *replica, bool oldest,
                        replica_lists_cb *done, void *arg)
{
    struct question *question = question_new(client, replica, arg);
    question->done = (void (*)(void))done;
    struct buf sql = {0};
    buf_puts(&sql, LISTS_SELECT);
    from_zookeeper(replica, replica->path, "", &sql);
    for (int i = 0; oldest && i <= replica->newer_ids; i++) {
        sql_put(&sql, " UNION ALL SELECT %q, 0, 0, 0, 0, min(czxid), ''", id_folders[i]);
        from_zookeeper(replica, replica->path, id_folders[i], &sql);
    }
    if (oldest) /* nobody should wait for two of these */
        ch_select(client, CH_ROWS("tiiiiit"), lists_known, question, "%b", &sql);
    else
        ch_select_shared(client, CH_ROWS("tiiiiit"), lists_known, question, "%b", &sql);
}

void replica_id_blocks_load(struct ch_client *client, const struct replica *replica,
                            ch_answer_cb *done, void *arg)
{
    struct buf ids = {0};
    for (size_t i = 0; i < REPLICA_ID_FOLDERS; i++) {
        buf_printf(&ids, "%sSELECT name, value, ctime", i ? " UNION ALL " : "");
        from_zookeeper(replica, replica->path, id_folders[i], &ids);
    }
    ch_select(client, CH_ROWS("tnn"), done, arg,
              "SELECT splitByChar('_', name)[1] AS id, toUInt64OrZero(splitByChar('_', value)[2]) "
              "AS block,"
              " toUInt32(min(ctime)) FROM (%b) GROUP BY id, block ORDER BY block",
              &ids);
}

static void several_lists_known(void *arg, const struct ch_answer *answer)
{
    struct question *question = arg;
    struct replica_lists *lists = mem_array(question->n_several, sizeof *lists);
    for (size_t i = 0; i < question->n_several; i++)
        lists[i] = lists_read(question->several[i], answer->rows, true);
    ((replica_lists_cb *)question->done)(question->arg, answer->code, answer->error, lists);
    free(lists);
    question_free(question);
}

void replica_lists_load_several(struct ch_client *client, const struct replica *const *replicas,
                                size_t n, replica_lists_cb *done, void *arg)
{
    struct question *question = question_new(client, NULL, arg);
    question->done = (void (*)(void))done;
    question->several = replicas;
    question->n_several = n;
    struct buf paths = {0};
    for (size_t i = 0; i < n; i++)
        sql_put(&paths, i ? ", %q" : "%q", replicas[i]->path);
    ch_select_shared(client, CH_ROWS("tiiiiitt"), several_lists_known, question,
                     LISTS_SELECT ", path FROM system.zookeeper WHERE path IN (%b)", &paths);
}

/* True if no id that was added after the zxid `then` has expired. The folder that takes a part's id
 * depends on the server's version and settings, so each of them must be whole. */
static bool ids_are_whole(const struct replica_lists *now, uint64_t then, bool early,
                          uint64_t ids_max)
{
    bool any_kept = false;
    for (size_t i = 0; i < REPLICA_ID_FOLDERS; i++) {
        const struct replica_ids *ids = &now->ids[i];
        bool kept = (early && ids->n < ids_max) || (ids->oldest && ids->oldest <= then);
        if (!kept && ids->changed > then)
            return false;
        any_kept = any_kept || kept; /* else the table may keep no ids at all */
    }
    return any_kept;
}

/* If the counters went backwards, this is another ZooKeeper, or the table was restored in it. */
bool replica_lists_whole(const struct replica_lists *now, const struct replica_counts *then,
                         bool early, uint64_t ids_max)
{
    if (then->ids && now->born > then->ids)
        return false;
    if (then->log && now->now.log >= then->log && now->log_deleted < then->log)
        return true;
    if (then->ids == 0 || now->now.ids < then->ids || now->cleared > then->ids)
        return false;
    return ids_are_whole(now, then->ids, early, ids_max);
}

/* ---- traces ---- */

static struct replica_trace *trace_of(const struct question *question, const char *hash)
{
    for (size_t i = 0; i < question->n_traces; i++)
        if (strcmp(question->traces[i].hash, hash) == 0)
            return &question->traces[i];
    return NULL;
}

static void trace_read(const struct question *question, const json_t *rows, size_t i)
{
    enum { WHAT, HASH, EMPTIED, NAME };
    const char *what = ch_text(rows, i, WHAT), *name = ch_text(rows, i, NAME);
    struct replica_trace *trace = trace_of(question, ch_text(rows, i, HASH));
    if (trace == NULL)
        return;
    if (*name && strlen(name) < sizeof trace->name)
        memcpy(trace->name, name, strlen(name) + 1);
    if (strcmp(what, "served") == 0)
        trace->served = true;
    else
        trace->listed = true;
    if (strcmp(what, "part") == 0)
        trace->registered = true;
    if (ch_number(rows, i, EMPTIED))
        trace->emptied = true;
}

static void traces_known(void *arg, const struct ch_answer *answer)
{
    struct question *question = arg;
    for (size_t i = 0; i < ch_row_count(answer->rows); i++)
        trace_read(question, answer->rows, i);
    ((replica_traces_cb *)question->done)(question->arg, answer->code, answer->error,
                                          question->traces, question->n_traces);
    question_free(question);
}

/* The hash appears in four places, each in its own form: as bytes in the part's znode, in upper
 * case in the entry of the log and the queue, as two decimal numbers (26.x) or hex at the end of the
 * deduplication id, and in system.parts. */
void replica_traces_load(struct ch_client *client, const struct replica *replica,
                         const char *const *hashes, size_t n, replica_traces_cb *done, void *arg)
{
    struct question *question = question_new(client, replica, arg);
    question->done = (void (*)(void))done;
    question->traces = mem_array(n, sizeof *question->traces);
    question->n_traces = n;
    struct buf sql = {0}, all = {0}, empty = {0};
    for (size_t i = 0; i < n; i++) {
        question->traces[i].hash = hashes[i];
        sql_put(&all, i ? ", %q" : "[%q", hashes[i]);
    }
    buf_puts(&all, "]");
    buf_puts(&empty, "(SELECT name FROM system.parts WHERE rows = 0 AND");
    where_table(replica, &empty);
    buf_puts(&empty, ")");

    buf_printf(&sql,
               "SELECT 'part', hash, 0, name FROM (SELECT name, arrayFirst(h -> position(value, "
               "reverse(unhex(h))) > 0, %s) AS hash",
               buf_str(&all));
    from_zookeeper(replica, replica->own_path, "/parts", &sql);
    buf_puts(&sql, ") WHERE hash != ''");
    for (int queued = 0; queued <= 1; queued++) {
        buf_printf(&sql,
                   " UNION ALL SELECT 'entry', hash, part IN %s, part FROM (SELECT "
                   "lower(extract(value, 'part_checksum: ([0-9A-Fa-f]+)')) AS hash, "
                   "extract(value, '\\nattach\\n([^\\n]+)') AS part",
                   buf_str(&empty));
        from_zookeeper(replica, queued ? replica->own_path : replica->path,
                       queued ? "/queue" : "/log", &sql);
        buf_printf(&sql, ") WHERE has(%s, hash)", buf_str(&all));
    }
    for (int newer = 0; newer <= replica->newer_ids; newer++) {
        buf_printf(
            &sql,
            " UNION ALL SELECT 'id', hash, part IN %s, part FROM (SELECT value AS part, "
            "arrayFirst(h -> "
            "endsWith(lower(name), h) OR endsWith(name, concat('_', "
            "toString(reinterpretAsUInt64(reverse(unhex(substring(h, 17, 16))))), '_', "
            "toString(reinterpretAsUInt64(reverse(unhex(substring(h, 1, 16))))))), %s) AS hash",
            buf_str(&empty), buf_str(&all));
        from_zookeeper(replica, replica->path, id_folders[newer], &sql);
        buf_puts(&sql, ") WHERE hash != ''");
    }
    buf_puts(
        &sql,
        " UNION ALL SELECT 'served', hash_of_all_files, 0, name FROM system.parts WHERE active AND "
        "position(path, '/detached/') = 0 AND");
    where_table(replica, &sql);
    buf_printf(&sql, " AND has(%s, hash_of_all_files)", buf_str(&all));
    ch_select(client, CH_ROWS("ttnt"), traces_known, question, "%b", &sql);
    buf_clear(&all);
    buf_clear(&empty);
}

/* ---- parts ---- */

bool replica_has(const char *names, const char *name)
{
    char *line = mem_printf("\n%s\n", name);
    bool has = strstr(names, line) != NULL;
    free(line);
    return has;
}

static bool covers(const char *outer_name, const char *inner_name, bool old_syntax)
{
    struct part_name outer, inner;
    return part_name_parse(inner_name, old_syntax, &inner) &&
           part_name_parse(outer_name, old_syntax, &outer) &&
           (old_syntax || (outer.partition_len == inner.partition_len &&
                           strncmp(outer_name, inner_name, inner.partition_len) == 0)) &&
           outer.min_block <= inner.min_block && outer.max_block >= inner.max_block;
}

static bool any_covers(const char *names, const char *name, bool name_is_outer)
{
    char *lines = mem_strdup(names);
    bool found = false;
    for (char *rest = lines; !found && rest;) {
        const char *line = strsep(&rest, "\n");
        const char *outer = name_is_outer ? name : line, *inner = name_is_outer ? line : name;
        found = covers(outer, inner, false) || covers(outer, inner, true);
    }
    free(lines);
    return found;
}

bool replica_covers(const char *names, const char *name)
{
    return any_covers(names, name, false);
}

bool replica_has_source(const char *names, const char *name)
{
    return any_covers(names, name, true);
}

static void parts_known(struct question *question, const struct ch_answer *answer)
{
    ((replica_parts_cb *)question->done)(question->arg, answer->code, answer->error,
                                         &question->parts);
    question_free(question);
}

static void active_known(void *arg, const struct ch_answer *answer)
{
    struct question *question = arg;
    if (answer->code == 0)
        question->parts.active = mem_printf("\n%s", answer->body);
    parts_known(question, answer);
}

static void registered_known(void *arg, const struct ch_answer *answer)
{
    struct question *question = arg;
    if (answer->code) {
        parts_known(question, answer);
        return;
    }
    question->parts.registered = mem_printf("\n%s", answer->body);
    ch_select(question->client, CH_ROWS("t"), active_known, question,
              "SELECT name FROM system.parts WHERE active AND database = %q AND table = %q",
              question->about->database, question->about->table);
}

void replica_parts_load(struct ch_client *client, const struct replica *replica,
                        replica_parts_cb *done, void *arg)
{
    struct question *question = question_new(client, replica, arg);
    question->done = (void (*)(void))done;
    struct buf sql = {0};
    buf_puts(&sql, "SELECT name");
    from_zookeeper(replica, replica->own_path, "/parts", &sql);
    ch_select(client, CH_ROWS("t"), registered_known, question, "%b", &sql);
}
