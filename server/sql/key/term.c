/* SPDX-License-Identifier: Apache-2.0
 *
 * See term.h.
 */
#include "sql/key/term.h"

#include "base/buf.h"
#include "base/mem.h"
#include "proto/member.h"
#include "proto/text.h"
#include "sql/select_text.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

/* Aliases can make a term grow exponentially. Beyond these limits, it is not known. */
#define DEPTH_MAX      100U
#define TEXTS_MAX      100000U
#define TEXT_BYTES_MAX 4000U

#define COUNT(array) (sizeof(array) / sizeof(array)[0])

/* One period lies within another if its number divides the other's. */
enum {
    MINUTE = 60,
    HOUR = 60 * MINUTE,
    DAY = 24 * HOUR,
    WEEK = 7 * DAY,
    MONTH = 31 * DAY,
    QUARTER = 3 * MONTH,
    YEAR = 12 * MONTH,
};

static const struct rounding {
    const char *function, *unit;
    unsigned grain_s;
    const char *type;
} roundings[] = {
    {"toDateTime", "Second", 1, "DateTime"},
    {"toStartOfMinute", "Minute", MINUTE, "DateTime"},
    {"toStartOfFiveMinutes", "", 5 * MINUTE, "DateTime"},
    {"toStartOfTenMinutes", "", 10 * MINUTE, "DateTime"},
    {"toStartOfFifteenMinutes", "", 15 * MINUTE, "DateTime"},
    {"toStartOfHour", "Hour", HOUR, "DateTime"},
    {"toStartOfDay", "Day", DAY, "DateTime"},
    {"toDate", "", DAY, "Date"},
    {"DATE", "", DAY, "Date"},
    {"toYYYYMMDD", "", DAY, "UInt32"},
    {"toMonday", "Week", WEEK, "Date"},
    {"toStartOfMonth", "Month", MONTH, "Date"},
    {"toYYYYMM", "", MONTH, "UInt32"},
    {"toStartOfQuarter", "Quarter", QUARTER, "Date"},
    {"toStartOfYear", "Year", YEAR, "Date"},
    {"toYear", "", YEAR, "UInt16"},
};

/* These need only the day of a time. */
static const char of_a_day[] =
    "toStartOfWeek toLastDayOfMonth toYearWeek toWeek toISOWeek toISOYear "
    "toQuarter toMonth toDayOfMonth toDayOfWeek";

static const struct term unknown;

void terms_clear(struct terms *terms)
{
    mem_free_texts(terms->texts, terms->n_texts);
    json_decref(terms->types);
    *terms = (struct terms){0};
}

const char *terms_keep(struct terms *terms, char *text)
{
    terms->texts = mem_grow(terms->texts, terms->n_texts, sizeof *terms->texts);
    terms->texts[terms->n_texts++] = text;
    return text;
}

/* ---- types ---- */

static bool is_time(const char *type)
{
    return chxa_has_prefix(type, "DateTime");
}

static bool is_date(const char *type)
{
    return chxa_has_word("Date Date32", type, strncmp);
}

/* Returns the width of an integer type. Returns 0 for other types, and above 64 bits, where the
 * partition id is a hash. */
static unsigned long bits_of(const char *type)
{
    type += *type == 'U';
    unsigned long bits = chxa_has_prefix(type, "Int") ? strtoul(type + strlen("Int"), NULL, 10) : 0;
    return bits <= 64 ? bits : 0;
}

/* Returns the type without LowCardinality, and with the server's zone if it is a time that names
 * none. */
static const char *plain_type(struct terms *terms, const char *type)
{
    static const char wrapper[] = "LowCardinality(";
    if (chxa_has_prefix(type, wrapper))
        type =
            terms_keep(terms, mem_strndup(type + strlen(wrapper), strlen(type) - sizeof wrapper));
    if (!is_time(type) || strchr(type, '\''))
        return terms_keep(terms, mem_strdup(type));
    return terms_keep(terms, mem_printf("%.*s%s%s)", (int)strcspn(type, ")"), type,
                                        strchr(type, '(') ? ", " : "(", terms->zone));
}

