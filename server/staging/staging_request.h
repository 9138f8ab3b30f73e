/* SPDX-License-Identifier: Apache-2.0
 *
 * The file "request" in a transaction's folder: a commit was answered 202 before its decision, so
 * the next process must continue it. The text is the caller's.
 *
 * Threads: any worker; everything blocks. Errors as in part_files.h.
 */
#ifndef CHXA_STAGING_STAGING_REQUEST_H
#define CHXA_STAGING_STAGING_REQUEST_H

#include "base/error.h"

#include <stdbool.h>

/* Writes the file, and creates the folder if need be. A crash can leave a part of the text. */
int staged_request_put(const char *root, const char *xid, const char *text, bool durable,
                       struct error *error);
/* Removes the file. A missing file is fine. */
int staged_request_remove(const char *root, const char *xid, bool durable, struct error *error);
/* Reads the file into *ret_text, which the caller frees. It is NULL if there is no file. */
int staged_request_read(const char *root, const char *xid, char **ret_text, struct error *error);

#endif
