/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzz target of RowBinary, Native and the names of their types. A body that can be joined can also
 * follow itself, and cannot be joined without its last byte unless that is a whole row. The first
 * byte chooses the format, the rest of the first line is the type of the column c, and the body
 * follows.
 */
#include "base/buf.h"
#include "format/batch_body.h"
#include "fuzz/target.h"

static const char *const formats[] = {"Native", "RowBinary", "RowBinaryWithDefaults",
                                      "RowBinaryWithNames", "RowBinaryWithNamesAndTypes"};

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const char *text = (const char *)data, *end = size ? memchr(text + 1, '\n', size - 1) : NULL;
    if (end == NULL)
        return 0;
    size_t kind = data[0] % (sizeof formats / sizeof *formats);
    const struct batch_column columns[] = {{"c", text + 1, (size_t)(end - text) - 1},
                                           {"n", "UInt16", strlen("UInt16")}};
    struct batch_body body = {formats[kind], columns, 2, end + 1, size - (size_t)(end + 1 - text),
                              false};
    struct batch_header header, again;
    if (!batch_body_joins(&body, &header))
        return 0;
    assert(header.bytes < body.len);
    struct buf twice = {0};
    buf_append(&twice, body.data, body.len);
    buf_append(&twice, body.data + header.bytes, body.len - header.bytes);
    body.data = twice.data;
    body.len = twice.len;
    assert(batch_body_joins(&body, &again) && strcmp(again.key, header.key) == 0);
    body.len--;
    assert(!batch_body_joins(&body, &again) || header.bytes > 0); /* a header may name only c */
    buf_clear(&twice);
    return 0;
}