/* Returns the quoted time zone of a DateTime type, which must come from plain_type. */
static const char *zone_of(struct terms *terms, const char *type)
{
    const char *zone = type + strcspn(type, "'");
    return terms_keep(terms, mem_strndup(zone, strcspn(zone, ")")));
}

/* ---- terms ---- */

struct term term_symbol(struct terms *terms, const char *text, const char *type)
{
    type = plain_type(terms, type);
    unsigned grain_s = is_date(type) ? DAY : chxa_has_prefix(type, "DateTime(");
    if (strlen(text) > TEXT_BYTES_MAX)
        return unknown;
    return (struct term){terms_keep(terms, mem_strdup(text)), type, grain_s, ""};
}

/* Returns the term for a call that we compare only by its text. It is unknown if any argument
 * is. */
static struct term opaque_call(struct terms *terms, const char *function, const struct term *args,
                               size_t n, const char *type)
{
    struct buf text = {0};
    size_t i = 0;
    buf_printf(&text, "%s %s", function, type);
    for (; i < n && args[i].text; i++)
        buf_printf(&text, "{%s|%s|%u|%s}", args[i].text, args[i].type, args[i].grain_s,
                   args[i].zone);
    struct term term = i == n ? term_symbol(terms, buf_str(&text), type) : unknown;
    buf_clear(&text);
    return term;
}

/* Returns the term for a time or date that is rounded down to a period of grain_s. `zone` is NULL
 * for the term's own. The result is unknown if an earlier rounding would change it. */
static struct term round_down(struct terms *terms, struct term term, unsigned grain_s,
                              const char *type, const char *zone)
{
    if (term.text == NULL || !(is_time(term.type) || is_date(term.type)) || grain_s == 0 ||
        (term.grain_s && grain_s % term.grain_s))
        return unknown;
    if (zone == NULL && is_time(term.type))
        zone = zone_of(terms, term.type);
    else if (zone == NULL)
        zone = is_time(type) ? terms->zone : term.zone;
    if (term.grain_s > MINUTE && strcmp(zone, term.zone) != 0)
        return unknown;
    if (is_time(type))
        type = terms_keep(terms, mem_printf("DateTime(%s)", zone));
    return (struct term){term.text, type, grain_s, grain_s > MINUTE ? zone : ""};
}

/* True if a cast between these types leaves the term's value as it is. */
static bool keeps_value(struct term term, const char *from, const char *to)
{
    if (bits_of(from) && term.grain_s && bits_of(to) >= 32) /* a number such as 20261225 */
        return true;
    if (bits_of(from))
        return bits_of(to) > bits_of(from) && (*from == 'U' || *to != 'U');
    if (is_time(from))
        return is_time(to) && term.grain_s;
    return strcmp(from, "Date") == 0 && is_date(to);
}

struct term term_cast(struct terms *terms, struct term term, const char *type)
{
    if (term.text == NULL)
        return unknown;
    const char *from = *term.type ? term.type : member_text(terms->types, term.text);
    struct term cast = unknown;
    type = plain_type(terms, type);
    if (strcmp(from, type) == 0)
        return term;
    if (keeps_value(term, from, type))
        cast = (struct term){term.text, type, term.grain_s, term.zone};
    else if (is_date(type) && is_time(from))
        cast = round_down(terms, term, DAY, type, NULL);
    else if (chxa_has_prefix(type, "DateTime("))
        cast =
            round_down(terms, term, is_date(from) ? term.grain_s : 1, type, zone_of(terms, type));
    return cast.text ? cast : opaque_call(terms, "CAST", &term, 1, type);
}

void terms_note_type(struct terms *terms, struct term term, const char *type)
{
    if (terms->types == NULL)
        terms->types = mem_made(json_object());
    if (term.text && *term.type == '\0')
        json_object_set_new(terms->types, term.text, json_string(plain_type(terms, type)));
}

bool term_equal(struct term a, struct term b)
{
    return a.text && b.text && strcmp(a.text, b.text) == 0 && a.grain_s == b.grain_s &&
           strcmp(a.zone, b.zone) == 0;
}

/* Returns a name for how this type writes a value into a partition id. Types with the same name
 * write it alike. */
