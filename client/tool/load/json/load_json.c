/* SPDX-License-Identifier: Apache-2.0
 *
 * See load_json.h.
 */
#include "load_json.h"

#include "load_document.h"

#include <stdlib.h>
#include <strings.h>

/* Moves into the array "data", if the file is a document that has its rows there. */
static void enter_document(struct load_json *json)
{
    struct load_text *text = json->text;
    const char *at = load_text_begin(text), *end = load_text_end(text);
    while (at < end && strchr(" \t\r\n", *at))
        at++;
    if (*at != '{' || load_object_scan(at, end, &json->object) == LOAD_SCAN_WRONG ||
        json->object.n == 0)
        return;
    size_t mark = tool_mark();
    const char *data = load_document_data(&json->reading->table, &json->object);
    tool_release(mark);
    if (data) {
        load_text_skip_to(text, data + 1);
        json->place = LOAD_JSON_DATA;
        json->opened_line = text->line;
    }
}

void load_json_open(struct load_json *json, const struct load_reading *reading,
                    struct load_text *text)
{
    *json = (struct load_json){.reading = reading,
                               .notation = reading->notation,
                               .text = text,
                               .keys.table = &reading->table,
                               .is_binary = reading->encoding &&
                                            strcasecmp(reading->encoding, "binary") == 0};
    json->notation.syntax = LOAD_IN_JSON;
    json->notation.sent_null = "null";
    json->notation.null = NULL;
    enter_document(json);
}

void load_json_close(struct load_json *json)
{
    free(json->object.members);
    load_keys_free(&json->keys);
    load_nested_free(&json->nested);
    load_bytes_free(&json->room);
    load_pattern_free(&json->pattern);
    *json = (struct load_json){0};
}

/* ---- an object ---- */

/* Copies the text up to `at`, and puts `with` in the place of the next `len` bytes. */
static void replace(const char **copied, const char *at, size_t len, const char *with,
                    struct load_rows *rows)
{
    load_bytes_add(&rows->out, *copied, (size_t)(at - *copied));
    load_bytes_add(&rows->out, with, strlen(with));
    *copied = at + len;
}

enum outcome { GOOD, SKIP, REFUSE };

static enum outcome check_value(struct load_json *json, const struct load_column *column,
                                const struct load_member *member, const char **copied,
                                struct load_rows *rows, struct load_fault *fault)
{
    struct load_value value;
    if (load_column_needs_utf8(column) && member->is_high && !json->is_binary &&
        !load_text_check(json->text, member->value, member->value_len, fault))
        return REFUSE;
    size_t mark = tool_mark();
    json->nested.line = json->text->line;
    switch (load_nested_check(&json->nested, &json->notation, column, member->value,
                              member->value_len, member->is_string ? LOAD_QUOTED : LOAD_TOKEN,
                              &json->room, &value)) {
    case LOAD_VALUE_GOOD:
        return GOOD;
    case LOAD_VALUE_RESPELLED:
        replace(copied, member->value - member->is_string,
                member->value_len + (member->is_string ? 2 : 0),
                value.form == LOAD_QUOTED ? "\"" : "", rows);
        load_bytes_add(&rows->out, value.at, value.len);
        load_bytes_add(&rows->out, "\"", value.form == LOAD_QUOTED);
        return GOOD;
    default:
        load_value_refuse(column, &value, load_text_line_of(json->text, value.at), fault);
        tool_release(mark); /* the words about each bad row must not pile up */
        return !value.is_ambiguous && load_skips_take(&json->skips, json->reading, fault) ? SKIP
                                                                                          : REFUSE;
    }
}

/* Returns the NUL bytes in the object that show a damaged file, or NULL. */
static const char *find_hole(const struct load_json *json)
{
    const char *hole = NULL;
    for (size_t i = 0; hole == NULL && i < json->object.n; i++) {
        const struct load_member *member = &json->object.members[i];
        const struct load_column *column = json->keys.keys[i].column;
        bool has_quotes = member->is_string || *member->value == '[' || *member->value == '{';
        hole = load_text_hole(member->key, member->key_len, true);
        if (hole == NULL && !(column && column->is_binary))
            hole = load_text_hole(member->value, member->value_len, has_quotes);
    }
    return hole;
}

