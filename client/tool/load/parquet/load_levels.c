/* SPDX-License-Identifier: Apache-2.0
 *
 * See load_levels.h. The levels are runs. The lowest bit of a run's head says whether it repeats one
 * level, or packs groups of eight; the other bits count those.
 */
#include "load_levels.h"

struct load_levels load_levels_of(const struct load_footer *footer, size_t leaf)
{
    struct load_levels levels = {0};
    for (size_t i = 0; i <= leaf; i++) {
        const struct load_field *field = &footer->fields[i];
        if (field->next <= leaf)
            continue;
        levels.most += field->is_optional || field->is_repeated;
        levels.in_list = field->is_repeated ? levels.most : levels.in_list;
    }
    return levels;
}

/* Returns 0 if it is cut short. */
static uint64_t take_head(const unsigned char **at, const unsigned char *end)
{
    uint64_t head = 0;
    for (unsigned shift = 0; shift < 32 && *at < end; shift += 7) {
        head |= (uint64_t)(**at & 0x7f) << shift;
        if (*(*at)++ < 0x80)
            return head;
    }
    return 0;
}

static unsigned level_at(const unsigned char *bits, uint64_t nth, unsigned width)
{
    unsigned level = 0;
    for (uint64_t i = 0, bit = nth * width; i < width; i++, bit++)
        level |= (unsigned)(bits[bit / 8] >> bit % 8 & 1) << i;
    return level;
}

static void add(struct load_levels *levels, unsigned level, uint64_t n)
{
    if (level >= levels->most)
        levels->n_values += n;
    else if (level >= levels->in_list)
        levels->n_nulls += n;
}

bool load_levels_count(struct load_levels *levels, const unsigned char *at, size_t len, uint64_t n)
{
    const unsigned char *end = at + len;
    unsigned width = 32 - (unsigned)__builtin_clz(levels->most | 1);
    while (n > 0 && at < end) {
        uint64_t head = take_head(&at, end);
        bool is_packed = head & 1;
        uint64_t run = (head >> 1) * (is_packed ? 8 : 1);
        run = run < n ? run : n;
        uint64_t n_stored = is_packed ? run : 1;
        uint64_t bytes = (n_stored * width + 7) / 8;
        if (bytes > (uint64_t)(end - at))
            return false;
        for (uint64_t i = 0; i < n_stored; i++)
            add(levels, level_at(at, i, width), is_packed ? 1 : run);
        at += bytes;
        n -= run;
    }
    return n == 0;
}
