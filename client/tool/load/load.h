/* SPDX-License-Identifier: Apache-2.0
 *
 * A running `chxa load`, as its files share it:
 *
 *   cmd_load.c      the transaction, from the begin to the commit
 *   load_plan.c     the files, their formats and write ids
 *   load_target.c   asks the node about the table
 *   load_resume.c   decides whether an existing transaction is this load's
 *   load_deleted.c  refuses a replay whose rows are gone
 *   load_write.c    sends the files, each through load_input.h
 *   load_select.c   sends an INSERT … SELECT, which needs none
 *   load_overwrite.c  --overwrite
 *   load_condition.c  --delete, --delete-from
 *   load_count.c    --min-rows, and reloads without rows
 *   load_report.c   errors and notes
 *   load_repeats.c  files that the node has dropped as repeats
 *   load_preview.c  --dry-run
 */
#ifndef CHXA_TOOL_LOAD_H
#define CHXA_TOOL_LOAD_H

#include "client/tool/progress.h"
#include "load_input.h"

struct load {
    struct tool *tool;
    struct load_plan plan;
    struct load_reading reading;
    struct chxa_txn *txn;
    const char *xid, *owner_url;
    const char *state; /* of the transaction before this run; "": it did not exist */
    const char *past;  /* if already closed for writes: "was committed at …"; otherwise "" */
    bool is_spent;     /* it has ended without a row, so its id may be freed */
    bool needs_rows;   /* only its rows, staged again, can show whether they were deleted */
    json_t *stamp;     /* of the table's columns, as the meta of a named load has it; or NULL */
    bool has_other_columns; /* than when an earlier run began the transaction */
    bool differs;           /* from the writes of a transaction that is closed for writes */
    struct progress progress;
    /* the node's limits; 0: none */
    uint64_t writes_max, body_bytes_max;
    bool keeps_files_apart; /* they are many, but the table must see each one to drop its repeat */
    /* Many files share writes, so that they make few parts. */
    size_t files_per_write; /* 0: each has its own */
    json_t *unmatched;      /* ids of writes from an earlier run that no file has matched yet */
    json_t *notes;          /* lines to print when all files are staged; NULL: none */
    json_t *sent;           /* {write id: [[name, bytes, has rows] of its files]} */
    json_t *headers;        /* for load_siblings.h */
    bool is_over_limit;     /* of parts: the same files would fail again */
    bool must_start_over;   /* it can never commit: roll it back, and free its id */
    bool is_unprepared;     /* it commits in one phase */
    bool is_left;           /* its node has rolled it back, and another one may take the files */
    /* totals */
    uint64_t rows, bytes, parts, body_bytes;
    uint64_t rows_read; /* before the table's engine merged any, where the tool can count them */
    int64_t started_ms;
};

/* All functions that return int return an exit code, and have reported a failure. */

/* Fills load->reading.table and the limits. */
int load_target_ask(struct load *load);
/* Sets load->stamp, if the node answers soon. Reports nothing. */
void load_target_stamp(struct load *load);

/* Each reason that the tool gives for a rollback begins so. */
#define LOAD_REASON "chxa load "
/* True if the load's transaction can never commit, and has put no row into a table. */
bool load_anew_is_due(const struct load *load, const json_t *record);
/* The same for the record as it is now. False without an answer. */
bool load_anew_ask(const struct load *load);
/* Removes the record if it shows a clean rollback. Reports nothing. */
int load_anew_free_id(struct load *load, struct chxa_error *error);
/* Rolls back an earlier run, and frees its id. Its commit may win, so look again afterwards. */
int load_anew_clear(struct load *load, const json_t *record);

