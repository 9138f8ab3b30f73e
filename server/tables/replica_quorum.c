/* SPDX-License-Identifier: Apache-2.0
 *
 * See replica_quorum.h. A look takes four queries, because 18.16 reads system.zookeeper only by a
 * literal path: the table's path, the names of its replicas, the parts of all of them, and then the
 * parts that are here. The last one comes last, so that it shows every empty part of the third.
 */
#include "tables/replica_quorum.h"

#include "base/clock.h"
#include "base/mem.h"
#include "ch/ch_ask.h"
#include "proto/member.h"
#include "sql/sql.h"
#include "staging/part_files.h"
#include "tables/replica.h"

#include <stdlib.h>
#include <string.h>

#define MONTH_BYTES 6u /* an old-syntax name starts with its month, which is its partition */
/* With more partitions, a filter would make the query too long. */
#define FILTER_PARTITIONS_MAX 1000u
/* A healthy replica needs less. After that, a watch shares its looks. */
#define ALONE_MS 1000u
/* Between two shared looks: at least so long, and so many times as long as the last one took. */
#define SHARED_PAUSE_MS    1000u
#define SHARED_PAUSE_TIMES 10u

/* Returns the answer's rows, or NULL with an error that clients retry. */
static json_t *rows_of(const struct ch_answer *answer)
{
    if (answer->code)
        error_set(answer->error, CHXA_E_CLICKHOUSE_UNAVAILABLE, "cannot ask for the replicas: %s",
                  error_message(answer->error));
    return answer->rows;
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
    struct replica_count count = {0};
    if (ch_row_count(rows))
        count = (struct replica_count){ch_number(rows, 0, 0), ch_number(rows, 0, 1)};
    if (rows && count.total == 0)
        error_set(answer->error, CHXA_E_CLICKHOUSE_UNAVAILABLE,
                  "cannot count the replicas: the table has no session with its ZooKeeper");
    counting->done(counting->arg, answer->error->code, answer->error, count);
    free(counting);
}

void replica_count_load(struct ch_client *client, const struct ch_table *table,
                        replica_count_cb *done, void *arg)
{
    struct counting *counting = mem_alloc(sizeof *counting);
    *counting = (struct counting){done, arg};
    ch_select(client, CH_JSON_ROWS("nn"), counted, counting,
              "SELECT total_replicas, active_replicas FROM system.replicas"
              " WHERE database = %q AND table = %q",
              table->database, table->table);
}

struct naming {
    replica_active_cb *done;
    void *arg;
};

/* Rows: [an active replica, 1 if it is this server's]. */
static void active_named(void *arg, const struct ch_answer *answer)
{
    struct naming *naming = arg;
    const json_t *rows = rows_of(answer);
    json_t *names = mem_made(json_array());
    for (size_t i = 0; i < ch_row_count(rows); i++)
        if (ch_number(rows, i, 1) == 0)
            json_array_append_new(names, json_string(ch_text(rows, i, 0)));
    if (rows && json_array_size(names) == ch_row_count(rows))
        error_set(answer->error, CHXA_E_CLICKHOUSE_UNAVAILABLE,
                  "cannot ask for the replicas: the table has no session with its ZooKeeper");
    naming->done(naming->arg, answer->error->code, answer->error, names);
    json_decref(names);
    free(naming);
}

void replica_active_load(struct ch_client *client, const struct ch_table *table,
                         replica_active_cb *done, void *arg)
{
    struct naming *naming = mem_alloc(sizeof *naming);
    *naming = (struct naming){done, arg};
    ch_select(
        client, CH_JSON_ROWS("tn"), active_named, naming,
        "SELECT arrayJoin(mapKeys(replica_is_active)) AS name, toUInt8(name = replica_name)"
        " FROM system.replicas WHERE database = %q AND table = %q AND replica_is_active[name]",
        table->database, table->table);
}

/* ---- parts as ranges of blocks ---- */

