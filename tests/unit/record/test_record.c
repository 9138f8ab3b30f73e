/* SPDX-License-Identifier: Apache-2.0
 *
 * The record codec: round trips, every field missing or of a wrong type, bounds on both ways,
 * mutated texts. Run under ASan for leaks (tests/run does).
 */
#include "lib/suite.h"
#include "proto/errors.h"
#include "record/record.h"
#include "record_fixture.h"

#include <jansson.h>
#include <stdio.h>

/* ---- round trips ---- */

static void same_text(const char *field, const char *a, const char *b)
{
    ck_assert_msg(a && b ? strcmp(a, b) == 0 : a == b, "%s: %s, %s", field, a, b);
}

static void same_number(const char *field, intmax_t a, intmax_t b)
{
    ck_assert_msg(a == b, "%s: %jd, %jd", field, a, b);
}

enum stored { NEVER, SOME, ALWAYS };

/* The same, or not stored. */
#define SAME(stored, name)                                                                         \
    if (stored != NEVER)                                                                           \
        _Generic(a->name, char *: same_text, const char *: same_text, default: same_number)(#name, a->name, b->name);

static void same_record(const struct chxa_record *a, const struct chxa_record *b)
{
#define RECORD(kind, name, stored, shown) SAME(stored, name)
#include "record/record.def"
    ck_assert_uint_eq(a->n_discarded, b->n_discarded);
    ck_assert_mem_eq(a->discarded, b->discarded, a->n_discarded * sizeof *a->discarded);
}

static void same_part(const struct chxa_part *a, const struct chxa_part *b)
{
#define PART(kind, name, stored, shown) SAME(stored, name)
#include "record/record.def"
}

static void same_write(const struct chxa_write *a, const struct chxa_write *b)
{
#define WRITE(kind, name, stored, shown)  SAME(stored, name)
#define TARGET(kind, name, stored, shown) SAME(stored, target.name)
#include "record/record.def"
    ck_assert_uint_eq(a->target.n_roots, b->target.n_roots);
    for (size_t i = 0; i < a->target.n_roots; i++)
        ck_assert_str_eq(a->target.roots[i], b->target.roots[i]);
    ck_assert_uint_eq(a->n_parts, b->n_parts);
    for (size_t i = 0; i < a->n_parts; i++)
        same_part(&a->parts[i], &b->parts[i]);
}

START_TEST(record_round_trip)
{
    struct chxa_record record = fixture_record();
    char *text;
    ck_assert_int_eq(chxa_record_encode(&record, &text), 0);
    struct chxa_record back;
    ck_assert_int_eq(chxa_record_decode(text, strlen(text), &back), 0);
    same_record(&record, &back);
    ck_assert_int_eq(back.version, 0); /* the store's, not the text's */
    ck_assert_uint_eq(back.n_writes, 0);
    free(text);
    chxa_record_clear(&back);
    chxa_record_clear(&record);
}

START_TEST(record_round_trip_without_optional_fields)
{
    struct chxa_record record = fixture_record();
    free(record.sink);
    free(record.meta);
    free(record.reason);
    record.sink = record.meta = record.reason = NULL;
    for (enum chxa_state s = CHXA_INITIALIZED; s < CHXA_STATE_COUNT; s++) {
        record.state = s;
        record.batch = s % 2;
        char *text;
        ck_assert_int_eq(chxa_record_encode(&record, &text), 0);
        struct chxa_record back;
        ck_assert_int_eq(chxa_record_decode(text, strlen(text), &back), 0);
        same_record(&record, &back);
        free(text);
        chxa_record_clear(&back);
    }
    chxa_record_clear(&record);
}

START_TEST(write_round_trip)
{
    struct chxa_write writes[] = {fixture_write(), fixture_write(), fixture_write()};
    writes[1].view = strdup("db.view");
    for (size_t n = 0; n <= 3; n++) {
        char *text;
        ck_assert_int_eq(chxa_writes_encode(writes, n, &text), 0);
        struct chxa_write *back;
        size_t n_back;
        ck_assert_int_eq(chxa_writes_decode(text, strlen(text), &back, &n_back), 0);
        ck_assert_uint_eq(n_back, n);
        for (size_t i = 0; i < n; i++)
            same_write(&writes[i], &back[i]);
        chxa_writes_free(back, n);
        free(text);
    }
    for (size_t i = 0; i < 3; i++)
        chxa_write_clear(&writes[i]);
}

START_TEST(write_without_rows_round_trip)
{
    struct chxa_write write = fixture_write();
    for (size_t i = 0; i < write.n_parts; i++)
        chxa_part_clear(&write.parts[i]);
    free(write.parts);
    write.parts = NULL;
    write.n_parts = 0;
    free(write.target.schema);
    write.target.schema = NULL;
    char *text;
    ck_assert_int_eq(chxa_writes_encode(&write, 1, &text), 0);
    struct chxa_write *back;
    size_t n_back;
    ck_assert_int_eq(chxa_writes_decode(text, strlen(text), &back, &n_back), 0);
    same_write(&write, back);
    free(text);
    chxa_writes_free(back, n_back);
    chxa_write_clear(&write);
}

START_TEST(record_copy_leaves_writes_out)
{
    struct chxa_record record = fixture_record();
    record.writes = calloc(1, sizeof *record.writes);
    record.writes[0] = fixture_write();
    record.n_writes = 1;
    struct chxa_record copy;
    chxa_record_copy(&record, &copy);
    same_record(&record, &copy);
    ck_assert_int_eq(copy.version, record.version);
    ck_assert_ptr_null(copy.writes);
    ck_assert_uint_eq(copy.n_writes, 0);
    ck_assert_uint_eq(chxa_record_totals(&record).rows, 0); /* the fixture sets every flag */
    record.writes[0].dropped = false;
    struct chxa_totals sum = chxa_record_totals(&record);
    ck_assert_uint_eq(sum.rows, record.writes[0].rows);
    ck_assert_uint_eq(sum.bytes, record.writes[0].bytes);
    ck_assert_uint_eq(sum.parts, 2);
    record.writes[0].rows = UINT64_MAX; /* a sum stops at the top */
    ck_assert_uint_eq(chxa_record_totals(&record).rows, INT64_MAX);
    chxa_record_clear(&copy);
    chxa_record_clear(&record);
}

START_TEST(reason_is_repaired_never_refused)
{
    struct chxa_record record = fixture_record();
    free(record.reason);
    record.reason = malloc(20000);
    memset(record.reason, 0xe9, 19999);
    record.reason[19999] = '\0';
    char *text;
    ck_assert_int_eq(chxa_record_encode(&record, &text), 0);
    struct chxa_record back;
    ck_assert_int_eq(chxa_record_decode(text, strlen(text), &back), 0);
    ck_assert_uint_eq(strlen(back.reason), 8192);
    ck_assert_uint_eq(strspn(back.reason, "?"), 8192);
    free(text);
    chxa_record_clear(&back);
    chxa_record_clear(&record);
}

START_TEST(clear_takes_zeroed_and_null)
{
    struct chxa_record record = {0};
    struct chxa_write write = {0};
    chxa_record_clear(&record);
    chxa_record_clear(NULL);
    chxa_write_clear(&write);
    chxa_write_clear(NULL);
    chxa_part_clear(NULL);
    chxa_target_clear(NULL);
}

/* ---- ids and states ---- */

START_TEST(xid_rule)
{
    char longest[282];
    memset(longest, 'a', 281);
    longest[281] = '\0';
    ck_assert(!chxa_xid_valid(longest));
    longest[280] = '\0';
    ck_assert(chxa_xid_valid(longest));
    static const char *const good[] = {"a", "Z9._:-", "...", ".a", "-"};
    static const char *const bad[] = {"",     ".",    "..",   "a/b", "a b",      "a\n",
                                      "a%2f", "\xc3", "a\\b", "a@b", "\xc3\xa9", "a\x7f"};
    for (size_t i = 0; i < sizeof good / sizeof good[0]; i++)
        ck_assert_msg(chxa_xid_valid(good[i]), "%s", good[i]);
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++)
        ck_assert_msg(!chxa_xid_valid(bad[i]), "%s", bad[i]);
    ck_assert(!chxa_xid_valid(NULL));
}

