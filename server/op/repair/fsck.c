/* SPDX-License-Identifier: Apache-2.0
 *
 * fsck: compares this node's records in the store with its disks. It changes nothing, and only one
 * fsck runs at a time.
 *
 * Transactions keep running, so the records may be outdated when they are compared. A finding about
 * a transaction is reported only if its record is unchanged at the end. Running commits and
 * rollbacks are ignored. If ClickHouse is down, that is a finding, and the other checks still run.
 */
#include "op/txn/txn.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "ch/ch_ask.h"
#include "op/repair/repair_state.h"
#include "op/shards/peers.h"
#include "op/txn/saved.h"
#include "op/txn/store_restored.h"
#include "proto/member.h"
#include "proto/text.h"
#include "record/record_branch.h"
#include "staging/part_explain.h"
#include "staging/staging_survey.h"

#include <errno.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define FOLDERS_MAX  100000u
#define DETACHED_MAX 10000u

struct fsck_table {
    char *database, *table;
    char *path; /* absolute, no trailing slash; one entry per disk */
};

/* A part in a table's detached/ that has one of our part numbers. */
struct fsck_detached {
    size_t table; /* index */
    char *name;
    uint64_t number;
};

struct fsck_number_of {
    uint64_t number;
    const struct chxa_record *record;
};

struct fsck_finding {
    json_t *shown; /* as GET /v1/fsck reports it; NULL: withdrawn */
    char *folder;  /* report only if this folder still exists; or NULL */
    /* Report only if the record still has this version at the end. */
    bool recheck;
    int64_t version;
};

struct fsck {
    struct op op;
    coord_fsck_cb *done;
    void *arg;
    size_t findings_max;
    uint64_t numbers_from; /* parts from this number on were staged after fsck started */

    char **xids; /* this node's unfinished transactions */
    size_t n_xids, next_xid;
    struct chxa_record *records; /* by xid, once all are loaded */
    size_t n_records;
    struct fsck_number_of *numbers_of; /* sorted */
    size_t n_numbers;
    struct part_numbers
        outlasting; /* of ended transactions, which may offer them (commit_copy.c) */

    struct fsck_table *tables; /* all tables of the MergeTree family */
    size_t n_tables;
    char **scratch; /* tables in the coordinator's database */
    size_t n_scratch;
    char *clickhouse_away; /* why tables and scratch are not known, or NULL */

    struct staging_survey survey;
    struct fsck_detached *detached;
    size_t n_detached;
    size_t next_folder; /* to be judged */
    size_t next_recheck;

    struct fsck_finding *findings;
    size_t n_findings;
    bool truncated;
};

static op_step_run fsck_load, fsck_tables, fsck_look, fsck_judge, fsck_revisit, fsck_recheck;

static const struct op_step fsck_steps[] = {
    /* load this node's unfinished transactions */
    {"load", fsck_load, STEP_READS, FOR_ALL},
    /* list ClickHouse's table paths and the scratch tables */
    {"tables", fsck_tables, STEP_READS, FOR_ALL},
    /* compare the staging areas and detached/ with the records */
    {"look", fsck_look, STEP_READS, FOR_ALL},
    /* look up the folders that have no open transaction */
    {"judge", fsck_judge, STEP_READS, FOR_ALL},
    /* drop findings about folders that were removed meanwhile */
    {"revisit", fsck_revisit, STEP_READS, FOR_ALL},
    /* drop findings about transactions that have changed */
    {"recheck", fsck_recheck, STEP_READS, FOR_ALL},
};

OP_KIND(fsck);

void coord_fsck(struct coord *coord, size_t findings_max, coord_fsck_cb *done, void *arg)
{
    struct fsck *fsck = mem_alloc(sizeof *fsck);
    fsck->done = done;
    fsck->arg = arg;
    fsck->findings_max = findings_max;
    fsck->survey.folders_max = FOLDERS_MAX;
    fsck->numbers_from = atomic_load(&coord->next_number);
    op_start(&fsck->op, &fsck_kind, coord, NULL, NULL);
}

/* ---- findings ---- */

/* Commands that lose rows are not printed ready to paste. Point to a step in chxa.1 instead. */
#define READ_ON "man chxa, \"A stuck checkpoint\", step "
#define RESTART "restart chxad on this node: its recovery removes the folder"
#define SET_ASIDE                                                                                  \
    "restart chxad on this node: prepared rows then move to lost/, and the rest is removed"

/* Adds the text, unless it is NULL, and frees it. Repairs invalid UTF-8, as in paths. */
static void put_text(json_t *shown, const char *key, char *text)
{
    char *good = text ? chxa_text_repair(text, SIZE_MAX) : NULL;
    if (good)
        json_object_set_new(shown, key, json_string(good));
    free(good);
    free(text);
}

/* Adds a finding, or returns NULL at the limit. Frees xid, path, message and mend. */
static struct fsck_finding *tell(struct fsck *fsck, const char *kind, const char *meaning,
                                 char *xid, char *path, char *message, char *mend)
{
    json_t *shown = json_pack("{s:s,s:s}", "kind", kind, "meaning", meaning);
    put_text(shown, "xid", xid);
    put_text(shown, "path", path);
    put_text(shown, "message", message);
    put_text(shown, "mend", mend);
    if (fsck->n_findings == fsck->findings_max) {
        fsck->truncated = true;
        json_decref(shown);
        return NULL;
    }
    fsck->findings = mem_grow(fsck->findings, fsck->n_findings, sizeof *fsck->findings);
    fsck->findings[fsck->n_findings] = (struct fsck_finding){.shown = shown};
    return &fsck->findings[fsck->n_findings++];
}