struct span {
    char *partition;
    uint64_t first, last;
    uint64_t version; /* it has the result of all mutations up to this block */
    /* Of a wanted part */
    uint64_t copies; /* how many replicas list it */
    bool missing;    /* on this replica, at the last look */
    bool gone;       /* for good: a later merge may cover its blocks without having its rows */
    bool unreplaced; /* since it is missing, the log was searched for a REPLACE of it */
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

/* Adds the part's range of blocks. Returns false if the name is not a part's. */
static bool spans_add_part(struct spans *spans, const char *name, bool old_syntax)
{
    struct part_name part;
    if (!part_name_parse(name, old_syntax, &part))
        return false;
    char *partition = mem_strndup(name, old_syntax ? MONTH_BYTES : part.partition_len);
    spans_add(spans,
              (struct span){.partition = partition,
                            .first = part.min_block,
                            .last = part.max_block,
                            .version = part.mutated ? strtoull(strrchr(name, '_') + 1, NULL, 10)
                                                    : part.min_block});
    return true;
}

/* Orders parts by partition and first block. A part sorts before those that it covers. */
static int by_position(const void *left, const void *right)
{
    const struct span *a = left, *b = right;
    int order = strcmp(a->partition, b->partition);
    if (order)
        return order;
    if (a->first != b->first)
        return a->first < b->first ? -1 : 1;
    if (a->last != b->last)
        return a->last > b->last ? -1 : 1;
    return (a->version < b->version) - (a->version > b->version);
}

/* Compares a key with a part, and returns 0 if the part covers it. Parts are nested or disjoint, so
 * this suits bsearch. */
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

/* True if one of `spans` covers the span. They must be reduced. */
static bool spans_cover(const struct spans *spans, const struct span *span)
{
    return spans->n && bsearch(span, spans->items, spans->n, sizeof *spans->items, by_cover);
}

/* ---- watching parts ---- */

/* The parts of all replicas of a table, as last listed for the watches that share them. */
struct replica_listing {
    LIST_ENTRY(replica_listing) link;
    unsigned holders;
    json_t *place;
    json_t *replicas, *parts; /* the rows of both queries; NULL: none yet */
    uint64_t sent_ms;         /* monotonic: when they were asked for */
    uint64_t next_ms;         /* … and when they may be again; UINT64_MAX: a watch is at it */
};

struct replica_watch {
    char *database, *table;
    bool old_syntax;
    json_t *partitions; /* {id: true if a part's name in it is not known}; empty: all */
    struct spans wanted;
    bool looked;        /* `wanted` is complete */
    bool gone;          /* a wanted part is, or nothing was there to stand in for one */
    bool lets_go;       /* see replica_watch_let_go */
    json_t *place;      /* a row of enum place_cell */
    char *tag;          /* of a mutation; or NULL */
    json_t *blocks;     /* {partition id: that mutation's block}; NULL: not loaded yet */
    uint64_t n_mutated; /* the replicas that had finished it at the last look */
    json_t *lagging;    /* those that lacked it or a wanted part then, as keys */
    /* Monotonic. A list from before first_ms may lack the parts, and is no news before seen_ms. */
    uint64_t first_ms, seen_ms;
    struct replica_listing *listing; /* or NULL */
    uint64_t copies;                 /* the result of the last look */
    struct error failure;            /* likewise */
    /* the running look */
    struct replica_listings *listings;
    bool renews; /* it lists all partitions, for `listing` */
    struct ch_client *client;
    replica_watch_cb *done;
    void *arg;
    json_t *replicas; /* [[name], …] */
};

enum place_cell { PLACE_ZOOKEEPER, PLACE_PATH, PLACE_REPLICA, PLACE_DATABASE, PLACE_TABLE };

struct replica_watch *replica_watch_new(const struct ch_table *table)
{
    struct replica_watch *watch = mem_alloc(sizeof *watch);
    watch->database = mem_strdup(table->database);
    watch->table = mem_strdup(table->table);
    watch->old_syntax = table->old_syntax;
    watch->partitions = json_object();
    watch->lagging = mem_made(json_object());
    return watch;
}

static void listing_release(struct replica_listing *listing)
{
    if (listing == NULL || --listing->holders)
        return;
    LIST_REMOVE(listing, link);
    json_decref(listing->place);
    json_decref(listing->replicas);
    json_decref(listing->parts);
    free(listing);
}

static struct replica_listing *listing_hold(struct replica_listings *listings, json_t *place)
{
    struct replica_listing *listing;
    LIST_FOREACH (listing, listings, link)
        if (json_equal(listing->place, place))
            break;
    if (listing == NULL) {
        listing = mem_alloc(sizeof *listing);
        listing->place = json_incref(place);
        LIST_INSERT_HEAD(listings, listing, link);
    }
    listing->holders++;
    return listing;
}

/* Stores the new shared list if this watch was renewing it, and sets when the next one is due.
 * parts: NULL if the look has failed. */
static void listing_renewed(struct replica_watch *watch, json_t *parts)
{
    struct replica_listing *listing = watch->listing;
    if (!watch->renews)
        return;
    watch->renews = false;
    uint64_t now_ms = clock_monotonic_ms();
    uint64_t pause_ms = parts ? SHARED_PAUSE_TIMES * (now_ms - watch->seen_ms) : 0;
    listing->next_ms = now_ms + (pause_ms > SHARED_PAUSE_MS ? pause_ms : SHARED_PAUSE_MS);
    if (parts == NULL)
        return;
    json_decref(listing->replicas);
    json_decref(listing->parts);
    listing->replicas = json_incref(watch->replicas);
    listing->parts = json_incref(parts);
    listing->sent_ms = watch->seen_ms;
}

static void look_end(struct replica_watch *watch, struct error *error, uint64_t copies)
{
    listing_renewed(watch, NULL);
    error_clear(&watch->failure);
    if (error->code)
        error_set(&watch->failure, error->code, "%s", error_message(error));
    if (watch->tag && watch->n_mutated < copies)
        copies = watch->n_mutated;
    watch->copies = copies;
    watch->done(watch->arg, error->code, error, copies);
}

void replica_watch_free(struct replica_watch *watch)
{
    if (watch == NULL)
        return;
    listing_release(watch->listing);
    error_clear(&watch->failure);
    free(watch->database);
    free(watch->table);
    free(watch->tag);
    json_decref(watch->blocks);
    json_decref(watch->lagging);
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

void replica_watch_add_mutation(struct replica_watch *watch, char *tag)
{
    watch->tag = tag;
}

void replica_watch_let_go(struct replica_watch *watch)
{
    watch->lets_go = true;
}

bool replica_watch_has_mutation(const struct replica_watch *watch)
{
    return watch->tag != NULL;
}

const json_t *replica_watch_lagging(const struct replica_watch *watch)
{
    return watch->lagging;
}

/* True if none of a replica's parts is from before the mutation. They must be reduced, because
 * ZooKeeper lists outdated parts too. Its mutation_pointer is no proof: a later mutation of other
 * partitions moves that. */
static bool has_mutated(const struct replica_watch *watch, const struct spans *parts)
{
    for (size_t i = 0; i < parts->n; i++)
        if (parts->items[i].version <
            (uint64_t)member_number(watch->blocks, parts->items[i].partition))
            return false;
    return true;
}

static void want_own_parts(struct replica_watch *watch, const struct spans *own)
{
    json_t *bare = json_copy(watch->partitions);
    const char *id;
    const json_t *unknown;
    for (size_t i = 0; i < own->n; i++) {
        struct span span = own->items[i];
        if (json_object_size(watch->partitions) && !member_true(watch->partitions, span.partition))
            continue;
        json_object_del(bare, span.partition);
        span.partition = mem_strdup(span.partition);
        spans_add(&watch->wanted, span);
    }
    json_object_foreach (bare, id, unknown)
        watch->gone = watch->gone || json_is_true(unknown);
    json_decref(bare);
    watch->looked = true;
}

/* Keeps the wanted parts that `spans` cover, or the others. */
static void keep_wanted(struct replica_watch *watch, const struct spans *spans, bool are_covered)
{
    size_t n = 0;
    for (size_t i = 0; i < watch->wanted.n; i++) {
        struct span *span = &watch->wanted.items[i];
        if (spans_cover(spans, span) == are_covered)
            watch->wanted.items[n++] = *span;
        else
            free(span->partition);
    }
    watch->wanted.n = n;
}

static uint64_t fewest_copies(const struct spans *wanted)
{
    uint64_t fewest = UINT64_MAX;
    for (size_t i = 0; i < wanted->n; i++)
        if (wanted->items[i].copies && wanted->items[i].copies < fewest)
            fewest = wanted->items[i].copies;
    return fewest;
}

/* This replica's parts: active with rows, active without, and replaced ones with rows. */
enum served { SERVED_FILLED, SERVED_EMPTY, SERVED_BEFORE, SERVED_COUNT };

/* Marks the wanted parts whose rows this replica lacks. Returns true if a missing part may have
 * been replaced. A name in ZooKeeper is no evidence of rows: ClickHouse replaces a lost part by an
 * empty one. If a merge has emptied the part (TTL, collapsing), its source is still here for a
 * while. */
static bool find_missing(struct replica_watch *watch, const struct spans *served)
{
    bool is_news = false;
    for (size_t i = 0; i < watch->wanted.n; i++) {
        struct span *span = &watch->wanted.items[i];
        bool empty = spans_cover(&served[SERVED_EMPTY], span);
        bool here = spans_cover(&served[empty ? SERVED_BEFORE : SERVED_FILLED], span);
        span->gone = span->gone || (!here && (span->copies == 0 || empty));
        span->missing = span->gone || !here || span->copies == 0;
        span->unreplaced = span->unreplaced && span->missing;
        is_news = is_news || (span->missing && !span->unreplaced);
    }
    return is_news;
}

static void check_rows(struct replica_watch *watch, struct error *error)
{
    bool missing = false;
    for (size_t i = 0; i < watch->wanted.n; i++) {
        missing = missing || watch->wanted.items[i].missing;
        watch->gone = watch->gone || watch->wanted.items[i].gone;
    }
    if (watch->gone)
        error_set(error, CHXA_E_CLICKHOUSE_UNAVAILABLE,
                  "rows have left the table before enough replicas were seen to have them: their "
                  "part was lost, detached, dropped or emptied. They are still staged, and the "
                  "wait ends only if an operator waives it");
    else if (missing)
        error_set(error, CHXA_E_CLICKHOUSE_UNAVAILABLE,
                  "a part with the rows is missing on this replica");
}

static void conclude(struct replica_watch *watch, struct error *error)
{
    if (error->code == 0)
        check_rows(watch, error);
    look_end(watch, error, fewest_copies(&watch->wanted));
}

/* Stops watching the parts that a REPLACE drops, because every replica drops them. Then ends the
 * look. Rows: [the range that a REPLACE drops]. */
static void replaced_listed(void *arg, const struct ch_answer *answer)
{
    struct replica_watch *watch = arg;
    struct spans dropped = {0};
    json_t *rows = rows_of(answer);
    for (size_t i = 0; i < ch_row_count(rows); i++)
        spans_add_part(&dropped, ch_text(rows, i, 0), watch->old_syntax);
    spans_reduce(&dropped);
    for (size_t i = 0; i < watch->wanted.n; i++)
        watch->wanted.items[i].unreplaced = rows && watch->wanted.items[i].missing;
    keep_wanted(watch, &dropped, false);
    spans_clear(&dropped);
    conclude(watch, answer->error);
}

/* Asks the table's log for the ranges that a REPLACE PARTITION has dropped. ATTACH PARTITION FROM
 * logs a range too, but not with the highest level. */
static void list_replaced(struct replica_watch *watch)
{
    const char *zookeeper = member_at(watch->place, PLACE_ZOOKEEPER);
    char *path = mem_printf("%s/log", member_at(watch->place, PLACE_PATH));
    struct buf sql = {0};
    sql_put(&sql, "SELECT DISTINCT extract(value, %q)",
            "\\nREPLACE_RANGE\\ndrop_range_name: ([^_]+_[0-9]+_[0-9]+_999999999)");
    replica_put_from(strcmp(zookeeper, "default") != 0 ? zookeeper : NULL, path, &sql);
    ch_select(watch->client, CH_JSON_ROWS("t"), replaced_listed, watch, "%b", &sql);
    free(path);
}

/* Checks that this replica has the wanted parts' rows. Rows: [a part's name, enum served]. */
static void served_listed(void *arg, const struct ch_answer *answer)
{
    struct replica_watch *watch = arg;
    struct spans served[SERVED_COUNT] = {{0}};
    json_t *rows = rows_of(answer);
    for (size_t i = 0; i < ch_row_count(rows); i++) {
        size_t kind = ch_number(rows, i, 1);
        if (kind < SERVED_COUNT)
            spans_add_part(&served[kind], ch_text(rows, i, 0), watch->old_syntax);
    }
    for (size_t i = 0; i < SERVED_COUNT; i++)
        spans_reduce(&served[i]);
    bool is_news = rows && find_missing(watch, served);
    for (size_t i = 0; i < SERVED_COUNT; i++)
        spans_clear(&served[i]);
    if (is_news)
        list_replaced(watch);
    else
        conclude(watch, answer->error);
}

static void in_partitions(const struct replica_watch *watch, struct buf *sql);

static void list_served(struct replica_watch *watch)
{
    struct buf sql = {0};
    sql_put(&sql,
            "SELECT name, kind FROM (SELECT name, toUInt8(if(active, rows = 0, 2)) AS kind"
            " FROM system.parts WHERE (active OR rows > 0) AND database = %q AND table = %q)",
            member_at(watch->place, PLACE_DATABASE), member_at(watch->place, PLACE_TABLE));
    in_partitions(watch, &sql);
    ch_select(watch->client, CH_JSON_ROWS("tn"), served_listed, watch, "%b", &sql);
}

static void add_lagging(struct replica_watch *watch, size_t replica)
{
    json_object_set_new(watch->lagging, ch_text(watch->replicas, replica, 0), json_true());
}

static void count_copies(struct replica_watch *watch, const struct spans *listed, size_t n)
{
    struct spans *wanted = &watch->wanted;
    for (size_t i = 0; i < wanted->n; i++) {
        wanted->items[i].copies = 0;
        for (size_t j = 0; j < n; j++) {
            if (spans_cover(&listed[j], &wanted->items[i]))
                wanted->items[i].copies++;
            else
                add_lagging(watch, j);
        }
    }
}

/* Counts the replicas that list each wanted part, and goes on with the look.
 * Rows: [the replica's index, a part's name]. */
static void take_parts(struct replica_watch *watch, const json_t *rows, struct error *error)
{
    size_t n = json_array_size(watch->replicas);
    struct spans *listed = mem_array(n, sizeof *listed);
    for (size_t i = 0; i < ch_row_count(rows); i++) {
        size_t replica = ch_number(rows, i, 0);
        if (replica < n)
            spans_add_part(&listed[replica], ch_text(rows, i, 1), watch->old_syntax);
    }
    watch->n_mutated = 0;
    json_object_clear(watch->lagging);
    for (size_t i = 0; rows && i < n; i++) {
        bool is_own =
            strcmp(ch_text(watch->replicas, i, 0), member_at(watch->place, PLACE_REPLICA)) == 0;
        spans_reduce(&listed[i]);
        if (is_own && !watch->looked)
            want_own_parts(watch, &listed[i]);
        if (is_own && watch->lets_go)
            keep_wanted(watch, &listed[i], true);
        if (is_own || has_mutated(watch, &listed[i])) {
            watch->n_mutated++;
        } else {
            add_lagging(watch, i);
            spans_clear(&listed[i]);
        }
    }
    if (rows && !watch->looked)
        error_set(error, CHXA_E_CLICKHOUSE_UNAVAILABLE,
                  "ZooKeeper does not list this replica of %s.%s", watch->database, watch->table);
    count_copies(watch, listed, n);
    for (size_t i = 0; i < n; i++)
        spans_clear(&listed[i]);
    free(listed);
    if (error->code == 0 && json_object_size(watch->partitions) && !watch->lets_go)
        list_served(watch);
    else
        look_end(watch, error, fewest_copies(&watch->wanted));
}

static void parts_listed(void *arg, const struct ch_answer *answer)
{
    json_t *rows = rows_of(answer);
    listing_renewed(arg, rows);
    take_parts(arg, rows, answer->error);
}

/* Appends the FROM and WHERE for all replicas (NULL), or for one replica's parts. */
static void from_zookeeper(const struct replica_watch *watch, const char *replica, struct buf *sql)
{
    const char *table = member_at(watch->place, PLACE_PATH);
    const char *zookeeper = member_at(watch->place, PLACE_ZOOKEEPER);
    char *path = replica ? mem_printf("%s/replicas/%s/parts", table, replica)
                         : mem_printf("%s/replicas", table);
    replica_put_from(strcmp(zookeeper, "default") != 0 ? zookeeper : NULL, path, sql);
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
    watch->replicas = json_incref(rows_of(answer));
    if (watch->replicas && json_array_size(watch->replicas) == 0)
        error_set(answer->error, CHXA_E_CLICKHOUSE_UNAVAILABLE,
                  "ZooKeeper lists no replica of %s.%s", watch->database, watch->table);
    if (answer->error->code) {
        look_end(watch, answer->error, 0);
        return;
    }
    struct buf sql = {0};
    buf_puts(&sql, "SELECT replica, name FROM (");
    for (size_t i = 0; i < json_array_size(watch->replicas); i++) {
        buf_printf(&sql, "%sSELECT toUInt32(%zu) AS replica, name", i ? " UNION ALL " : "", i);
        from_zookeeper(watch, ch_text(watch->replicas, i, 0), &sql);
    }
    buf_puts(&sql, ")");
    if (!watch->renews && watch->tag == NULL)
        in_partitions(watch, &sql);
    ch_select(watch->client, CH_JSON_ROWS("nt"), parts_listed, watch, "%b", &sql);
}

static void list_replicas(struct replica_watch *watch)
{
    struct buf sql = {0};
    buf_puts(&sql, "SELECT name");
    from_zookeeper(watch, NULL, &sql);
    ch_select(watch->client, CH_JSON_ROWS("t"), replicas_listed, watch, "%b", &sql);
}

/* Takes a newer shared list, renews it, or else repeats the last result. After a failure the watch
 * looks by itself, with its filter: the whole list may be too long. */
static void look_at_place(struct replica_watch *watch, struct error *error)
{
    uint64_t now_ms = clock_monotonic_ms();
    struct replica_listing *listing = listing_hold(watch->listings, watch->place);
    listing_release(watch->listing);
    watch->listing = listing;
    bool shares = now_ms >= watch->first_ms + ALONE_MS && (watch->gone || !watch->failure.code);
    if (shares && listing->parts && listing->sent_ms > watch->seen_ms &&
        listing->sent_ms > watch->first_ms) {
        watch->seen_ms = listing->sent_ms;
        json_decref(watch->replicas);
        watch->replicas = json_incref(listing->replicas);
        take_parts(watch, listing->parts, error);
    } else if (shares && watch->seen_ms && now_ms < listing->next_ms) {
        error_move(error, &watch->failure);
        look_end(watch, error, watch->copies);
    } else {
        watch->seen_ms = now_ms;
        watch->renews = shares && now_ms >= listing->next_ms;
        if (watch->renews)
            listing->next_ms = UINT64_MAX;
        list_replicas(watch);
    }
}

/* Rows: [a partition, the mutation's block in it], and ['', 0] if the replica has loaded its
 * mutations. ClickHouse forgets one only after all replicas have finished it. */
static void blocks_known(void *arg, const struct ch_answer *answer)
{
    struct replica_watch *watch = arg;
    const json_t *rows = rows_of(answer);
    if (rows && ch_row_count(rows) == 0)
        error_set(answer->error, CHXA_E_CLICKHOUSE_UNAVAILABLE, "this replica is read-only now");
    if (answer->error->code) {
        look_end(watch, answer->error, 0);
        return;
    }
    watch->blocks = mem_made(json_object());
    for (size_t i = 0; i < ch_row_count(rows); i++)
        json_object_set_new(watch->blocks, ch_text(rows, i, 0),
                            json_integer((json_int_t)ch_number(rows, i, 1)));
    look_at_place(watch, answer->error);
}

static void load_blocks(struct replica_watch *watch)
{
    const char *database = member_at(watch->place, PLACE_DATABASE);
    const char *table = member_at(watch->place, PLACE_TABLE);
    ch_select_tables(
        watch->client, CH_ROWS("tn"), blocks_known, watch,
        "SELECT id, max(block) FROM (SELECT block_numbers.partition_id AS ids, "
        "block_numbers.number AS blocks"
        " FROM system.mutations WHERE database = %q AND table = %q AND position(command, %q) > 0)"
        " ARRAY JOIN ids AS id, blocks AS block GROUP BY id"
        " UNION ALL SELECT '', 0 FROM system.replicas WHERE database = %q AND table = %q AND NOT "
        "is_readonly",
        database, table, watch->tag, database, table);
}

static void place_known(void *arg, const struct ch_answer *answer)
{
    struct replica_watch *watch = arg;
    json_t *rows = rows_of(answer);
    json_t *place = json_incref(json_array_get(rows, 0));
    if (place) {
        json_decref(watch->place);
        watch->place = place;
    } else if (rows) {
        error_set(answer->error, CHXA_E_CLICKHOUSE_UNAVAILABLE,
                  "ClickHouse has no such replicated table now: it may be dropped or detached");
    }
    if (place && watch->tag && watch->blocks == NULL)
        load_blocks(watch);
    else if (place)
        look_at_place(watch, answer->error);
    else
        look_end(watch, answer->error, 0);
}

void replica_watch_look(struct replica_watch *watch, struct replica_listings *listings,
                        struct ch_client *client, const struct ch_caps *caps,
                        replica_watch_cb *done, void *arg)
{
    if (watch->first_ms == 0)
        watch->first_ms = clock_monotonic_ms();
    watch->listings = listings;
    watch->client = client;
    watch->done = done;
    watch->arg = arg;
    const char *zookeeper = caps->has_zookeeper_names ? "zookeeper_name" : "'default'";
    struct buf sql = {0};
    sql_put(&sql, "SELECT %s, zookeeper_path, replica_name, database, table FROM system.replicas",
            zookeeper);
    if (watch->place) /* the table may have been renamed */
        sql_put(&sql, " WHERE %s = %q AND zookeeper_path = %q AND replica_name = %q", zookeeper,
                member_at(watch->place, PLACE_ZOOKEEPER), member_at(watch->place, PLACE_PATH),
                member_at(watch->place, PLACE_REPLICA));
    else
        sql_put(&sql, " WHERE database = %q AND table = %q", watch->database, watch->table);
    ch_select(client, CH_JSON_ROWS("ttttt"), place_known, watch, "%b", &sql);
}
