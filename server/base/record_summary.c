/* SPDX-License-Identifier: Apache-2.0
 *
 * See record_summary.h.
 */
#include "base/record_summary.h"

#include "base/buf.h"
#include "base/mem.h"

#include <stdlib.h>
#include <string.h>

#define SUMMARY_BYTES_MAX (256u << 10) /* about 1000 writes */

bool chxa_record_ended_normally(const struct chxa_record *record)
{
    return chxa_state_kind(record->state) == CHXA_KIND_FINAL &&
           record->heuristic == CHXA_HEURISTIC_NONE && record->n_discarded == 0 &&
           record->abandoned_by == NULL && record->converted_to == NULL;
}

static char *summarize(const struct chxa_write *write)
{
    json_t *json =
        json_pack("[s,I,s?,s,s,s,b,s,I,I,I,I,I]", write->write_id, (json_int_t)write->seq,
                  write->view, write->target.database, write->target.table, write->query_hash,
                  write->bare_hash, write->body_hash, (json_int_t)write->rows,
                  (json_int_t)write->bytes, (json_int_t)write->body_bytes,
                  (json_int_t)write->time_ms, (json_int_t)chxa_write_part_count(write));
    char *text = json_dumps(json, JSON_COMPACT);
    json_decref(json);
    return text;
}

char *chxa_summary_encode(const struct chxa_write *writes, size_t n_writes)
{
    struct buf text = {.bytes_max = SUMMARY_BYTES_MAX};
    bool fits = true;
    for (size_t i = 0; fits && i < n_writes; i++) {
        if (writes[i].dropped)
            continue;
        char *one = summarize(&writes[i]);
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
    json_int_t seq, rows, bytes, body_bytes, time_ms, parts;
    json_t *view;
    int bare_hash;
    if (json_unpack(json, "[s,I,o,s,s,s,b,s,I,I,I,I,I!]", &write_id, &seq, &view, &database, &table,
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
        .parts_dropped = (uint64_t)parts,
    };
    memcpy(ret_write->query_hash, query_hash, sizeof ret_write->query_hash);
    memcpy(ret_write->body_hash, body_hash, sizeof ret_write->body_hash);
    return true;
}