/* Adds a finding that is reported only if the record does not change. part: a name, or NULL. */
static void tell_about(struct fsck *fsck, const struct chxa_record *record, const char *kind,
                       const char *meaning, const char *part, char *path, char *message, char *mend)
{
    struct fsck_finding *finding =
        tell(fsck, kind, meaning, mem_strdup(record->xid), path, message, mend);
    if (finding == NULL)
        return;
    put_text(finding->shown, "part", mem_strdup(part));
    finding->recheck = true;
    finding->version = record->version;
}

static char *area_path(const struct staging_folder *folder)
{
    return mem_printf("%s/chxa/%s%s", folder->root,
                      folder->kind == STAGING_SET_ASIDE ? "lost/" : "", folder->name);
}

static const char *finding_xid(const struct fsck_finding *finding)
{
    return json_string_value(json_object_get(finding->shown, "xid"));
}

/* A record of this node that cannot be decoded. */
static void tell_unreadable(struct fsck *fsck, const char *xid)
{
    for (size_t i = 0; i < fsck->n_findings; i++) { /* "load" and "judge" may both find it */
        const char *told = finding_xid(&fsck->findings[i]);
        if (told && strcmp(told, xid) == 0)
            return;
    }
    tell(fsck, "unreadable_record",
         "this node cannot read a stored record: it is damaged, was edited by hand, or was written "
         "by a newer version. Its transaction cannot end, and its rows stay staged",
         mem_strdup(xid), NULL, mem_printf("the record of %s cannot be read", xid),
         mem_strdup("restore the store's entry, or run the version that wrote it"));
}

static void tell_scratch(struct fsck *fsck)
{
    const struct coord *coord = fsck->op.coord;
    for (size_t i = 0; i < fsck->n_scratch; i++) {
        const char *name = fsck->scratch[i], *database = coord->config->database;
        if (coord->pool && !scratch_pool_made(coord->pool, name))
            tell(fsck, "scratch_table",
                 "a table in chxad's database that this process did not create: an earlier process "
                 "could not drop it, or somebody else created it. chxad does not need its rows",
                 NULL, mem_printf("%s.%s", database, name),
                 mem_printf("stray scratch table %s", name),
                 mem_printf("restart chxad on this node, or DROP TABLE `%s`.`%s`", database, name));
    }
}

/* ---- open transactions ---- */

static int by_xid(const void *left, const void *right)
{
    return strcmp(((const struct chxa_record *)left)->xid,
                  ((const struct chxa_record *)right)->xid);
}

static int by_number(const void *left, const void *right)
{
    uint64_t a = ((const struct fsck_number_of *)left)->number;
    uint64_t b = ((const struct fsck_number_of *)right)->number;
    return (a > b) - (a < b);
}

/* Sorts the records by xid and the parts by number, for frequent lookups. */
static void make_indexes(struct fsck *fsck)
{
    size_t n_parts = 0;
    if (fsck->n_records > 1)
        qsort(fsck->records, fsck->n_records, sizeof *fsck->records, by_xid);
    for (size_t i = 0; i < fsck->n_records; i++)
        n_parts += chxa_record_totals(&fsck->records[i]).parts;
    fsck->numbers_of = mem_array(n_parts, sizeof *fsck->numbers_of);
    for (size_t i = 0; i < fsck->n_records; i++) {
        const struct chxa_record *record = &fsck->records[i];
        for (size_t j = 0; j < record->n_writes; j++)
            for (size_t k = 0; k < record->writes[j].n_parts; k++)
                fsck->numbers_of[fsck->n_numbers++] =
                    (struct fsck_number_of){record->writes[j].parts[k].number, record};
    }
    if (fsck->n_numbers > 1)
        qsort(fsck->numbers_of, fsck->n_numbers, sizeof *fsck->numbers_of, by_number);
}

static const struct chxa_record *record_of_folder(const struct fsck *fsck,
                                                  const struct staging_folder *folder)
{
    struct chxa_record key = {.xid = folder->xid};
    return folder->xid && fsck->n_records
               ? bsearch(&key, fsck->records, fsck->n_records, sizeof key, by_xid)
               : NULL;
}

static const struct chxa_record *record_of_number(const struct fsck *fsck, uint64_t number)
{
    struct fsck_number_of key = {.number = number};
    const struct fsck_number_of *found =
        fsck->n_numbers ? bsearch(&key, fsck->numbers_of, fsck->n_numbers, sizeof key, by_number)
                        : NULL;
    return found ? found->record : NULL;
}

/* Folders sorted by root and name. */
static int folder_compare(const void *left, const void *right)
{
    const struct staging_folder *a = left, *b = right;
    int order = strcmp(a->root, b->root);
    if (order == 0)
        order = (int)a->kind - (int)b->kind;
    return order ? order : strcmp(a->name, b->name);
}

