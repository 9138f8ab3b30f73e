/* SPDX-License-Identifier: Apache-2.0
 *
 * See replica_proof.h. Three queries run one after the other: for the active parts, for those that
 * each replica has registered, and for the drops. A replica logs the drop of an empty part before it
 * unregisters it, so in that order one of the two is seen.
 */
#include "op/copies/replica_proof.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "proto/member.h"
#include "proto/text.h"
#include "sql/sql.h"
#include "staging/part_files.h"

#include <stdlib.h>
#include <string.h>

/* With more partitions, a filter would make the query too long. */
#define FILTER_PARTITIONS_MAX 200u
/* The level in the name of a range, which stands for all earlier parts of a partition. */
#define RANGE_LEVEL  "_999999999"
#define AWAITS_MOVES "moves"
#define PATCHED      "patched "

enum list { LIST_ACTIVE, LIST_REGISTERED, LIST_DROPS, LIST_COUNT };
enum { COLUMN_NAME, COLUMN_HASHES, COLUMN_REPLICA };

struct entry {
    const char *name, *replica;
    const char *hashes; /* hex digits that contain the part's hash; "": unknown */
    struct part_name parsed;
};

struct entries {
    json_t *rows; /* the items point into them */
    struct entry *items;
    size_t n;
};

struct replica_parts_seen {
    struct entries lists[LIST_COUNT];
};

/* ---- judging ---- */

bool replica_proof_holds(enum replica_proof proof, bool losses)
{
    return proof == PROOF_ITSELF || proof == PROOF_DELETED ||
           (!losses && proof != PROOF_NONE && proof != PROOF_REPLACED);
}

bool replica_proof_is_loss(enum replica_proof proof, bool losses)
{
    return losses && (proof == PROOF_REMOVED || proof == PROOF_REPLACED);
}

/* Parses the entry's name, and returns false if it is no part's. In the old syntax, a name begins
 * with two dates, whose month is its partition. */
static bool parse_name(struct entry *entry)
{
    if (part_name_parse(entry->name, false, &entry->parsed))
        return true;
    bool is_old = part_name_parse(entry->name, true, &entry->parsed);
    entry->parsed.partition_len = strlen("YYYYMM");
    return is_old;
}

static bool is_in_partition(const struct entry *entry, const char *partition_id, size_t len)
{
    return entry->parsed.partition_len == len && strncmp(entry->name, partition_id, len) == 0;
}

/* True if both are in one partition, and the block range of `outer` includes that of `inner`. */
static bool covers(const struct entry *outer, const struct entry *inner)
{
    return outer->parsed.min_block <= inner->parsed.min_block &&
           outer->parsed.max_block >= inner->parsed.max_block &&
           is_in_partition(outer, inner->name, inner->parsed.partition_len);
}

static const struct entry *find_hash(const struct entries *list, const char *hash)
{
    for (size_t i = 0; i < list->n; i++)
        if (strstr(list->items[i].hashes, hash))
            return &list->items[i];
    return NULL;
}

static bool is_covered(const struct entries *list, const struct entry *part)
{
    for (size_t i = 0; i < list->n; i++)
        if (covers(&list->items[i], part))
            return true;
    return false;
}

/* True if the list has a part with this name, but with another hash. */
static bool has_other_files(const struct entries *list, const char *name, const char *hash)
{
    for (size_t i = 0; i < list->n; i++) {
        const struct entry *entry = &list->items[i];
        if (strcmp(entry->name, name) == 0 && *entry->hashes && !strstr(entry->hashes, hash))
            return true;
    }
    return false;
}

/* Returns what the logged drops say of the part: that its whole partition was dropped, the part
 * itself, a part that covers it, or nothing. */
static enum replica_proof judge_drops(const struct entries *drops, const struct entry *part)
{
    enum replica_proof proof = PROOF_NONE;
    for (size_t i = 0; i < drops->n; i++) {
        const struct entry *drop = &drops->items[i];
        if (!covers(drop, part))
            continue;
        if (strstr(drop->name, RANGE_LEVEL))
            return PROOF_DELETED;
        if (proof != PROOF_REMOVED)
            proof = strcmp(drop->name, part->name) == 0 ? PROOF_REMOVED : PROOF_DROPPED;
    }
    return proof;
}