START_TEST(state_names)
{
    for (enum chxa_state s = 0; s < CHXA_STATE_COUNT; s++)
        ck_assert_int_eq(chxa_state_from_name(chxa_state_name(s)), s);
    ck_assert_int_eq(chxa_state_from_name("committed"), CHXA_STATE_COUNT);
    ck_assert_int_eq(chxa_state_from_name(""), CHXA_STATE_COUNT);
    ck_assert_int_eq(chxa_state_kind(CHXA_PREPARED), CHXA_KIND_IN_DOUBT);
    ck_assert_int_eq(chxa_state_kind(CHXA_INITIALIZED), CHXA_KIND_ACTIVE);
    ck_assert_int_eq(chxa_state_kind(CHXA_COMMITTED), CHXA_KIND_FINAL);
    ck_assert_int_eq(chxa_state_kind(CHXA_UNKNOWN), CHXA_KIND_NONE);
}

/* ---- what encoding refuses ---- */

#define REFUSED_RECORD(statement)                                                                  \
    do {                                                                                           \
        struct chxa_record r = fixture_record();                                                   \
        statement;                                                                                 \
        char *text = (char *)0x1;                                                                  \
        ck_assert_msg(chxa_record_encode(&r, &text) == CHXA_E_INVALID_RECORD, #statement);         \
        ck_assert_ptr_eq(text, (char *)0x1);                                                       \
        chxa_record_clear(&r);                                                                     \
    } while (0)
#define REFUSED_WRITE(statement)                                                                   \
    do {                                                                                           \
        struct chxa_write w = fixture_write();                                                     \
        statement;                                                                                 \
        char *text = (char *)0x1;                                                                  \
        ck_assert_msg(chxa_writes_encode(&w, 1, &text) == CHXA_E_INVALID_RECORD, #statement);      \
        ck_assert_ptr_eq(text, (char *)0x1);                                                       \
        chxa_write_clear(&w);                                                                      \
    } while (0)

static void set(char **slot, const char *text)
{
    free(*slot);
    *slot = text ? strdup(text) : NULL;
}

START_TEST(encode_refuses_bad_records)
{
    REFUSED_RECORD(set(&r.xid, NULL));
    REFUSED_RECORD(set(&r.xid, "a/b"));
    REFUSED_RECORD(r.state = CHXA_UNKNOWN);
    REFUSED_RECORD(r.state = CHXA_STATE_COUNT);
    REFUSED_RECORD(set(&r.owner, NULL));
    REFUSED_RECORD(set(&r.owner, "n 1"));
    REFUSED_RECORD(set(&r.owner_url, NULL));
    REFUSED_RECORD(set(&r.owner_url, "http://h\r\nX: y"));
    REFUSED_RECORD(r.node_epoch = (uint64_t)INT64_MAX + 1);
    REFUSED_RECORD(set(&r.op_id, NULL));
    REFUSED_RECORD(set(&r.op_id, ""));
    REFUSED_RECORD(r.created_ms = -1);
    REFUSED_RECORD(r.changed_ms = -1);
    REFUSED_RECORD(r.timeout_ms = -1);
    REFUSED_RECORD(set(&r.sink, "a/b"));
    REFUSED_RECORD(r.sink_epoch = UINT64_MAX);
    REFUSED_RECORD(r.sink_number = UINT64_MAX);
    REFUSED_RECORD(set(&r.meta, "{"));
    REFUSED_RECORD(set(&r.meta, ""));
    REFUSED_RECORD(set(&r.meta, "{} {}"));
    REFUSED_RECORD(set(&r.meta, "\"\xff\""));
}

START_TEST(encode_refuses_bad_writes)
{
    REFUSED_WRITE(set(&w.write_id, NULL));
    REFUSED_WRITE(set(&w.write_id, ""));
    REFUSED_WRITE(w.seq = 0);
    REFUSED_WRITE(w.time_ms = -5);
    REFUSED_WRITE(set(&w.target.database, ""));
    REFUSED_WRITE(set(&w.target.table, NULL));
    REFUSED_WRITE(set(&w.target.table, "bad\xff"));
    REFUSED_WRITE(set(&w.target.table, "surrogate\xed\xa0\x80"));
    REFUSED_WRITE(set(&w.target.table, "overlong\xc0\x80"));
    REFUSED_WRITE(set(&w.target.table, "above\xf4\x90\x80\x80"));
    REFUSED_WRITE(set(&w.target.table, "cut\xe6\xbc"));
    REFUSED_WRITE(set(&w.target.schema, "\xff"));
    REFUSED_WRITE(set(&w.target.roots[0], NULL));
    REFUSED_WRITE(set(&w.target.roots[0], "/"));
    REFUSED_WRITE(set(&w.target.roots[0], "/a/"));
    REFUSED_WRITE(set(&w.target.roots[0], "a"));
    REFUSED_WRITE(set(&w.target.roots[0], "/a/../b"));
    REFUSED_WRITE(set(&w.target.roots[0], "/a/.."));
    REFUSED_WRITE(w.query_hash[0] = 'G');
    REFUSED_WRITE(w.query_hash[63] = '\0');
    REFUSED_WRITE(w.body_hash[0] = 'A'); /* lower case only */
    REFUSED_WRITE(snprintf(w.body_hash, sizeof w.body_hash, "1234"));
    REFUSED_WRITE(w.rows = UINT64_MAX);
    REFUSED_WRITE(w.bytes = UINT64_MAX);
    REFUSED_WRITE(w.body_bytes = UINT64_MAX);
    REFUSED_WRITE(set(&w.parts[0].name, NULL));
    REFUSED_WRITE(set(&w.parts[0].name, "202401_1_1_0"));
    REFUSED_WRITE(set(&w.parts[0].name, "_1000000000000001_1000000000000001_0"));
    REFUSED_WRITE(set(&w.parts[0].name, "../x_1000000000000001_1000000000000001_0"));
    REFUSED_WRITE(set(&w.parts[0].partition_id, NULL));
    REFUSED_WRITE(set(&w.parts[0].partition_id, "a/b"));
    REFUSED_WRITE(w.parts[0].number = 7);
    REFUSED_WRITE(w.parts[0].rows = UINT64_MAX);
    REFUSED_WRITE(w.parts[0].bytes = UINT64_MAX);
    REFUSED_WRITE(w.parts[0].inode = UINT64_MAX);
    REFUSED_WRITE(w.parts[0].disk = 2);
    REFUSED_WRITE(w.parts[1].checksum[5] = 'x');
}

/* ---- what decoding refuses ---- */

typedef int decode_try(const char *text, size_t len);

static int try_record(const char *text, size_t len)
{
    struct chxa_record record;
    memset(&record, 0x5a, sizeof record);
    struct chxa_record untouched = record;
    int code = chxa_record_decode(text, len, &record);
    if (code == 0)
        chxa_record_clear(&record);
    else
        ck_assert_int_eq(memcmp(&record, &untouched, sizeof record), 0);
    return code;
}

/* A list of this one. */
static int try_write(const char *text, size_t len)
{
    struct chxa_write *writes = (struct chxa_write *)0x1;
    size_t n = 17;
    char *list = malloc(len + 2);
    list[0] = '[';
    memcpy(list + 1, text, len);
    list[len + 1] = ']';
    int code = chxa_writes_decode(list, len + 2, &writes, &n);
    free(list);
    if (code == 0)
        chxa_writes_free(writes, n);
    else
        ck_assert(writes == (struct chxa_write *)0x1 && n == 17);
    return code;
}

static char *text_of_record(void)
{
    struct chxa_record record = fixture_record();
    char *text;
    ck_assert_int_eq(chxa_record_encode(&record, &text), 0);
    chxa_record_clear(&record);
    return text;
}

static char *text_of_write(void)
{
    struct chxa_write write = fixture_write();
    char *text;
    ck_assert_int_eq(chxa_writes_encode(&write, 1, &text), 0);
    chxa_write_clear(&write);
    size_t len = strlen(text);
    memmove(text, text + 1, len - 2); /* out of its list */
    text[len - 2] = '\0';
    return text;
}

static int try_json(decode_try *decode, const json_t *value)
{
    char *text = json_dumps(value, 0);
    int code = decode(text, strlen(text));
    free(text);
    return code;
}

/* Fields that a text may lack. */
static const char *const optional[] = {
#define RECORD(kind, name, stored, shown) stored == SOME ? #name : "",
#define WRITE                             RECORD
#define TARGET                            RECORD
#include "record/record.def"
    "discarded"};

static bool is_optional(const char *name)
{
    int i = 0;
    while (i < ROWS(optional) && strcmp(optional[i], name) != 0)
        i++;
    return i < ROWS(optional);
}

/* Removes each member of `object` (which is inside `top`), then gives it each wrong type. */
static void spoil_each(json_t *top, json_t *object, decode_try *decode)
{
    json_t *whole = json_copy(object);
    const char *key;
    json_t *value;
    json_object_foreach (whole, key, value) {
        bool may_lack = is_optional(key);
        json_object_del(object, key);
        int code = try_json(decode, top);
        ck_assert_msg(code == (may_lack ? 0 : CHXA_E_INVALID_RECORD), "without %s: %d", key, code);

        json_t *wrong[] = {json_string("x\n/"), json_integer(-1), json_real(1.5), json_object(),
                           json_pack("[i]", 1), json_true(),      json_null()};
        for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++) {
            bool right = json_typeof(wrong[i]) == json_typeof(value) && !json_is_integer(value);
            right = right || (json_is_boolean(wrong[i]) && json_is_boolean(value));
            right = right || (json_is_null(wrong[i]) && may_lack);
            json_object_set_new(object, key, wrong[i]);
            code = try_json(decode, top);
            if (!right)
                ck_assert_msg(code == CHXA_E_INVALID_RECORD, "%s, wrong %zu: %d", key, i, code);
        }
        json_object_set(object, key, value);
    }
    ck_assert_int_eq(try_json(decode, top), 0);
    json_decref(whole);
}

START_TEST(decode_refuses_each_spoiled_record_field)
{
    char *text = text_of_record();
    json_t *top = json_loads(text, 0, NULL);
    spoil_each(top, top, try_record);
    json_object_set_new(top, "added_later", json_string("x")); /* a newer node's field */
    ck_assert_int_eq(try_json(try_record, top), 0);
    json_object_set_new(top, "format", json_integer(CHXA_RECORD_FORMAT + 1));
    ck_assert_int_eq(try_json(try_record, top), CHXA_E_INVALID_RECORD);
    json_object_set_new(top, "format", json_integer(0));
    ck_assert_int_eq(try_json(try_record, top), CHXA_E_INVALID_RECORD);
    json_decref(top);
    free(text);
}

START_TEST(decode_refuses_spoiled_ranges)
{
    static const char *const bad[] = {"[1]",      "[[1]]",       "[[1,2,3]]",       "[[0,1]]",
                                      "[[2,1]]",  "[[1,\"2\"]]", "[[1,5],[5,6]]",   "[[5,6],[1,2]]",
                                      "[[-1,2]]", "[[1,1.5]]",   "[[1,2],[3,null]]"};
    char *text = text_of_record();
    json_t *top = json_loads(text, 0, NULL);
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        json_object_set_new(top, "discarded", json_loads(bad[i], 0, NULL));
        ck_assert_msg(try_json(try_record, top) == CHXA_E_INVALID_RECORD, "%s", bad[i]);
    }
    json_decref(top);
    free(text);
}