static void pass_object(struct load_json *json)
{
    struct load_text *text = json->text;
    json->objects++;
    if (json->object.has_lines)
        load_text_skip_to(text, json->object.next);
    text->at = (size_t)(json->object.next - text->window.data);
}

static bool take_object(struct load_json *json, struct load_rows *rows, struct load_fault *fault)
{
    const struct load_object *object = &json->object;
    struct load_text *text = json->text;
    const char *copied = load_text_begin(text);
    size_t before = rows->out.len;
    if (!load_keys_match(&json->keys, object, text->line, fault))
        return false;
    const char *hole = json->has_nuls ? find_hole(json) : NULL;
    if (hole) {
        load_text_refuse_nuls(text, hole, fault);
        pass_object(json);
        return load_skips_take(&json->skips, json->reading, fault);
    }
    if (json->objects == 0 && json->place == LOAD_JSON_TOP)
        load_document_doubt(&json->keys, object, text->line, &json->doubt);
    for (size_t i = 0; i < object->n; i++) {
        const struct load_member *member = &object->members[i];
        const struct load_key *key = &json->keys.keys[i];
        if (key->spelling)
            replace(&copied, member->key, member->key_len, key->spelling, rows);
        if (key->column == NULL ||
            (!member->is_high &&
             load_value_is_plain(&json->notation, key->column, member->value, member->value_len)))
            continue;
        enum outcome outcome = check_value(json, key->column, member, &copied, rows, fault);
        if (outcome == SKIP) {
            rows->out.len = before;
            pass_object(json);
        }
        if (outcome != GOOD)
            return outcome == SKIP;
    }
    const char *after = object->next + (*object->next == '\r');
    if (copied == load_text_begin(text) && !object->has_lines && *after == '\n' &&
        after < load_text_end(text))
        load_pattern_learn(&json->pattern, copied, object, json->keys.keys);
    load_bytes_add(&rows->out, copied, (size_t)(object->next - copied));
    rows->out.data[rows->out.len++] = '\n'; /* into the padding; the next addition renews it */
    load_rows_count(rows, text->line);
    pass_object(json);
    return true;
}

/* Copies the lines that follow the pattern. False if there is none. */
static bool take_clean_lines(struct load_json *json, struct load_rows *rows)
{
    struct load_text *text = json->text;
    const char *at = load_text_begin(text);
    size_t n = 0;
    if (rows->most || json->has_nuls || json->reading->is_thorough)
        return false;
    json->nested.line = text->line;
    const char *next = load_pattern_follow(&json->pattern, &json->nested, &json->notation, at,
                                           load_text_end(text), &n);
    if (n == 0)
        return false;
    load_bytes_add(&rows->out, at, (size_t)(next - at));
    load_rows_count_lines(rows, text->line, n);
    json->objects += n;
    text->line += n;
    text->at += (size_t)(next - at);
    return true;
}

/* ---- between objects ---- */

static bool refuse_at(struct load_json *json, const char *at, const char *expected,
                      struct load_fault *fault)
{
    const char *advice = json->objects || json->place ? NULL
                         : *at == '<'                 ? "it looks like a web page: a download may "
                                                        "have failed"
                                                      : "--format names another format, and "
                                                        "--skip-lines passes over a title";
    uint64_t line = load_text_line_of(json->text, at);
    if (*at == '\0')
        return load_text_refuse_nuls(json->text, at, fault);
    const char *excerpt = load_excerpt(at, strcspn(at, "\r\n"));
    if (line == json->text->line)
        return load_refuse(fault, line, advice, "expected %s, not: %s", expected, excerpt);
    return load_refuse(fault, json->text->line, "it may be cut short, or a quote is not closed",
                       "the object does not end: expected %s in line %llu, not: %s", expected,
                       (unsigned long long)line, excerpt);
}

/* Checks and consumes what follows "data". That is short: counts and statistics, or the error that
 * ended an export. */
static bool end_document(struct load_json *json, struct load_fault *fault)
{
    struct load_text *text = json->text;
    const char *at = load_text_begin(text);
    const char *whole = tool_printf("{\"data\": []%.*s", (int)(load_text_end(text) - at), at);
    const json_t *rest = tool_keep_json(json_loads(whole, JSON_DECODE_INT_AS_REAL, NULL));
    if (rest == NULL)
        return load_refuse(fault, text->line, NULL, "the document does not end after its data");
    if (json_object_get(rest, "exception"))
        return load_refuse(fault, text->line, member_text(rest, "exception"),
                           "the export ended with an error");
    load_text_skip_to(text, load_text_end(text));
    json->place = LOAD_JSON_TOP;
    return true;
}

