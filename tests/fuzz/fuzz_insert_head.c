/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzz target of the INSERT head: parses, rewrites, and parses what it wrote, which must be the
 * same statement on another target, with the same columns.
 */
#include "base/mem.h"
#include "fuzz/target.h"
#include "sql/insert_head.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const char *text = (const char *)data;
    struct insert_head head = {0};
    struct insert_head again = {0};
    struct error error = {0};
    struct buf out = {0};

    if (insert_head_parse(text, size, &head, &error) == 0) {
        insert_head_rewrite(text, size, &head, "d`b", "s_1", &out);
        if (insert_head_parse(out.data, out.len, &again, &error) != 0)
            abort();
        assert(strcmp(again.database, "d`b") == 0 && strcmp(again.table, "s_1") == 0);
        assert(again.source == head.source);
        for (size_t i = 0; i < again.n_settings; i++)
            assert(!insert_setting_refused(again.settings[i].name));
        assert((again.format != NULL) == (head.format != NULL));
        assert(!head.format || strcmp(again.format, head.format) == 0);
        assert(out.len - again.data_begin == head.end - head.data_begin ||
               head.source == INSERT_SELECT);
    }
    if (again.table) {
        char **names = NULL, **same = NULL;
        size_t n = 0, n_same = 0;
        bool good = insert_head_columns(text, size, &head, &names, &n);
        assert(good == insert_head_columns(out.data, out.len, &again, &same, &n_same));
        assert(n == n_same);
        for (size_t i = 0; i < n; i++)
            assert(*names[i] && strcmp(names[i], same[i]) == 0);
        mem_free_texts(names, n);
        mem_free_texts(same, n_same);
    }
    insert_head_clear(&head);
    insert_head_clear(&again);
    error_clear(&error);
    buf_clear(&out);
    return 0;
}
