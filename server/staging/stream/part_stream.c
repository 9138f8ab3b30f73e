/* SPDX-License-Identifier: Apache-2.0
 *
 * The head and the frames of a stream of parts. See part_stream.h and part_frame.h.
 */
#include "staging/stream/part_stream.h"

#include "base/bytes.h"
#include "base/mem.h"
#include "proto/json_exact.h"
#include "proto/member.h"
#include "staging/part_dirs.h"
#include "staging/stream/part_frame.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define MAGIC_NAME "chxa parts "
#define MAGIC      MAGIC_NAME "1\n"
#define MAGIC_LEN  (sizeof MAGIC - 1)

#define SCHEMAS_MAX     1000u
#define HEAD_VALUES_MAX (2 * SCHEMAS_MAX)
#define TEXT_BYTES_MAX  4096u

/* ---- frames ---- */

void frame_begin(enum frame_kind kind, const char *name, uint64_t content_bytes, struct buf *out)
{
    char start[FRAME_NAME] = {(char)kind};
    assert(strlen(name) <= FRAME_NAME_BYTES_MAX);
    bytes_put(start + FRAME_NAME_LEN, strlen(name), 1);
    bytes_put(start + FRAME_CONTENT_LEN, content_bytes, 8);
    buf_append(out, start, sizeof start);
    buf_puts(out, name);
}

/* ---- the head ---- */

void part_stream_head_clear(struct part_stream_head *head)
{
    free(head->database);
    free(head->table);
    free(head->view);
    free(head->zookeeper);
    free(head->path);
    free(head->own_path);
    mem_free_texts(head->schemas, head->n_schemas);
    *head = (struct part_stream_head){0};
}

static void put_text(json_t *object, const char *name, const char *text)
{
    char *valid = text ? chxa_text_repair(text, TEXT_BYTES_MAX) : NULL;
    if (valid)
        json_object_set_new(object, name, json_string(valid));
    free(valid);
}

void part_stream_put_head(const struct part_stream_head *head, struct buf *out)
{
    json_t *schemas = mem_made(json_array());
    for (size_t i = 0; i < head->n_schemas; i++)
        json_array_append_new(schemas, mem_made(json_string(head->schemas[i])));
    json_t *json = mem_made(json_pack(
        "{s:I, s:I, s:I, s:I, s:I, s:o}", "metadata_version", (json_int_t)head->metadata_version,
        "quorum", (json_int_t)head->quorum, "parts", (json_int_t)head->n_parts, "rows",
        (json_int_t)head->rows, "bytes", (json_int_t)head->bytes, "schemas", schemas));
    put_text(json, "database", head->database);
    put_text(json, "table", head->table);
    put_text(json, "view", head->view);
    put_text(json, "zookeeper", head->zookeeper);
    put_text(json, "path", head->path);
    put_text(json, "own_path", head->own_path);
    char *text = mem_made(json_dumps(json, JSON_COMPACT));
    buf_puts(out, MAGIC);
    frame_begin(FRAME_HEAD, "", strlen(text), out);
    buf_puts(out, text);
    free(text);
    json_decref(json);
}

static bool is_text(const json_t *json, const char *name, bool is_needed)
{
    size_t len = strlen(member_text(json, name));
    return json_object_get(json, name) ? len > 0 && len <= TEXT_BYTES_MAX : !is_needed;
}

static bool is_number(const json_t *json, const char *name, int64_t least)
{
    return json_is_integer(json_object_get(json, name)) && member_number(json, name) >= least;
}

static bool is_head(const json_t *json)
{
    const json_t *schemas = json_object_get(json, "schemas");
    bool good = json_array_size(schemas) > 0 && json_array_size(schemas) <= SCHEMAS_MAX;
    for (size_t i = 0; good && i < json_array_size(schemas); i++)
        good = *member_at(schemas, i) != '\0';
    return good && is_text(json, "database", true) && is_text(json, "table", true) &&
           is_text(json, "view", false) && is_text(json, "zookeeper", false) &&
           is_text(json, "path", true) && is_text(json, "own_path", true) &&
           is_number(json, "metadata_version", -1) && is_number(json, "quorum", 0) &&
           is_number(json, "parts", 1) && is_number(json, "rows", 1) && is_number(json, "bytes", 1);
}

static char *text_of(const json_t *json, const char *name)
{
    return mem_strdup(json_string_value(json_object_get(json, name)));
}

static struct part_stream_head head_of(const json_t *json)
{
    const json_t *schemas = json_object_get(json, "schemas");
    struct part_stream_head head = {
        .database = text_of(json, "database"),
        .table = text_of(json, "table"),
        .view = text_of(json, "view"),
        .zookeeper = text_of(json, "zookeeper"),
        .path = text_of(json, "path"),
        .own_path = text_of(json, "own_path"),
        .metadata_version = member_number(json, "metadata_version"),
        .schemas = mem_array(json_array_size(schemas), sizeof(char *)),
        .n_schemas = json_array_size(schemas),
        .quorum = (uint64_t)member_number(json, "quorum"),
        .n_parts = (uint64_t)member_number(json, "parts"),
        .rows = (uint64_t)member_number(json, "rows"),
        .bytes = (uint64_t)member_number(json, "bytes"),
    };
    for (size_t i = 0; i < head.n_schemas; i++)
        head.schemas[i] = mem_strdup(member_at(schemas, i));
    return head;
}

int part_stream_read_head(const char *data, size_t len, struct part_stream_head *ret_head,
                          size_t *ret_used, struct error *error)
{
    const size_t before = MAGIC_LEN + FRAME_NAME;
    *ret_used = 0;
    if (memcmp(data, MAGIC, len < MAGIC_LEN ? len : MAGIC_LEN) != 0)
        return len > strlen(MAGIC_NAME) && memcmp(data, MAGIC_NAME, strlen(MAGIC_NAME)) == 0
                   ? error_set(error, CHXA_E_INVALID_REQUEST,
                               "this node reads streams of parts only in format %u: upgrade it",
                               PART_STREAM_FORMAT)
                   : error_set(error, CHXA_E_INVALID_REQUEST, "the body is not a stream of parts");
    if (len < before)
        return 0;
    const char *frame = data + MAGIC_LEN;
    uint64_t bytes = bytes_get(frame + FRAME_CONTENT_LEN, 8);
    if (frame[FRAME_KIND] != FRAME_HEAD || frame[FRAME_NAME_LEN] != 0 ||
        bytes > PART_STREAM_HEAD_BYTES_MAX)
        return error_set(error, CHXA_E_INVALID_REQUEST,
                         "a stream of parts must begin with a head of at most %u bytes",
                         PART_STREAM_HEAD_BYTES_MAX);
    if (len - before < bytes)
        return 0;
    bool is_small = chxa_json_measure(data + before, (size_t)bytes).values <= HEAD_VALUES_MAX;
    json_t *json =
        is_small ? json_loadb(data + before, (size_t)bytes, JSON_REJECT_DUPLICATES, NULL) : NULL;
    if (is_head(json)) {
        *ret_head = head_of(json);
        *ret_used = before + (size_t)bytes;
    }
    json_decref(json);
    return *ret_used ? 0
                     : error_set(error, CHXA_E_INVALID_REQUEST,
                                 "the head of the stream of parts is malformed");
}
