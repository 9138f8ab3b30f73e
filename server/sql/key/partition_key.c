/* SPDX-License-Identifier: Apache-2.0
 *
 * See partition_key.h.
 */
#include "sql/key/partition_key.h"

#include "base/mem.h"
#include "proto/member.h"
#include "proto/text.h"
#include "sql/select_text.h"
#include "sql/sql.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <time.h>

#define DIGITS     "0123456789"
#define HASH_BYTES 32U

/* ---- the key ---- */

/* Returns the arguments if the expression is one call of the function, or NULL. The caller frees them. */
static char *arguments_of(const char *expression, const char *function)
{
    if (!chxa_has_prefix(expression, function) || expression[strlen(function)] != '(')
        return NULL;
    struct insert_lexer lexer = select_lexer(expression + strlen(function) + 1);
    bool is_closed = false;
    char *arguments = select_until(&lexer, ")", &is_closed);
    if (!is_closed || lexer.pos < lexer.len)
        mem_replace(&arguments, NULL);
    return arguments;
}

/* Adds each stored DateTime column without a time zone to the DESCRIBE and to key->times, so that
 * the answer shows its zone. */
static void put_time_columns(struct partition_key *key, const struct table_structure *structure,
                             struct buf *sql)
{
    key->times = mem_made(json_object());
    structure_foreach (structure, column) {
        const char *name = column->name, *type = column->type;
        bool is_escaped = strstr(name, "\\x") != NULL; /* the real name is not UTF-8 */
        if (!chxa_has_prefix(type, "DateTime") || strchr(type, '\'') || is_escaped ||
            !column->is_stored)
            continue;
        sql_put(sql, "toTimeZone(%i, timezoneOf(%i)), ", name, name);
        json_object_set_new(key->times, name, json_null());
    }
}

void partition_key_begin(struct partition_key *key, const char *database, const char *table,
                         const struct table_structure *structure, struct buf *sql)
{
    const char *text = structure->partition_key;
    char *list = arguments_of(text, *text == '(' ? "" : "tuple");
    key->text = mem_strdup(*text ? text : "tuple()");
    key->expressions = select_split(list ? list : text, &key->n);
    key->types = mem_array(key->n, sizeof *key->types);
    buf_puts(sql, "DESCRIBE (SELECT ");
    for (size_t i = 0; i < key->n; i++)
        buf_printf(sql, "%s AS chxa_key_%zu, ", key->expressions[i], i);
    put_time_columns(key, structure, sql);
    sql_put(sql, "toDateTime(0, timezone()) FROM %t)", database, table);
    free(list);
}

bool partition_key_finish(struct partition_key *key, const json_t *rows)
{
    for (size_t i = 0; i < key->n; i++)
        key->types[i] = mem_strdup(member_at(json_array_get(rows, i), 1));
    size_t row = key->n;
    for (void *at = json_object_iter(key->times); at; at = json_object_iter_next(key->times, at))
        json_object_iter_set_new(key->times, at,
                                 json_string(member_at(json_array_get(rows, row++), 1)));
    key->zone = arguments_of(member_at(json_array_get(rows, row), 1), "DateTime");
    return key->zone != NULL;
}

void partition_key_clear(struct partition_key *key)
{
    free(key->text);
    mem_free_texts(key->expressions, key->n);
    mem_free_texts(key->types, key->n);
    free(key->zone);
    json_decref(key->times);
    *key = (struct partition_key){0};
}

char *partition_key_describe(const struct table_structure *structure)
{
    struct insert_lexer lexer = select_lexer(structure->partition_key);
    struct buf text = {0};
    buf_puts(&text, lexer.len ? lexer.text : "tuple()");
    for (struct token token = insert_lexer_next(&lexer);
         token.kind != TOKEN_END && token.kind != TOKEN_ERROR; token = insert_lexer_next(&lexer)) {
        char *name = token.kind == TOKEN_WORD || token.kind == TOKEN_QUOTED
                         ? token_name(&lexer, &token)
                         : NULL;
        const struct table_column *column = structure_find(structure, name);
        if (column)
            buf_printf(&text, " with %s %s", name, column->type);
        free(name);
    }
    return buf_take(&text);
}

