/* SPDX-License-Identifier: Apache-2.0
 *
 * See load_object.h.
 */
#include "load_object.h"

#include "client/tool/tool.h"

#include <stdlib.h>

struct scanner {
    const char *end;
    struct load_object *object;
};

static inline const char *skip_space(const struct scanner *scanner, const char *at)
{
    for (; (unsigned char)*at <= ' ' && at < scanner->end; at++) {
        if (*at == '\n' || *at == '\r')
            scanner->object->has_lines = true;
        else if (*at != ' ' && *at != '\t')
            break;
    }
    return at;
}

/* Returns the string's closing quote, or the end of the text. `at` follows the opening quote. */
static inline const char *skip_string(const struct scanner *scanner, const char *at, bool *high)
{
    for (;; at++) {
        at = load_find(at, '"', '\\', high);
        if (*at == '"')
            return at;
        if (at >= scanner->end)
            return scanner->end;
        if (*at != '\\')
            scanner->object->has_lines = true;
        else if (at[1] == '"' || at[1] == '\\')
            at++;
    }
}

/* Returns what follows an array or an object, or the end of the text. */
static const char *skip_nested(const struct scanner *scanner, const char *at, bool *high)
{
    for (size_t depth = 0; at < scanner->end; at++) {
        if (*at == '"')
            at = skip_string(scanner, at + 1, high);
        else if (*at == '[' || *at == '{')
            depth++;
        else if ((*at == ']' || *at == '}') && --depth == 0)
            return at + 1;
        else if (*at == '\n' || *at == '\r')
            scanner->object->has_lines = true;
    }
    return scanner->end;
}

const char *load_object_pass_nested(const char *at, const char *end, bool *high)
{
    struct load_object object = {0};
    at = skip_nested(&(struct scanner){end, &object}, at, high);
    return at < end && !object.has_lines ? at : NULL;
}

/* Returns what follows the value. */
static inline const char *read_value(const struct scanner *scanner, const char *at,
                                     struct load_member *member)
{
    member->is_string = *at == '"';
    member->value = at + member->is_string;
    if (member->is_string) {
        at = skip_string(scanner, at + 1, &member->is_high);
    } else if (*at == '[' || *at == '{') {
        at = skip_nested(scanner, at, &member->is_high);
    } else {
        at = load_find(at, ',', '}', &member->is_high);
        while (at > member->value && (at[-1] == ' ' || at[-1] == '\t'))
            at--;
    }
    member->value_len = (uint32_t)(at - member->value);
    return at + (member->is_string && at < scanner->end);
}

static enum load_scan stop(const struct scanner *scanner, const char *at, const char *expected)
{
    scanner->object->next = at;
    scanner->object->expected = expected;
    return at >= scanner->end ? LOAD_SCAN_MORE : LOAD_SCAN_WRONG;
}

static bool grow(struct load_object *object)
{
    if (object->room >= LOAD_MEMBERS_MAX)
        return false;
    object->room = object->room ? 2 * object->room : 32;
    object->members =
        load_checked(realloc(object->members, object->room * sizeof *object->members));
    return true;
}

enum load_scan load_object_scan(const char *at, const char *end, struct load_object *object)
{
    const struct scanner scanner = {end, object};
    object->n = 0;
    object->has_lines = false;
    for (at = skip_space(&scanner, at + 1); *at != '}' || object->n; at++) {
        bool high = false;
        at = skip_space(&scanner, at);
        if (*at != '"')
            return stop(&scanner, at, "a key in double quotes");
        if (object->n == object->room && !grow(object))
            return stop(&scanner, at, "fewer keys");
        const char *key = at + 1;
        at = skip_string(&scanner, key, &high);
        if (at >= end)
            return stop(&scanner, at, "");
        struct load_member *member = &object->members[object->n++];
        *member = (struct load_member){.key = key, .key_len = (uint32_t)(at - key)};
        at = skip_space(&scanner, at + 1);
        if (*at != ':')
            return stop(&scanner, at, "a colon");
        at = read_value(&scanner, skip_space(&scanner, at + 1), member);
        if (member->value_len == 0 && !member->is_string)
            return stop(&scanner, at, "a value");
        at = skip_space(&scanner, at);
        if (*at == '}')
            break;
        if (*at != ',')
            return stop(&scanner, at, "a comma or a closing brace");
    }
    object->next = at + 1;
    return LOAD_SCAN_DONE;
}
