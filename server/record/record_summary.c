/* SPDX-License-Identifier: Apache-2.0
 *
 * See record_summary.h.
 */
#include "record/record_summary.h"

#include "base/buf.h"
#include "base/mem.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define SUMMARY_BYTES_MAX (256u << 10) /* about 1000 writes, or 10 000 parts */
#define NAME_TAIL         "_%" PRIu64 "_%" PRIu64 "_0"

bool chxa_record_ended_normally(const struct chxa_record *record)
{
    return chxa_state_kind(record->state) == CHXA_KIND_FINAL &&
           record->heuristic == CHXA_HEURISTIC_NONE && record->n_discarded == 0 &&
           record->abandoned_by == NULL && record->ended_by_node == NULL &&
           record->converted_to == NULL;
}

/* ---- parts ---- */

/* Returns a part's name without the _<number>_<number>_0 at its end. */
static json_t *start_of_name(const struct chxa_part *part)
{
    size_t tail = (size_t)snprintf(NULL, 0, NAME_TAIL, part->number, part->number);
    return json_stringn(part->name, strlen(part->name) - tail);
}

static json_t *list_parts(const struct chxa_write *write)
{
    json_t *list = json_array();
    uint64_t before = 0;
    for (size_t i = 0; i < write->n_parts; i++) {
        const struct chxa_part *part = &write->parts[i];
        json_t *start = start_of_name(part);
        json_t *cells =
            json_pack("[s,I,I,I]", part->partition_id, (json_int_t)(part->number - before),
                      (json_int_t)part->rows, (json_int_t)part->bytes);
        bool is_usual = json_equal(start, json_array_get(cells, 0));
        if (part->disk || !is_usual)
            json_array_append_new(cells, json_integer(part->disk));
        if (!is_usual)
            json_array_append(cells, start);
        json_decref(start);
        json_array_append_new(list, cells);
        before = part->number;
    }
    return list;
}

/* Returns one listed part as the REST API shows it, or NULL if it is malformed. *number is that of
 * the part before, and becomes this one's. */
static json_t *show_part(const json_t *cells, uint64_t *number)
{
    size_t n = json_array_size(cells);
    json_t *partition = json_array_get(cells, 0);
    const char *start = json_string_value(json_array_get(cells, n == 6 ? 5 : 0));
    json_int_t values[4] = {0}; /* number, rows, bytes, disk */
    bool good = n >= 4 && n <= 6 && json_is_string(partition) && start;
    for (size_t i = 0; good && i < 4 && i + 1 < n; i++) {
        values[i] = json_integer_value(json_array_get(cells, i + 1));
        good = json_is_integer(json_array_get(cells, i + 1)) && (i == 0 || values[i] >= 0);
    }
    if (!good)
        return NULL;
    *number += (uint64_t)values[0];
    return json_pack("{s:o,s:O,s:I,s:I,s:I,s:b}", "name",
                     json_sprintf("%s" NAME_TAIL, start, *number, *number), "partition_id",
                     partition, "rows", values[1], "bytes", values[2], "disk", values[3],
                     "discarded", false);
}

json_t *chxa_summary_show_parts(const char *listed)
{
    json_t *list = json_loads(listed, 0, NULL), *parts = json_array();
    uint64_t number = 0;
    for (size_t i = 0; parts && i < json_array_size(list); i++)
        if (json_array_append_new(parts, show_part(json_array_get(list, i), &number)) != 0) {
            json_decref(parts);
            parts = NULL;
        }
    json_decref(list);
    return parts;
}

static bool read_parts(const json_t *parts, struct chxa_write *write)
{
    if (!json_is_array(parts)) {
        write->parts_dropped = (uint64_t)json_integer_value(parts);
        return json_is_integer(parts);
    }
    write->parts_dropped = json_array_size(parts);
    write->listed_parts = json_dumps(parts, JSON_COMPACT);
    json_t *shown = write->listed_parts ? chxa_summary_show_parts(write->listed_parts) : NULL;
    bool good = shown != NULL;
    json_decref(shown);
    return good;
}

/* ---- writes ---- */

static char *summarize(const struct chxa_write *write, bool with_parts)
{
    json_t *parts = !with_parts || (write->parts_dropped && !write->listed_parts)
                        ? json_integer((json_int_t)chxa_write_part_count(write))
                    : write->listed_parts ? json_loads(write->listed_parts, 0, NULL)
                                          : list_parts(write);
    json_t *json = json_pack("[s,I,s?,s,s,s,b,s,I,I,I,I,o]", write->write_id,
                             (json_int_t)write->seq, write->view, write->target.database,
                             write->target.table, write->query_hash, write->bare_hash,
                             write->body_hash, (json_int_t)write->rows, (json_int_t)write->bytes,
                             (json_int_t)write->body_bytes, (json_int_t)write->time_ms, parts);
    char *text = json_dumps(json, JSON_COMPACT);
    json_decref(json);
    return text;
}

char *chxa_summary_encode(const struct chxa_write *writes, size_t n_writes, bool with_parts)
{
    struct buf text = {.bytes_max = SUMMARY_BYTES_MAX};
    bool fits = true;
    for (size_t i = 0; fits && i < n_writes; i++) {
        if (writes[i].dropped)
            continue;
        char *one = summarize(&writes[i], with_parts);
        fits = one && buf_puts(&text, text.len ? "," : "[") && buf_puts(&text, one);
        free(one);
    }
    char *summary = fits && text.len && buf_puts(&text, "]") ? buf_take(&text) : NULL;
    buf_clear(&text);
    return summary;
}

bool chxa_summary_is(const char *text)
{
    return strncmp(text, "[[", 2) == 0;
}

bool chxa_summary_read(json_t *json, struct chxa_write *ret_write)
{
    const char *write_id, *database, *table, *query_hash, *body_hash;
    json_int_t seq, rows, bytes, body_bytes, time_ms;
    json_t *view, *parts;
    int bare_hash;
    if (json_unpack(json, "[s,I,o,s,s,s,b,s,I,I,I,I,o!]", &write_id, &seq, &view, &database, &table,
                    &query_hash, &bare_hash, &body_hash, &rows, &bytes, &body_bytes, &time_ms,
                    &parts) != 0 ||
        !(json_is_null(view) || json_is_string(view)) ||
        strlen(query_hash) != CHXA_HASH_HEX_BYTES || strlen(body_hash) != CHXA_HASH_HEX_BYTES)
        return false;
    *ret_write = (struct chxa_write){
        .write_id = mem_strdup(write_id),
        .seq = (uint64_t)seq,
        .view = mem_strdup(json_string_value(view)),
        .target = {.database = mem_strdup(database), .table = mem_strdup(table)},
        .bare_hash = bare_hash,
        .rows = (uint64_t)rows,
        .bytes = (uint64_t)bytes,
        .body_bytes = (uint64_t)body_bytes,
        .time_ms = time_ms,
    };
    memcpy(ret_write->query_hash, query_hash, sizeof ret_write->query_hash);
    memcpy(ret_write->body_hash, body_hash, sizeof ret_write->body_hash);
    return read_parts(parts, ret_write);
}
