/* SPDX-License-Identifier: Apache-2.0
 *
 * See saved.h.
 */
#include "op/txn/saved.h"

#include "base/mem.h"
#include "op/txn/txn_writes.h"
#include "record/record_branch.h"
#include "staging/part_files.h"

#include <stdlib.h>
#include <string.h>

/* ---- the text beside the rows: a line with the record, and one with its writes ---- */

int saved_text(const struct chxa_record *record, const char *writes, char **ret_text,
               struct error *error)
{
    char *line = NULL, *lines = mem_strdup(writes);
    int code = chxa_record_encode(record, &line);
    if (code == 0 && lines == NULL)
        code = chxa_writes_encode(record->writes, record->n_writes, &lines);
    if (code == 0)
        *ret_text = mem_printf("%s\n%s\n", line, lines);
    else
        error_set(error, code, "the record of transaction %s cannot be encoded", record->xid);
    free(line);
    free(lines);
    return code;
}

int saved_write(const struct txn *txn, const char *writes, struct error *error)
{
    struct chxa_record record = txn->record; /* borrows everything */
    if (txn->new_meta)
        record.meta = txn->new_meta;
    size_t n_roots;
    char **roots = txn_roots(txn, false, &n_roots);
    char *text = NULL;
    bool durable =
        writes == NULL && txn->coord->config->fsync; /* a prepare syncs the file itself */
    int code = saved_text(&record, writes, &text, error);
    if (code == 0)
        code = staged_note_record(txn_xid(txn), roots, n_roots, text, durable, error);
    free(text);
    mem_free_texts(roots, n_roots);
    return code;
}

char *saved_meta(const char *text)
{
    struct chxa_record record = {0};
    char *meta = NULL;
    if (chxa_record_decode(text, strlen(text), &record) == 0) {
        meta = record.meta;
        record.meta = NULL;
    }
    chxa_record_clear(&record);
    return meta;
}

int saved_parse(const char *text, struct chxa_record *ret_record)
{
    const char *end = strchr(text, '\n');
    const char *writes_end = end ? strchr(end + 1, '\n') : NULL;
    if (writes_end == NULL || writes_end[1] != '\0')
        return CHXA_E_INVALID_RECORD;
    int code = chxa_record_decode(text, (size_t)(end - text), ret_record);
    if (code == 0)
        code = chxa_writes_decode(end + 1, (size_t)(writes_end - end - 1), &ret_record->writes,
                                  &ret_record->n_writes);
    if (code)
        chxa_record_clear(ret_record);
    return code;
}

/* ---- the folder on one disk ---- */

bool saved_was_given_up(const struct chxa_record *record)
{
    return record->abandoned_by || record->n_discarded;
}

/* Saves the finished record beside the rows, because the folder must show that the parts were given
 * up, even after the store's record has expired. */
static int note_given_up(char *const *roots, const struct chxa_record *ended, struct error *error)
{
    char *text = NULL;
    int code = saved_text(ended, NULL, &text, error);
    if (code == 0)
        code = staged_note_record(ended->xid, roots, 1, text, true, error);
    free(text);
    return code;
}

/* Checks whether the folder has a part of the record that is not attached. */
static int has_staged(const char *root, const char *name, const struct chxa_record *record,
                      bool *ret_has, struct error *error)
{
    size_t n = chxa_record_totals(record).parts;
    bool *staged = mem_array(n, sizeof *staged), left = false;
    int code = staged_look(root, false, name, record, staged, &left, error);
    *ret_has = code || (n && memchr(staged, true, n));
    free(staged);
    return code;
}

bool saved_has_parts(const char *root, const char *name)
{
    char *text;
    struct chxa_record record = {0};
    struct error error = {0};
    bool is_there, has = staged_record(root, false, name, &text, &is_there, &error) || text;
    if (text && saved_parse(text, &record) == 0)
        has_staged(root, name, &record, &has, &error);
    chxa_record_clear(&record);
    error_clear(&error);
    free(text);
    return has;
}

