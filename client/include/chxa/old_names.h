/* SPDX-License-Identifier: Apache-2.0
 *
 * Calls that earlier releases offered. They keep working, but new programs do not need them. chxa.h
 * includes this file.
 *
 * chxa.h marks the fields of the same kind: `gather` and `gathered` are old names, and `size` is
 * ignored, because the calls of sized.h pass the size themselves.
 */
#include "chxa.h" /* before the guard: it includes this file, after its own declarations */

#ifndef CHXA_OLD_NAMES_H
#define CHXA_OLD_NAMES_H

#ifdef __cplusplus
extern "C" {
#endif

/* Zeroes the options, as `= {0}` does. */
CHXA_SIZED void chxa_start_options_init(struct chxa_start_options *options);

/* Returns CHXA_OK. The transaction of an aborted checkpoint is committed with the next checkpoint
 * that completes. */
CHXA_API CHXA_MUST_CHECK int chxa_sink_notify_aborted(struct chxa_sink *sink, uint64_t checkpoint,
                                                      struct chxa_error *error);

/* Selects transactions. NULL, 0 and false select all. */
struct chxa_filter {
    size_t size; /* ignored */
    const char *sink;
    const char *owner;
    const char *xid_prefix;
    bool prepared_only;
    bool in_doubt_only;     /* Prepared, Committing, Aborting */
    uint64_t older_than_ms; /* in its state for at least this long, by this machine's clock */
};
CHXA_API void chxa_filter_init(struct chxa_filter *filter);

/* chxa_recover with a filter, or NULL, in place of the query. */
CHXA_API CHXA_MUST_CHECK int chxa_recover_filtered(struct chxa_client *client,
                                                   const struct chxa_filter *filter,
                                                   struct chxa_txn_record **ret_records,
                                                   size_t *ret_n, struct chxa_error *error);

#ifdef __cplusplus
}
#endif

#endif