/* With --txn, the transaction may already exist. Only the same load may resume it. */
int load_resume_look(struct load *load);
/* True if a write for each file would come near the node's limit. */
bool load_resume_has_many_files(const struct load *load);
/* Sets files_per_write, unless an earlier run has. */
void load_resume_plan(struct load *load);
/* The id of the shared write that begins with this file. */
const char *load_resume_shared_id(const struct load *load, size_t first);
/* The id belongs to another load; nothing was changed. */
int load_resume_refuse(struct load *load, const char *why);
/* The same for a file that does not match its write in a prepared or committed load. */
int load_resume_refuse_changed(struct load *load, const char *name);

/* Refuses the replay of a committed load whose rows are gone, or sets needs_rows. */
int load_deleted_look(struct load *load);
/* The same after needs_rows, once the files are compared. xid: a new id, for staging them again. */
int load_deleted_compare(struct load *load, const char *xid);

enum load_owner {
    LOAD_OWNER_KEPT,       /* it answers, or the transaction has no copies */
    LOAD_OWNER_LOST,       /* after the prepare */
    LOAD_OWNER_ROLLED_BACK /* lost before the prepare, so this has rolled the transaction back */
};
/* Finds out what has become of the owner of the load's record. Reports nothing. */
enum load_owner load_owner_settle(struct load *load, const json_t *record);

/* True if the load was rolled back because its owner was lost or unfit, and can begin again. */
bool load_owner_has_left(struct load *load);

/* Stages all files, or has the node compare them with what it has. */
int load_write_files(struct load *load);

/* The same for plan.is_select. */
int load_select(struct load *load);

/* Notes a file that a write has sent. */
void load_repeats_note(struct load *load, const char *write_id, const struct load_file *file,
                       uint64_t body_bytes, bool has_rows);
/* True if the node has dropped this write at once, as it does with the repeat of a direct INSERT. */
bool load_repeats_include(struct load *load, const char *write_id);
/* After the prepare or the commit: names the files that it has dropped, and corrects the totals. */
void load_repeats_report(struct load *load);

int load_preview(struct load *load);

/* Once all rows are read: refuses fewer than --min-rows. */
int load_count_check(struct load *load);
/* Returns the setting for the write that removes rows. It tells the node that this is a reload. */
const char *load_count_setting(const struct load *load);
/* Reports the error of a prepare or a commit. After a refused reload, the load must start over. */
int load_count_failed(struct load *load, const struct chxa_error *error);
/* For a dry run: asks whether the node would refuse the staged reload. */
int load_count_try(struct load *load);

/* No file has this write id. */
#define LOAD_OVERWRITE_ID "overwrite:table"
/* Returns NULL, or the text of a usage error. */
const char *load_overwrite_check(const struct tool_options *options, const struct load_plan *plan);
/* Both do nothing without --overwrite. The first comes before the files. The second lists the
 * partitions with their old and new rows, once all files are staged. */
int load_overwrite_write(struct load *load);
int load_overwrite_show(struct load *load);

/* The same for --delete. The ids for --delete-from add ":1", ":2" and so on. */
#define LOAD_DELETE_ID "delete:table:where"
const char *load_condition_check(const struct tool_options *options, const struct load_plan *plan);
int load_condition_write(struct load *load);
/* Returns NULL, or says which DELETEs only one of this run and the record's has. */
const char *load_condition_differs(const struct load *load, const json_t *record);

/* Continues an FNV-1a hash with a text and its NUL. */
#define LOAD_HASH_START UINT64_C(0xcbf29ce484222325)
uint64_t load_hash(uint64_t hash, const char *text);
/* "standard input", or the path. */
const char *load_name_of(const struct load_file *file);
/* `detected` is from load_input_describe, or NULL. */
int load_report_fault(struct load *load, const struct load_file *file,
                      const struct load_fault *fault, const char *detected);
/* Remembers what is to be said about a file that was read to its end. */
void load_report_note(struct load *load, const struct load_file *file, const char *detected,
                      bool has_rows);
/* Says at once that rows of a file are not loaded. */
void load_report_loss(struct load *load, const char *name, const char *what);
void load_report_notes(struct load *load);

#endif