START_TEST(discarded_parts_are_those_and_no_others)
{
    struct chxa_part parts[] = {{.number = 10}, {.number = 11}, {.number = 14},
                                {.number = 20}, {.number = 21}, {.number = 30}};
    struct chxa_write writes[] = {{.parts = parts, .n_parts = 2},
                                  {.parts = parts + 2, .n_parts = 4}};
    struct chxa_record record = {.writes = writes, .n_writes = 2};
    for (unsigned mask = 0; mask < 64; mask++) {
        uint64_t numbers[6];
        size_t n = 0;
        for (size_t i = 6; i-- > 0;)
            if (mask & 1u << i)
                numbers[n++] = parts[i].number;
        chxa_record_set_discarded(&record, &record, numbers, n);
        for (size_t i = 0; i < 6; i++)
            ck_assert_int_eq(chxa_record_discards(&record, parts[i].number), (mask >> i) & 1u);
        ck_assert(!chxa_record_discards(&record, 9) && !chxa_record_discards(&record, 31));
        ck_assert_uint_le(record.n_discarded, 3);
    }
    uint64_t ends[] = {30, 10, 11, 14, 20, 21};
    chxa_record_set_discarded(&record, &record, ends, 6);
    ck_assert_uint_eq(record.n_discarded, 1); /* nothing of its own in between */
    free(record.discarded);
}

