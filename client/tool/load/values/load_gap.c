/* SPDX-License-Identifier: Apache-2.0
 *
 * See load_gap.h.
 */
#include "load_gap.h"

#include "client/tool/tool.h"
#include "load_type.h"

#include <strings.h>

#define WORD_BYTES_MAX 12U

static bool is_text(const char *at, size_t len, const char *text)
{
    return text && len == strlen(text) && memcmp(at, text, len) == 0;
}

static bool is_zero_date(const char *at, size_t len)
{
    if (len < 10 || memcmp(at, "0000", 4) != 0 || load_is_digit(at[4]))
        return false;
    for (size_t i = 4; i < len; i++)
        if (at[i] == '\0' || strchr("0-/:. TZ", at[i]) == NULL)
            return false;
    return true;
}

enum load_gap load_gap_of(const struct load_notation *notation, const struct load_column *column,
                          const char *at, size_t len, enum load_form form)
{
    bool is_null = len == 4 && strncasecmp(at, "null", 4) == 0;
    if (is_null && form == LOAD_TOKEN)
        return LOAD_GAP_MARK;
    if (form == LOAD_BARE && is_text(at, len, notation->null))
        return LOAD_GAP_MARK;
    /* In CSV, ClickHouse does not look at the names of an Enum if the field is empty. */
    bool is_passed_over = len == 0 && form == LOAD_BARE && notation->reads_empty;
    if (column->kind == LOAD_ENUM && !is_passed_over && load_type_has_label(column, at, len))
        return LOAD_NO_GAP;
    if (len == 0)
        return LOAD_GAP_EMPTY;
    if (is_text(at, len, "\\N") || is_text(at, len, notation->null))
        return LOAD_GAP_MARK;
    if (column->kind == LOAD_DATE || column->kind == LOAD_TIME)
        if (is_zero_date(at, len))
            return LOAD_GAP_ZERO;
    return is_null ? LOAD_GAP_WORD : LOAD_NO_GAP;
}

static enum load_verdict send_as(struct load_value *value, const char *text, enum load_form form)
{
    value->form = form;
    return load_value_spell(value, text, strlen(text));
}

/* Spells a gap as the column's constant default or as 0, or refuses it. This is for cases in which
 * ClickHouse cannot be asked for the default. */
static enum load_verdict fill_in(const struct load_column *column, struct load_value *value)
{
    bool is_number = column->kind == LOAD_INTEGER || column->kind == LOAD_REAL;
    if (column->constant && strlen(column->constant) < sizeof value->text)
        return send_as(value, column->constant, is_number ? LOAD_BARE : LOAD_QUOTED);
    if (column->has_default)
        return load_value_bad(value, "is no value, and this ClickHouse would not use the default",
                              "fill it in, or leave the column out");
    if (is_number)
        return send_as(value, "0", LOAD_BARE);
    return load_value_bad(value, "is empty", "this ClickHouse needs a value, or a Nullable column");
}

static enum load_verdict fill_zero(const struct load_notation *notation,
                                   const struct load_column *column, size_t len,
                                   struct load_value *value)
{
    if (column->kind == LOAD_DATE)
        return len == 10 ? LOAD_VALUE_GOOD : send_as(value, "0000-00-00", value->form);
    if (!notation->reads_freely)
        return send_as(value, "0000-00-00 00:00:00", value->form);
    return send_as(value, "1970-01-01T00:00:00Z", value->form); /* or it would be this year */
}

enum load_verdict load_gap_fill(const struct load_notation *notation,
                                const struct load_column *column, enum load_gap gap, const char *at,
                                size_t len, struct load_value *value)
{
    const char *null = notation->sent_null;
    bool is_bare = value->form != LOAD_QUOTED, is_empty = gap == LOAD_GAP_EMPTY;
    bool is_null = is_bare && (null ? is_text(at, len, null) : gap == LOAD_GAP_MARK);
    bool is_understood = is_null || (is_empty && is_bare && notation->reads_empty);
    if (column->is_nullable) {
        if (is_empty && !is_bare && column->has_default && notation->reads_empty)
            return send_as(value, "", LOAD_BARE); /* the default, as without quotes */
        return is_understood || null == NULL ? LOAD_VALUE_GOOD : send_as(value, null, LOAD_BARE);
    }
    if (gap == LOAD_GAP_ZERO)
        return fill_zero(notation, column, len, value);
    if (gap == LOAD_GAP_WORD)
        return load_value_bad(value, "is no value, and the column is not Nullable",
                              "leave it empty, to get the column's default");
    bool has_default = column->has_default && !(is_empty && notation->ignores_defaults);
    if (!has_default && is_empty && load_type_has_label(column, "", 0))
        return send_as(value, "", LOAD_QUOTED);
    if (!has_default && column->lacks_zero)
        return load_value_bad(value, "is no value, and the Enum has none for that",
                              "ClickHouse would store 0, and could not read the table any more. "
                              "Fill it in, or give the column a DEFAULT, or make it Nullable");
    /* An old server takes JSON's null, but not for the column's own default. */
    if (is_understood && !(notation->is_old && (has_default || notation->syntax != LOAD_IN_JSON)))
        return LOAD_VALUE_GOOD;
    if (is_empty && !has_default && column->kind == LOAD_INTEGER)
        return LOAD_VALUE_GOOD;
    if (column->has_default && !has_default)
        return LOAD_VALUE_GOOD;
    return notation->reads_null && null ? send_as(value, null, LOAD_BARE) : fill_in(column, value);
}

const char *load_gap_advice(const struct load_notation *notation, const struct load_column *column,
                            const char *at, size_t len)
{
    bool is_file = notation->syntax == LOAD_IN_CSV || notation->syntax == LOAD_IN_TSV;
    if (!is_file || !(column->is_nullable || column->has_default) || len > WORD_BYTES_MAX)
        return NULL;
    bool is_word = true;
    for (size_t i = 0; i < len; i++) {
        if (load_is_digit(at[i]) || at[i] == '\'' || (unsigned char)at[i] < ' ')
            return NULL;
        is_word = is_word && (at[i] | 0x20) >= 'a' && (at[i] | 0x20) <= 'z';
    }
    const char *quote = is_word ? "" : "'";
    return tool_printf("if it stands for no value, say --setting "
                       "format_%s_null_representation=%s%.*s%s",
                       notation->syntax == LOAD_IN_CSV ? "csv" : "tsv", quote, (int)len, at, quote);
}
