/* SPDX-License-Identifier: Apache-2.0
 *
 * See load_parquet.h. A file is "PAR1", the data, the footer, its length in 4 bytes, and "PAR1".
 * Nothing points into the footer, so a name in it may change its length.
 */
#include "load_parquet.h"

#include "load_footer.h"
#include "load_stamp.h"
#include "tool.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#define FOOTER_BYTES_MAX ((size_t)16 << 20) /* the schema is at its start */
#define DAY_SECONDS      86400

/* `with` is sent in the place of the file's bytes from `at` to `end`. */
struct load_patch {
    uint64_t at, end;
    const char *with;
    size_t with_len;
};

struct check {
    const struct load_table *table;
    struct load_footer footer;
    const struct load_column **columns; /* for each field; NULL: no column takes it whole */
    const struct load_column *twice;    /* two fields name it loosely */
    struct load_fault *fault;
};

/* ---- names ---- */

/* Gives each column to the field that names it best. Returns a name that is no column, or NULL. */
static const char *assign(struct check *check, enum load_match *best)
{
    const struct load_table *table = check->table;
    size_t *owners = tool_alloc(table->n_columns * sizeof *owners);
    const char *unknown = NULL;
    for (size_t i = 0; i < check->footer.n_fields; i++) {
        const char *name = check->footer.fields[i].name;
        enum load_match match;
        size_t column = load_table_find(table, name, &match);
        bool is_known = match != LOAD_MATCH_NONE;
        if (match == LOAD_MATCH_LOOSE && best[column] == match)
            check->twice = check->twice ? check->twice : &table->columns[column];
        if (is_known && match > best[column] && column < table->n_expected) {
            if (check->columns[owners[column]] == &table->columns[column])
                check->columns[owners[column]] = NULL;
            best[column] = match;
            owners[column] = i;
            check->columns[i] = &table->columns[column];
        }
        for (size_t j = 0; j < table->n_expected && match == LOAD_MATCH_NONE; j++)
            if (load_column_is_within(&table->columns[j], name)) {
                best[j] = LOAD_MATCH_EXACT;
                is_known = true;
            }
        if (!is_known && unknown == NULL && strncmp(name, "__index_level_", 14) != 0)
            unknown = name;
    }
    return unknown;
}

static bool check_names(struct check *check, enum load_match *best)
{
    const struct load_table *table = check->table;
    const char *unknown = assign(check, best);
    const struct load_column *missing = NULL;
    bool any = false;
    for (size_t i = table->n_expected; i > 0; i--) {
        missing = best[i - 1] ? missing : &table->columns[i - 1];
        any = any || best[i - 1];
    }
    if (check->twice && best[check->twice - table->columns] == LOAD_MATCH_LOOSE)
        return load_refuse(check->fault, 0, "rename one of them",
                           "two of the file's columns could be column %.80s", check->twice->name);
    if (!any)
        return load_table_refuse_names(table, "the file has",
                                       check->footer.n_fields ? check->footer.fields[0].name : "",
                                       0, "Rename the file's columns", check->fault);
    return unknown == NULL ||
           load_table_allow_unknown(table, unknown, missing, 0, "", check->fault);
}

static void add_patch(struct load_parquet *parquet, struct load_patch patch)
{
    parquet->patches = tool_grow(parquet->patches, parquet->n_patches, sizeof patch);
    parquet->patches[parquet->n_patches++] = patch;
}

/* ClickHouse can ignore the case of a name, and no more. `whole` is the footer's length. */
static void plan_names(struct load_parquet *parquet, const struct check *check,
                       const enum load_match *best, uint64_t size, uint64_t whole)
{
    const uint64_t footer_at = size - 8 - whole;
    for (size_t i = 0; i < check->footer.n_fields; i++) {
        const struct load_field *field = &check->footer.fields[i];
        const struct load_column *column = check->columns[i];
        enum load_match match = column ? best[column - check->table->columns] : LOAD_MATCH_NONE;
        parquet->ignores_case = parquet->ignores_case || match == LOAD_MATCH_CASE;
        if (match != LOAD_MATCH_LOOSE)
            continue;
        char *with = tool_alloc(column->name_len + 10);
        size_t len = 0;
        for (size_t left = column->name_len; left; left >>= 7)
            with[len++] = (char)((left & 0x7f) | (left > 0x7f ? 0x80 : 0));
        memcpy(with + len, column->name, column->name_len);
        len += column->name_len;
        uint64_t at = footer_at + field->name_at;
        add_patch(parquet, (struct load_patch){at, at + field->name_bytes, with, len});
        whole = whole + len - field->name_bytes;
    }
    if (parquet->n_patches) {
        uint32_t length = htole32((uint32_t)whole);
        const char *with = memcpy(tool_alloc(sizeof length), &length, sizeof length);
        add_patch(parquet, (struct load_patch){size - 8, size - 4, with, sizeof length});
    }
}

/* ---- values: each judge returns NULL, or what is wrong ---- */

static const char *judge_integer(const struct load_column *column,
                                 const struct load_extreme *extreme)
{
    if (column->bits == 0 || column->bits > 64)
        return NULL;
    long double value = extreme->value;
    long double most = (long double)(UINT64_MAX >> (64 - column->bits + column->is_signed));
    if (value > most || value < (column->is_signed ? -most - 1 : 0))
        return "is out of range";
    value = value < 0 ? -value : value;
    return value > (long double)(uint64_t)value && !extreme->is_rounded ? "is not a whole number"
                                                                        : NULL;
}