static const char *id_form(struct term term, const char *type)
{
    if (bits_of(type) || (term.grain_s == DAY && strcmp(type, "Date") == 0))
        return "number";
    if (chxa_has_prefix(type, "DateTime("))
        return "DateTime";
    return strcmp(type, "LowCardinality(String)") == 0 ? "String" : type;
}

bool term_same_ids(struct term a, const char *a_type, struct term b, const char *b_type)
{
    return term_equal(a, b) && strcmp(id_form(a, a_type), id_form(b, b_type)) == 0;
}

/* Returns the length of the synonym of 'UTC' that the text begins with, or 0. Servers in UTC often
 * differ in its name. */
static size_t utc_at(const char *text)
{
    static const char *const names[] = {"'Etc/UTC'",       "'UCT'",     "'Etc/UCT'",
                                        "'GMT'",           "'Etc/GMT'", "'Universal'",
                                        "'Etc/Universal'", "'Zulu'",    "'Etc/Zulu'"};
    for (size_t i = 0; i < COUNT(names); i++)
        if (chxa_has_prefix(text, names[i]))
            return strlen(names[i]);
    return 0;
}

void term_put_ids(struct term term, const char *type, struct buf *out)
{
    char *text =
        mem_printf("{%s|%u|%s|%s}", term.text, term.grain_s, term.zone, id_form(term, type));
    for (const char *at = text; *at;) {
        size_t len = utc_at(at);
        if (len)
            buf_puts(out, "'UTC'");
        else
            buf_printf(out, "%c", *at);
        at += len ? len : 1;
    }
    free(text);
}

/* ---- calls ---- */

struct call {
    const char *function;
    char **texts; /* of its arguments */
    struct term *args;
    size_t n;
};

/* Returns how many of the unit the text is: 'hour' or toIntervalHour(6), say. 0: it has another. */
static unsigned long count_units(const char *text, const char *unit)
{
    static const char interval[] = "toInterval";
    size_t len = strlen(unit);
    char *end = NULL;
    if (*text == '\'')
        return len && strncasecmp(text + 1, unit, len) == 0 && strcmp(text + 1 + len, "'") == 0;
    if (!chxa_has_prefix(text, interval) || !chxa_has_prefix(text + strlen(interval), unit) ||
        text[strlen(interval) + len] != '(')
        return 0;
    unsigned long count = strtoul(text + strlen(interval) + len + 1, &end, 10);
    return strcmp(end, ")") == 0 && count <= HOUR ? count : 0;
}

/* True if intervals of `count` units line up with midnight in every zone. Several minutes count
 * from 1970, and zones differ by quarters of an hour. Several hours count from midnight. */
static bool fits_into_days(unsigned long count, unsigned unit_s)
{
    return count == 1 || (count && (unit_s == HOUR ? DAY : 15 * MINUTE) % (count * unit_s) == 0);
}

/* Returns the term for a call that rounds a time, such as toStartOfMonth or dateTrunc. For any
 * other call it is unknown. */
static struct term round_by_call(struct terms *terms, const struct call *call)
{
    size_t time = chxa_has_word("dateTrunc date_trunc", call->function, strncasecmp);
    size_t n = time || strcmp(call->function, "toStartOfInterval") == 0 ? 2 : 1;
    bool has_zone = call->n == n + 1 && call->args[n].text && *call->args[n].text == '\'';
    for (size_t i = 0; (call->n == n || has_zone) && i < COUNT(roundings); i++) {
        const struct rounding *to = &roundings[i];
        unsigned long count = n == 2 ? count_units(call->texts[1 - time], to->unit)
                                     : strcasecmp(call->function, to->function) == 0;
        if (fits_into_days(count, to->grain_s))
            return round_down(terms, call->args[time], (unsigned)count * to->grain_s, to->type,
                              has_zone ? call->args[n].text : NULL);
    }
    return unknown;
}

/* Returns the type that the call converts its first argument to, or NULL. A DateTime keeps the zone of
 * a time. */