/* ---- what a function can return ---- */

static bool is_call(const char *expression, const char *function)
{
    char *arguments = arguments_of(expression, function);
    bool found = arguments != NULL;
    free(arguments);
    return found;
}

/* Parses a number of the form YYYYMMDD. Returns false if it is no valid date. */
static bool read_date(long long number, struct tm *ret_date)
{
    if (number < 19000101 || number > 99991231)
        return false;
    int month = (int)(number / 100 % 100) - 1;
    *ret_date = (struct tm){
        .tm_year = (int)(number / 10000) - 1900, .tm_mon = month, .tm_mday = (int)(number % 100)};
    timegm(ret_date);
    return ret_date->tm_mon == month;
}

/* True if an expression of type Date may give this YYYYMMDD. toMonday, for example, gives only
 * Mondays. */
static bool may_be_date(const char *expression, long long number)
{
    struct tm date;
    if (!read_date(number, &date) || number < 19700101 || number > 21490606)
        return false;
    if (number == 19700101) /* what is earlier ends up here */
        return true;
    if (is_call(expression, "toMonday"))
        return date.tm_wday == 1;
    if (is_call(expression, "toStartOfWeek"))
        return date.tm_wday <= (strchr(expression, ',') != NULL);
    if (is_call(expression, "toLastDayOfMonth"))
        return !read_date(number + 1, &date);
    if (is_call(expression, "toStartOfYear"))
        return date.tm_yday == 0;
    if (is_call(expression, "toStartOfQuarter"))
        return date.tm_mday == 1 && date.tm_mon % 3 == 0;
    if (is_call(expression, "dateTrunc")) /* for a day or less, it gives no Date */
        return strncasecmp(expression + strlen("dateTrunc("), "'week'", strlen("'week'")) == 0
                   ? date.tm_wday == 1
                   : date.tm_mday == 1;
    if (is_call(expression, "toStartOfInterval") && strstr(expression, ", toIntervalMonth(1))"))
        return date.tm_mday == 1;
    return !is_call(expression, "toStartOfMonth") || date.tm_mday == 1;
}

/* True for YYYYMMDD or YYYYMM, up to the last year that ClickHouse's calendar has. */
static bool reads_as_date(long long number)
{
    struct tm date;
    return number > 0 && number <= 22991231 &&
           read_date(number <= 229912 ? number * 100 + 1 : number, &date);
}

/* Returns N for `… % N`, or 0. ClickHouse prints brackets around an operator within another. */
static long long modulus_of(const char *expression)
{
    struct insert_lexer lexer = select_lexer(expression);
    bool found = false;
    char *end = NULL;
    free(select_until(&lexer, "%", &found));
    long long modulus = strtoll(expression + lexer.pos, &end, 10);
    return found && *end == '\0' && modulus > 0 ? modulus : 0;
}

/* False if the expression calls a known calendar function that never returns this number. */
static bool may_return(const char *expression, long long number)
{
    static const struct {
        const char *function;
        long long least, most, step;
    } ranges[] = {
        {"toYear", 1900, 9999, 1},
        {"toQuarter", 1, 4, 1},
        {"toMonth", 1, 12, 1},
        {"toDayOfMonth", 1, 31, 1},
        {"toDayOfWeek", 0, 7, 1},
        {"toHour", 0, 23, 1},
        /* Zones differ by quarters of an hour. */
        {"toStartOfDay", 0, UINT32_MAX, 900},
        {"toStartOfHour", 0, UINT32_MAX, 900},
    };
    struct tm date;
    for (size_t i = 0; i < sizeof ranges / sizeof ranges[0]; i++)
        if (is_call(expression, ranges[i].function))
            return number >= ranges[i].least && number <= ranges[i].most &&
                   number % ranges[i].step == 0;
    if (is_call(expression, "toYYYYMM"))
        return number > 0 && number < 1000000 && read_date(number * 100 + 1, &date);
    return !is_call(expression, "toYYYYMMDD") || read_date(number, &date);
}

/* ---- what a type can hold ---- */

