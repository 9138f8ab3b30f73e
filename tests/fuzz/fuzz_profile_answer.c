/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzz target of ClickHouse's list of an account's settings, and of the words of a view. The two
 * halves of the input are the caller's list and the node's. No setting that the node overrides may
 * come out.
 */
#include "callers/profile_compare.h"
#include "fuzz/target.h"
#include "sql/batch/view_groups.h"
#include "sql/batch/view_rows.h"
#include "sql/insert_head.h"
#include "tables/schema/table_schema.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct buf caller = {0}, node = {0};
    struct caller_profile profile = {0};
    struct error error = {0};
    buf_append(&caller, data, size / 2);
    buf_append(&node, data + size / 2, size - size / 2);
    if (profile_is_whole(&caller) && profile_is_whole(&node))
        profile_compare(&caller, &node, "ann", &profile, &error);
    assert(profile.differences.n <= profile.settings.n);
    for (size_t i = 0; i < profile.differences.n; i++)
        assert(!insert_setting_refused(profile.differences.items[i].name));
    assert(!view_rows_sees_block(buf_str(&caller)) ||
           view_rows_of(buf_str(&caller)) == VIEW_ROWS_DEPENDS);
    json_t *types = json_pack("{s:s, s:s}", "k", "UInt64", "v", "UInt64");
    const struct table_structure *table =
        table_schema_parse("{\"engine\":\"SummingMergeTree\",\"sorting_key\":\"k\"}");
    view_groups_merge(buf_str(&caller), types, table);
    table_structure_release(table);
    json_decref(types);
    profile_clear(&profile);
    error_clear(&error);
    buf_clear(&caller);
    buf_clear(&node);
    return 0;
}