static const char *mend_missing(const struct chxa_record *record)
{
    if (record->copy_of && record->state != CHXA_COMMITTING)
        return "this is a second copy, and the node that staged the rows has them too: put the "
               "part back, or keep that node's machine running until the transaction has ended";
    if (record->copy && record->state == CHXA_PREPARED)
        return "put it back. If it is lost for good, a commit takes the rows from the copy";
    if (record->state == CHXA_COMMITTING)
        return "put it back. If it is lost for good: " READ_ON "5";
    if (chxa_record_has_cause(record, CAUSE_COMMIT_FORGOTTEN))
        return "it may be in its table already: see lost-store.md, \"A transaction may have been "
               "committed\"";
    if (chxa_record_has_cause(record, CAUSE_FOLDER_GONE))
        return "put it back. If you cannot, see operations.md, \"A disk was restored\", or, after "
               "a restore of the store, lost-store.md, \"A transaction may have been committed\"";
    if (record->state == CHXA_PREPARED) /* its client may count on the commit */
        return "put it back. If it is lost for good, the client may still roll back and write the "
               "rows again. If it commits: " READ_ON "5";
    return "put it back. If it is lost for good, the client rolls the transaction back and writes "
           "the rows again";
}

static void tell_missing(struct fsck *fsck, const struct chxa_record *record,
                         const struct chxa_write *write, const struct chxa_part *part,
                         bool committing)
{
    char name[STAGING_DIR_BYTES_MAX + 1];
    staging_dir_name(record->xid, name);
    tell_about(
        fsck, record, "missing_part",
        committing
            ? "the commit is decided, and this part is neither staged nor detached nor attached: "
              "somebody removed it. The transaction stays Committing"
            : "a staged part is missing, or another directory has its name: prepare will fail, and "
              "a commit will be blocked",
        part->name,
        mem_printf("%s/chxa/%s/%llu", write->target.roots[part->disk], name,
                   (unsigned long long)part->number),
        mem_printf("part %s of %s.%s (%llu rows) is missing", part->name, write->target.database,
                   write->target.table, (unsigned long long)part->rows),
        mem_strdup(mend_missing(record)));
}

/* A copy stays Prepared while its replica gets one part after the other. */
static bool is_covered(const struct chxa_record *record, const struct chxa_write *write,
                       const struct chxa_part *part)
{
    return record->copy_of &&
           !staged_forgot_done(write->target.roots[part->disk], record->xid, &part->number, 1);
}

/* Initialized, Prepared: every part must be staged. */
static void compare_staged(struct fsck *fsck, const struct chxa_record *record)
{
    const struct coord *coord = fsck->op.coord;
    char name[STAGING_DIR_BYTES_MAX + 1];
    size_t n = 0;
    bool *staged = mem_array(chxa_record_totals(record).parts, sizeof *staged), left;
    struct error ignored = {0}; /* the survey has just read these folders */
    staging_dir_name(record->xid, name);
    for (size_t i = 0; i < coord->n_roots; i++)
        staged_look(coord->roots[i], false, name, record, staged, &left, &ignored);
    for (size_t i = 0; i < record->n_writes; i++)
        for (size_t j = 0; j < record->writes[i].n_parts; j++)
            if (!staged[n++] && ignored.code == 0 &&
                !is_covered(record, &record->writes[i], &record->writes[i].parts[j]))
                tell_missing(fsck, record, &record->writes[i], &record->writes[i].parts[j], false);
    error_clear(&ignored);
    free(staged);
}

/* The table's directory on the disk with that root, or NULL. */
static char *table_path(const struct fsck *fsck, const struct chxa_target *target, const char *root)
{
    size_t len = strlen(root);
    for (size_t i = 0; i < fsck->n_tables; i++) {
        const struct fsck_table *table = &fsck->tables[i];
        if (strcmp(table->table, target->table) == 0 &&
            strcmp(table->database, target->database) == 0 &&
            strncmp(table->path, root, len) == 0 && table->path[len] == '/')
            return table->path;
    }
    return NULL;
}

static void compare_write(struct fsck *fsck, const struct chxa_record *record,
                          const struct chxa_write *write)
{
    const struct chxa_target *target = &write->target;
    char **paths = mem_array(target->n_roots, sizeof *paths);
    bool all = true;
    for (size_t i = 0; i < target->n_roots; i++)
        paths[i] = table_path(fsck, target, target->roots[i]);
    for (size_t i = 0; i < write->n_parts; i++)
        all = all && paths[write->parts[i].disk] != NULL;
    struct part_place *places = mem_array(write->n_parts, sizeof *places);
    struct error ignored = {0}; /* the commit reports this error itself */
    if (all && part_places_read(record->xid, write->parts, write->n_parts, paths, target->roots,
                                target->n_roots, places, &ignored) == 0)
        for (size_t i = 0; i < write->n_parts; i++) {
            if (part_todo(&places[i]) == PART_VANISHED)
                tell_missing(fsck, record, write, &write->parts[i], true);
            part_place_clear(&places[i]);
        }
    error_clear(&ignored);
    free(places);
    free(paths);
}

/* Reports a blocked commit and, if it is decided, its missing parts. */
static void compare_blocked(struct fsck *fsck, const struct chxa_record *record)
{
    bool decided = record->state == CHXA_COMMITTING;
    tell_about(
        fsck, record, "blocked",
        decided ? "the commit is decided but cannot finish. chxad retries it; the rows "
                  "that are not attached yet are still staged"
        : chxa_record_has_cause(record, CAUSES_HAZARD)
            ? "the commit was requested but cannot start, and chxad retries it"
            : "the commit was requested but cannot start. Nothing of it is visible, "
              "and chxad retries it",
        NULL, NULL, mem_strdup(record->reason ? record->reason : "blocked"),
        mem_printf("see your choices with: chxa show %s%s", chxa_dashes(record->xid), record->xid));
    for (size_t i = 0; decided && i < record->n_writes; i++)
        compare_write(fsck, record, &record->writes[i]);
}

