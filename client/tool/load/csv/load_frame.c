/* SPDX-License-Identifier: Apache-2.0
 *
 * See load_frame.h.
 */
#include "load_frame.h"

#include <inttypes.h>
#include <stdio.h>

#define RULE_DASHES 3U

/* The length of a field that is a piece of a rule; 0 if it is blank, SIZE_MAX if it is other text. */
static size_t dashes_in(const struct load_field *field)
{
    const char *at = field->at;
    size_t len = field->len, dashes = 0;
    load_trim(&at, &len);
    for (size_t i = 0; i < len; i++) {
        if (at[i] == '\0' || strchr("-=_:+| ", at[i]) == NULL)
            return SIZE_MAX;
        dashes += at[i] == '-' || at[i] == '=' || at[i] == '_';
    }
    return dashes || len == 0 ? len : SIZE_MAX;
}

bool load_frame_is_rule(const struct load_record *record, const struct load_record *header)
{
    size_t pieces = 0, long_pieces = 0, fitting = 0;
    for (size_t i = 0; i < record->n; i++) {
        size_t dashes = dashes_in(&record->fields[i]);
        const struct load_field *name = header && i < header->n ? &header->fields[i] : NULL;
        if (dashes == SIZE_MAX || (dashes == 0 && name && !load_field_is_blank(name)))
            return false;
        pieces += dashes > 0;
        long_pieces += dashes >= RULE_DASHES;
        fitting += dashes > 0 && name && dashes == name->len;
    }
    /* Only Markdown begins a line with its separator. */
    bool is_markdown = header && record->n > 2 && record->fields[0].len == 0 &&
                       record->fields[record->n - 1].len == 0;
    return pieces &&
           (long_pieces * 2 >= pieces || (fitting == pieces && pieces > 1) || is_markdown);
}

bool load_frame_is_end(const struct load_record *record, uint64_t rows)
{
    const struct load_field *field = record->fields;
    if (record->n > 1 || field->quote || field->len == 0)
        return false;
    if (*field->at == '+')
        return load_frame_is_rule(record, NULL);
    if (*field->at != '(')
        return false;
    char count[40];
    size_t len = (size_t)snprintf(count, sizeof count, "(%" PRIu64 " row", rows);
    return field->len > len && memcmp(field->at, count, len) == 0 &&
           field->at[field->len - 1] == ')';
}