enum replica_proof replica_proof_of(const struct replica_parts_seen *seen, const char *hash,
                                    const char *name)
{
    const struct entries *active = &seen->lists[LIST_ACTIVE];
    const struct entries *registered = &seen->lists[LIST_REGISTERED];
    const struct entry *itself = find_hash(active, hash);
    const struct entry *listed = itself ? itself : find_hash(registered, hash);
    struct entry part = {.name = listed ? listed->name : name};
    if (!parse_name(&part))
        return PROOF_NONE;
    enum replica_proof drop = judge_drops(&seen->lists[LIST_DROPS], &part);
    bool is_replaced =
        has_other_files(active, part.name, hash) || has_other_files(registered, part.name, hash);
    if (drop == PROOF_DELETED)
        return drop;
    /* An offer that was taken just after ClickHouse gave the part up goes with the empty part. */
    if (itself)
        return is_replaced || drop != PROOF_NONE ? PROOF_NONE : PROOF_ITSELF;
    if (is_replaced)
        return listed ? PROOF_NONE : PROOF_REPLACED;
    return drop == PROOF_NONE && is_covered(active, &part) ? PROOF_MERGED : drop;
}

bool replica_proof_awaits_moves(const struct replica_parts_seen *seen)
{
    const json_t *rows = seen->lists[LIST_DROPS].rows;
    for (size_t i = 0; i < json_array_size(rows); i++)
        if (strcmp(member_at(json_array_get(rows, i), COLUMN_NAME), AWAITS_MOVES) == 0)
            return true;
    return false;
}

uint64_t replica_proof_patched(const struct replica_parts_seen *seen)
{
    const json_t *rows = seen->lists[LIST_DROPS].rows;
    for (size_t i = 0; i < json_array_size(rows); i++) {
        const char *text = member_at(json_array_get(rows, i), COLUMN_NAME);
        if (chxa_has_prefix(text, PATCHED))
            return strtoull(text + strlen(PATCHED), NULL, 10);
    }
    return 0;
}

bool replica_proof_matches(const struct replica_parts_seen *seen, const char *source,
                           const char *partition_id)
{
    const struct entries *registered = &seen->lists[LIST_REGISTERED];
    bool any = false;
    for (size_t i = 0; i < registered->n; i++) {
        const struct entry *part = &registered->items[i];
        if (strcmp(part->replica, source) != 0 ||
            !is_in_partition(part, partition_id, strlen(partition_id)) ||
            !(part->parsed.merged || part->parsed.mutated))
            continue;
        if (!is_covered(&seen->lists[LIST_ACTIVE], part))
            return false;
        any = true;
    }
    return any;
}

/* ---- asking ---- */

struct question {
    struct ch_client *client;
    const struct replica *replica;
    json_t *partitions;
    bool thorough;
    replica_proof_cb *done;
    void *arg;
    enum list at;
    struct replica_parts_seen seen;
};

/* Appends the FROM and WHERE that list the znodes under parent/child. */
static void put_from(const struct replica *replica, const char *parent, const char *child,
                     struct buf *sql)
{
    char *path = mem_printf("%s/%s", parent, child);
    replica_put_from(replica->zookeeper, path, sql);
    free(path);
}

/* Appends a condition that keeps only parts of these partitions, unless they are too many. */
static void put_filter(json_t *partitions, struct buf *sql)
{
    if (json_object_size(partitions) > FILTER_PARTITIONS_MAX)
        return;
    buf_puts(sql, " AND hasAny([extract(name, '^[^_]+'), substring(name, 1, 6)], [''");
    for (void *at = json_object_iter(partitions); at; at = json_object_iter_next(partitions, at))
        sql_put(sql, ", %q", json_object_iter_key(at));
    buf_puts(sql, "])");
}

/* Appends the query for this replica's parts that are both active and registered in ZooKeeper. With
 * `thorough`, extra rows name the table's replicas, for the next query. */
static void put_active(const struct question *question, struct buf *sql)
{
    const struct replica *replica = question->replica;
    sql_put(sql,
            "SELECT name, hash_of_all_files, '' AS replica FROM system.parts WHERE database = %q"
            " AND table = %q AND active AND position(path, '/detached/') = 0",
            replica->database, replica->table);
    put_filter(question->partitions, sql);
    buf_puts(sql, " AND name IN (SELECT name");
    put_from(replica, replica->own_path, "parts", sql);
    buf_puts(sql, ")");
    if (!question->thorough)
        return;
    buf_puts(sql, " UNION ALL SELECT '' AS part, '' AS hashes, name");
    put_from(replica, replica->path, "replicas", sql);
}