/* ---- other nodes; on the loop ---- */

static void compare_root(struct fsck *fsck, const struct chxa_record *record)
{
    json_t *branches = chxa_branches_elsewhere(record);
    for (size_t i = 0; i < json_array_size(branches); i++) {
        const char *node = member_text(json_array_get(branches, i), "node");
        const char *xid = member_text(json_array_get(branches, i), "xid");
        if (peers_is_live(fsck->op.coord->peers, node))
            continue;
        if (record->copies)
            tell_about(fsck, record, "missing_node",
                       "a node that holds rows of this transaction is not running. If they have a "
                       "copy, the commit does not need that node",
                       NULL, NULL, mem_printf("node %s has its branch %s", node, xid),
                       mem_printf("start or replace node %s. If the commit waits, chxa show %s%s "
                                  "says what to do",
                                  node, chxa_dashes(record->xid), record->xid));
        else
            tell_about(
                fsck, record, "missing_node",
                "a node that holds rows of this transaction is not running, and the commit "
                "cannot finish without it",
                NULL, NULL, mem_printf("waits for node %s, which has its branch %s", node, xid),
                mem_printf("start node %s. If it is gone for good, abandon the branch", node));
    }
    json_decref(branches);
}

static void compare_nodes(struct fsck *fsck)
{
    for (size_t i = 0; i < fsck->n_records; i++) {
        const struct chxa_record *record = &fsck->records[i];
        const char *owner = record->parent_owner;
        if (record->state == CHXA_PREPARED || record->state == CHXA_COMMITTING)
            compare_root(fsck, record);
        if (record->state != CHXA_PREPARED || !owner || peers_is_live(fsck->op.coord->peers, owner))
            continue;
        if (record->copies || record->copy_of)
            tell_about(fsck, record, "missing_node",
                       "the node that began this transaction is not running. Any other node stands "
                       "in for it, when its client commits or rolls back",
                       NULL, NULL, mem_printf("node %s has its root %s", owner, record->parent),
                       mem_printf("start or replace node %s. If the transaction waits, chxa show "
                                  "%s%s says what to do",
                                  owner, chxa_dashes(record->parent), record->parent));
        else
            tell_about(
                fsck, record, "missing_node",
                "this is a branch, and the node that decides how it ends is not running", NULL,
                NULL, mem_printf("waits for node %s, which has its root %s", owner, record->parent),
                mem_printf("start node %s. If it is gone for good, abandon the root", owner));
    }
}

/* ---- detached/ ---- */

static void compare_detached(struct fsck *fsck, const struct fsck_detached *part)
{
    const struct fsck_table *table = &fsck->tables[part->table];
    const struct chxa_record *record = record_of_number(fsck, part->number);
    if (record && record->state == CHXA_COMMITTING && !record->blocked)
        return; /* being attached */
    if ((record && record->copy_of && record->state == CHXA_PREPARED) ||
        part_numbers_has(&fsck->outlasting, part->number))
        return; /* an offer (op/copies/cover.h) */
    if (record == NULL && part->number >= fsck->numbers_from &&
        part->number < atomic_load(&fsck->op.coord->next_number))
        return; /* staged after fsck started, so probably being attached too */
    char *path = mem_printf("%s/detached/%s", table->path, part->name);
    char *message =
        mem_printf("%s in detached/ of %s.%s", part->name, table->database, table->table);
    if (record) {
        tell_about(
            fsck, record, "detached_part",
            "a part of an open transaction is in its table's detached/, where any "
            "ATTACH PARTITION would publish it",
            part->name, path, message,
            mem_printf("chxa show %s%s says what to do", chxa_dashes(record->xid), record->xid));
        return;
    }
    struct fsck_finding *finding =
        tell(fsck, "detached_part",
             "a part that chxad moved here for a commit, but that no open transaction of this node "
             "lists: the commit was given up, its record was removed, or the part is a duplicate. "
             "Its rows are probably not in the table",
             NULL, path, message,
             mem_strdup("find out whether the table has its rows, and load them if not; then "
                        "move the folder away"));
    if (finding)
        put_text(finding->shown, "part", mem_strdup(part->name));
}

/* ---- the staging area ---- */

/* Reports parts that no write lists, once the transaction accepts no more writes. */
static void compare_folder(struct fsck *fsck, const struct staging_folder *folder)
{
    const struct chxa_record *record = record_of_folder(fsck, folder);
    if (record == NULL || (record->state != CHXA_PREPARED && record->state != CHXA_COMMITTING))
        return;
    struct part_numbers unexplained = {0};
    struct error ignored = {0}; /* the commit reports this error itself */
    bool known = staged_unexplained(folder->root, record, &unexplained, &ignored) == 0;
    for (size_t i = 0; i < folder->n_items; i++) {
        uint64_t number = folder->items[i];
        if (record_of_number(fsck, number) == record)
            continue;
        char *path =
            mem_printf("%s/chxa/%s/%llu", folder->root, folder->name, (unsigned long long)number);
        if (known && !part_numbers_has(&unexplained, number))
            tell_about(fsck, record, "unnamed_part",
                       "rows of a write that failed before it was recorded; harmless, and removed "
                       "when the transaction ends",
                       NULL, path,
                       mem_strdup("a staged part that no write of its transaction names"),
                       mem_strdup("nothing needs to be done"));
        else
            tell_about(fsck, record, "unexplained_part",
                       "hazard: the record may have lost a write whose rows a client counts on. A "
                       "commit will be blocked",
                       NULL, path,
                       mem_strdup("a staged part that neither record nor journal explains"),
                       mem_strdup("see operations.md, \"Staged parts that nothing explains\""));
    }
    error_clear(&ignored);
    free(unexplained.numbers);
}

