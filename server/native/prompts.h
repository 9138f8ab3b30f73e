/* SPDX-License-Identifier: Apache-2.0
 *
 * A prompt is what ClickHouse sends to ask for the rows of an INSERT: the table's columns, and an empty
 * block. A connection remembers the recent ones, so that chxad can ask in ClickHouse's place
 * (collect.c). Pure.
 */
#ifndef CHXA_NATIVE_PROMPTS_H
#define CHXA_NATIVE_PROMPTS_H

#include "native/wire.h"

struct prompt {
    struct wire_text packets;
    bool has_events; /* ClickHouse has answered each block, and the client may wait for that */
};

/* Start with it zeroed, and clear its buffer at the end. */
struct prompts {
    struct buf entries;
    uint64_t since_ms;
};

/* Finds the prompt with this key, unless it has expired. The result is valid until the next
 * prompts_add. */
bool prompts_find(const struct prompts *prompts, const char *key, uint64_t now_ms,
                  struct prompt *ret_prompt);
/* Remembers a prompt. Forgets all others if they are old, or leave no room. */
void prompts_add(struct prompts *prompts, const char *key, uint64_t now_ms,
                 const struct prompt *prompt);

#endif
