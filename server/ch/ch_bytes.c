/* SPDX-License-Identifier: Apache-2.0
 *
 * See ch_bytes.h.
 */
#include "ch/ch_bytes.h"

#include "base/buf.h"
#include "base/mem.h"
#include "proto/text.h"

#include <stdlib.h>
#include <string.h>

#define REPLACEMENT "\xEF\xBF\xBD"

bool ch_bytes_may_lack(const char *text)
{
    return strstr(text, REPLACEMENT) != NULL;
}

bool ch_bytes_are_lost(const struct ch_answer *answer)
{
    return answer->code == 0 && ch_bytes_may_lack(answer->body);
}

static void decode(json_t *string, enum ch_bytes_form form)
{
    const char *hex = json_string_value(string);
    size_t n = json_string_length(string) / 2;
    char *bytes = mem_alloc(n + 1);
    struct buf text = {0};
    for (size_t i = 0; i < n; i++)
        bytes[i] = (char)(chxa_hex_value(hex[2 * i]) * 16 + chxa_hex_value(hex[2 * i + 1]));
    for (size_t i = 0; i < n;) {
        size_t step = bytes[i] == '\0' ? 0 : form == CH_BYTES_RAW ? 1 : chxa_utf8_step(bytes + i);
        if (step)
            buf_append(&text, bytes + i, step);
        else
            buf_printf(&text, "\\x%02X", (unsigned char)bytes[i]);
        i += step ? step : 1;
    }
    json_string_set_nocheck(string, buf_str(&text));
    buf_clear(&text);
    free(bytes);
}

void ch_bytes_decode(const json_t *rows, size_t cell, enum ch_bytes_form form)
{
    for (size_t i = 0; i < json_array_size(rows); i++) {
        json_t *value = json_array_get(json_array_get(rows, i), cell);
        if (json_is_string(value))
            decode(value, form);
        for (size_t j = 0; j < json_array_size(value); j++)
            decode(json_array_get(value, j), form);
    }
}
