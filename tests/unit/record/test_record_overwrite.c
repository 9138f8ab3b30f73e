/* SPDX-License-Identifier: Apache-2.0
 *
 * The values of an overwrite, and its stored formats.
 */
#include "record/record_overwrite.h"

#include "base/mem.h"
#include "lib/suite.h"
#include "proto/errors.h"

#include <stdlib.h>
#include <string.h>

static const struct {
    const char *given, *parsed;
} values[] = {
    {"all", "all"},
    {"written", "written"},
    {"20261226,20261225,20261226", "20261225,20261226"},
    {"-5,202401-0,0a1b2c", "-5,0a1b2c,202401-0"},
    {"", NULL},
    {",1", NULL},
    {"1,,2", NULL},
    {"1,", NULL},
    {"1,all", NULL},
    {"writen", NULL},
    {"1 2", NULL},
    {"1_1_1_0", NULL},
};

START_TEST(a_value_has_one_form)
{
    char *parsed = overwrite_parse(values[_i].given);
    ck_assert_pstr_eq(parsed, values[_i].parsed);
    free(parsed);
}
END_TEST

static struct chxa_record record_with(const char *overwrite)
{
    struct chxa_record record = {
        .xid = mem_strdup("x"),
        .state = CHXA_PREPARED,
        .owner = mem_strdup("n1"),
        .owner_url = mem_strdup("http://n1"),
        .op_id = mem_strdup("1"),
        .writes = mem_alloc(sizeof *record.writes),
        .n_writes = 1,
    };
    *record.writes = (struct chxa_write){
        .write_id = mem_strdup("w"),
        .seq = 1,
        .target = {.database = mem_strdup("db"), .table = mem_strdup("t")},
        .overwrite = mem_strdup(overwrite),
        .overwrite_number = overwrite ? 7 : 0,
    };
    memset(record.writes->query_hash, 'a', CHXA_HASH_HEX_BYTES);
    memset(record.writes->body_hash, 'b', CHXA_HASH_HEX_BYTES);
    chxa_record_sum(&record, &record);
    return record;
}

/* A stored write opens only with the number that follows from its fields. */
START_TEST(an_overwrite_has_its_own_format)
{
    struct chxa_record record = record_with(_i ? "all" : NULL);
    struct chxa_write *read = NULL;
    size_t n = 0;
    char *text = NULL;
    ck_assert_int_eq(chxa_record_encode(&record, &text), 0);
    ck_assert_uint_eq(chxa_record_format_of(text, strlen(text)), 8);
    free(text);
    ck_assert_int_eq(chxa_writes_encode(record.writes, 1, &text), 0);
    char *format = strstr(text, _i ? "\"format\":2" : "\"format\":1");
    ck_assert_ptr_nonnull(format);
    ck_assert_int_eq(chxa_writes_decode(text, strlen(text), &read, &n), 0);
    ck_assert_pstr_eq(read->overwrite, record.writes->overwrite);
    chxa_writes_free(read, n);
    format[strlen("\"format\":")] = _i ? '1' : '2';
    ck_assert_int_eq(chxa_writes_decode(text, strlen(text), &read, &n), CHXA_E_INVALID_RECORD);
    free(text);
    chxa_record_clear(&record);
}
END_TEST

START_TEST(a_drop_has_its_own_format)
{
    struct chxa_record record = record_with("1,2");
    struct chxa_write *read = NULL;
    size_t n = 0;
    char *text = NULL;
    record.writes->by_statement = true;
    chxa_record_sum(&record, &record);
    ck_assert_int_eq(chxa_record_encode(&record, &text), 0);
    ck_assert_uint_eq(chxa_record_format_of(text, strlen(text)), 8);
    free(text);
    ck_assert_int_eq(chxa_writes_encode(record.writes, 1, &text), 0);
    ck_assert_ptr_nonnull(strstr(text, "\"format\":5"));
    ck_assert_int_eq(chxa_writes_decode(text, strlen(text), &read, &n), 0);
    ck_assert(overwrite_is_drop(read) && read->truncates);
    ck_assert_str_eq(read->drops, "1,2");
    chxa_writes_free(read, n);
    free(text);
    chxa_record_clear(&record);
}
END_TEST

START_TEST(a_dropped_write_overwrites_nothing)
{
    struct chxa_record record = record_with("all");
    record.writes->dropped = true;
    chxa_record_sum(&record, &record);
    ck_assert(!overwrite_in(&record));
    ck_assert_ptr_null(overwrite_find(&record, &record.writes->target));
    chxa_record_clear(&record);
}
END_TEST

int main(void)
{
    return suite_main(60, NULL, NULL, {a_value_has_one_form, ROWS(values)},
                      {an_overwrite_has_its_own_format, 2}, {a_drop_has_its_own_format, 1},
                      {a_dropped_write_overwrites_nothing, 1});
}