static void tell_newer(struct fsck *fsck, const struct staging_folder *folder)
{
    tell(fsck, "newer_folder",
         "a newer version of chxad wrote this folder. This one does not touch it, and cannot end "
         "its transaction",
         mem_strdup(folder->xid), area_path(folder), mem_strdup(folder->newer),
         mem_strdup("run the version that wrote it"));
}

/* Reads a set-aside folder's record, which stays empty if that fails. */
static void read_set_aside(const struct staging_folder *folder, struct chxa_record *record)
{
    char *text = NULL;
    bool is_there;
    struct error ignored = {0}; /* a restore reports this error itself */
    if (staged_record(folder->root, true, folder->name, &text, &is_there, &ignored) == 0 && text)
        (void)saved_parse(text, record);
    error_clear(&ignored);
    free(text);
}

static struct fsck_finding *tell_converted(struct fsck *fsck, const struct staging_folder *folder)
{
    struct fsck_finding *finding =
        tell(fsck, "set_aside",
             "the old parts of converted rows. They cannot be restored, because the rows would "
             "double. Keep them only while their tables lack rows, or you need values that a DROP "
             "COLUMN or a narrower type has lost",
             NULL, area_path(folder),
             mem_printf("%zu part%s set aside, %llu bytes", folder->n_items,
                        folder->n_items == 1 ? "" : "s", (unsigned long long)folder->bytes),
             mem_printf("chxa clear %s --node %s removes these for good", folder->name,
                        fsck->op.coord->config->node));
    if (finding)
        json_object_set_new(finding->shown, "converted", json_true());
    return finding;
}

static struct fsck_finding *tell_lost_copy(struct fsck *fsck, const struct staging_folder *folder,
                                           const char *holder)
{
    const char *node = fsck->op.coord->config->node;
    return tell(
        fsck, "set_aside",
        "the copy of a transaction that was given up, whose record the store has lost, or whose "
        "rows "
        "its tables may lack. The transaction's owner had the same rows. These will not be "
        "attached",
        NULL, area_path(folder),
        mem_printf("%zu part%s set aside, %llu bytes: a copy of transaction %s", folder->n_items,
                   folder->n_items == 1 ? "" : "s", (unsigned long long)folder->bytes, holder),
        mem_printf("look in the tables first, and at the owner's node. If either has all the rows, "
                   "chxa clear %s --node %s removes these for good. Only if not: chxa restore "
                   "--force %s --node %s makes them a transaction of their own",
                   folder->name, node, folder->name, node));
}

static struct fsck_finding *tell_lost_rows(struct fsck *fsck, const struct staging_folder *folder)
{
    const char *node = fsck->op.coord->config->node;
    return tell(
        fsck, "set_aside",
        "rows that an operator gave up, whose record the store has lost, or whose "
        "commit a restored disk or table has forgotten. They will not be attached",
        NULL, area_path(folder),
        mem_printf("%zu part%s set aside, %llu bytes%s", folder->n_items,
                   folder->n_items == 1 ? "" : "s", (unsigned long long)folder->bytes,
                   folder->n_items ? ""
                                   : ". It may be the root of branches at other nodes: restore it "
                                     "if you restore them"),
        mem_printf("look in the tables first: the rows may have been written again, or fetched "
                   "from a replica. If all are there, in each of their tables, chxa clear %s "
                   "--node %s removes these for good. Only if not: chxa restore %s --node %s makes "
                   "them a transaction again",
                   folder->name, node, folder->name, node));
}

static struct fsck_finding *tell_retired(struct fsck *fsck, const struct staging_folder *folder,
                                         const struct chxa_record *record)
{
    const char *node = fsck->op.coord->config->node;
    return tell(fsck, "set_aside",
                "rows for the table of a dropped view. The other tables have theirs", NULL,
                area_path(folder), mem_strdup(record->reason ? record->reason : ""),
                mem_printf("chxa clear %s --node %s removes these for good. Only after an UNDROP "
                           "TABLE: chxa restore %s --node %s makes them a transaction again",
                           folder->name, node, folder->name, node));
}

static void tell_set_aside(struct fsck *fsck, const struct staging_folder *folder)
{
    struct chxa_record record = {0};
    read_set_aside(folder, &record);
    bool is_retired = chxa_record_has_cause(&record, CAUSE_VIEW_DROPPED) && !record.heuristic;
    struct fsck_finding *finding = record.converted_to ? tell_converted(fsck, folder)
                                   : is_retired        ? tell_retired(fsck, folder, &record)
                                   : record.copy_of ? tell_lost_copy(fsck, folder, record.copy_of)
                                                    : tell_lost_rows(fsck, folder);
    chxa_record_clear(&record);
    if (finding == NULL)
        return;
    int64_t age_ms = clock_wall_ms() - folder->modified_ms;
    json_object_set_new(finding->shown, "bytes", json_integer((json_int_t)folder->bytes));
    json_object_set_new(finding->shown, "age_ms", json_integer(age_ms > 0 ? age_ms : 0));
}

