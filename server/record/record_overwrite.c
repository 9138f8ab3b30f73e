/* SPDX-License-Identifier: Apache-2.0
 *
 * See record_overwrite.h.
 */
#include "record/record_overwrite.h"

#include "base/buf.h"
#include "base/mem.h"
#include "proto/member.h"
#include "proto/text.h"
#include "record/record_branch.h"

#include <stdlib.h>
#include <string.h>

#define ID_LETTERS     "abcdefghijklmnopqrstuvwxyz0123456789-"
#define ID_BYTES_MAX   200U
#define LIST_BYTES_MAX (1U << 20)

/* ---- sets of partition ids ---- */

void overwrite_ids_add(json_t *ids, const char *list)
{
    for (const char *at = list; *at; at += strspn(at, ",")) {
        size_t len = strcspn(at, ",");
        json_object_setn_new(ids, at, len, json_true());
        at += len;
    }
}

static int by_text(const void *left, const void *right)
{
    return strcmp(*(const char *const *)left, *(const char *const *)right);
}

char *overwrite_ids_text(const json_t *ids)
{
    json_t *copy = mem_made(json_deep_copy(ids));
    const char **sorted = mem_array(json_object_size(ids), sizeof *sorted);
    size_t n = 0;
    for (void *at = json_object_iter(copy); at; at = json_object_iter_next(copy, at))
        sorted[n++] = json_object_iter_key(at);
    qsort(sorted, n, sizeof *sorted, by_text);
    struct buf text = {0};
    for (size_t i = 0; i < n; i++)
        buf_printf(&text, "%s%s", i ? "," : "", sorted[i]);
    char *joined = mem_strdup(buf_str(&text));
    buf_clear(&text);
    free(sorted);
    json_decref(copy);
    return joined;
}

static bool is_list(const char *value)
{
    return strcmp(value, OVERWRITE_ALL) != 0 && strcmp(value, OVERWRITE_WRITTEN) != 0;
}

/* True if the text can be a partition id. ClickHouse makes an id of numbers and dashes, or of a
 * hash, so we require a digit. A misspelled word then does not pass. */
static bool is_id(const char *text, size_t len)
{
    return len > 0 && len <= ID_BYTES_MAX && strspn(text, ID_LETTERS) >= len &&
           strcspn(text, "0123456789") < len;
}

char *overwrite_parse(const char *text)
{
    if (!is_list(text))
        return mem_strdup(text);
    if (strlen(text) > LIST_BYTES_MAX)
        return NULL;
    for (const char *at = text;; at++) {
        size_t len = strcspn(at, ",");
        if (!is_id(at, len))
            return NULL;
        at += len;
        if (*at == '\0')
            break;
    }
    json_t *ids = mem_made(json_object());
    overwrite_ids_add(ids, text);
    char *value = overwrite_ids_text(ids);
    json_decref(ids);
    return value;
}

/* ---- the record ---- */

static bool overwrites(const struct chxa_write *entry)
{
    return entry->overwrite && !entry->dropped;
}

bool overwrite_in(const struct chxa_record *record)
{
    bool any = record->overwrites;
    for (size_t i = 0; !any && record->state == CHXA_INITIALIZED && i < record->n_writes; i++)
        any = overwrites(&record->writes[i]);
    return any;
}

bool overwrite_is_drop(const struct chxa_write *entry)
{
    return entry->by_statement && is_list(entry->overwrite);
}

void overwrite_note_statement(struct chxa_write *entry)
{
    entry->truncates = true;
    mem_replace(&entry->drops, is_list(entry->overwrite) ? entry->overwrite : NULL);
}

const struct chxa_write *overwrite_find(const struct chxa_record *record,
                                        const struct chxa_target *table)
{
    const struct chxa_write *drop = NULL;
    for (size_t i = 0; i < record->n_writes; i++) {
        const struct chxa_write *entry = &record->writes[i];
        if (!overwrites(entry) || !target_equal(&entry->target, table))
            continue;
        if (!overwrite_is_drop(entry))
            return entry;
        drop = drop ? drop : entry;
    }
    return drop;
}

/* Adds the partitions of the table's drops. */
static void add_drops(json_t *ids, const struct chxa_record *record,
                      const struct chxa_target *table)
{
    for (size_t i = 0; i < record->n_writes; i++) {
        const struct chxa_write *entry = &record->writes[i];
        if (overwrites(entry) && target_equal(&entry->target, table) && overwrite_is_drop(entry))
            overwrite_ids_add(ids, entry->overwrite);
    }
}

/* Returns the entry of the INSERT's own table. The entries of one INSERT follow each other, and
 * that one comes first. */
static const struct chxa_write *source_of(const struct chxa_record *record,
                                          const struct chxa_write *entry)
{
    while (entry > record->writes && strcmp(entry[-1].write_id, entry->write_id) == 0)
        entry--;
    return entry;
}

/* Adds the partitions that the entry had rows for, except those in `but`, which may be NULL. A merge
 * may have left no part of them. */