static const char *type_of_cast(struct terms *terms, const struct call *call)
{
    const char *from = call->args[0].text ? call->args[0].type : "";
    const char *to = "";
    if (call->n == 2 && strcmp(call->function, "CAST") == 0 && *call->texts[1] == '\'')
        to = terms_keep(terms, mem_strndup(call->texts[1] + 1, strlen(call->texts[1]) - 2));
    else if (call->n == 1 && chxa_has_prefix(call->function, "to") && !strstr(from, "Nullable"))
        to = call->function + strlen("to");
    if (strcmp(to, "DateTime") == 0)
        return *from && !strstr(from, "DateTime") ? to : NULL;
    return chxa_has_word("Date Date32 String UInt8 UInt16 UInt32 UInt64 Int8 Int16 Int32 Int64", to,
                         strncmp)
               ? to
               : NULL;
}

/* Returns the term for a call or a pair of brackets: a rounding, a cast, or else a call that is
 * compared by its text. */
static struct term term_of_call(struct terms *terms, const struct call *call)
{
    const char *function = call->function;
    if (call->n == 0 || chxa_has_prefix(function, "rand") || chxa_has_prefix(function, "now") ||
        chxa_has_prefix(function, "generate"))
        return unknown; /* it does not follow from the row */
    if (call->n == 1 && *function == '\0')
        return call->args[0];
    struct term rounded = round_by_call(terms, call);
    if (rounded.text)
        return rounded;
    if (chxa_has_word(of_a_day, function, strncmp) &&
        (call->n == 1 ||
         isdigit((unsigned char)*call->texts[call->n - 1]))) /* a mode, not a zone */
        rounded = round_down(terms, call->args[0], DAY, "Date", NULL);
    if (rounded.text)
        call->args[0] = rounded;
    const char *type = type_of_cast(terms, call);
    return type ? term_cast(terms, call->args[0], type)
                : opaque_call(terms, function, call->args, call->n, "");
}

/* ---- expressions ---- */

/* Reads a call, brackets, a name, or else one token. */
/* NOLINTNEXTLINE(misc-no-recursion): DEPTH_MAX limits it */
static struct term read_piece(struct terms *terms, struct insert_lexer *lexer, term_name_cb *name,
                              const void *arg)
{
    struct insert_lexer before = *lexer;
    struct token token = insert_lexer_next(lexer);
    const char *text =
        terms_keep(terms, mem_strndup(lexer->text + token.begin, token.end - token.begin));
    bool is_call = token.kind == TOKEN_WORD && lexer->text[token.end] == '(';
    if (token.kind == TOKEN_ERROR || chxa_has_prefix(lexer->text + token.begin, "->"))
        return unknown;
    if (is_call || token_is_char(lexer, &token, '(')) {
        struct call call = {.function = is_call ? text : ""};
        bool is_closed = false;
        lexer->pos += is_call;
        call.texts = select_split(terms_keep(terms, select_until(lexer, ")", &is_closed)), &call.n);
        call.args = mem_array(call.n, sizeof *call.args);
        for (size_t i = 0; i < call.n; i++)
            call.args[i] = term_read(terms, call.texts[i], name, arg);
        struct term term = is_closed ? term_of_call(terms, &call) : unknown;
        mem_free_texts(call.texts, call.n);
        free(call.args);
        return term;
    }
    if ((token.kind != TOKEN_WORD && token.kind != TOKEN_QUOTED) ||
        chxa_has_word("AND OR NOT IN IS NULL LIKE ILIKE true false", text, strncmp))
        return term_symbol(terms, text, "");
    *lexer = before;
    const char *path = terms_keep(terms, select_path(lexer));
    return path ? name(arg, path) : unknown;
}

/* NOLINTNEXTLINE(misc-no-recursion): DEPTH_MAX limits it */
struct term term_read(struct terms *terms, const char *expression, term_name_cb *name,
                      const void *arg)
{
    struct insert_lexer lexer = select_lexer(expression);
    struct term *pieces = NULL;
    size_t n = 0;
    if (terms->depth == DEPTH_MAX || terms->n_texts > TEXTS_MAX)
        return unknown;
    terms->depth++;
    do {
        pieces = mem_grow(pieces, n, sizeof *pieces);
        pieces[n] = read_piece(terms, &lexer, name, arg);
    } while (pieces[n++].text && insert_lexer_peek(&lexer).kind != TOKEN_END);
    terms->depth--;
    struct term term = n == 1 ? pieces[0] : opaque_call(terms, "operators", pieces, n, "");
    free(pieces);
    return term;
}