static struct fsck_finding *tell_finished(struct fsck *fsck, const struct staging_folder *folder,
                                          const struct chxa_record *record)
{
    bool given_up = record->abandoned_by || record->n_discarded;
    bool committed = record->state == CHXA_COMMITTED && !given_up, parts = folder->promised;
    return tell(
        fsck, "finished_folder",
        committed && parts
            ? "hazard: a committed transaction still holds parts that are recorded as published"
            : "left over from a transaction that has ended; nothing in it will be published",
        mem_strdup(record->xid), area_path(folder),
        mem_printf("the folder of a transaction that is %s%s", chxa_state_name(record->state),
                   parts ? ", with parts" : ""),
        mem_strdup(parts ? SET_ASIDE : RESTART));
}

/* Judges a folder without an open transaction. result: the store's answer for its xid. */
static void judge_folder(struct fsck *fsck, const struct staging_folder *folder,
                         const struct store_result *result)
{
    const char *xid = folder->xid;
    const struct txn *txn = txn_find(fsck->op.coord, xid);
    const struct chxa_record *record = result->record;
    struct fsck_finding *finding;
    if (result->code == CHXA_E_INVALID_RECORD) {
        tell_unreadable(fsck, xid);
        return;
    }
    if (txn && txn->op)
        return; /* the transaction is ending */
    if (record && chxa_state_kind(record->state) == CHXA_KIND_FINAL)
        finding = tell_finished(fsck, folder, record);
    else if (record && strcmp(record->owner, fsck->op.coord->config->node) == 0)
        return; /* begun meanwhile */
    else if (record)
        finding = tell(
            fsck, "foreign_folder",
            "staged parts of a transaction that another node owns: this disk was that "
            "node's, or is a copy",
            mem_strdup(xid), area_path(folder),
            mem_printf("the folder of a transaction of node %s", record->owner),
            mem_strdup(
                "do not start chxad here under another node name; give that node its disk back"));
    else
        finding = tell(fsck, "orphan_folder",
                       "no record names it: its record was removed, or the store has lost it",
                       mem_strdup(xid), area_path(folder),
                       mem_strdup("a staging folder without a record"), mem_strdup(SET_ASIDE));
    if (finding)
        finding->folder = area_path(folder);
}

/* On a worker thread: open transactions against the staging area, detached/, set-aside folders. */
static void compare_all(struct fsck *fsck)
{
    make_indexes(fsck);
    if (fsck->survey.n_folders > 1)
        qsort(fsck->survey.folders, fsck->survey.n_folders, sizeof *fsck->survey.folders,
              folder_compare);
    for (size_t i = 0; i < fsck->n_records; i++) {
        const struct chxa_record *record = &fsck->records[i];
        if (record->state == CHXA_INITIALIZED || record->state == CHXA_PREPARED)
            compare_staged(fsck, record);
        if (record->blocked)
            compare_blocked(fsck, record);
    }
    for (size_t i = 0; i < fsck->n_detached; i++)
        compare_detached(fsck, &fsck->detached[i]);
    for (size_t i = 0; i < fsck->survey.n_folders; i++) {
        struct staging_folder *folder = &fsck->survey.folders[i];
        if (folder->newer)
            tell_newer(fsck, folder);
        else if (folder->kind == STAGING_FOLDER && !record_of_folder(fsck, folder))
            folder->promised = saved_has_parts(folder->root, folder->name);
        else if (folder->kind == STAGING_FOLDER)
            compare_folder(fsck, folder);
        else if (folder->kind == STAGING_SET_ASIDE)
            tell_set_aside(fsck, folder);
        else
            tell(fsck, "strange_entry", "chxad did not create it, and never touches it", NULL,
                 area_path(folder),
                 mem_strdup("a file or folder in the staging area that belongs to no transaction"),
                 mem_strdup("move it away"));
    }
    if (fsck->clickhouse_away)
        tell(fsck, "not_looked_at",
             "ClickHouse does not answer: its tables' detached/ and the scratch tables were not "
             "checked",
             NULL, NULL, mem_strdup(fsck->clickhouse_away),
             mem_strdup("start ClickHouse, then run fsck again"));
}

/* ---- load ---- */

static void fail_with(struct op *op, int code)
{
    op_fail(op, code, "%s", chxa_error_text(code));
}

/* The store has no word of a forgotten commit while its transaction cannot be prepared again. */
static void note_doubt(struct coord *coord, struct chxa_record *record)
{
    const struct txn *txn = txn_find(coord, record->xid);
    if (record->state == CHXA_INITIALIZED && txn && txn->doubt == DOUBT_DECIDED &&
        store_restored_reason(txn))
        chxa_record_set_reason(
            record, (struct chxa_reason){store_restored_reason(txn), CAUSE_COMMIT_FORGOTTEN});
}

