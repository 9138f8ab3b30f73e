/* SPDX-License-Identifier: Apache-2.0
 *
 * See session_kept.h.
 */
#include "callers/session_kept.h"

#include "base/mem.h"

#include <string.h>

/* Each native connection may keep so much. */
#define KEPT_BYTES_MAX ((size_t)8 * 1024)
/* What a text costs beside its letters: a pointer, and malloc's share. */
#define TEXT_BYTES 24U

/* Estimates the memory that a copy of the session takes. */
static size_t bytes_of(const struct session *session)
{
    size_t bytes = TEXT_BYTES * (2 * session->settings.n + session->n_roles + session->n_tables);
    for (size_t i = 0; i < session->settings.n; i++)
        bytes += strlen(session->settings.items[i].name) + strlen(session->settings.items[i].value);
    for (size_t i = 0; i < session->n_roles; i++)
        bytes += strlen(session->roles[i]);
    for (size_t i = 0; i < session->n_tables; i++)
        bytes += strlen(session->tables[i]);
    return bytes;
}

static char **copy_texts(char *const *texts, size_t n)
{
    char **copy = n ? mem_array(n, sizeof *copy) : NULL;
    for (size_t i = 0; i < n; i++)
        copy[i] = mem_strdup(texts[i]);
    return copy;
}

static struct session copy_of(const struct session *session)
{
    struct session copy = *session;
    copy.database = mem_strdup(session->database);
    copy.settings = (struct ch_params){0};
    ch_params_append(&copy.settings, &session->settings);
    copy.roles = copy_texts(session->roles, session->n_roles);
    copy.tables = copy_texts(session->tables, session->n_tables);
    copy.passing = copy_texts(session->passing, session->n_passing);
    return copy;
}

void session_kept_put(struct session_kept *kept, const struct session *session, uint64_t usual_ms)
{
    session_kept_clear(kept);
    if (usual_ms && bytes_of(session) <= KEPT_BYTES_MAX)
        *kept = (struct session_kept){copy_of(session), usual_ms};
}

bool session_kept_get(const struct session_kept *kept, uint64_t usual_ms,
                      struct session *ret_session)
{
    if (usual_ms == 0 || usual_ms != kept->usual_ms)
        return false;
    *ret_session = copy_of(&kept->session);
    return true;
}

void session_kept_clear(struct session_kept *kept)
{
    session_clear(&kept->session);
    kept->usual_ms = 0;
}
