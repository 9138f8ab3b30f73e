/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads `overwrite` and `views` of a write, for both interfaces. Threads: the loop's.
 */
#ifndef CHXA_API_OVERWRITE_PARAMS_H
#define CHXA_API_OVERWRITE_PARAMS_H

#include "http/http.h"
#include "op/coord.h"

#define OVERWRITE_HEADER "X-Chxa-Overwrite"

/* For clients that can only send SQL: INSERT INTO t SETTINGS chxa_overwrite = '…', chxa_views = '…',
 * chxa_compact, chxa_copies and chxa_copies_min. Start with it zeroed.
 * A member stays NULL if the statement has no such setting. */
struct overwrite_settings {
    char *statement; /* without those, which ClickHouse does not know */
    char *value, *views, *compact, *copies, *copies_min;
    bool differ; /* it gives one of them two values */
};
void overwrite_settings_take(struct http_request *request, const char *statement,
                             struct overwrite_settings *settings);
void overwrite_settings_clear(struct overwrite_settings *settings);

/* param: the URL parameter that stands for OVERWRITE_HEADER. settings may be NULL. *views: the
 * request's value or NULL, which becomes one for write_request_name. The result points into the
 * request or the settings. INVALID_REQUEST for whatever could be read in two ways. */
int overwrite_params_read(const struct http_request *request, const char *param,
                          const struct overwrite_settings *settings, const char **views,
                          struct coord_overwrite *ret_overwrite, struct error *error);

#endif
