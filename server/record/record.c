/* SPDX-License-Identifier: Apache-2.0
 *
 * Copies, validates, encodes and displays records, driven by record.def. Only the arrays (roots,
 * parts, discarded) and the checks between fields are written by hand.
 *
 * The stored text is JSON. The client's meta is embedded as a string, so that it comes back byte
 * for byte.
 */
#include "record/record.h"

#include "base/buf.h"
#include "base/mem.h"
#include "proto/errors.h"
#include "proto/json_exact.h"
#include "proto/member.h"
#include "record/causes_upgrade.h"
#include "record/record_branch.h"
#include "record/record_delete.h"
#include "record/record_overwrite.h"
#include "record/record_summary.h"

#include <inttypes.h>
#include <stdckdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* A write's number follows from its fields, and a stored one must equal it. */
#define WRITE_FORMAT         1U
#define WRITE_FORMAT_REPLACE 2U /* with `overwrite` or `merged` */
#define WRITE_FORMAT_DELETE  3U /* with `condition` */
#define WRITE_FORMAT_SHARDS  4U /* … of a Distributed table, or of a share, which may be dropped */
#define WRITE_FORMAT_ACTIVE  5U /* with `awaits_active` */
#define WRITE_FORMAT_DROPS   5U /* with `by_statement` */
#define FORMAT_GATHER        2u /* how 8f42924 said `batch` */

#define RECORD_TEXT_MAX     (960u << 10) /* leaves room for paths in a 1 MiB ZooKeeper request */
#define NAME_BYTES_MAX      1024u
#define PART_NAME_BYTES_MAX 255u /* one file name */
#define URL_BYTES_MAX       2048u
#define OP_ID_BYTES_MAX     512u
#define META_BYTES_MAX      (256u << 10)
#define REASON_BYTES_MAX    8192u
#define SCHEMA_BYTES_MAX    (16u << 20)
#define ROOT_BYTES_MAX      4096u
#define ROOTS_MAX           1024u
#define PARTS_MAX           1000000u

/* ---- the fields ---- */

enum kind {
    KIND_ID,
    KIND_URL,
    KIND_OP_ID,
    KIND_META,
    KIND_REASON,
    KIND_NAME,
    KIND_SCHEMA,
    KIND_PART_NAME,
    KIND_PARTITION, /* the last kind that is an allocated string */
    KIND_HASH,
    KIND_NUMBER,
    KIND_TIME,
    KIND_DISK,
    KIND_FLAG,
    KIND_CAUSES,
    KIND_STATE,
    KIND_HEURISTIC
};

enum stored { NEVER, SOME, ALWAYS };

struct field {
    const char *name;
    enum kind kind;
    enum stored stored;
    const char *shown;
    size_t offset;
};

