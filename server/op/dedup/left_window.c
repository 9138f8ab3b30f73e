/* SPDX-License-Identifier: Apache-2.0
 *
 * See left_window.h. A window only moves on, so an old answer of ClickHouse errs on the safe side.
 */
#include "op/dedup/left_window.h"

#include "base/mem.h"
#include "op/commit/commit_note.h"
#include "op/dedup/filled_tables.h"
#include "op/txn/coordinator.h"
#include "proto/member.h"

#include <stdlib.h>
#include <string.h>

#define NO_BLOCK UINT64_MAX /* which no window passes */

/* What ClickHouse has said about one partition. */
struct seen {
    char *engine, *identity; /* NULL: it has failed, or has no such table */
    uint64_t blocks, seconds, last_block;
    struct window_partition partition; /* without its id */
    bool has_rows;
};

struct left_window {
    struct coord *coord;
    struct seen *seen;
    json_t *places; /* {"<partition id> db.table": its index in `seen`} */
    /* The current question */
    struct filled_tables tables;
    size_t at; /* the index of the current table's current partition */
    char *place;
    void (*done)(void *arg, bool has_left);
    void *arg;
};

struct left_window *left_window_new(struct coord *coord)
{
    struct left_window *check = mem_alloc(sizeof *check);
    check->coord = coord;
    check->places = mem_made(json_object());
    return check;
}

void left_window_free(struct left_window *check)
{
    for (size_t i = 0; i < json_object_size(check->places); i++) {
        free(check->seen[i].engine);
        free(check->seen[i].identity);
    }
    json_decref(check->places);
    free(check->seen);
    free(check->place);
    free(check);
}

/* Returns the INSERT's highest block number in a partition, from either kind of note. */
static uint64_t noted_block(const json_t *noted, const char *partition)
{
    const json_t *parts = json_object_get(noted, "parts");
    const json_t *last = json_object_get(json_object_get(noted, "blocks"), partition);
    for (size_t i = 0; i < json_array_size(parts); i++) {
        const json_t *part = json_array_get(parts, i);
        const json_t *block = json_array_get(part, 2);
        if (strcmp(member_at(part, 0), partition) != 0)
            continue;
        if (!json_is_integer(block))
            return NO_BLOCK;
        if (json_integer_value(block) >= json_integer_value(last))
            last = block;
    }
    return json_is_integer(last) ? (uint64_t)json_integer_value(last) : NO_BLOCK;
}

static bool has_passed(const struct left_window *check, const struct seen *seen,
                       const char *partition)
{
    const json_t *noted = filled_tables_noted(&check->tables);
    const struct table_window window = {.engine = seen->engine,
                                        .blocks = seen->blocks,
                                        .seconds = seen->seconds,
                                        .last_block = seen->last_block};
    if (seen->engine == NULL || strcmp(member_text(noted, "identity"), seen->identity) != 0)
        return false;
    return seen->blocks == 0 ||
           (seen->has_rows &&
            table_window_has_passed(&window, &seen->partition, noted_block(noted, partition),
                                    (uint64_t)check->tables.record.changed_ms / 1000));
}

static table_window_cb window_read;

/* Goes through the partitions of all tables, until one has no proof or must be asked about. */
static void check_rest(struct left_window *check)
{
    struct filled_tables *tables = &check->tables;
    while (tables->at < tables->n_filled && tables->filled[tables->at].n_partitions) {
        const struct filled *filled = &tables->filled[tables->at];
        const char *partition = filled->partitions[check->at];
        free(check->place);
        check->place = mem_printf("%s %s", partition, filled->key);
        const json_t *index = json_object_get(check->places, check->place);
        if (index == NULL) {
            table_window_load(check->coord->client, &check->coord->caps, filled->database,
                              filled->table, &partition, 1, window_read, check);
            return;
        }
        if (!has_passed(check, &check->seen[json_integer_value(index)], partition))
            break;
        check->at = (check->at + 1) % filled->n_partitions;
        tables->at += check->at == 0;
    }
    bool has_left = tables->at == tables->n_filled;
    filled_tables_clear(tables);
    check->done(check->arg, has_left);
}

static void window_read(void *arg, int code, struct error *error, const struct table_window *window)
{
    struct left_window *check = arg;
    size_t n = json_object_size(check->places);
    struct seen seen = {.engine = mem_strdup(code ? NULL : window->engine),
                        .identity = mem_strdup(window->identity),
                        .blocks = window->blocks,
                        .seconds = window->seconds,
                        .last_block = window->last_block};
    (void)error;
    for (size_t i = 0; i < window->n_partitions; i++) {
        if (*window->partitions[i].id == '\0') /* all the others */
            continue;
        seen.partition = window->partitions[i];
        seen.partition.id = NULL;
        seen.has_rows = true;
    }
    check->seen = mem_grow(check->seen, n, sizeof *check->seen);
    check->seen[n] = seen;
    json_object_set_new_nocheck(check->places, check->place, json_integer((json_int_t)n));
    check_rest(check);
}

void left_window_check(struct left_window *check, const struct chxa_record *record,
                       const char *token_note, void (*done)(void *arg, bool has_left), void *arg)
{
    if (record->branches || record->parent ||
        strcmp(record->owner, check->coord->config->node) != 0) {
        done(arg, false);
        return;
    }
    check->tables = (struct filled_tables){.note = token_note ? json_loads(token_note, 0, NULL)
                                                              : commit_note_read(record)};
    check->at = 0;
    check->done = done;
    check->arg = arg;
    filled_tables_list(&check->tables, record);
    check_rest(check);
}
