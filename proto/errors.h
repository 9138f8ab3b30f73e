/* SPDX-License-Identifier: Apache-2.0
 *
 * Error codes shared by server and client: negative ints, those of a node in errors.def, the client
 * library's own in client_errors.def. Pure data; every function may be called from any thread and
 * never fails.
 */
#ifndef CHXA_PROTO_ERRORS_H
#define CHXA_PROTO_ERRORS_H

#include <stdbool.h>

enum {
#define CHXA_ERROR(number, name, ...) CHXA_E_##name = -(number),
#include "errors.def"
#undef CHXA_ERROR
};

/* Properties of a code; xa is a return code of X/Open's xa.h. An unlisted code gives UNKNOWN_CODE
 * and 500; 0 gives "OK" and 200. */
const char *chxa_error_name(int code);
const char *chxa_error_text(int code);
int chxa_error_http(int code);
int chxa_error_xa(int code);
bool chxa_error_retryable(int code);
bool chxa_error_outcome_known(int code);
/* The code with that name, or 0 when there is none. */
int chxa_error_from_name(const char *name);

#endif
