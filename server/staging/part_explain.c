/* SPDX-License-Identifier: Apache-2.0
 *
 * See part_explain.h.
 */
#include "staging/part_explain.h"

#include "base/mem.h"
#include "staging/part_dirs.h"
#include "staging/part_files.h"

#include <stdlib.h>
#include <string.h>

static int by_number(const void *left, const void *right)
{
    uint64_t a = *(const uint64_t *)left, b = *(const uint64_t *)right;
    return (a > b) - (a < b);
}

bool part_numbers_has(const struct part_numbers *set, uint64_t number)
{
    return set->n && bsearch(&number, set->numbers, set->n, sizeof number, by_number);
}

static void add(struct part_numbers *set, uint64_t number)
{
    set->numbers = mem_grow(set->numbers, set->n, sizeof number);
    set->numbers[set->n++] = number;
}

static void sort(struct part_numbers *set)
{
    if (set->n)
        qsort(set->numbers, set->n, sizeof *set->numbers, by_number);
}

void part_numbers_add_writes(struct part_numbers *set, const struct chxa_write *writes,
                             size_t n_writes)
{
    for (size_t i = 0; i < n_writes; i++)
        for (size_t j = 0; j < writes[i].n_parts; j++)
            add(set, writes[i].parts[j].number);
    sort(set);
}

struct listing {
    struct part_numbers named, unnamed;
};

static int list_unnamed(void *arg, int dir, const struct dirent64 *entry)
{
    struct listing *listing = arg;
    uint64_t number = staged_entry_number(entry->d_name);
    (void)dir;
    if (number && !part_numbers_has(&listing->named, number))
        add(&listing->unnamed, number);
    return 0;
}

/* What the folder's own lists of writes say: the journal's, and the prepare's in "record". */
struct claims {
    struct part_numbers parts;
    bool any_list;
};

static int claims_read(const char *root, const struct chxa_record *record, struct claims *claims,
                       struct error *error)
{
    struct chxa_record own = {.xid = mem_strdup(record->xid), .created_ms = record->created_ms};
    char *roots[] = {mem_strdup(root)}, name[STAGING_DIR_BYTES_MAX + 1], *text = NULL;
    const char *home = NULL;
    bool is_there;
    staging_dir_name(record->xid, name);
    int code = staged_writes_read(roots, 1, &own, &home, error);
    if (code == 0)
        code = staged_record(root, false, name, &text, &is_there, error);
    part_numbers_add_writes(&claims->parts, own.writes, own.n_writes);
    claims->any_list = home != NULL;

    struct chxa_write *writes;
    size_t n;
    const char *line = text ? strchr(text, '\n') : NULL; /* the writes follow the record */
    if (line && chxa_writes_decode(line + 1, strcspn(line + 1, "\n"), &writes, &n) == 0) {
        part_numbers_add_writes(&claims->parts, writes, n);
        claims->any_list = true;
        chxa_writes_free(writes, n);
    }
    chxa_record_clear(&own);
    free(roots[0]);
    free(text);
    return code;
}

/* True if the part is done, or if it was linked and no list of writes has it. A journal of format 1
 * has no "link" lines, so there it is enough that a list exists without the part. */
static bool is_explained(const struct staging_journal *journal, const struct claims *claims,
                         uint64_t number)
{
    struct staged_note note = staging_journal_note(journal, number);
    if (note.done)
        return true;
    if (part_numbers_has(&claims->parts, number))
        return false;
    return journal->format > 1 ? note.linked : claims->any_list && !journal->lost;
}

/* Takes the explained parts out of the set. */
static int drop_explained(int staged, const char *root, const struct chxa_record *record,
                          struct part_numbers *parts, struct error *error)
{
    struct staging_journal journal;
    struct claims claims = {.any_list = false};
    int code = dirs_failed(error, staging_journal_read(staged, &journal), "read the journal under",
                           root, STAGING_AREA);
    if (code == 0)
        code = claims_read(root, record, &claims, error);
    size_t kept = 0;
    for (size_t i = 0; code == 0 && i < parts->n; i++)
        if (!is_explained(&journal, &claims, parts->numbers[i]))
            parts->numbers[kept++] = parts->numbers[i];
    parts->n = kept;
    sort(parts);
    staging_journal_clear(&journal);
    free(claims.parts.numbers);
    return code;
}

int staged_unexplained(const char *root, const struct chxa_record *record,
                       struct part_numbers *ret_parts, struct error *error)
{
    struct listing listing = {.named.n = 0};
    int staged = -1;
    int code = dirs_open_staged(root, record->xid, false, &staged, error);
    if (staged >= 0) {
        part_numbers_add_writes(&listing.named, record->writes, record->n_writes);
        code = dirs_failed(error, dirs_each(staged, list_unnamed, &listing),
                           "list the staged parts under", root, STAGING_AREA);
        staged = -1; /* dirs_each has closed it */
    }
    if (code == 0 && listing.unnamed.n)
        code = dirs_open_staged(root, record->xid, false, &staged, error);
    if (staged >= 0)
        code = drop_explained(staged, root, record, &listing.unnamed, error);
    dirs_close(&staged);
    free(listing.named.numbers);
    if (code)
        free(listing.unnamed.numbers);
    else
        *ret_parts = listing.unnamed;
    return code;
}
