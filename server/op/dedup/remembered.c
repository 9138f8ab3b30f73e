/* SPDX-License-Identifier: Apache-2.0
 *
 * See remembered.h.
 */
#include "op/dedup/remembered.h"

#include "base/clock.h"
#include "base/mem.h"
#include "ch/ch_ask.h"
#include "op/txn/coordinator.h"
#include "op/txn/txn.h"
#include "proto/member.h"
#include "sql/table_engine.h"
#include "tables/replica.h"

#include <stdlib.h>
#include <string.h>

constexpr uint64_t SKEW_S = 5; /* between our clock and ZooKeeper's */

/* What ClickHouse has said about one table. */
struct seen {
    struct seen *next;
    char *database, *table;
    int64_t asked_ms;
    struct table_window window;
    json_t *texts; /* of that */
    json_t *ids; /* {partition: {"oldest": a block, block: when its id was made}}; NULL: not read */
};

struct remembered {
    struct coord *coord;
    struct seen *seen; /* the newest first */
    /* The current question */
    struct filled_tables *tables;
    size_t at;
    struct seen *loading;
    remembered_cb *done;
    void *arg;
};

struct remembered *remembered_new(struct coord *coord)
{
    struct remembered *remembered = mem_alloc(sizeof *remembered);
    remembered->coord = coord;
    return remembered;
}

void remembered_free(struct remembered *remembered)
{
    while (remembered && remembered->seen) {
        struct seen *seen = remembered->seen;
        remembered->seen = seen->next;
        free(seen->database);
        free(seen->table);
        free(seen->window.partitions);
        json_decref(seen->texts);
        json_decref(seen->ids);
        free(seen);
    }
    free(remembered);
}

/* ---- one table ---- */

/* A part, as far as the note knows it. */
struct part {
    const char *partition;
    const json_t *block;   /* or NULL */
    const json_t *highest; /* its block or a higher one, or NULL */
    uint64_t written_s;
};

static uint64_t number_of(const json_t *number)
{
    return (uint64_t)json_integer_value(number);
}

/* ClickHouse always keeps its newest id, so a window without any proves nothing. */
static enum memory recall_by_id(const struct seen *seen, const struct part *part)
{
    const json_t *ids = json_object_get(seen->ids, part->partition);
    uint64_t oldest = (uint64_t)member_number(ids, "oldest");
    if (ids == nullptr)
        return json_object_size(seen->ids) ? MEMORY_NONE : MEMORY_UNSURE;
    if (part->block) {
        char *block = mem_printf("%llu", (unsigned long long)number_of(part->block));
        const json_t *made_s = json_object_get(ids, block);
        free(block);
        if (made_s == nullptr)
            return MEMORY_NONE;
        /* A table that was created again gives out the same numbers. */
        return number_of(made_s) <= part->written_s + SKEW_S ? MEMORY_PROVEN : MEMORY_ALL;
    }
    if (part->highest)
        return oldest > number_of(part->highest) ? MEMORY_NONE : MEMORY_ALL;
    const struct window_partition *partition =
        table_window_partition(&seen->window, part->partition);
    return partition && oldest <= partition->first_block ? MEMORY_ALL : MEMORY_UNSURE;
}

/* is_own: this very replica got the part, so it cannot be waiting for it. */
static enum memory recall_by_count(const struct table_window *window, const struct part *part,
                                   bool is_own)
{
    const struct window_partition none = {},
                                  *partition = table_window_partition(window, part->partition);
    uint64_t highest = part->highest ? number_of(part->highest)
                       : partition   ? partition->last_block
                                     : UINT64_MAX;
    if (table_window_has_passed(window, partition ? partition : &none, highest, part->written_s))
        return MEMORY_NONE;
    /* A drop takes the ids with it. A merge in which the rows cancel out does not. */
    if (partition == nullptr || partition->first_block > highest)
        return is_own && !table_engine_cancels(window->engine) ? MEMORY_NONE : MEMORY_UNSURE;
    return part->highest || !table_window_has_passed(window, partition, partition->first_block,
                                                     part->written_s)
               ? MEMORY_ALL
               : MEMORY_UNSURE;
}

