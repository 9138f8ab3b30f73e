/* SPDX-License-Identifier: Apache-2.0
 *
 * A write's shares open in every format that a release has stored, and keep their text.
 */
#include "record/record_share.h"

#include "lib/suite.h"
#include "proto/errors.h"
#include "record/record_overwrite.h"
#include "unit/record/record_fixture.h"

#include <stdlib.h>
#include <string.h>

#define FIRST                                                                                      \
    "\"node\":\"n2\",\"id\":\"s\",\"cluster\":\"c\",\"shard\":2,\"rows\":10,\"bytes\":9,"          \
    "\"parts\":1"
#define PLACED FIRST ",\"table\":\"d.t\",\"partitions\":\"1,2\""

static const char *const stored[] = {
    "[{" FIRST "}]",
    "[{" PLACED ",\"overwrites\":\"\"}]",
    "[{" PLACED ",\"format\":2,\"views\":{\"d.v\":\"\"}}]",
    "[{" PLACED ",\"format\":3,\"combining\":[\"d.t\"]}]",
    "[{" PLACED ",\"format\":4,\"replicas\":{\"ab\":{\"fills\":true}}}]",
    "[{" PLACED ",\"format\":5,\"deletes\":true,\"unknown\":1}]",
};

static const char *const refused[] = {
    "[{" FIRST,
    "{" FIRST "}",
    "[1]",
    "[{" FIRST
    "},{\"node\":\"n2\",\"cluster\":\"c\",\"shard\":2,\"rows\":1,\"bytes\":9,\"parts\":1}]",
    "[{" FIRST ",\"table\":null}]",
    "[{" FIRST ",\"views\":[]}]",
    "[{" FIRST ",\"deletes\":1}]",
    "[{" FIRST ",\"format\":-1}]",
    "[{" FIRST ",\"format\":6}]",
};

/* Stores a write with this text, and reads it again. */
static int reopen(const char *shares, struct chxa_write **ret_write)
{
    struct chxa_write write = fixture_write();
    char *text = NULL;
    size_t n = 0;
    mem_replace(&write.shares, shares);
    ck_assert_int_eq(chxa_writes_encode(&write, 1, &text), 0);
    int code = chxa_writes_decode(text, strlen(text), ret_write, &n);
    chxa_write_clear(&write);
    free(text);
    return code;
}

START_TEST(each_format_opens)
{
    struct chxa_write *write = NULL;
    ck_assert_int_eq(reopen(stored[_i], &write), 0);
    ck_assert_str_eq(write->shares, stored[_i]);
    ck_assert_uint_eq(write->sent.n, 1);
    const struct chxa_share *share = write->sent.items;
    ck_assert_str_eq(share->node, "n2");
    ck_assert(share->shard == 2 && share->rows == 10 && share->bytes == 9 && share->parts == 1);
    ck_assert_pstr_eq(share->table, _i ? "d.t" : NULL);
    ck_assert_pstr_eq(share->overwrites, _i == 1 ? "" : NULL);
    ck_assert_uint_eq(json_object_size(share->views), _i == 2);
    ck_assert_uint_eq(json_array_size(share->combining), _i == 3);
    ck_assert_uint_eq(json_object_size(share->replicas), _i == 4);
    ck_assert(share->deletes == (_i == 5));
    /* A share without partitions may have rows in any. */
    ck_assert(overwrite_has_rows_in(write, "2"));
    ck_assert(overwrite_has_rows_in(write, "3") == (_i == 0));
    chxa_writes_free(write, 1);
}
END_TEST

START_TEST(damaged_shares_are_not_taken_for_none)
{
    struct chxa_write *write = NULL;
    ck_assert_int_eq(reopen(refused[_i], &write), CHXA_E_INVALID_RECORD);
}
END_TEST

int main(void)
{
    return suite_main(60, NULL, NULL, {each_format_opens, ROWS(stored)},
                      {damaged_shares_are_not_taken_for_none, ROWS(refused)});
}