/* Appends the query for the parts that each replica has registered. A part's znode has its hash as
 * bytes, the lowest first, so the query reverses them. */
static void put_registered(const struct question *question, struct buf *sql)
{
    const json_t *rows = question->seen.lists[LIST_ACTIVE].rows;
    buf_puts(sql, "SELECT '' AS part, '' AS hashes, '' AS replica");
    for (size_t i = 0; i < json_array_size(rows); i++) {
        const char *name = member_at(json_array_get(rows, i), COLUMN_REPLICA);
        if (*name == '\0')
            continue;
        char *parts = mem_printf("replicas/%s/parts", name);
        sql_put(sql, " UNION ALL SELECT name, lower(hex(reverse(value))), %q", name);
        put_from(question->replica, question->replica->path, parts, sql);
        put_filter(question->partitions, sql);
        free(parts);
    }
}

/* Appends the query for the drops in the table's log and this replica's queue, and for the rows
 * AWAITS_MOVES and PATCHED. A DETACH does not count: its rows are still wanted, and this replica
 * may not have them. */
static void put_drops(const struct question *question, struct buf *sql)
{
    static const char select[] =
        "SELECT DISTINCT extract(value, '\\n(?:drop\\n|drop_range_name: )([^\\n]+)')";
    const struct replica *replica = question->replica;
    buf_puts(sql, select);
    put_from(replica, replica->path, "log", sql);
    buf_printf(sql, " UNION ALL %s", select);
    put_from(replica, replica->own_path, "queue", sql);
    buf_puts(sql,
             " UNION ALL SELECT '" AWAITS_MOVES "' FROM system.replicas"
             " WHERE queue_size > inserts_in_queue + merges_in_queue + part_mutations_in_queue");
    buf_puts(sql, " UNION ALL SELECT concat('" PATCHED "', toString(max(pzxid)))");
    put_from(replica, replica->path, "block_numbers", sql);
    buf_puts(sql, " AND name LIKE 'patch-%'");
}

/* Fills the list with the rows that name a part. */
static void read_entries(json_t *rows, struct entries *list)
{
    list->rows = json_incref(rows);
    list->items = mem_array(json_array_size(list->rows), sizeof *list->items);
    for (size_t i = 0; i < json_array_size(list->rows); i++) {
        const json_t *row = json_array_get(list->rows, i);
        struct entry entry = {.name = member_at(row, COLUMN_NAME),
                              .hashes = member_at(row, COLUMN_HASHES),
                              .replica = member_at(row, COLUMN_REPLICA)};
        if (parse_name(&entry))
            list->items[list->n++] = entry;
    }
}

static void ask_next_list(struct question *question);

/* Stores one list, and asks for the next. After the last one or an error, calls back and frees
 * everything. */
static void answered(void *arg, const struct ch_answer *answer)
{
    struct question *question = arg;
    int code = answer->code;
    if (code == 0)
        read_entries(answer->rows, &question->seen.lists[question->at]);
    if (code == 0 && question->thorough && ++question->at < LIST_COUNT) {
        ask_next_list(question);
        return;
    }
    question->done(question->arg, code, answer->error, &question->seen);
    for (size_t i = 0; i < LIST_COUNT; i++) {
        json_decref(question->seen.lists[i].rows);
        free(question->seen.lists[i].items);
    }
    json_decref(question->partitions);
    free(question);
}

static void ask_next_list(struct question *question)
{
    struct buf sql = {0};
    const char *columns = question->at == LIST_DROPS ? "t" : "ttt";
    if (question->at == LIST_ACTIVE)
        put_active(question, &sql);
    else if (question->at == LIST_REGISTERED)
        put_registered(question, &sql);
    else
        put_drops(question, &sql);
    ch_select(question->client, CH_JSON_ROWS(columns), answered, question, "%b", &sql);
}

void replica_proof_load(struct ch_client *client, const struct replica *replica, json_t *partitions,
                        bool thorough, replica_proof_cb *done, void *arg)
{
    struct question *question = mem_alloc(sizeof *question);
    *question = (struct question){.client = client,
                                  .replica = replica,
                                  .partitions = json_incref(partitions),
                                  .thorough = thorough,
                                  .done = done,
                                  .arg = arg};
    ask_next_list(question);
}