bool saved_has_orphans(const struct chxa_record *ended)
{
    return !chxa_record_has_cause(ended, CAUSE_TABLE_ALTERED) &&
           chxa_record_has_cause(ended, CAUSE_TABLE_RECREATED | CAUSE_PARTS_UNPROVEN |
                                            CAUSE_COLUMN_RENAMED | CAUSE_ALTER_MISSED);
}

bool saved_is_replaced(const struct chxa_record *ended)
{
    return ended->state == CHXA_COMMITTED && chxa_record_has_cause(ended, CAUSE_AUTO_CONVERTED) &&
           !chxa_record_has_cause(ended, CAUSE_COLUMN_DROPPED | CAUSE_VIEW_DROPPED) &&
           ended->heuristic == CHXA_HEURISTIC_NONE && ended->abandoned_by == NULL;
}

/* Journals the discarded parts on this disk as not attached, if their table may have lost them
 * (saved_has_orphans). Only a commit that is recorded may do that: one that continues would attach
 * them again. */
static int keep_orphaned(const char *root, const struct chxa_record *ended, struct error *error)
{
    if (!saved_has_orphans(ended))
        return 0;
    int code = 0;
    for (size_t i = 0; i < ended->n_writes; i++) {
        const struct chxa_write *write = &ended->writes[i];
        for (size_t j = 0; code == 0 && j < write->n_parts; j++) {
            const struct chxa_part *part = &write->parts[j];
            if (chxa_record_discards(ended, part->number) &&
                strcmp(write->target.roots[part->disk], root) == 0)
                code = staged_note_back(root, ended->xid, part, false, true, error);
        }
    }
    return code;
}

int saved_put_away(const char *root, const char *xid, const struct chxa_record *ended,
                   bool *ret_kept, struct error *error)
{
    char name[STAGING_DIR_BYTES_MAX + 1], *text;
    char *const roots[] = {(char *)(uintptr_t)root};
    struct chxa_record record = {0};
    bool is_there;
    staging_dir_name(xid, name);
    int code = staged_record(root, false, name, &text, &is_there, error);
    bool keep = code || text, has_parts = false;
    bool is_parsed = text && ended && saved_parse(text, &record) == 0;
    bool is_same = is_parsed && record.created_ms == ended->created_ms; /* or the xid was reused */
    if (code == 0 && is_same)
        code = keep_orphaned(root, ended, error);
    if (code == 0 && ended)
        code = staged_remove_done(root, xid, &has_parts, error);
    /* Usually a finished transaction has no parts left: a crash just kept the folder from being
     * removed. */
    if (code == 0 && is_parsed) {
        code = staged_has_any(root, name, &record, &keep, error);
        if (is_same && ((ended->state == CHXA_ABORTED && !saved_was_given_up(ended)) ||
                        saved_is_replaced(ended)))
            keep = false;
        else if (code == 0 && keep && is_same && saved_was_given_up(ended) &&
                 !saved_was_given_up(&record) && ended->n_writes)
            code = note_given_up(roots, ended, error);
    }
    if (has_parts && ended->heuristic == CHXA_HEURISTIC_HAZARD) /* no record may name them */
        keep = true;
    if (code == 0)
        code = keep ? staged_set_aside(root, name, error) : staged_remove(xid, roots, 1, error);
    chxa_record_clear(&record);
    free(text);
    *ret_kept = keep;
    return code;
}

bool saved_is_same_root(const struct chxa_record *a, const struct chxa_record *b)
{
    return chxa_record_is_root(a) && chxa_record_is_root(b) && strcmp(a->token, b->token) == 0;
}

/* Compares the record with the folder's own, because the name can mean a different transaction on
 * each disk. One matching part must be enough, because given-up rows are restored without the parts
 * that are elsewhere. */
int saved_is_folder_of(const char *root, const char *name, const struct chxa_record *record,
                       bool *ret_is, struct error *error)
{
    char *text;
    bool is_there;
    size_t n;
    struct chxa_record own = {0};
    struct chxa_part *parts = record_parts(record, NULL, &n);
    int code = staged_record(root, true, name, &text, &is_there, error);
    /* If the store has forgotten a conversion, these rows would come a second time. */
    *ret_is = code == 0 && text && saved_parse(text, &own) == 0 &&
              (own.converted_to == NULL || record->converted_to) &&
              (n ? record_names_part(&own, parts[0].number, parts[0].inode)
                 : saved_is_same_root(&own, record));
    chxa_record_clear(&own);
    free(parts);
    free(text);
    return code;
}