START_TEST(decode_refuses_each_spoiled_write_field)
{
    char *text = text_of_write();
    json_t *top = json_loads(text, 0, NULL);
    spoil_each(top, top, try_write);
    spoil_each(top, json_array_get(json_object_get(top, "parts"), 1), try_write);
    json_array_append_new(json_object_get(top, "roots"), json_integer(1));
    ck_assert_int_eq(try_json(try_write, top), CHXA_E_INVALID_RECORD);
    json_decref(top);
    free(text);
}

START_TEST(decode_refuses_what_is_no_object)
{
    static const char *const bad[] = {
        " ",
        "[]",
        "null",
        "{",
        "{}",
        "{}x",
        "\"\"",
        "{\"format\":1}",
        "{\"format\":1,\"format\":1}",
        "{\"format\":99999999999999999999}",
        "\xef\xbb\xbf{}",
    };
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        ck_assert_int_eq(try_record(bad[i], strlen(bad[i])), CHXA_E_INVALID_RECORD);
        ck_assert_int_eq(try_write(bad[i], strlen(bad[i])), CHXA_E_INVALID_RECORD);
    }
    /* Nested far too deep, and far too long. */
    size_t len = (1u << 20) + 10;
    char *deep = malloc(len);
    memset(deep, '[', len);
    ck_assert_int_eq(try_record(deep, len), CHXA_E_INVALID_RECORD);
    ck_assert_int_eq(try_record(deep, 5000), CHXA_E_INVALID_RECORD);
    ck_assert_int_eq(try_write(deep, len), CHXA_E_INVALID_RECORD);
    free(deep);
}