static bool end_file(struct load_json *json, struct load_fault *fault)
{
    if (json->place == LOAD_JSON_AFTER_DATA && !end_document(json, fault))
        return false;
    if (json->place != LOAD_JSON_TOP)
        return load_refuse(fault, json->opened_line, "the file may be cut short",
                           "the array never ends");
    if (json->objects == 1 && json->doubt.code)
        return load_refuse(fault, json->doubt.line, json->doubt.advice, "%s", json->doubt.cause);
    if (json->objects && !json->keys.any_key)
        return load_refuse(fault, 1, NULL, "the objects have no keys");
    return load_keys_end(&json->keys, fault) && load_nested_end(&json->nested, fault) &&
           load_skips_end(&json->skips, json->reading, json->objects - json->skips.n, fault);
}

/* Returns the length of what may stand between objects, or 0. */
static size_t pass_between(struct load_json *json, const char *at)
{
    if (*at == '\n' || *at == '\r') {
        json->text->line++;
        return *at == '\r' && at[1] == '\n' && at + 1 < load_text_end(json->text) ? 2 : 1;
    }
    if (*at == '[' && json->place == LOAD_JSON_TOP) {
        json->place = LOAD_JSON_ARRAY;
        json->opened_line = json->text->line;
        return 1;
    }
    if (*at == ']' && json->place != LOAD_JSON_TOP) {
        json->place = json->place == LOAD_JSON_DATA ? LOAD_JSON_AFTER_DATA : LOAD_JSON_TOP;
        return 1;
    }
    if (memcmp(at, "\xef\xbb\xbf", 3) == 0) /* `cat` leaves byte order marks within a file */
        return 3;
    return *at == ' ' || *at == '\t' || *at == ',' || *at == ';' || *at == '\x1e';
}

/* Copies a line that is no object to the output, for ClickHouse to judge by the user's
 * input_format_allow_errors_…. False if the line is not complete yet. */
static bool pass_bad_line(struct load_json *json, struct load_rows *rows)
{
    struct load_text *text = json->text;
    bool high = false;
    const char *at = load_text_begin(text), *end = load_find(at, '\n', '\n', &high);
    if (end == load_text_end(text) && !text->ended)
        return false;
    load_bytes_add(&rows->out, at, (size_t)(end - at));
    load_bytes_put(&rows->out, '\n');
    load_rows_count(rows, text->line);
    load_text_skip_to(text, end);
    return true;
}

bool load_json_read(struct load_json *json, struct load_rows *rows, struct load_fault *fault)
{
    struct load_text *text = json->text;
    const char *end = load_text_end(text);
    json->has_nuls =
        !json->is_binary && memchr(load_text_begin(text), '\0', text->window.len - text->at);
    while (text->at < text->window.len && json->place != LOAD_JSON_AFTER_DATA) {
        const char *at = load_text_begin(text);
        if (load_rows_are_enough(rows) || (!text->ended && *at != '\n' && end - at < 3))
            return true;
        size_t between = *at == '{' ? 0 : pass_between(json, at);
        text->at += between;
        if (between || (*at == '{' && take_clean_lines(json, rows)))
            continue;
        enum load_scan result =
            *at == '{' ? load_object_scan(at, end, &json->object) : LOAD_SCAN_WRONG;
        if (result == LOAD_SCAN_MORE && !text->ended)
            return true;
        if (result != LOAD_SCAN_DONE && json->reading->is_lenient) {
            if (!pass_bad_line(json, rows))
                return true;
        } else if (result == LOAD_SCAN_MORE && end[-1] == '\0') {
            return load_text_refuse_nuls(text, end - 1, fault);
        } else if (result == LOAD_SCAN_MORE) {
            return load_refuse(fault, text->line,
                               "the file may be cut short, or a quote is not closed",
                               "the object never ends");
        } else if (result == LOAD_SCAN_WRONG) {
            return *at == '{' ? refuse_at(json, json->object.next, json->object.expected, fault)
                              : refuse_at(json, at, "an object", fault);
        } else if (!take_object(json, rows, fault)) {
            return false;
        }
    }
    return !text->ended || end_file(json, fault);
}