static void one_loaded(void *arg, const struct store_result *result)
{
    struct fsck *fsck = arg;
    struct op *op = &fsck->op;
    const char *xid = fsck->xids[fsck->next_xid++];
    if (result->code == 0) {
        note_doubt(op->coord, result->record);
        fsck->records[fsck->n_records] = *result->record;
        fsck->records[fsck->n_records++].version = result->version;
        *result->record = (struct chxa_record){0};
    } else if (result->code == CHXA_E_INVALID_RECORD) {
        tell_unreadable(fsck, xid);
    } else if (result->code != CHXA_E_TXN_NOT_FOUND) {
        fail_with(op, result->code);
        return;
    }
    op_goto(op, fsck_load);
}

/* Since recovery, all our open transactions are in memory. */
static void list_open(struct fsck *fsck)
{
    const struct txn *txn;
    TAILQ_FOREACH (txn, &fsck->op.coord->txns, link)
        if (txn_is_open(txn) && txn_is_ours(txn)) {
            fsck->xids = mem_grow(fsck->xids, fsck->n_xids, sizeof *fsck->xids);
            fsck->xids[fsck->n_xids++] = mem_strdup(txn_xid(txn));
        } else if (txn->op && txn->record.picked && txn_is_ours(txn)) {
            part_numbers_add_writes(&fsck->outlasting, txn->record.writes, txn->record.n_writes);
        }
    fsck->records = mem_array(fsck->n_xids, sizeof *fsck->records);
}

static void fsck_load(struct op *op)
{
    struct fsck *fsck = (struct fsck *)op;
    if (op->coord->repair->fsck && op->coord->repair->fsck != op) {
        op_fail(op, CHXA_E_BUSY,
                "an fsck is already running on this node: try again when it has ended");
        return;
    }
    if (op->coord->repair->fsck == NULL)
        list_open(fsck);
    op->coord->repair->fsck = op;
    if (fsck->next_xid < fsck->n_xids)
        store_get(op->coord->store, fsck->xids[fsck->next_xid], one_loaded, fsck);
    else
        op_next(op);
}

/* ---- tables ---- */

static void add_table(struct fsck *fsck, const char *database, const char *table, const char *path)
{
    size_t len = strlen(path);
    while (len > 1 && path[len - 1] == '/')
        len--;
    if (strcmp(database, fsck->op.coord->config->database) == 0) {
        fsck->scratch = mem_realloc(fsck->scratch, (fsck->n_scratch + 1) * sizeof *fsck->scratch);
        fsck->scratch[fsck->n_scratch++] = mem_strdup(table);
        return;
    }
    fsck->tables = mem_realloc(fsck->tables, (fsck->n_tables + 1) * sizeof *fsck->tables);
    fsck->tables[fsck->n_tables++] =
        (struct fsck_table){mem_strdup(database), mem_strdup(table), mem_strndup(path, len)};
}

static void tables_known(void *arg, const struct ch_answer *answer)
{
    struct fsck *fsck = arg;
    if (answer->code) {
        fsck->clickhouse_away = mem_strdup(error_message(answer->error));
    } else {
        const json_t *rows = answer->rows;
        for (size_t i = 0; i < ch_row_count(rows); i++)
            add_table(fsck, ch_text(rows, i, 1), ch_text(rows, i, 2), ch_text(rows, i, 0));
        tell_scratch(fsck);
    }
    op_next(&fsck->op);
}

static void fsck_tables(struct op *op)
{
    struct fsck *fsck = (struct fsck *)op;
    /* The path comes first. Users choose the names, and an answer that starts like an exception is
     * treated as one. */
    ch_select_tables(op->coord->client, CH_ROWS("ttt"), tables_known, fsck,
                     "SELECT %s, database, name FROM system.tables"
                     " WHERE engine LIKE %q AND database != 'system' AND " CH_LOCAL_DATABASES,
                     op->coord->caps.has_data_paths ? "arrayJoin(data_paths)" : "data_path",
                     "%MergeTree");
}

/* ---- look ---- */

struct in_detached {
    struct fsck *fsck;
    size_t table;
};

static void found_detached(void *arg, const char *name, uint64_t number)
{
    const struct in_detached *in = arg;
    struct fsck *fsck = in->fsck;
    if (fsck->n_detached == DETACHED_MAX) {
        fsck->truncated = true;
        return;
    }
    fsck->detached = mem_realloc(fsck->detached, (fsck->n_detached + 1) * sizeof *fsck->detached);
    fsck->detached[fsck->n_detached++] =
        (struct fsck_detached){in->table, mem_strdup(name), number};
}

/* Shares no changing data with the loop: the operation waits, and has its own copies. */
static void look_work(struct op *op)
{
    struct fsck *fsck = (struct fsck *)op;
    const char *home;
    for (size_t i = 0; op->work_code == 0 && i < fsck->n_records; i++) {
        if (fsck->records[i].state == CHXA_INITIALIZED)
            op->work_code = staged_writes_read(op->coord->roots, op->coord->n_roots,
                                               &fsck->records[i], &home, &op->work_error);
        if (op->work_code == CHXA_E_INVALID_RECORD) /* a newer format: the survey finds it */
            op->work_code = 0;
    }
    for (size_t i = 0; op->work_code == 0 && i < op->coord->n_roots; i++)
        op->work_code = staging_survey_read(&fsck->survey, op->coord->roots[i], &op->work_error);
    for (size_t i = 0; i < fsck->n_tables; i++) {
        struct in_detached in = {fsck, i};
        struct error ignored = {0}; /* dropped meanwhile, or a disk that is not ours to read */
        staging_survey_detached(fsck->tables[i].path, PART_NUMBER_FIRST, found_detached, &in,
                                &ignored);
        error_clear(&ignored);
    }
    if (op->work_code == 0)
        compare_all(fsck);
}