START_TEST(text_need_not_end_with_nul)
{
    char *text = text_of_record();
    size_t len = strlen(text);
    char *exact = malloc(len); /* ASan sees a byte read past it */
    memcpy(exact, text, len);
    ck_assert_int_eq(try_record(exact, len), 0);
    for (size_t cut = 0; cut < len; cut++)
        ck_assert_int_eq(try_record(exact, cut), CHXA_E_INVALID_RECORD);
    free(exact);
    free(text);
}

/* ---- what the REST API shows ---- */

START_TEST(api_json_of_a_record)
{
    struct chxa_record record = fixture_record();
    set(&record.meta, "{\"offset\": 9223372036854775807}");
    set(&record.tables, NULL);
    record.state = CHXA_INITIALIZED;
    json_t *top = chxa_record_to_json(&record, CHXA_SHOWN_LISTED);
    ck_assert_ptr_nonnull(top);
    ck_assert_ptr_null(json_object_get(top, "rows")); /* its writes were not loaded */
    ck_assert_ptr_null(json_object_get(top, "op_id"));
    ck_assert_ptr_null(json_object_get(top, "node_epoch"));
    const json_t *offset = json_object_get(json_object_get(top, "meta"), "offset");
    ck_assert_int_eq(json_integer_value(offset), INT64_MAX);
    json_decref(top);

    record.writes = calloc(1, sizeof *record.writes);
    record.writes[0] = fixture_write();
    record.writes[0].dropped = false;
    record.n_writes = 1;
    set(&record.meta, NULL);
    top = chxa_record_to_json(&record, CHXA_SHOWN_WHOLE);
    ck_assert_ptr_nonnull(top);
    ck_assert(json_is_null(json_object_get(top, "meta")));
    ck_assert_int_eq(json_integer_value(json_object_get(top, "rows")), record.writes[0].rows);
    ck_assert_int_eq(json_integer_value(json_object_get(top, "parts")), 2);
    ck_assert_int_eq(json_integer_value(json_object_get(top, "epoch")), record.sink_epoch);
    json_t *write = json_array_get(json_object_get(top, "writes"), 0);
    ck_assert_str_eq(json_string_value(json_object_get(write, "table")),
                     record.writes[0].target.table);
    ck_assert_uint_eq(json_array_size(json_object_get(write, "parts")), 2);
    ck_assert_ptr_null(json_object_get(write, "roots"));
    json_decref(top);

    top = chxa_record_to_json(&record, CHXA_SHOWN_TOTALS);
    ck_assert_int_eq(json_integer_value(json_object_get(top, "rows")), record.writes[0].rows);
    ck_assert_ptr_null(json_object_get(top, "writes"));
    json_decref(top);

    struct chxa_record listed; /* once it is prepared, it tells them without its writes, too */
    record.state = CHXA_PREPARED;
    chxa_record_sum(&record, &record);
    chxa_record_copy(&record, &listed);
    top = chxa_record_to_json(&listed, CHXA_SHOWN_LISTED);
    ck_assert_int_eq(json_integer_value(json_object_get(top, "rows")), record.writes[0].rows);
    ck_assert_uint_eq(json_array_size(json_object_get(top, "tables")), 1);
    json_decref(top);
    chxa_record_clear(&listed);

    top = chxa_write_to_json(&record.writes[0]);
    ck_assert_int_eq(json_integer_value(json_object_get(top, "parts")), 2);
    json_decref(top);

    set(&record.writes[0].parts[0].name, "..");
    ck_assert_ptr_null(chxa_record_to_json(&record, CHXA_SHOWN_WHOLE));
    chxa_record_clear(&record);
}

int main(void)
{
    return suite_main(
        60, NULL, NULL, {record_round_trip, 1}, {record_round_trip_without_optional_fields, 1},
        {write_round_trip, 1}, {write_without_rows_round_trip, 1},
        {record_copy_leaves_writes_out, 1}, {reason_is_repaired_never_refused, 1},
        {decode_refuses_spoiled_ranges, 1}, {discarded_parts_are_those_and_no_others, 1},
        {clear_takes_zeroed_and_null, 1}, {xid_rule, 1}, {state_names, 1},
        {encode_refuses_bad_records, 1}, {encode_refuses_bad_writes, 1},
        {decode_refuses_each_spoiled_record_field, 1}, {decode_refuses_each_spoiled_write_field, 1},
        {decode_refuses_what_is_no_object, 1}, {text_need_not_end_with_nul, 1},
        {api_json_of_a_record, 1});
}
