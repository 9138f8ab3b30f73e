/* SPDX-License-Identifier: Apache-2.0
 *
 * See session_memory.h.
 */
#include "callers/session_memory.h"

#include <string.h>

bool session_memory_expects(const struct session_memory *memory)
{
    return memory->state == MEMORY_CHANGED || memory->state == MEMORY_FILLED;
}

/* Notes that a statement may have changed the session. A SET does not end MEMORY_LOST, because a
 * client that has not heard of the loss only adds to what it believes to be there. */
void session_memory_passed(struct session_memory *memory, enum session_effect effect)
{
    if (effect == SESSION_SETS && memory->state != MEMORY_LOST)
        *memory = (struct session_memory){.state = MEMORY_CHANGED};
    else if (effect == SESSION_MAY_CHANGE && memory->state == MEMORY_FILLED)
        memory->state = MEMORY_CHANGED;
}

void session_memory_gone(struct session_memory *memory)
{
    if (session_memory_expects(memory))
        memory->state = MEMORY_LOST;
}

bool session_memory_looked(struct session_memory *memory, const char *digest)
{
    bool is_lost = memory->state == MEMORY_LOST || memory->state == MEMORY_TOLD ||
                   (memory->state == MEMORY_FILLED && *digest == '\0');
    if (is_lost && (*digest == '\0' || strcmp(digest, memory->digest) != 0)) {
        memory->state = MEMORY_TOLD;
        return false;
    }
    memory->state = *digest ? MEMORY_FILLED : MEMORY_EMPTY;
    memcpy(memory->digest, digest, strlen(digest) + 1);
    return true;
}