static void add_parts(json_t *ids, const struct chxa_write *entry, const json_t *but)
{
    if (entry->dropped)
        return;
    json_t *own = mem_made(json_object());
    overwrite_ids_add(own, entry->merged ? entry->merged : "");
    for (size_t i = 0; i < entry->n_parts; i++)
        json_object_set_new(own, entry->parts[i].partition_id, json_true());
    for (void *at = json_object_iter(own); at; at = json_object_iter_next(own, at))
        if (json_object_get(but, json_object_iter_key(at)) == NULL)
            json_object_set_new(ids, json_object_iter_key(at), json_true());
    json_decref(own);
}

static void add_table(json_t *ids, const struct chxa_record *record,
                      const struct chxa_target *table, const json_t *but)
{
    for (size_t i = 0; i < record->n_writes; i++)
        if (target_equal(&record->writes[i].target, table))
            add_parts(ids, &record->writes[i], but);
}

json_t *overwrite_partitions(const struct chxa_record *record, const struct chxa_write *entry)
{
    const struct chxa_write *first =
        overwrite_is_drop(entry) ? overwrite_find(record, &entry->target) : NULL;
    if (first && !overwrite_is_drop(first))
        entry = first;
    if (strcmp(entry->overwrite, OVERWRITE_ALL) == 0)
        return NULL;
    json_t *ids = mem_made(json_object());
    add_drops(ids, record, &entry->target);
    if (is_list(entry->overwrite)) {
        overwrite_ids_add(ids, entry->overwrite);
        return ids;
    }
    const struct chxa_target *source = &source_of(record, entry)->target;
    add_table(ids, record, source, NULL);
    for (size_t i = 0; i < record->n_writes; i++) {
        const struct chxa_write *other = &record->writes[i];
        if (other->written && !other->dropped && target_equal(&other->target, source))
            overwrite_ids_add(ids, other->written);
    }
    return ids;
}

void overwrite_add_filled(json_t *ids, const struct chxa_record *record,
                          const struct chxa_target *table)
{
    add_table(ids, record, table, NULL);
    for (size_t i = 0; i < record->n_writes; i++) {
        const struct chxa_write *entry = &record->writes[i];
        for (size_t j = 0; target_equal(&entry->target, table) && j < entry->sent.n; j++) {
            const struct chxa_share *share = &entry->sent.items[j];
            overwrite_ids_add(ids, share->partitions ? share->partitions : "");
            for (void *at = json_object_iter(share->views); at;
                 at = json_object_iter_next(share->views, at))
                overwrite_ids_add(ids, member_text(share->views, json_object_iter_key(at)));
        }
    }
}

bool overwrite_has_rows_in(const struct chxa_write *entry, const char *list)
{
    json_t *ids = mem_made(json_object());
    bool has = false;
    add_parts(ids, entry, NULL);
    for (size_t i = 0; i < entry->sent.n; i++) {
        const char *partitions = entry->sent.items[i].partitions;
        overwrite_ids_add(ids, partitions ? partitions : list);
    }
    for (void *at = json_object_iter(ids); at && !has; at = json_object_iter_next(ids, at))
        has = chxa_has_word(list, json_object_iter_key(at), strncmp);
    json_decref(ids);
    return has;
}

bool overwrite_covers(const struct chxa_record *record, const struct chxa_write *entry)
{
    const struct chxa_write *first = overwrite_find(record, &entry->target);
    if (first == NULL || !overwrite_is_drop(first))
        return first != NULL;
    json_t *dropped = overwrite_partitions(record, first);
    bool covers = true;
    for (size_t i = 0; covers && i < entry->n_parts; i++)
        covers = json_object_get(dropped, entry->parts[i].partition_id) != NULL;
    json_decref(dropped);
    return covers;
}

/* ---- checks ---- */

static int refuse_other_value(const struct chxa_write *first, const struct chxa_write *second,
                              struct error *error)
{
    bool is_same = strcmp(first->overwrite, second->overwrite) == 0;
    return error_set(
        error, CHXA_E_INVALID_REQUEST,
        "write %s overwrites %s.%s with \"%.200s\", and another write with "
        "\"%.200s\"%s: a transaction takes one value for a table, so use one of the two",
        first->write_id, first->target.database, first->target.table, first->overwrite,
        second->overwrite, is_same ? " of another table" : "");
}

/* Fails with OUTSIDE_OVERWRITE unless the set `outside` is empty. Frees the set. */
static int refuse_outside(json_t *outside, const struct chxa_write *entry,
                          const struct chxa_write *first, struct error *error)
{
    int code = 0;
    if (json_object_size(outside)) {
        char *ids = overwrite_ids_text(outside);
        code = error_set(error, CHXA_E_OUTSIDE_OVERWRITE,
                         "%s.%s would get rows in partitions that overwrite=%.200s does not "
                         "replace: %.1000s. %s",
                         entry->target.database, entry->target.table, first->overwrite, ids,
                         entry->view ? "A view's table loses the same partition ids as its source: "
                                       "if it has other partitions, use views=skip and overwrite "
                                       "it with a write of its own"
                                     : "Name them as in system.parts.partition_id, or leave those "
                                       "rows out. A named partition loses all its old rows");
        free(ids);
    }
    json_decref(outside);
    return code;
}

