/* SPDX-License-Identifier: Apache-2.0
 *
 * See load_split.h. This runs for every field of every file, so the common case comes first.
 */
#include "load_split.h"

#include "client/tool/tool.h"

#include <stdlib.h>

static const char *skip_padding(const char *at, char delimiter)
{
    while ((*at == ' ' || *at == '\t') && *at != delimiter)
        at++;
    return at;
}

/* Returns the closing quote, or NULL if the text ends before it. */
static const char *read_quoted(const struct load_dialect *dialect, const char *at, const char *end,
                               struct load_field *field, struct load_record *record)
{
    const char quote = *at++, escape = (char)(dialect->quoting == LOAD_BACKSLASHES ? '\\' : quote);
    *field = (struct load_field){.at = at, .quote = quote};
    for (;;) {
        at = load_find(at, quote, escape, &field->is_high);
        if (at >= end)
            return NULL;
        if (*at == '\\') {
            field->has_escapes = true;
            at += at[1] == quote || at[1] == '\\' ? 2 : 1;
        } else if (*at != quote) {
            record->lines += *at == '\n' || at[1] != '\n';
            at++;
        } else if (at[1] == quote) {
            field->has_escapes = true;
            at += 2;
        } else {
            field->len = (uint32_t)(at - field->at);
            return at;
        }
    }
}

/* Reads the rest of an unquoted field, from a backslash or a CR on. Returns the field's end. */
static const char *read_rest(const struct load_dialect *dialect, const char *at, const char *end,
                             struct load_field *field, struct load_record *record)
{
    char escape = (char)(dialect->quoting == LOAD_ESCAPES ? '\\' : '\n');
    for (;;) {
        if (*at == '\\' && escape == '\\') {
            field->has_escapes = true;
            bool takes_next = at + 1 < end && at[1] != '\r' && (unsigned char)at[1] < 0x80;
            record->lines += takes_next && at[1] == '\n';
            at += takes_next ? 2 : 1;
        } else if (*at == '\r' && at[1] != '\n' && dialect->cr_is_data) {
            at++;
        } else {
            return at;
        }
        at = load_find(at, dialect->delimiter, escape, &field->is_high);
    }
}

static enum load_split end_record(const struct load_dialect *dialect, const char *at,
                                  const char *end, bool ended, struct load_record *record)
{
    if (!ended && at + (*at == '\r') >= end)
        return LOAD_SPLIT_MORE;
    bool is_crlf = *at == '\r' && at + 1 < end && at[1] == '\n';
    record->has_own_end = is_crlf ? !load_dialect_is_tsv(dialect) : at < end && *at == '\n';
    record->next = at < end ? at + 1 + is_crlf : end;
    record->lines++;
    return LOAD_SPLIT_DONE;
}

static bool grow(struct load_record *record)
{
    if (record->room >= LOAD_FIELDS_MAX)
        return false;
    record->room = record->room ? 2 * record->room : 32;
    record->room = record->room < LOAD_FIELDS_MAX ? record->room : LOAD_FIELDS_MAX;
    record->fields = load_checked(realloc(record->fields, record->room * sizeof *record->fields));
    return true;
}

static bool opens(const struct load_dialect *dialect, char c)
{
    return c == '"' ? dialect->quoting <= LOAD_BOTH_QUOTES
                    : c == '\'' && dialect->quoting == LOAD_BOTH_QUOTES;
}

enum load_split load_split(const struct load_dialect *dialect, const char *at, const char *end,
                           bool ended, struct load_record *record)
{
    const char delimiter = dialect->delimiter;
    const char escape = (char)(dialect->quoting == LOAD_ESCAPES ? '\\' : '\n');
    record->lines = 0;
    for (size_t n = 0;; at++) {
        if (n == record->room && !grow(record))
            return LOAD_SPLIT_TOO_WIDE;
        struct load_field *field = &record->fields[n++];
        record->n = n;
        /* Spaces, tabs and both quotes sort before digits and letters. */
        if ((unsigned char)*at <= '\'' && opens(dialect, *skip_padding(at, delimiter))) {
            record->quote = skip_padding(at, delimiter);
            at = read_quoted(dialect, record->quote, end, field, record);
            if (at == NULL)
                return ended ? LOAD_SPLIT_OPEN_QUOTE : LOAD_SPLIT_MORE;
            at = skip_padding(at + 1, delimiter);
            record->next = at;
            if (*at != delimiter && *at != '\n' && *at != '\r')
                return LOAD_SPLIT_AFTER_QUOTE;
        } else {
            const char *begin = at;
            bool high = false;
            at = load_find(at, delimiter, escape, &high);
            *field = (struct load_field){.at = begin, .is_high = high};
            if (*at != delimiter && *at != '\n')
                at = read_rest(dialect, at, end, field, record);
            field->len = (uint32_t)(at - begin);
        }
        if (*at != delimiter)
            return end_record(dialect, at, end, ended, record);
    }
}

bool load_field_is_blank(const struct load_field *field)
{
    const char *at = field->at;
    size_t len = field->len;
    load_trim(&at, &len);
    return len == 0;
}

size_t load_record_width(const struct load_record *record)
{
    size_t n = record->n;
    while (n > 0 && load_field_is_blank(&record->fields[n - 1]))
        n--;
    return n;
}

char *load_field_name(const struct load_field *field)
{
    const char *at = field->at;
    size_t len = field->len, n = 0;
    load_trim(&at, &len);
    char *name = tool_alloc(len + 1);
    char escape = (char)(field->quote ? field->quote : '\\');
    for (size_t i = 0; i < len; i++) {
        if (field->has_escapes && at[i] == escape && i + 1 < len && strchr("\"'\\", at[i + 1]))
            i++;
        name[n++] = at[i];
    }
    return name;
}
