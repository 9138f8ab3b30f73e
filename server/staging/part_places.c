/* SPDX-License-Identifier: Apache-2.0
 *
 * Locates parts, and infers how far their commit got: part_places_read and part_todo of
 * part_files.h. Changes nothing. Threads: any worker.
 */
#include "staging/part_files.h"

#include "base/mem.h"
#include "staging/arrivals/arrivals.h"
#include "staging/part_dirs.h"
#include "staging/staging_journal.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>

void part_place_clear(struct part_place *place)
{
    free(place->waits);
    free(place->active);
    free(place->note.seen);
    *place = (struct part_place){0};
}

/* A part to locate on the current disk. */
struct looked {
    const struct chxa_part *part;
    struct part_place *place;
    char *in_table, *in_detached; /* the entry with its (or its clone's) inode, or NULL */
};

/* Compares the content, because the inode number may have been reused. */
static bool is_same_content(int folder, const char *name, const struct chxa_part *part,
                            int *failure)
{
    char hex[HASH_HEX_BYTES + 1];
    int dir = dirs_open_at(folder, name);
    int result = dir < 0 ? dir : dirs_file_hash(dir, CHECKSUMS_FILE, hex);
    dirs_close(&dir);
    if (result != 0 && result != -ENOENT)
        *failure = result;
    return result == 0 && strcmp(hex, part->checksum) == 0;
}

/* One disk's folders and journal, open while its parts are looked up. */
struct disk_view {
    int staged; /* -1: no folder */
    struct staging_journal journal;
    const char *table_path;
    int table;               /* the table's folder */
    int detached;            /* -1: none */
    struct looked **outside; /* parts that left the staging area, sorted by inode */
    size_t n_outside;
};

static void disk_view_close(struct disk_view *view)
{
    dirs_close(&view->staged);
    dirs_close(&view->table);
    dirs_close(&view->detached);
    staging_journal_clear(&view->journal);
    free(view->outside);
}

static int disk_view_open(const char *xid, const char *table_path, const char *root,
                          struct disk_view *ret_view, struct error *error)
{
    struct disk_view view = {.staged = -1, .table_path = table_path, .table = -1, .detached = -1};
    int result = dirs_open_staged(root, xid, false, &view.staged, error);
    if (result != 0)
        return result;
    /* A missing table directory is an error. It proves nothing: the disk may not be mounted. */
    view.table = dirs_open(table_path);
    int number = view.table < 0 ? view.table : 0;
    if (number == 0) {
        view.detached = dirs_open_at(view.table, DETACHED);
        number = view.detached < 0 && view.detached != -ENOENT ? view.detached : 0;
    }
    result = dirs_failed(error, number, "look for parts in", table_path, NULL);
    if (result == 0 && view.staged >= 0)
        result = dirs_failed(error, staging_journal_read(view.staged, &view.journal),
                             "read the journal under", root, STAGING_AREA);
    if (result != 0) {
        disk_view_close(&view);
        return result;
    }
    *ret_view = view;
    return 0;
}

/* Guards against inode reuse. A clone is identified by its birth time: another part with its inode
 * would be younger. Without one, we trust the journal for a plain table's part. Otherwise we
 * compare the content, which 18.16 may alter in place, but not in detached/. */
static bool is_same_part(int folder, const char *name, bool in_table, const struct looked *looked,
                         int *failure)
{
    const struct staged_note *note = &looked->place->note;
    uint64_t inode, birth_ns = 0;
    int number = note->birth_ns ? dirs_identity(folder, name, &inode, &birth_ns) : 0;
    if (number)
        *failure = number;
    if (birth_ns || (note->birth_ns && !in_table))
        return birth_ns == note->birth_ns;
    return (in_table && note->sent && (note->inode == 0 || note->plain)) ||
           is_same_content(folder, name, looked->part, failure);
}

static int inode_compare(const void *left, const void *right)
{
    uint64_t a = (*(struct looked *const *)left)->place->inode;
    uint64_t b = (*(struct looked *const *)right)->place->inode;
    return (a > b) - (a < b);
}

/* Finds parts in a folder by inode. The listing gives many inodes per call.
 * With `sure` we stat each entry instead, because a stacked filesystem may list different inodes. */
struct scan {
    const struct disk_view *view;
    bool in_table, sure;
    size_t n_found;
};