int overwrite_check_entry(const struct chxa_record *record, const struct chxa_write *entry,
                          struct error *error)
{
    const struct chxa_write *first = NULL;
    if (overwrite_is_drop(entry))
        return 0;
    /* Only the prepare knows which shares count. */
    for (size_t i = 0; first == NULL && i < record->n_writes; i++) {
        const struct chxa_write *earlier = &record->writes[i];
        if (overwrites(earlier) && target_equal(&earlier->target, &entry->target) &&
            !overwrite_is_drop(earlier) && !chxa_is_share(record, earlier->write_id))
            first = earlier;
    }
    if (first && entry->overwrite && strcmp(first->overwrite, entry->overwrite) != 0)
        return refuse_other_value(first, entry, error);
    const char *value = first ? first->overwrite : entry->overwrite;
    if (value == NULL || !is_list(value))
        return 0;
    json_t *named = mem_made(json_object());
    json_t *outside = mem_made(json_object());
    overwrite_ids_add(named, value);
    add_drops(named, record, &entry->target);
    add_parts(outside, entry, named);
    json_decref(named);
    return refuse_outside(outside, entry, first ? first : entry, error);
}

static bool replace_the_same(const struct chxa_record *record, const struct chxa_write *a,
                             const struct chxa_write *b)
{
    if (strcmp(a->overwrite, b->overwrite) != 0)
        return false;
    if (strcmp(a->overwrite, OVERWRITE_WRITTEN) != 0 ||
        target_equal(&source_of(record, a)->target, &source_of(record, b)->target))
        return true;
    json_t *of_a = overwrite_partitions(record, a);
    json_t *of_b = overwrite_partitions(record, b);
    bool is_same = json_equal(of_a, of_b);
    json_decref(of_a);
    json_decref(of_b);
    return is_same;
}

static int check_table(const struct chxa_record *record, const struct chxa_write *first,
                       struct error *error)
{
    json_t *replaced = overwrite_partitions(record, first);
    if (replaced == NULL)
        return 0;
    json_t *outside = mem_made(json_object());
    add_table(outside, record, &first->target, replaced);
    json_decref(replaced);
    return refuse_outside(outside, first, first, error);
}

/* Refuses a view's entry whose table loses more than its source does. Drops could otherwise take
 * rows that another source has put there, which no other check would notice. */
static int check_view(const struct chxa_record *record, const struct chxa_write *entry,
                      struct error *error)
{
    const struct chxa_write *source = source_of(record, entry);
    json_t *dropped = mem_made(json_object());
    add_drops(dropped, record, &entry->target);
    json_t *lost = source->overwrite && json_object_size(dropped)
                       ? overwrite_partitions(record, source)
                       : NULL;
    int code = 0;
    for (void *at = json_object_iter(dropped); lost && at && code == 0;
         at = json_object_iter_next(dropped, at))
        if (json_object_get(lost, json_object_iter_key(at)) == NULL)
            code =
                error_set(error, CHXA_E_INVALID_REQUEST,
                          "%s.%s would lose the partition %s, but its source %s.%s would keep "
                          "it: with views=overwrite, drop the same partitions of all its sources",
                          entry->target.database, entry->target.table, json_object_iter_key(at),
                          source->target.database, source->target.table);
    json_decref(dropped);
    json_decref(lost);
    return code;
}

int overwrite_check(const struct chxa_record *record, struct error *error)
{
    int code = 0;
    for (size_t i = 0; code == 0 && i < record->n_writes; i++) {
        const struct chxa_write *entry = &record->writes[i];
        if (!overwrites(entry))
            continue;
        if (entry != source_of(record, entry))
            code = check_view(record, entry, error);
        if (code || overwrite_is_drop(entry))
            continue;
        const struct chxa_write *first = overwrite_find(record, &entry->target);
        if (first == entry)
            code = check_table(record, entry, error);
        else if (!replace_the_same(record, first, entry))
            code = refuse_other_value(first, entry, error);
    }
    return code;
}

static bool is_kept(const struct chxa_record *record, const json_t *names,
                    const struct chxa_write *entry)
{
    for (size_t i = 0; i < record->n_writes; i++) {
        const struct chxa_write *other = &record->writes[i];
        if (overwrites(other) && target_equal(&other->target, &entry->target) &&
            (!overwrite_is_drop(other) || strcmp(other->overwrite, entry->overwrite) == 0) &&
            json_object_get(names, other->write_id))
            return true;
    }
    return false;
}

int overwrite_check_kept(const struct chxa_record *record, const json_t *names, struct error *error)
{
    for (size_t i = 0; i < record->n_writes; i++) {
        const struct chxa_write *entry = &record->writes[i];
        if (overwrites(entry) && !chxa_is_share(record, entry->write_id) &&
            !is_kept(record, names, entry))
            return error_set(error, CHXA_E_INVALID_REQUEST,
                             "the list leaves out write %s, which overwrites %s.%s, so the other "
                             "rows would be appended: list it too, or roll back",
                             entry->write_id, entry->target.database, entry->target.table);
    }
    return 0;
}
