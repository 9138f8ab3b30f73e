/* SPDX-License-Identifier: Apache-2.0
 *
 * Lists the contents of a staging area, for fsck and at startup. Changes nothing.
 *
 * Threads: blocks; call it on a worker thread. The result may be stale while transactions run.
 */
#ifndef CHXA_CH_STAGING_SURVEY_H
#define CHXA_CH_STAGING_SURVEY_H

#include "base/error.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum staged_kind {
    STAGING_FOLDER,    /* <root>/chxa/t-… */
    STAGING_SET_ASIDE, /* <root>/chxa/lost/… */
    STAGING_STRANGE    /* anything else, in <root>/chxa or in lost/ */
};

struct staging_folder {
    enum staged_kind kind;
    const char *root; /* borrowed */
    char *name;
    char *xid;       /* NULL: unknown */
    char *newer;     /* the message if its format is newer than ours; it then has no items */
    uint64_t *items; /* the numbers of its parts */
    size_t n_items;
    bool promised;       /* for the caller to set: it has prepared parts that are not attached */
    uint64_t bytes;      /* total file size; only for set-aside folders */
    int64_t modified_ms; /* wall clock */
};

struct staging_survey {
    struct staging_folder *folders;
    size_t n_folders;
    size_t folders_max; /* the survey stops at this many */
    bool names_only;    /* do not list the folders' contents */
    bool truncated;
    int64_t touched_ms; /* wall clock: when an entry was last added to an area, or removed */
};
void staging_survey_clear(struct staging_survey *survey);

/* Adds the entries of <root>/chxa, if it exists. 0 or IO_FAILED. */
int staging_survey_read(struct staging_survey *survey, const char *root, struct error *error);

/* Calls found for each of our parts in <table_path>/detached: those numbered number_min or higher,
 * also with the prefix attaching_ or ignored_. A missing folder is fine. */
typedef void staged_detached_found(void *arg, const char *name, uint64_t number);
int staging_survey_detached(const char *table_path, uint64_t number_min,
                            staged_detached_found *found, void *arg, struct error *error);

#endif