static enum memory combine(enum memory one, enum memory other)
{
    enum memory low = one < other ? one : other, high = one < other ? other : one;
    return low >= MEMORY_ALL || high <= MEMORY_NONE ? low : MEMORY_SOME;
}

/* Widens the table's room to that of one of its parts. */
static void note_room(const struct table_window *window, const struct part *part,
                      struct filled *filled, bool is_first)
{
    if (chxa_has_prefix(window->engine, "Replicated") || part->highest == nullptr) {
        filled->room_most = ROOM_UNLIMITED;
        return;
    }
    uint64_t block = number_of(part->highest);
    uint64_t since = window->last_block > block ? window->last_block - block : 0;
    uint64_t left = since < window->blocks ? window->blocks - since : 0;
    int64_t room = left < (uint64_t)ROOM_UNLIMITED ? (int64_t)left : ROOM_UNLIMITED;
    filled->room_least = room < filled->room_least ? room : filled->room_least;
    filled->room_most = is_first || room > filled->room_most ? room : filled->room_most;
}

static enum memory recall(const struct seen *seen, const json_t *noted, struct filled *filled,
                          uint64_t written_s, bool is_own)
{
    enum memory memory = seen->window.blocks ? MEMORY_UNSURE : MEMORY_NONE;
    for (size_t i = 0; seen->window.blocks && i < json_array_size(filled->parts); i++) {
        const json_t *listed = json_array_get(filled->parts, i);
        struct part part = {member_at(listed, 0), json_array_get(listed, 2), nullptr, written_s};
        part.highest = part.block
                           ? part.block
                           : json_object_get(json_object_get(noted, "blocks"), part.partition);
        enum memory own =
            seen->ids ? recall_by_id(seen, &part) : recall_by_count(&seen->window, &part, is_own);
        memory = i ? combine(memory, own) : own;
        note_room(&seen->window, &part, filled, i == 0);
    }
    return memory;
}

/* ---- asking ClickHouse ---- */

static void recall_rest(struct remembered *remembered);

static void ids_read(void *arg, const struct ch_answer *answer)
{
    struct remembered *remembered = arg;
    if (answer->code) {
        remembered->done(remembered->arg, answer->code, answer->error);
        return;
    }
    json_t *all = remembered->loading->ids = mem_made(json_object());
    for (size_t i = 0; i < ch_row_count(answer->rows); i++) {
        json_t *ids = member_object(all, ch_text(answer->rows, i, 0));
        json_int_t block = (json_int_t)ch_number(answer->rows, i, 1);
        char *key = mem_printf("%lld", (long long)block);
        if (json_object_size(ids) == 0)
            json_object_set_new(ids, "oldest", json_integer(block));
        json_object_set_new(ids, key, json_integer((json_int_t)ch_number(answer->rows, i, 2)));
        free(key);
    }
    recall_rest(remembered);
}

static void replica_loaded(void *arg, int code, struct error *error, struct replica *replica)
{
    struct remembered *remembered = arg;
    if (code)
        remembered->done(remembered->arg, code, error);
    else
        replica_id_blocks_load(remembered->coord->client, replica, ids_read, remembered);
    replica_free(replica);
}

static const char *keep(struct seen *seen, const char *text)
{
    json_t *copy = text ? json_string_nocheck(text) : nullptr;
    json_array_append_new(seen->texts, copy);
    return json_string_value(copy);
}

static void window_read(void *arg, int code, struct error *error, const struct table_window *window)
{
    struct remembered *remembered = arg;
    struct seen *seen = remembered->seen;
    if (code) { /* later questions get MEMORY_UNSURE */
        remembered->done(remembered->arg, code, error);
        return;
    }
    seen->window = *window;
    seen->window.engine = keep(seen, window->engine);
    seen->window.identity = keep(seen, window->identity);
    seen->window.path = keep(seen, window->path);
    seen->window.partitions = mem_array(window->n_partitions, sizeof *window->partitions);
    for (size_t i = 0; i < window->n_partitions; i++) {
        seen->window.partitions[i] = window->partitions[i];
        seen->window.partitions[i].id = keep(seen, window->partitions[i].id);
    }
    recall_rest(remembered);
}

