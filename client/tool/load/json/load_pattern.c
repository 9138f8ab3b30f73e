/* SPDX-License-Identifier: Apache-2.0
 *
 * See load_pattern.h.
 */
#include "load_pattern.h"

struct step {
    size_t gap;
    const struct load_column *column; /* NULL: the value is not checked */
};

static void add_step(struct load_pattern *pattern, const char *from, const char *to,
                     const struct load_column *column)
{
    const struct step step = {(size_t)(to - from), column};
    load_bytes_add(&pattern->text, from, step.gap);
    load_bytes_add(&pattern->steps, (const char *)&step, sizeof step);
}

void load_pattern_learn(struct load_pattern *pattern, const char *at,
                        const struct load_object *object, const struct load_key *keys)
{
    pattern->text.len = pattern->steps.len = 0;
    for (size_t i = 0; i < object->n; i++) {
        const struct load_member *member = &object->members[i];
        add_step(pattern, at, member->value - member->is_string, keys[i].column);
        at = member->value + member->value_len + member->is_string;
    }
    add_step(pattern, at, object->next + (*object->next == '\r' ? 2 : 1), NULL);
    load_bytes_seal(&pattern->text);
}

/* True if the text at `at` begins with the gap. It reads past both ends, which is safe because both
 * texts are sealed, and only the last byte of a gap can be a line feed. */
static inline bool has_gap(const char *at, const char *gap, size_t len)
{
#ifdef __SSE2__
    for (;; at += 16, gap += 16, len -= 16) {
        __m128i same = _mm_cmpeq_epi8(_mm_loadu_si128((const __m128i *)(const void *)at),
                                      _mm_loadu_si128((const __m128i *)(const void *)gap));
        size_t equal = (size_t)__builtin_ctz(~(unsigned)_mm_movemask_epi8(same));
        if (equal < 16 || len <= 16)
            return equal >= len;
    }
#else
    return strncmp(at, gap, len) == 0;
#endif
}

/* Returns what follows a clean value, or NULL. */
static inline const char *pass_value(struct load_nested *nested,
                                     const struct load_notation *notation,
                                     const struct load_column *column, const char *at,
                                     const char *end)
{
    bool high = false, is_string = *at == '"';
    const char *begin = at + is_string;
    if (is_string) {
        at = load_find(begin, '"', '\\', &high);
        while (*at == '\\' && at + 1 < end)
            at = load_find(at + (at[1] == '"' || at[1] == '\\' ? 2 : 1), '"', '\\', &high);
        if (*at != '"')
            return NULL;
    } else if (*at == '[' || *at == '{') {
        at = load_object_pass_nested(at, end, &high);
    } else {
        at = (unsigned char)*at > ' ' ? load_find(at, ',', '}', &high) : at;
    }
    if (at == NULL || (at == begin && !is_string))
        return NULL;
    size_t len = (size_t)(at - begin);
    struct load_value value;
    if (high && load_utf8_prefix(begin, len) < len)
        return NULL;
    if (column && !load_value_is_plain(notation, column, begin, len) &&
        load_nested_check(nested, notation, column, begin, len,
                          is_string ? LOAD_QUOTED : LOAD_TOKEN, NULL, &value) != LOAD_VALUE_GOOD)
        return NULL;
    return at + is_string;
}

const char *load_pattern_follow(const struct load_pattern *pattern, struct load_nested *nested,
                                const struct load_notation *notation, const char *at,
                                const char *end, size_t *ret_n)
{
    const struct step *first = (const struct step *)(const void *)pattern->steps.data;
    size_t n_steps = pattern->steps.len / sizeof *first;
    for (*ret_n = 0; n_steps; ++*ret_n, nested->line++) {
        const char *next = at, *gap = pattern->text.data;
        for (const struct step *step = first;; step++) {
            if (!has_gap(next, gap, step->gap))
                return at;
            next += step->gap;
            gap += step->gap;
            if (step + 1 == first + n_steps)
                break;
            next = pass_value(nested, notation, step->column, next, end);
            if (next == NULL)
                return at;
        }
        if (next > end) /* the line feed was the seal's */
            break;
        at = next;
    }
    return at;
}

void load_pattern_free(struct load_pattern *pattern)
{
    load_bytes_free(&pattern->text);
    load_bytes_free(&pattern->steps);
}
