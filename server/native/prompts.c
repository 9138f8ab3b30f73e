/* SPDX-License-Identifier: Apache-2.0
 *
 * See prompts.h.
 */
#include "native/prompts.h"

#define BYTES_MAX ((size_t)64 * 1024)
/* Then an INSERT reaches ClickHouse again, which would close a connection that is never used. */
#define AGE_MS_MAX 60000U

static bool are_old(const struct prompts *prompts, uint64_t now_ms)
{
    return now_ms - prompts->since_ms >= AGE_MS_MAX;
}

bool prompts_find(const struct prompts *prompts, const char *key, uint64_t now_ms,
                  struct prompt *ret_prompt)
{
    struct wire wire = wire_over(prompts->entries.data, prompts->entries.len, SIZE_MAX);
    while (!are_old(prompts, now_ms) && wire.at < wire.len) {
        struct wire_text its_key = wire_string(&wire), packets = wire_string(&wire);
        bool has_events = wire_byte(&wire);
        if (wire_is(its_key, key)) {
            *ret_prompt = (struct prompt){packets, has_events};
            return true;
        }
    }
    return false;
}

void prompts_add(struct prompts *prompts, const char *key, uint64_t now_ms,
                 const struct prompt *prompt)
{
    if (prompt->packets.len > BYTES_MAX)
        return;
    if (are_old(prompts, now_ms) || prompts->entries.len + prompt->packets.len > BYTES_MAX) {
        buf_clear(&prompts->entries);
        prompts->since_ms = now_ms;
    }
    wire_put_text(&prompts->entries, key);
    wire_put_string(&prompts->entries, prompt->packets);
    wire_put_byte(&prompts->entries, prompt->has_events);
}