/* Returns the type inside any LowCardinality and Nullable. Their closing brackets remain. */
static const char *unwrapped(const char *type)
{
    while (chxa_has_prefix(type, "LowCardinality(") || chxa_has_prefix(type, "Nullable("))
        type = strchr(type, '(') + 1;
    return type;
}

/* True if the unwrapped type's name is one of these words. */
static bool is_one_of(const char *type, const char *names)
{
    char *name = mem_strndup(unwrapped(type), strcspn(unwrapped(type), "()"));
    bool found = chxa_has_word(names, name, strncmp);
    free(name);
    return found;
}

#define INTEGERS "UInt8 UInt16 UInt32 UInt64 Int8 Int16 Int32 Int64"
#define NUMBERED INTEGERS " Bool Enum8 Enum16 Date Date32 DateTime"
#define HASHED                                                                                     \
    "String FixedString UUID IPv6 Float32 Float64 Decimal DateTime64 UInt128 UInt256 Int128 "      \
    "Int256 Array Tuple Map"

static bool is_in_enum(const char *type, long long number)
{
    for (const char *at = strstr(type, "' = "); at; at = strstr(at + 1, "' = "))
        if (strtoll(at + strlen("' = "), NULL, 10) == number)
            return true;
    return false;
}

/* False if the number is outside the type's range. */
static bool may_hold(const char *type, long long number)
{
    const char *name = unwrapped(type);
    if (is_one_of(type, INTEGERS)) {
        unsigned long bits = strtoul(name + strcspn(name, DIGITS), NULL, 10) - (*name != 'U');
        return (number >= 0 || *name != 'U') &&
               (bits >= 63 || (number < 1LL << bits && number >= -(1LL << bits)));
    }
    if (is_one_of(type, "Enum8 Enum16"))
        return is_in_enum(type, number);
    if (is_one_of(type, "Date Date32")) /* days since 1970, within years of four digits */
        return number > -1000000 && number < 3000000;
    if (is_one_of(type, "DateTime"))
        return number >= 0 && number <= UINT32_MAX;
    return !is_one_of(type, "Bool") || number == 0 || number == 1;
}

/* ---- ids ---- */

/* True if one expression of the key may put this number into an id. For % the type's range does not
 * count: in a partition key, % may have another type than in a SELECT, and overflow it. */
static bool may_give_number(const char *expression, const char *type, long long number)
{
    long long modulus = modulus_of(expression);
    if (strcmp(type, "Date") == 0)
        return may_be_date(expression, number);
    if (modulus)
        return number < modulus && (*unwrapped(type) == 'U' ? number >= 0 : number > -modulus);
    return may_hold(type, number) && may_return(expression, number);
}

/* True if the id is one possible number for each expression of the key, with dashes between
 * them. */
static bool may_be_numbers(const struct partition_key *key, const char *id)
{
    for (size_t i = 0; i < key->n; i++) {
        const char *digits = id + (*id == '-');
        const char *end = digits + strspn(digits, DIGITS);
        if (end == digits || end - digits > 20 || (*digits == '0' && end != id + 1) ||
            *end != (i + 1 < key->n ? '-' : '\0') || is_one_of(key->types[i], HASHED) ||
            !may_give_number(key->expressions[i], key->types[i], strtoll(id, NULL, 10)))
            return false;
        id = end + 1;
    }
    return key->n > 0;
}

/* True if the id is a hash and the key may be hashed, or is numbers that the key may give. A type
 * that we do not know may give either form. */
bool partition_key_may_give(const struct partition_key *key, const char *id)
{
    bool is_hash = strlen(id) == HASH_BYTES && strspn(id, DIGITS "abcdef") == HASH_BYTES;
    for (size_t i = 0; is_hash && i < key->n; i++)
        if (!is_one_of(key->types[i], NUMBERED) || strstr(key->types[i], "Nullable("))
            return true;
    return may_be_numbers(key, id);
}

bool partition_key_has_date_for_time(const struct partition_key *key, const char *id)
{
    if (!may_be_numbers(key, id))
        return false;
    for (size_t i = 0; i < key->n; i++) {
        char *end;
        long long number = strtoll(id, &end, 10);
        if (is_one_of(key->types[i], "DateTime") && reads_as_date(number))
            return true;
        id = end + 1;
    }
    return false;
}