/* Notes the entry if it is one of the parts. Returns 1 once the table has shown all of them, else 0 or
 * a negative errno. */
static int scan_entry(struct scan *scan, int dir, const char *name, uint64_t listed_inode)
{
    struct looked **end = scan->view->outside + scan->view->n_outside;
    struct part_name parsed;
    int failure = 0;
    struct part_place place = {.inode =
                                   scan->sure ? dirs_inode(dir, name, &failure) : listed_inode};
    struct looked *key = &(struct looked){.place = &place};
    struct looked **found =
        bsearch(&key, scan->view->outside, scan->view->n_outside, sizeof key, inode_compare);
    if (found == NULL || place.inode == 0 || dirs_inode(dir, name, &failure) != place.inode ||
        (scan->in_table && !part_name_parse(name, false, &parsed) &&
         !part_name_parse(name, true, &parsed)))
        return failure;
    /* Several parts match if an inode number was reused. */
    while (found > scan->view->outside && found[-1]->place->inode == place.inode)
        found--;
    for (; found < end && (*found)->place->inode == place.inode; found++) {
        char **noted = scan->in_table ? &(*found)->in_table : &(*found)->in_detached;
        scan->n_found += *noted == NULL;
        mem_replace(noted, name);
    }
    return scan->in_table && scan->n_found == scan->view->n_outside;
}

static int scan_visit(void *scan, int dir, const struct dirent64 *entry)
{
    return scan_entry(scan, dir, entry->d_name, entry->d_ino);
}

/* Looks at the table's newest parts, among which ours are right after their ATTACH. */
static int scan_latest(struct scan *scan)
{
    size_t n;
    char **names = arrivals_latest(scan->view->table_path, &n);
    int result = 0;
    for (size_t i = 0; result == 0 && i < n; i++)
        result = scan_entry(scan, scan->view->table, names[i], 0);
    mem_free_texts(names, n);
    return result;
}