static const char *judge_time(const struct load_column *column, long double seconds,
                              const char **shown)
{
    struct tm day;
    if (seconds < -1e15L || seconds > 1e15L || !gmtime_r(&(time_t){(time_t)seconds}, &day))
        return "is out of range";
    int64_t whole =
        (day.tm_year + INT64_C(1900)) * 10000 + (day.tm_mon + 1) * INT64_C(100) + day.tm_mday;
    bool is_narrow = column->kind == LOAD_TIME && !column->is_wide;
    if (is_narrow ? seconds >= 0 && seconds < 0x1p32L
                  : whole >= column->first_day && whole <= column->last_day)
        return NULL;
    *shown = tool_printf("%04d-%02d-%02d", day.tm_year + 1900, day.tm_mon + 1, day.tm_mday);
    return "is out of range";
}

/* A plain number for a date: days, or a Unix time in seconds. */
static const char *judge_count(const struct load_column *column, long double count)
{
    struct load_value value;
    if (column->is_wide || (column->kind == LOAD_DATE && count >= 1e8L && count < 0x1p32L))
        return NULL;
    if (count < 0 || count >= 0x1p32L)
        return "is out of range";
    char text[16];
    int len = snprintf(text, sizeof text, "%" PRIu32, (uint32_t)count);
    enum load_verdict verdict =
        load_stamp_check(&(struct load_notation){0}, column, text, (size_t)len, true, &value);
    return verdict == LOAD_VALUE_BAD ? value.problem : NULL;
}

/* "throw" does not count: ClickHouse's reader of Parquet ignores it. */
static bool may_overflow(const struct load_table *table)
{
    const char *given = load_table_given(table, "date_time_overflow_behavior");
    return given && strcmp(given, "throw") != 0;
}

static bool check_extreme(void *context, const struct load_extreme *extreme)
{
    const struct check *check = context;
    const struct load_column *column = check->columns[extreme->field];
    enum load_field_kind kind = check->footer.fields[extreme->field].kind;
    const char *problem = NULL, *shown = NULL;
    long double value = extreme->value;
    if (column == NULL)
        return true;
    if (column->kind == LOAD_INTEGER && kind == LOAD_FIELD_NUMBER)
        problem = judge_integer(column, extreme);
    if ((column->kind == LOAD_DATE || column->kind == LOAD_TIME) && !may_overflow(check->table))
        problem =
            kind == LOAD_FIELD_NUMBER
                ? judge_count(column, value)
                : judge_time(column, kind == LOAD_FIELD_DATE ? value * DAY_SECONDS : value, &shown);
    if (problem == NULL)
        return true;
    bool is_long = (value >= 1e15L && value < 1e20L) || (value <= -1e15L && value > -1e20L);
    shown = shown ? shown : tool_printf("%.*Lg", is_long ? 20 : 15, value);
    return load_refuse(check->fault, 0,
                       "ClickHouse would store another value. Mend it, or change the column's type",
                       "rows %" PRIu64 " to %" PRIu64 ": column %.80s (%.60s): %s %s",
                       extreme->first_row, extreme->last_row, column->name, column->type, shown,
                       problem);
}

/* ---- the file ---- */

static bool measure_footer(const struct load_source *source, size_t *ret_len,
                           struct load_fault *fault)
{
    unsigned char head[4], tail[8];
    if (pread(source->fd, head, 4, source->from) != 4 || memcmp(head, "PAR", 3) != 0)
        return load_refuse(fault, 0, "a download may have failed, or --format must name another",
                           "it is not a Parquet file");
    if (source->size < 12 ||
        pread(source->fd, tail, 8, source->from + (off_t)source->size - 8) != 8 ||
        memcmp(tail + 4, "PAR1", 4) != 0)
        return load_refuse(fault, 0, NULL, "the Parquet file is cut short, or encrypted");
    *ret_len = tail[0] | (size_t)tail[1] << 8 | (size_t)tail[2] << 16 | (size_t)tail[3] << 24;
    return true;
}

bool load_parquet_check(struct load_parquet *parquet, const struct load_table *table,
                        const struct load_source *source, struct load_fault *fault)
{
    struct check check = {.table = table, .fault = fault};
    size_t whole = 0;
    if (!measure_footer(source, &whole, fault))
        return false;
    size_t len = whole < FOOTER_BYTES_MAX ? whole : FOOTER_BYTES_MAX;
    unsigned char *bytes = load_checked(malloc(len + 1));
    bool is_good = whole <= source->size - 12 &&
                   pread(source->fd, bytes, len,
                         source->from + (off_t)(source->size - 8 - whole)) == (ssize_t)len &&
                   load_footer_read(bytes, len, &check.footer);
    if (!is_good)
        load_refuse(fault, 0, NULL, "the footer of the Parquet file is damaged");
    enum load_match *best = tool_alloc(table->n_columns * sizeof *best);
    check.columns = (const struct load_column **)tool_alloc(check.footer.n_fields * sizeof(void *));
    is_good = is_good && check_names(&check, best) &&
              load_footer_visit(&check.footer, check_extreme, &check);
    if (is_good)
        plan_names(parquet, &check, best, source->size, whole);
    free(bytes);
    return is_good;
}

ptrdiff_t load_parquet_read(struct load_parquet *parquet, struct load_source *source, size_t most,
                            struct load_bytes *out, struct load_fault *fault)
{
    const struct load_patch *patch =
        parquet->n_done < parquet->n_patches ? &parquet->patches[parquet->n_done] : NULL;
    bool is_within = patch && source->at >= patch->at;
    uint64_t left = patch ? (is_within ? patch->end : patch->at) - source->at : most;
    most = left < most ? (size_t)left : most;
    ptrdiff_t n = load_source_read(source, load_bytes_reserve(out, most), most, fault);
    if (n > 0 && !is_within)
        out->len += (size_t)n;
    if (is_within && source->at == patch->end) {
        load_bytes_add(out, patch->with, patch->with_len);
        parquet->n_done++;
    }
    return n;
}