/* Each list ends with a row without a name. */
static const struct field record_fields[] = {
#define RECORD(kind, name, stored, shown)                                                          \
    {#name, KIND_##kind, stored, shown, offsetof(struct chxa_record, name)},
#include "record/record.def"
    {0}};
static const struct field write_fields[] = {
#define WRITE(kind, name, stored, shown)                                                           \
    {#name, KIND_##kind, stored, shown, offsetof(struct chxa_write, name)},
#define TARGET(kind, name, stored, shown)                                                          \
    {#name, KIND_##kind, stored, shown, offsetof(struct chxa_write, target.name)},
#include "record/record.def"
    {0}};
static const struct field target_fields[] = {
#define TARGET(kind, name, stored, shown)                                                          \
    {#name, KIND_##kind, stored, shown, offsetof(struct chxa_target, name)},
#include "record/record.def"
    {0}};
static const struct field part_fields[] = {
#define PART(kind, name, stored, shown)                                                            \
    {#name, KIND_##kind, stored, shown, offsetof(struct chxa_part, name)},
#include "record/record.def"
    {0}};

static void *value_at(const struct field *field, const void *object)
{
    return (char *)(uintptr_t)object + field->offset;
}

/* ---- clear, copy ---- */

static void free_texts(const struct field *field, void *object)
{
    for (; field->name; field++)
        if (field->kind <= KIND_PARTITION)
            free(*(char **)value_at(field, object));
}

void chxa_part_clear(struct chxa_part *part)
{
    if (part == NULL)
        return;
    free_texts(part_fields, part);
    *part = (struct chxa_part){0};
}

void chxa_target_clear(struct chxa_target *target)
{
    if (target == NULL)
        return;
    free_texts(target_fields, target);
    for (size_t i = 0; target->roots && i < target->n_roots; i++)
        free(target->roots[i]);
    free(target->roots);
    *target = (struct chxa_target){0};
}

bool target_equal(const struct chxa_target *a, const struct chxa_target *b)
{
    return strcmp(a->database, b->database) == 0 && strcmp(a->table, b->table) == 0;
}

void chxa_write_clear(struct chxa_write *write)
{
    if (write == NULL)
        return;
    chxa_target_clear(&write->target);
    free_texts(write_fields, write);
    chxa_shares_clear(&write->sent);
    for (size_t i = 0; write->parts && i < write->n_parts; i++)
        chxa_part_clear(&write->parts[i]);
    free(write->parts);
    *write = (struct chxa_write){0};
}

void chxa_writes_free(struct chxa_write *writes, size_t n_writes)
{
    for (size_t i = 0; i < n_writes; i++)
        chxa_write_clear(&writes[i]);
    free(writes);
}

void chxa_record_clear(struct chxa_record *record)
{
    if (record == NULL)
        return;
    free_texts(record_fields, record);
    chxa_writes_free(record->writes, record->n_writes);
    free(record->discarded);
    *record = (struct chxa_record){0};
}

bool chxa_write_set_shares(struct chxa_write *write, const char *text)
{
    struct chxa_shares sent = {0};
    if (text && !chxa_shares_parse(text, &sent))
        return false;
    chxa_shares_clear(&write->sent);
    write->sent = sent;
    mem_replace(&write->shares, text);
    return true;
}

/* Returns NULL if n is 0. */
static void *copy_array(const void *from, size_t n, size_t bytes)
{
    return n ? memcpy(mem_array(n, bytes), from, n * bytes) : NULL;
}

void chxa_record_copy(const struct chxa_record *from, struct chxa_record *ret)
{
    *ret = *from;
    for (const struct field *field = record_fields; field->name; field++) {
        char **text = value_at(field, ret);
        if (field->kind <= KIND_PARTITION)
            *text = mem_strdup(*text);
    }
    ret->discarded = copy_array(from->discarded, from->n_discarded, sizeof *from->discarded);
    ret->writes = NULL;
    ret->n_writes = 0;
}

/* ---- reasons ---- */

void chxa_record_set_reason(struct chxa_record *record, struct chxa_reason reason)
{
    mem_replace(&record->reason, reason.text);
    record->causes = (record->causes & CAUSES_GIVEN) | reason.causes;
}

void chxa_record_give_reason(struct chxa_record *record, const char *text, enum causes causes)
{
    mem_replace(&record->given_reason, text);
    record->causes = chxa_record_reason(record).causes | causes;
}

/* ---- totals ---- */

/* Saturates at the largest number a record can hold. Totals are only for display. */
static uint64_t add(uint64_t a, uint64_t b)
{
    int64_t sum;
    return ckd_add(&sum, a, b) ? INT64_MAX : (uint64_t)sum;
}

struct chxa_totals chxa_record_totals(const struct chxa_record *record)
{
    struct chxa_totals sum = {0};
    for (size_t i = 0; i < record->n_writes; i++) {
        const struct chxa_write *write = &record->writes[i];
        bool by_client = write->view == NULL;
        /* In a root, the client's write has counted the rows of its shares. */
        bool counts = by_client && !write->dropped &&
                      (record->parent || !chxa_is_share(record, write->write_id));
        sum.inserts += counts;
        sum.rows = add(sum.rows, counts ? write->rows : 0);
        sum.bytes = add(sum.bytes, write->bytes);
        sum.parts += write->n_parts;
        for (size_t j = 0; record->n_discarded && j < write->n_parts; j++)
            if (chxa_record_discards(record, write->parts[j].number)) {
                sum.discarded_parts++;
                sum.discarded_rows = add(sum.discarded_rows, by_client ? write->parts[j].rows : 0);
            }
    }
    return sum;
}

static json_t *tables_of(const struct chxa_record *record)
{
    const struct chxa_target *seen[CHXA_LISTED_TABLES_MAX];
    size_t n = 0, at;
    json_t *tables = json_array();
    for (size_t i = 0; i < record->n_writes && n < CHXA_LISTED_TABLES_MAX; i++) {
        const struct chxa_target *target = &record->writes[i].target;
        for (at = 0; at < n; at++)
            if (strcmp(seen[at]->table, target->table) == 0 &&
                strcmp(seen[at]->database, target->database) == 0)
                break;
        if (at < n)
            continue;
        seen[n++] = target;
        json_array_append_new(tables, json_sprintf("%s.%s", target->database, target->table));
    }
    return tables;
}

/* Returns {"count": …, "writes": [the first ones]} of the dropped repeats, malloc'd; NULL if there are none. */
static char *repeats_of(const struct chxa_record *record)
{
    json_t *listed = json_array();
    json_int_t count = 0;
    for (const struct chxa_write *it = record->writes; it < record->writes + record->n_writes; it++)
        if (it->repeats && !it->view && !it->dropped && count++ < CHXA_LISTED_REPEATS_MAX)
            json_array_append_new(
                listed, json_pack("{s:s, s:o, s:s}", "write_id", it->write_id, "table",
                                  json_sprintf("%s.%s", it->target.database, it->target.table),
                                  "earlier", it->repeats));
    json_t *repeats = json_pack("{s:I, s:o}", "count", count, "writes", listed);
    char *text = count ? json_dumps(repeats, JSON_COMPACT) : NULL;
    json_decref(repeats);
    return text;
}

bool chxa_write_was_emptied(const struct chxa_write *write)
{
    return write->repeats && strcmp(write->repeats, CHXA_REPEATS_DIRECT) != 0;
}

bool chxa_record_has_repeats(const struct chxa_record *record)
{
    for (size_t i = 0; i < record->n_writes; i++)
        if (chxa_write_was_emptied(&record->writes[i]))
            return true;
    return false;
}

uint64_t chxa_record_count_repeats(const struct chxa_record *record)
{
    json_t *repeats = record->repeats ? json_loads(record->repeats, 0, NULL) : NULL;
    uint64_t count = (uint64_t)member_number(repeats, "count");
    json_decref(repeats);
    return count;
}

bool chxa_record_is_claim(const struct chxa_record *record)
{
    return record->user == NULL && record->address == NULL &&
           chxa_has_prefix(record->xid, CHXA_CLAIM_PREFIX);
}

void chxa_record_sum(struct chxa_record *record, const struct chxa_record *whole)
{
    json_t *tables = tables_of(whole);
    free(record->tables);
    record->tables = json_dumps(tables, JSON_COMPACT);
    json_decref(tables);
    struct chxa_totals sum = chxa_record_totals(whole);
    free(record->repeats);
    record->repeats = repeats_of(whole);
    record->stopped_entries = 0;
    record->overwrites = record->deletes = record->awaits_active = record->by_statement = false;
    for (size_t i = 0; i < whole->n_writes; i++) {
        record->deletes |= whole->writes[i].condition != NULL;
        record->overwrites |= whole->writes[i].overwrite && !whole->writes[i].dropped;
        record->awaits_active |= whole->writes[i].awaits_active;
        record->by_statement |= whole->writes[i].by_statement;
    }
    record->total_rows = sum.rows;
    record->total_bytes = sum.bytes;
    record->total_parts = sum.parts;
    json_t *branches = chxa_record_is_root(whole) ? chxa_branches_sum(whole) : NULL;
    free(record->branches);
    record->branches = json_array_size(branches) ? json_dumps(branches, JSON_COMPACT) : NULL;
    json_decref(branches);
}

/* ---- discarded parts ---- */

static int range_compare(const void *left, const void *right)
{
    const struct chxa_range *key = left, *range = right;
    return key->first < range->first ? -1 : key->first > range->last;
}

bool chxa_record_discards(const struct chxa_record *record, uint64_t number)
{
    struct chxa_range key = {number, number};
    return record->n_discarded && bsearch(&key, record->discarded, record->n_discarded,
                                          sizeof *record->discarded, range_compare) != NULL;
}

static int number_compare(const void *left, const void *right)
{
    uint64_t a = *(const uint64_t *)left, b = *(const uint64_t *)right;
    return (a > b) - (a < b);
}

/* A range extends until the record's next kept part. It may include other transactions' part
 * numbers, which is harmless. */
void chxa_record_set_discarded(struct chxa_record *record, const struct chxa_record *whole,
                               const uint64_t *numbers, size_t n_numbers)
{
    size_t n_all = 0, n_ranges = 0;
    uint64_t *all = mem_array(chxa_record_totals(whole).parts, sizeof *all);
    uint64_t *given_up = copy_array(numbers, n_numbers, sizeof *given_up);
    struct chxa_range *ranges = mem_array(n_numbers, sizeof *ranges);
    for (size_t i = 0; i < whole->n_writes; i++)
        for (size_t j = 0; j < whole->writes[i].n_parts; j++)
            all[n_all++] = whole->writes[i].parts[j].number;
    qsort(all, n_all, sizeof *all, number_compare);
    if (n_numbers)
        qsort(given_up, n_numbers, sizeof *given_up, number_compare);
    bool open = false;
    for (size_t i = 0; i < n_all; i++) {
        bool is_given_up =
            n_numbers && bsearch(&all[i], given_up, n_numbers, sizeof *given_up, number_compare);
        if (is_given_up && open)
            ranges[n_ranges - 1].last = all[i];
        else if (is_given_up)
            ranges[n_ranges++] = (struct chxa_range){all[i], all[i]};
        open = is_given_up;
    }
    free(all);
    free(given_up);
    free(record->discarded);
    record->discarded = ranges;
    record->n_discarded = n_ranges;
}

/* ---- validation ---- */

#define LETTERS_AND_DIGITS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"

/* Allows only the characters of ClickHouse's part names. The text may be empty. */
static bool is_part_text(const char *text)
{
    size_t len = strnlen(text, PART_NAME_BYTES_MAX + 1);
    return len <= PART_NAME_BYTES_MAX && strspn(text, LETTERS_AND_DIGITS "_-") == len;
}

/* Valid UTF-8, with no truncated character. */
static bool is_utf8(const char *text, size_t bytes_max)
{
    return strnlen(text, bytes_max + 1) <= bytes_max && chxa_utf8_valid(text);
}

/* Visible ASCII, which needs no escaping in a header or a log line. */
static bool is_visible(const char *text, size_t bytes_max)
{
    size_t len = strnlen(text, bytes_max + 1), i = 0;
    while (i < len && text[i] > ' ' && text[i] <= '~')
        i++;
    return len > 0 && len <= bytes_max && i == len;
}

/* Only validates. We store the original text, so large integers stay exact. */
static bool is_json(const char *text)
{
    json_t *value = chxa_json_load(text, strlen(text), JSON_DECODE_ANY | JSON_ALLOW_NUL, NULL);
    bool good = value != NULL;
    json_decref(value);
    return good;
}

static bool is_hash(const char *text)
{
    return strspn(text, "0123456789abcdef") == CHXA_HASH_HEX_BYTES &&
           text[CHXA_HASH_HEX_BYTES] == '\0';
}

static bool is_good_text(enum kind kind, const char *text)
{
    switch (kind) {
    case KIND_ID:
        return chxa_xid_valid(text);
    case KIND_URL:
        return is_visible(text, URL_BYTES_MAX);
    case KIND_OP_ID:
        return is_visible(text, OP_ID_BYTES_MAX);
    case KIND_META:
        return is_utf8(text, META_BYTES_MAX) && is_json(text);
    case KIND_NAME:
        return *text && is_utf8(text, NAME_BYTES_MAX);
    case KIND_SCHEMA:
        return is_utf8(text, SCHEMA_BYTES_MAX);
    case KIND_PART_NAME:
    case KIND_PARTITION:
        return is_part_text(text);
    default: /* a reason */
        return true;
    }
}

static bool is_good(const struct field *field, const void *object)
{
    const void *value = value_at(field, object);
    const char *text;
    switch (field->kind) {
    case KIND_HASH:
        return is_hash(value);
    case KIND_NUMBER: /* must fit the integers of jansson and other readers */
    case KIND_TIME:
        return *(const uint64_t *)value <= INT64_MAX || (field->stored == NEVER && !field->shown);
    case KIND_DISK:
    case KIND_FLAG:
    case KIND_CAUSES:
        return true;
    case KIND_STATE:
        return *(const enum chxa_state *)value > CHXA_UNKNOWN &&
               *(const enum chxa_state *)value < CHXA_STATE_COUNT;
    case KIND_HEURISTIC:
        return (unsigned)*(const enum chxa_heuristic *)value < CHXA_HEURISTIC_COUNT;
    default:
        text = *(char *const *)value;
        return text ? is_good_text(field->kind, text) : field->stored != ALWAYS;
    }
}

static bool are_good(const struct field *field, const void *object)
{
    while (field->name && is_good(field, object))
        field++;
    return field->name == NULL;
}

/* The ranges must ascend and not overlap. */
static bool is_discarded(const struct chxa_range *ranges, size_t n_ranges)
{
    for (size_t i = 0; i < n_ranges; i++)
        if (ranges[i].first == 0 || ranges[i].first > ranges[i].last ||
            ranges[i].last > INT64_MAX || (i && ranges[i].first <= ranges[i - 1].last))
            return false;
    return n_ranges <= CHXA_DISCARDED_MAX;
}

static bool record_is_good(const struct chxa_record *record)
{
    return are_good(record_fields, record) && is_discarded(record->discarded, record->n_discarded);
}

/* An absolute path without ".." components. */
static bool is_root(const char *path)
{
    if (path == NULL || !is_utf8(path, ROOT_BYTES_MAX) || path[0] != '/' || path[1] == '\0')
        return false;
    size_t len = strlen(path);
    bool climbs = strstr(path, "/../") != NULL || (len >= 3 && strcmp(path + len - 3, "/..") == 0);
    return path[len - 1] != '/' && !climbs;
}

/* <partition id>_<number>_<number>_0; old-syntax tables have dates for the partition id. */
static bool is_part(const struct chxa_part *part, size_t n_roots)
{
    char tail[64];
    size_t tail_bytes = (size_t)snprintf(tail, sizeof tail, "_%" PRIu64 "_%" PRIu64 "_0",
                                         part->number, part->number);
    return are_good(part_fields, part) && part->number > 0 && part->disk < n_roots &&
           strlen(part->name) > tail_bytes &&
           strcmp(part->name + strlen(part->name) - tail_bytes, tail) == 0;
}

static bool overwrite_is_good(const struct chxa_write *write)
{
    char *parsed = write->overwrite ? overwrite_parse(write->overwrite) : NULL;
    bool good = write->overwrite ? parsed && write->overwrite_number > 0 : !write->by_statement;
    free(parsed);
    return good;
}

static bool condition_is_good(const struct chxa_write *write)
{
    return write->condition == NULL ||
           (write->condition_number > 0 && (write->target.n_roots > 0 || write->shares) &&
            write->overwrite == NULL);
}

static unsigned write_format(const struct chxa_write *write)
{
    if (write->awaits_active)
        return WRITE_FORMAT_ACTIVE;
    if (write->condition && (write->shares || chxa_looks_like_share(write->write_id)))
        return WRITE_FORMAT_SHARDS;
    if (write->condition)
        return WRITE_FORMAT_DELETE;
    if (write->by_statement)
        return WRITE_FORMAT_DROPS;
    return write->overwrite || write->merged ? WRITE_FORMAT_REPLACE : WRITE_FORMAT;
}

static bool write_is_good(const struct chxa_write *write)
{
    const struct chxa_target *target = &write->target;
    bool good = are_good(write_fields, write) && write->seq > 0 && target->n_roots <= ROOTS_MAX &&
                write->n_parts <= PARTS_MAX && overwrite_is_good(write) && condition_is_good(write);
    for (size_t i = 0; good && i < target->n_roots; i++)
        good = is_root(target->roots[i]);
    for (size_t i = 0; good && i < write->n_parts; i++)
        good = is_part(&write->parts[i], target->n_roots);
    return good;
}

/* ---- to JSON ---- */

static json_t *text_to_json(const char *text)
{
    return text ? json_string(text) : json_null();
}

/* Repairs and truncates the reason: a bad message must not stop a commit from being recorded. */
static json_t *reason_to_json(const char *reason)
{
    char *good = reason ? chxa_text_repair(reason, REASON_BYTES_MAX) : NULL;
    json_t *value = text_to_json(good);
    free(good);
    return value;
}

static json_t *field_to_json(const struct field *field, const void *object)
{
    const void *value = value_at(field, object);
    switch (field->kind) {
    case KIND_HASH:
        return json_string(value);
    case KIND_NUMBER:
    case KIND_TIME:
        return json_integer(*(const int64_t *)value);
    case KIND_DISK:
        return json_integer(*(const uint32_t *)value);
    case KIND_FLAG:
        return json_boolean(*(const bool *)value);
    case KIND_CAUSES:
        return chxa_causes_to_json(*(const enum causes *)value);
    case KIND_STATE:
        return json_string(chxa_state_name(*(const enum chxa_state *)value));
    case KIND_HEURISTIC:
        return text_to_json(chxa_heuristic_name(*(const enum chxa_heuristic *)value));
    case KIND_REASON:
        return reason_to_json(*(char *const *)value);
    default:
        return text_to_json(*(char *const *)value);
    }
}

static bool is_nothing(const json_t *value)
{
    return json_is_null(value) || json_is_false(value) ||
           (json_is_array(value) && json_array_size(value) == 0) ||
           (json_is_integer(value) && json_integer_value(value) == 0);
}

static void put_stored(json_t *json, const struct field *field, const void *object)
{
    for (; field->name; field++) {
        json_t *value = field->stored == NEVER ? NULL : field_to_json(field, object);
        if (value && (field->stored == ALWAYS || !is_nothing(value)))
            json_object_set(json, field->name, value);
        json_decref(value);
    }
}

static void put_shown(json_t *json, const struct field *field, const void *object)
{
    for (; field->name; field++)
        if (field->shown)
            json_object_set_new(json, field->shown, field_to_json(field, object));
}

/* ---- the stored format ---- */

/* Frees the value. */
static char *dump(json_t *json)
{
    char *text = json_dumps(json, JSON_COMPACT);
    json_decref(json);
    return text;
}

int chxa_record_encode(const struct chxa_record *record, char **ret_text)
{
    if (!record_is_good(record))
        return CHXA_E_INVALID_RECORD;
    json_t *json = json_pack("{s:i}", "format", (int)CHXA_RECORD_FORMAT);
    put_stored(json, record_fields, record);
    json_t *ranges = json_array();
    for (size_t i = 0; i < record->n_discarded; i++)
        json_array_append_new(ranges, json_pack("[I,I]", (json_int_t)record->discarded[i].first,
                                                (json_int_t)record->discarded[i].last));
    if (record->n_discarded)
        json_object_set(json, "discarded", ranges);
    json_decref(ranges);
    char *text = dump(json);
    if (text == NULL || strlen(text) > RECORD_TEXT_MAX) {
        free(text);
        return CHXA_E_INVALID_RECORD;
    }
    *ret_text = text;
    return 0;
}

static json_t *write_to_json(const struct chxa_write *write)
{
    json_t *json = json_pack("{s:i}", "format", (int)write_format(write)), *roots = json_array(),
           *parts = json_array();
    put_stored(json, write_fields, write);
    for (size_t i = 0; i < write->target.n_roots; i++)
        json_array_append_new(roots, json_string(write->target.roots[i]));
    for (size_t i = 0; i < write->n_parts; i++) {
        json_t *part = json_object();
        put_stored(part, part_fields, &write->parts[i]);
        json_array_append_new(parts, part);
    }
    json_object_set_new(json, "roots", roots);
    json_object_set_new(json, "parts", parts);
    return json;
}

/* Encodes a JSON array one write at a time, to save memory in a large transaction. */
int chxa_writes_encode(const struct chxa_write *writes, size_t n_writes, char **ret_text)
{
    struct buf text = {.bytes_max = CHXA_WRITES_TEXT_MAX};
    bool good = buf_append(&text, "[", 1);
    for (size_t i = 0; good && i < n_writes; i++) {
        char *one = write_is_good(&writes[i]) ? dump(write_to_json(&writes[i])) : NULL;
        good = one && buf_append(&text, ",", i > 0) && buf_append(&text, one, strlen(one));
        free(one);
    }
    good = good && buf_append(&text, "]", 1);
    if (good)
        *ret_text = buf_take(&text);
    buf_clear(&text);
    return good ? 0 : CHXA_E_INVALID_RECORD;
}

/* Returns false if the value has the wrong type or does not fit. It is validated later. */
static bool read_field(const struct field *field, const json_t *json, void *object)
{
    void *value = value_at(field, object);
    const char *text = json_string_value(json);
    json_int_t number = json_is_integer(json) ? json_integer_value(json) : -1;
    switch (field->kind) {
    case KIND_HASH:
        if (text == NULL || strlen(text) > CHXA_HASH_HEX_BYTES)
            return false;
        memcpy(value, text, strlen(text) + 1);
        return true;
    case KIND_NUMBER:
    case KIND_TIME:
        *(int64_t *)value = number;
        return number >= 0;
    case KIND_DISK:
        *(uint32_t *)value = (uint32_t)number;
        return number >= 0 && number <= ROOTS_MAX;
    case KIND_FLAG:
        *(bool *)value = json_is_true(json);
        return json_is_boolean(json);
    case KIND_CAUSES:
        *(enum causes *)value = chxa_causes_from_json(json);
        return json_is_array(json);
    case KIND_STATE:
        *(enum chxa_state *)value = text ? chxa_state_from_name(text) : CHXA_UNKNOWN;
        return text != NULL;
    case KIND_HEURISTIC:
        *(enum chxa_heuristic *)value = text ? chxa_heuristic_from_name(text) : CHXA_HEURISTIC_NONE;
        return text != NULL;
    default:
        *(char **)value = mem_strdup(text);
        return text != NULL;
    }
}

static bool read_fields(const struct field *field, const json_t *json, void *object)
{
    for (; field->name; field++) {
        const json_t *value = json_object_get(json, field->name);
        bool there = value && !json_is_null(value);
        if (field->stored != NEVER &&
            (there ? !read_field(field, value, object) : field->stored == ALWAYS))
            return false;
    }
    return true;
}

/* Returns false if the array is missing or longer than n_max. */
static bool read_array(const json_t *json, const char *name, size_t n_max, const json_t **ret_array)
{
    *ret_array = json_object_get(json, name);
    return json_is_array(*ret_array) && json_array_size(*ret_array) <= n_max;
}

static bool read_discarded(const json_t *json, struct chxa_record *record)
{
    const json_t *array = json_object_get(json, "discarded");
    if (array == NULL || json_is_null(array))
        return true;
    if (!read_array(json, "discarded", CHXA_DISCARDED_MAX, &array))
        return false;
    record->n_discarded = json_array_size(array);
    record->discarded = mem_array(record->n_discarded, sizeof *record->discarded);
    for (size_t i = 0; i < record->n_discarded; i++) {
        const json_t *pair = json_array_get(array, i);
        const json_t *first = json_array_get(pair, 0), *last = json_array_get(pair, 1);
        if (json_array_size(pair) != 2 || !json_is_integer(first) || !json_is_integer(last))
            return false;
        record->discarded[i] = (struct chxa_range){(uint64_t)json_integer_value(first),
                                                   (uint64_t)json_integer_value(last)};
    }
    return true;
}

static unsigned read_format(const json_t *json)
{
    int64_t format = member_number(json, "format");
    return format > 0 && format <= INT32_MAX ? (unsigned)format : 0;
}

unsigned chxa_record_format_of(const char *text, size_t text_bytes)
{
    json_t *json = json_loadb(text, text_bytes, JSON_DISABLE_EOF_CHECK, NULL);
    unsigned format = read_format(json);
    json_decref(json);
    return format;
}

int chxa_record_decode(const char *text, size_t text_bytes, struct chxa_record *ret_record)
{
    struct chxa_record record = {0};
    json_t *json = text_bytes > RECORD_TEXT_MAX
                       ? NULL
                       : json_loadb(text, text_bytes, JSON_REJECT_DUPLICATES, NULL);
    record.format = read_format(json);
    bool good = record.format > 0 && record.format <= CHXA_RECORD_FORMAT &&
                read_fields(record_fields, json, &record) && read_discarded(json, &record) &&
                record_is_good(&record);
    if (record.format < CHXA_RECORD_FORMAT_CAUSES)
        record.causes = chxa_causes_upgrade(json);
    json_decref(json);
    if (!good) {
        chxa_record_clear(&record);
        return CHXA_E_INVALID_RECORD;
    }
    record.batch = record.batch || record.format == FORMAT_GATHER;
    *ret_record = record;
    return 0;
}

static bool read_roots(const json_t *json, struct chxa_target *target)
{
    const json_t *array;
    if (!read_array(json, "roots", ROOTS_MAX, &array))
        return false;
    target->n_roots = json_array_size(array);
    target->roots = mem_array(target->n_roots, sizeof *target->roots);
    for (size_t i = 0; i < target->n_roots; i++)
        target->roots[i] = mem_strdup(json_string_value(json_array_get(array, i)));
    return true;
}

static bool read_parts(const json_t *json, struct chxa_write *write)
{
    const json_t *array;
    if (!read_array(json, "parts", PARTS_MAX, &array))
        return false;
    write->n_parts = json_array_size(array);
    write->parts = mem_array(write->n_parts, sizeof *write->parts);
    bool good = true;
    for (size_t i = 0; i < write->n_parts && good; i++)
        good = read_fields(part_fields, json_array_get(array, i), &write->parts[i]);
    return good;
}

static bool read_write(json_t *json, struct chxa_write *write)
{
    if (json_is_array(json))
        return chxa_summary_read(json, write) && write_is_good(write);
    bool good = read_fields(write_fields, json, write) &&
                read_format(json) == write_format(write) && read_roots(json, &write->target) &&
                read_parts(json, write) && write_is_good(write) &&
                (write->shares == NULL || chxa_shares_parse(write->shares, &write->sent));
    if (good && write->by_statement && write->view == NULL)
        overwrite_note_statement(write);
    return good;
}

int chxa_writes_decode(const char *text, size_t text_bytes, struct chxa_write **ret_writes,
                       size_t *ret_n_writes)
{
    struct chxa_write *writes = NULL;
    size_t n = 0, at = 1;
    bool good = text_bytes >= 2 && text_bytes <= CHXA_WRITES_TEXT_MAX && text[0] == '[',
         ended = good && text[1] == ']';
    while (good && !ended) {
        json_error_t end;
        json_t *json = json_loadb(text + at, text_bytes - at,
                                  JSON_REJECT_DUPLICATES | JSON_DISABLE_EOF_CHECK, &end);
        writes = mem_grow(writes, n, sizeof *writes);
        writes[n] = (struct chxa_write){0};
        good = json && read_write(json, &writes[n++]);
        json_decref(json);
        at += good ? (size_t)end.position : 0;
        ended = good && at < text_bytes && text[at] == ']';
        good = ended || (good && at < text_bytes && text[at++] == ',');
    }
    if (!good || (n ? at : 1) + 1 != text_bytes) {
        chxa_writes_free(writes, n);
        return CHXA_E_INVALID_RECORD;
    }
    *ret_writes = writes;
    *ret_n_writes = n;
    return 0;
}

/* ---- what the REST API shows ---- */

static json_t *parts_to_json(const struct chxa_record *record, const struct chxa_write *write)
{
    if (write->n_parts == 0 && write->listed_parts)
        return chxa_summary_show_parts(write->listed_parts);
    json_t *parts = json_array();
    for (size_t i = 0; i < write->n_parts; i++) {
        json_t *part = json_object();
        put_shown(part, part_fields, &write->parts[i]);
        json_object_set_new(part, "discarded",
                            json_boolean(chxa_record_discards(record, write->parts[i].number)));
        json_array_append_new(parts, part);
    }
    return parts;
}

static void put_removal(json_t *json, const struct chxa_write *write)
{
    if (write->overwrite && !write->dropped)
        json_object_set_new(json, "overwrite", json_string(write->overwrite));
    if (write->condition)
        json_object_set_new(json, "deletes", json_true());
    if (write->condition_shown)
        json_object_set_new(json, "condition", reason_to_json(write->condition_shown));
}

static json_t *writes_to_json(const struct chxa_record *record)
{
    json_t *writes = json_array();
    for (size_t i = 0; i < record->n_writes; i++) {
        if (record->writes[i].dropped && !chxa_is_share(record, record->writes[i].write_id))
            continue;
        json_t *write = json_object();
        put_shown(write, write_fields, &record->writes[i]);
        put_removal(write, &record->writes[i]);
        /* Clients take every entry without a view for a write of their own. */
        if (record->parent == NULL && record->writes[i].view == NULL &&
            chxa_is_share(record, record->writes[i].write_id))
            json_object_set_new(write, "view", json_string("(shard)"));
        json_object_set_new(write, "part_count",
                            json_integer((json_int_t)chxa_write_part_count(&record->writes[i])));
        json_object_set_new(write, "parts", parts_to_json(record, &record->writes[i]));
        json_array_append_new(writes, write);
    }
    return writes;
}

static void put_total(json_t *json, const char *name, uint64_t total)
{
    json_object_set_new(json, name, json_integer((json_int_t)total));
}

/* Sums the writes if they are loaded; otherwise uses the stored totals. */
static void put_totals(json_t *json, const struct chxa_record *record)
{
    bool has = record->n_writes > 0;
    struct chxa_totals sum = chxa_record_totals(record);
    uint64_t bytes = has ? sum.bytes : record->total_bytes;
    uint64_t parts = sum.parts ? sum.parts : record->total_parts; /* a summary lists none */
    /* Clients take a transaction without parts for read-only, so a root counts its branches'. */
    json_t *branches = chxa_record_is_root(record) ? chxa_branches_elsewhere(record) : NULL;
    for (size_t i = 0; i < json_array_size(branches); i++) {
        bytes = add(bytes, (uint64_t)member_number(json_array_get(branches, i), "bytes"));
        parts = add(parts, (uint64_t)member_number(json_array_get(branches, i), "parts"));
    }
    json_decref(branches);
    put_total(json, "rows", has ? sum.rows : record->total_rows);
    put_total(json, "bytes", bytes);
    put_total(json, "parts", parts);
    json_object_set_new(json, "tables",
                        has || record->tables == NULL ? tables_of(record)
                                                      : json_loads(record->tables, 0, NULL));
}

static void put_discarded(json_t *json, const struct chxa_record *record)
{
    struct chxa_totals sum = chxa_record_totals(record);
    put_total(json, "discarded_parts", sum.discarded_parts);
    put_total(json, "discarded_rows", sum.discarded_rows);
}

static void put_text(json_t *json, const char *name, const char *text)
{
    if (text)
        json_object_set_new(json, name, json_string(text));
}

/* A transaction without copies, whose owner has ended it, has none of these fields. */
static void put_copies(json_t *json, const struct chxa_record *record)
{
    put_text(json, "picked", record->picked);
    put_text(json, "ended_by_node", record->ended_by_node);
    put_text(json, "copy_of", record->copy_of);
    put_text(json, "cover", record->cover);
    if (record->copies == 0)
        return;
    json_t *copy = chxa_copy_read(record);
    json_object_del(copy, "tables");
    put_total(json, "copies", record->copies);
    put_total(json, "copies_min", record->copies_min);
    json_object_set_new(json, "copy", copy ? copy : json_null());
}

json_t *chxa_record_to_json(const struct chxa_record *record, enum chxa_shown shown)
{
    bool good = record_is_good(record);
    for (size_t i = 0; i < record->n_writes && good; i++)
        good = write_is_good(&record->writes[i]);
    if (!good)
        return NULL;
    struct chxa_record copy = *record;
    if (copy.reason == NULL)
        copy.reason = copy.given_reason;
    json_t *json = json_object();
    json_t *meta = record->meta
                       ? chxa_json_load(record->meta, strlen(record->meta), JSON_DECODE_ANY, NULL)
                       : NULL;
    put_shown(json, record_fields, &copy);
    if (overwrite_in(record))
        json_object_set_new(json, "overwrites", json_true());
    if (delete_in(record))
        json_object_set_new(json, "deletes", json_true());
    if (record->state == CHXA_INITIALIZED && chxa_record_is_root(record) && delete_in(record))
        json_object_set_new(json, "appended_on_shards", delete_missed_views(record));
    if (record->placed)
        json_object_set_new(json, "placed", json_true());
    if (record->compact)
        json_object_set_new(json, "compact", json_true());
    char *repeats = record->repeats ? mem_strdup(record->repeats) : repeats_of(record);
    if (repeats)
        json_object_set_new(json, "repeats", json_loads(repeats, 0, NULL));
    free(repeats);
    put_copies(json, record);
    json_object_set_new(json, "meta", meta ? meta : json_null());
    json_object_set_new(json, "branches",
                        chxa_record_is_root(record) ? chxa_branches_of(record) : json_null());
    if (shown != CHXA_SHOWN_LISTED || record->state != CHXA_INITIALIZED || record->tables)
        put_totals(json, record);
    if (shown != CHXA_SHOWN_LISTED)
        put_discarded(json, record);
    if (shown == CHXA_SHOWN_WHOLE)
        json_object_set_new(json, "writes", writes_to_json(record));
    return json;
}

json_t *chxa_write_to_json(const struct chxa_write *write)
{
    if (!write_is_good(write))
        return NULL;
    json_t *json = json_object();
    put_shown(json, write_fields, write);
    put_removal(json, write);
    put_total(json, "parts", chxa_write_part_count(write));
    return json;
}