static int scan_folder(const struct disk_view *view, int folder, bool sure)
{
    struct scan scan = {.view = view, .in_table = folder == view->table, .sure = true};
    int result = scan.in_table && !sure ? scan_latest(&scan) : 0;
    scan.sure = sure;
    if (result == 0 && folder >= 0) {
        int again = openat(folder, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
        result = again < 0 ? -errno : dirs_each(again, scan_visit, &scan);
    }
    return result < 0 ? result : 0;
}

/* Scans the table first, then detached/, so that a moving part is not missed. While none of our
 * ALTERs runs, parts move only in that direction: a replica detaches those unknown to ZooKeeper. */
static int find_outside(const struct disk_view *view)
{
    bool all = view->n_outside == 0;
    int number = 0;
    for (int sure = 0; number == 0 && !all && sure < 2; sure++) {
        for (size_t i = 0; i < view->n_outside; i++) {
            mem_replace(&view->outside[i]->in_table, NULL);
            mem_replace(&view->outside[i]->in_detached, NULL);
        }
        number = scan_folder(view, view->table, sure);
        if (number == 0)
            number = scan_folder(view, view->detached, sure);
        all = true;
        for (size_t i = 0; i < view->n_outside; i++)
            all = all && (view->outside[i]->in_table || view->outside[i]->in_detached);
    }
    return number;
}

static void place_read_staged(const struct disk_view *view, struct looked *looked, int *failure)
{
    const struct chxa_part *part = looked->part;
    struct part_place *place = looked->place;
    place->note = staging_journal_note(&view->journal, part->number);
    place->note.seen = mem_strdup(place->note.seen);
    uint64_t inode = 0;
    if (view->staged >= 0)
        inode =
            part_restored_inode(view->staged, staged_part_name(part->number).text, part, failure);
    place->staged = inode != 0;
    place->copy = inode == part->inode ? 0 : inode;
    place->untold = view->journal.lost;
    place->inode = place->note.inode ? place->note.inode : part->inode;
    place->kept = place->note.inode && place->staged;
    place->out = place->kept && dirs_inode(view->staged, staged_out_name(part->number).text,
                                           failure) == place->inode;
    if (place->kept && !place->out && !place->note.sent)
        place->idle =
            part_restored_inode(view->staged, staged_out_name(part->number).text, part, failure) ||
            (view->detached >= 0 && part_restored_inode(view->detached, part->name, part, failure));
}

/* Locates a part that has left the staging area: in the table or in detached/. */
static void place_read_table(const struct disk_view *view, const struct looked *looked,
                             int *failure)
{
    const struct chxa_part *part = looked->part;
    struct part_place *place = looked->place;
    const char *name = looked->in_detached;
    /* The part's name is unique, so it identifies the part even with a prefix. */
    const char *own = name ? strstr(name, part->name) : NULL;
    if ((own && strcmp(own, part->name) == 0) ||
        (name && is_same_part(view->detached, name, false, looked, failure))) {
        place->waits = mem_strdup(name);
        place->displaced = strcmp(name, part->name) != 0;
    }
    if (looked->in_table && is_same_part(view->table, looked->in_table, true, looked, failure))
        place->active = mem_strdup(looked->in_table);
}

/* Locates the parts of one disk. 0 or negative errno. */
static int places_read(struct disk_view *view, struct looked *looked, size_t n)
{
    int number = 0;
    view->outside = mem_array(n, sizeof *view->outside);
    for (size_t i = 0; i < n; i++) {
        const struct part_place *place = looked[i].place;
        place_read_staged(view, &looked[i], &number);
        if (place->kept ? !place->out : !place->staged) /* a directory is in one place only */
            view->outside[view->n_outside++] = &looked[i];
    }
    qsort(view->outside, view->n_outside, sizeof *view->outside, inode_compare);
    if (number == 0)
        number = find_outside(view);
    for (size_t i = 0; i < view->n_outside; i++) {
        if (number == 0)
            place_read_table(view, view->outside[i], &number);
        free(view->outside[i]->in_table);
        free(view->outside[i]->in_detached);
    }
    return number;
}

static int disk_read(const char *xid, const char *table_path, const char *root,
                     struct looked *looked, size_t n, struct error *error)
{
    struct disk_view view;
    int result = disk_view_open(xid, table_path, root, &view, error);
    if (result != 0)
        return result;
    int number = places_read(&view, looked, n);
    disk_view_close(&view);
    return dirs_failed(error, number, "look for parts in", table_path, NULL);
}

int part_places_read(const char *xid, const struct chxa_part *parts, size_t n_parts,
                     char *const *table_paths, char *const *roots, size_t n_disks,
                     struct part_place *ret_places, struct error *error)
{
    struct part_place *places = mem_array(n_parts, sizeof *places);
    struct looked *looked = mem_array(n_parts, sizeof *looked);
    int result = 0;
    for (size_t disk = 0; disk < n_disks && result == 0; disk++) {
        size_t n = 0;
        for (size_t i = 0; i < n_parts; i++) {
            assert(parts[i].disk < n_disks);
            if (parts[i].disk == disk)
                looked[n++] = (struct looked){.part = &parts[i], .place = &places[i]};
        }
        if (n)
            result = disk_read(xid, table_paths[disk], roots[disk], looked, n, error);
    }
    for (size_t i = 0; i < n_parts; i++) {
        if (result == 0)
            ret_places[i] = places[i];
        else
            part_place_clear(&places[i]);
    }
    free(looked);
    free(places);
    return result;
}

/* A directory is in one place at a time, so on a healthy disk the order of these checks does not
 * matter. If the facts conflict, the earlier check gives the result that cannot duplicate rows. */
enum part_todo part_todo(const struct part_place *place)
{
    const struct staged_note *note = &place->note;
    if (note->done || (note->plain && place->active))
        return PART_DONE;
    if (place->untold && !place->active) /* any clone of it may be in the table */
        return PART_VANISHED;
    /* A replica's clone may have been published even if it is in detached/: newer servers put it
     * back there, and a power cut can undo the rename. */
    bool maybe_both =
        note->sent && !note->plain && (note->hash[0] || (note->age_ms < 0 && !place->displaced));
    if ((place->kept || (note->inode && note->sent)) && !place->out &&
        (place->active || !place->waits || maybe_both))
        return PART_DOUBTED;
    if (place->active)
        return PART_DONE;
    if (place->waits)
        return place->displaced ? PART_RENAME : PART_ATTACH;
    if (place->staged)
        return PART_MOVE;
    /* The part is gone. If an ATTACH was ever sent, it may be attached and merged away. */
    return note->sent ? PART_DOUBTED : PART_VANISHED;
}