int saved_put_back(const char *root, const char *name, const char *text, bool *ret_done,
                   struct error *error)
{
    struct chxa_record record;
    int code = saved_parse(text, &record);
    if (code)
        return error_set(error, code, "%s", chxa_error_text(code));
    /* Even a folder without parts: the commit may have moved them out, and needs the journal. */
    code = saved_is_folder_of(root, name, &record, ret_done, error);
    if (*ret_done)
        code = staged_put_back(root, name, record.xid, text, error);
    chxa_record_clear(&record);
    return code;
}

void saved_stand_alone(struct chxa_record *record)
{
    mem_replace(&record->token, NULL);
    mem_replace(&record->parent, NULL);
    mem_replace(&record->parent_owner, NULL);
    mem_replace(&record->branches, NULL);
    mem_replace(&record->copy_of, NULL);
    record->copies = record->copies_min = 0;
    for (size_t i = 0; i < record->n_writes; i++) {
        struct chxa_write *write = &record->writes[i];
        if (write->shares && write->n_parts == 0)
            write->rows = 0;
        chxa_write_set_shares(write, NULL);
    }
}

static void sort_writes(struct chxa_record *record)
{
    for (size_t i = 1; i < record->n_writes; i++) {
        struct chxa_write write = record->writes[i];
        size_t at = i;
        for (; at && record->writes[at - 1].seq > write.seq; at--)
            record->writes[at] = record->writes[at - 1];
        record->writes[at] = write;
    }
}

int saved_write_unprepared(const struct coord *coord, const char *root, const char *xid,
                           const struct chxa_record *ended, int64_t forgotten_ms,
                           struct error *error)
{
    char name[STAGING_DIR_BYTES_MAX + 1], *text;
    const char *home = NULL;
    bool is_there, has = false;
    struct chxa_record record = {.xid = mem_strdup(xid), .state = CHXA_INITIALIZED};
    staging_dir_name(xid, name);
    int code = staged_record(root, false, name, &text, &is_there, error);
    if (code == 0 && text == NULL)
        code = staged_writes_read(coord->roots, coord->n_roots, &record, &home, error);
    bool is_same = ended && ended->created_ms == record.created_ms;
    bool may_be_committed =
        is_same ? ended->state == CHXA_COMMITTED : ended || record.created_ms < forgotten_ms;
    for (size_t i = 0; code == 0 && home && may_be_committed && !has && i < coord->n_roots; i++)
        code = has_staged(coord->roots[i], name, &record, &has, error);
    if (code == 0 && has) {
        record.owner = mem_strdup(coord->config->node);
        record.owner_url = mem_strdup(coord->url);
        record.op_id = mem_strdup("-");
        record.user = mem_strdup(is_same ? ended->user : NULL);
        sort_writes(&record);
        saved_stand_alone(&record);
        code = saved_text(&record, NULL, &text, error);
        if (code == 0)
            code = staged_note_record(xid, coord->roots, coord->n_roots, text, true, error);
    }
    chxa_record_clear(&record);
    free(text);
    return code;
}

bool saved_is_half_restored(const struct chxa_record *record)
{
    return chxa_record_has_cause(record, CAUSE_RESTORING);
}

bool saved_was_restored_before_root(const struct chxa_record *record)
{
    return chxa_record_has_cause(record, CAUSE_BEFORE_ROOT);
}

bool saved_lacks_root(const struct chxa_record *root)
{
    return root == NULL || root->state == CHXA_UNKNOWN ||
           (root->state == CHXA_INITIALIZED && root->token == NULL);
}

bool saved_is_moving_back(const struct coord *coord, const char *xid)
{
    return coord->moving_back && strcmp(coord->moving_back, xid) == 0;
}
