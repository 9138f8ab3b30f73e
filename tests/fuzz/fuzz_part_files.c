/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzz target of what is read from a part's directory: its name, by both syntaxes; count.txt; and where an old-syntax part has none,
 * the types of columns.txt and the sizes of checksums.txt. The input up to the first NUL is the text, what follows the latter.
 */
#include "fuzz/folder.h"
#include "fuzz/target.h"
#include "staging/part_dirs.h"
#include "staging/part_files.h"

#include <stdio.h>
#include <unistd.h>

static void check_name(const char *name, bool old_syntax)
{
    struct part_name parsed;
    if (!part_name_parse(name, old_syntax, &parsed))
        return;
    assert(parsed.min_block <= parsed.max_block);
    assert(parsed.partition_len < strlen(name));
}

static void check_rows(const char *text, size_t text_len, const char *sums, size_t sums_len)
{
    char folder[] = FUZZ_FOLDER;
    int dir = fuzz_make_folder(folder);
    struct error error = {0};
    uint64_t rows = 0;
    fuzz_put_file(dir, "count.txt", text, text_len);
    if (part_rows_read(dir, folder, false, &rows, &error) == 0) {
        char again[32];
        int len = snprintf(again, sizeof again, "%llu", (unsigned long long)rows);
        assert(strtoull(text, NULL, 10) == rows && text_len >= (size_t)len);
    }
    unlinkat(dir, "count.txt", 0);
    fuzz_put_file(dir, "columns.txt", text, text_len);
    fuzz_put_file(dir, CHECKSUMS_FILE, sums, sums_len);
    (void)part_rows_read(dir, folder, true, &rows, &error);
    unlinkat(dir, "columns.txt", 0);
    unlinkat(dir, CHECKSUMS_FILE, 0);
    close(dir);
    rmdir(folder);
    error_clear(&error);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char *text = fuzz_text(data, size);
    size_t len = strlen(text);
    check_name(text, false);
    check_name(text, true);
    check_rows(text, len, len < size ? text + len + 1 : "", len < size ? size - len - 1 : 0);
    free(text);
    return 0;
}