static void load_window(struct remembered *remembered, const struct filled *filled)
{
    struct seen *seen = mem_alloc(sizeof *seen);
    *seen = (struct seen){.next = remembered->seen,
                          .database = mem_strdup(filled->database),
                          .table = mem_strdup(filled->table),
                          .asked_ms = clock_wall_ms(),
                          .texts = mem_made(json_array())};
    remembered->seen = remembered->loading = seen;
    table_window_load(remembered->coord->client, &remembered->coord->caps, filled->database,
                      filled->table, nullptr, TABLE_ALL_PARTITIONS, window_read, remembered);
}

static struct seen *find_seen(const struct remembered *remembered, const struct filled *filled)
{
    struct seen *seen = remembered->seen;
    while (seen && (strcmp(seen->database, filled->database) || strcmp(seen->table, filled->table)))
        seen = seen->next;
    return seen;
}

/* Goes through the tables, until one must be asked about. */
static void recall_rest(struct remembered *remembered)
{
    struct coord *coord = remembered->coord;
    const struct filled_tables *tables = remembered->tables;
    const struct chxa_record *record = &tables->record;
    bool is_ours = strcmp(record->owner, coord->config->node) == 0 && record->picked == nullptr;
    for (; remembered->at < tables->n_filled; remembered->at++) {
        struct filled *filled = &tables->filled[remembered->at];
        filled->room_least = filled->room_most = ROOM_UNLIMITED;
        if (filled->forgets) {
            filled->memory = MEMORY_NONE;
            continue;
        }
        struct seen *seen = find_seen(remembered, filled);
        if (seen == nullptr ||
            (is_ours && seen != remembered->loading && seen->asked_ms <= record->changed_ms)) {
            load_window(remembered, filled);
            return;
        }
        const struct table_window *window = &seen->window;
        const json_t *noted = filled_noted(tables, filled);
        const char *identity = member_text(noted, "identity");
        filled->memory = MEMORY_UNSURE;
        if (window->engine == nullptr || window->is_unlisted)
            continue;
        bool is_own = is_ours && (!coord->caps.has_uuid || *identity == '\0' ||
                                  strcmp(identity, window->identity) == 0);
        if (!is_own && (*window->path == '\0' || strcmp(window->path, member_text(noted, "path"))))
            continue;
        if (*window->path && window->blocks && coord->caps.attach_adds_id && seen->ids == nullptr) {
            remembered->loading = seen;
            replica_load(coord->client, &coord->caps, filled->database, filled->table,
                         replica_loaded, remembered);
            return;
        }
        filled->memory = recall(seen, noted, filled, (uint64_t)record->changed_ms / 1000, is_own);
    }
    remembered->done(remembered->arg, 0, nullptr);
}

void remembered_ask(struct remembered *remembered, struct filled_tables *tables,
                    remembered_cb *done, void *arg)
{
    *remembered = (struct remembered){.coord = remembered->coord,
                                      .seen = remembered->seen,
                                      .tables = tables,
                                      .done = done,
                                      .arg = arg};
    recall_rest(remembered);
}

bool remembered_by_none(const struct filled_tables *tables)
{
    for (size_t i = 0; i < tables->n_filled; i++)
        if (tables->filled[i].memory != MEMORY_NONE)
            return false;
    return true;
}

int64_t remembered_count_ahead(struct coord *coord, const char *xid, const char *database,
                               const char *table, const json_t *ours)
{
    const struct txn *txn = xid ? txn_find(coord, xid) : nullptr;
    int64_t n_others = 0, n_ahead = 0;
    for (size_t i = 0; txn && i < txn->record.n_writes; i++) {
        const struct chxa_write *entry = &txn->record.writes[i];
        if (json_object_get(ours, entry->write_id))
            n_ahead = n_others;
        else if (!entry->dropped && strcmp(entry->target.database, database) == 0 &&
                 strcmp(entry->target.table, table) == 0)
            n_others += (int64_t)entry->n_parts;
    }
    return ours ? n_ahead : n_others;
}