static void fsck_look(struct op *op)
{
    compare_nodes((struct fsck *)op);
    op_blocking(op, look_work, op_worked);
}

/* ---- judge ---- */

static void folder_judged(void *arg, const struct store_result *result)
{
    struct fsck *fsck = arg;
    struct op *op = &fsck->op;
    bool known = result->code == 0 || result->code == CHXA_E_TXN_NOT_FOUND ||
                 result->code == CHXA_E_INVALID_RECORD;
    if (!known) {
        fail_with(op, result->code);
        return;
    }
    judge_folder(fsck, &fsck->survey.folders[fsck->next_folder++], result);
    op_goto(op, fsck_judge);
}

static void fsck_judge(struct op *op)
{
    struct fsck *fsck = (struct fsck *)op;
    for (; fsck->next_folder < fsck->survey.n_folders; fsck->next_folder++) {
        const struct staging_folder *folder = &fsck->survey.folders[fsck->next_folder];
        if (folder->kind != STAGING_FOLDER || folder->newer || record_of_folder(fsck, folder))
            continue;
        if (folder->xid) {
            store_get(op->coord->store, folder->xid, folder_judged, fsck);
            return;
        }
        tell(fsck, "unknown_folder",
             "a staging folder that does not show its transaction's id, so chxad cannot look up "
             "the record",
             NULL, area_path(folder), mem_strdup("a staging folder of an unknown transaction"),
             mem_strdup("find the id in the client's log; if that transaction is finished, "
                        "move the folder away"));
    }
    op_next(op);
}

/* ---- revisit ---- */

static void drop(struct fsck_finding *finding)
{
    json_decref(finding->shown);
    finding->shown = NULL;
}

/* A commit removes its folder after recording Committed, so check again. */
static void revisit_work(struct op *op)
{
    struct fsck *fsck = (struct fsck *)op;
    for (size_t i = 0; i < fsck->n_findings; i++) {
        struct fsck_finding *finding = &fsck->findings[i];
        if (finding->folder && access(finding->folder, F_OK) != 0 && errno == ENOENT)
            drop(finding);
    }
}

static void fsck_revisit(struct op *op)
{
    op_blocking(op, revisit_work, op_next);
}

/* ---- recheck ---- */

static void rechecked(void *arg, const struct store_result *result)
{
    struct fsck *fsck = arg;
    struct fsck_finding *finding = &fsck->findings[fsck->next_recheck++];
    if (result->code == CHXA_E_TXN_NOT_FOUND ||
        (result->code == 0 && result->version != finding->version))
        drop(finding); /* the transaction has moved on */
    op_goto(&fsck->op, fsck_recheck);
}

static void fsck_recheck(struct op *op)
{
    struct fsck *fsck = (struct fsck *)op;
    while (fsck->next_recheck < fsck->n_findings && !fsck->findings[fsck->next_recheck].recheck)
        fsck->next_recheck++;
    if (fsck->next_recheck < fsck->n_findings)
        store_get(op->coord->store, finding_xid(&fsck->findings[fsck->next_recheck]), rechecked,
                  fsck);
    else
        op_next(op);
}

/* ---- the answer ---- */

static void fsck_finished(struct op *op, int code)
{
    struct fsck *fsck = (struct fsck *)op;
    if (op->coord->repair->fsck == op)
        op->coord->repair->fsck = NULL;
    struct coord_fsck_reply reply = {
        .code = code,
        .error = &op->error,
        .findings = json_array(),
        .truncated = fsck->truncated || fsck->survey.truncated,
        .n_transactions = fsck->n_records,
        .n_folders = fsck->survey.n_folders,
        .n_tables = fsck->n_tables,
    };
    for (size_t i = 0; code == 0 && i < fsck->n_findings; i++)
        json_array_append(reply.findings, fsck->findings[i].shown); /* NULL: not appended */
    fsck->done(fsck->arg, &reply);
    json_decref(reply.findings);
}

static void fsck_release(struct op *op)
{
    struct fsck *fsck = (struct fsck *)op;
    mem_free_texts(fsck->xids, fsck->n_xids);
    mem_free_texts(fsck->scratch, fsck->n_scratch);
    for (size_t i = 0; i < fsck->n_records; i++)
        chxa_record_clear(&fsck->records[i]);
    for (size_t i = 0; i < fsck->n_tables; i++) {
        free(fsck->tables[i].database);
        free(fsck->tables[i].table);
        free(fsck->tables[i].path);
    }
    for (size_t i = 0; i < fsck->n_detached; i++)
        free(fsck->detached[i].name);
    staging_survey_clear(&fsck->survey);
    for (size_t i = 0; i < fsck->n_findings; i++) {
        json_decref(fsck->findings[i].shown);
        free(fsck->findings[i].folder);
    }
    free(fsck->findings);
    free(fsck->records);
    free(fsck->numbers_of);
    free(fsck->outlasting.numbers);
    free(fsck->tables);
    free(fsck->detached);
    free(fsck->clickhouse_away);
    free(fsck);
}
