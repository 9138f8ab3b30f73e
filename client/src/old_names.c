/* SPDX-License-Identifier: Apache-2.0
 *
 * See chxa/old_names.h.
 */
#include "client/src/internal.h"

#include <string.h>
#include <time.h>

int chxa_sink_notify_aborted(struct chxa_sink *sink, uint64_t checkpoint, struct chxa_error *error)
{
    (void)sink;
    (void)checkpoint;
    return cx_done(cx_error_start(error));
}

void chxa_filter_init(struct chxa_filter *filter)
{
    *filter = (struct chxa_filter){.size = sizeof *filter};
}

/* Appends what the node can select by itself, each parameter after a '&'. */
static int make_query(const struct chxa_filter *filter, struct cx_buf *query,
                      struct chxa_error *error)
{
    if ((filter->sink && cx_check_id("the sink's name", filter->sink, error)) ||
        (filter->owner && cx_check_id("the owner's name", filter->owner, error)))
        return error->code;
    if (filter->prepared_only)
        cx_buf_puts(query, "&state=Prepared");
    else if (filter->in_doubt_only)
        cx_buf_puts(query, "&state=Prepared,Committing,Aborting");
    if (filter->sink)
        cx_buf_printf(query, "&sink=%s", filter->sink);
    if (filter->owner)
        cx_buf_printf(query, "&owner=%s", filter->owner);
    if (filter->xid_prefix && chxa_xid_valid(filter->xid_prefix))
        cx_buf_printf(query, "&prefix=%s", filter->xid_prefix);
    return query->failed ? cx_no_memory(error) : 0;
}

/* True if the record has the filter's prefix and age. We check the age here, because the node's
 * older_than_ms counts from the begin, but the filter's from the last change. */
static bool is_wanted(const json_t *record, const void *context)
{
    const struct chxa_filter *filter = context;
    const char *prefix = filter->xid_prefix ? filter->xid_prefix : "";
    if (strncmp(cx_json_text(record, "xid"), prefix, strlen(prefix)) != 0)
        return false;
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    uint64_t now_ms = (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
    return filter->older_than_ms == 0 ||
           now_ms >= cx_deadline(cx_json_number(record, "changed_ms"), filter->older_than_ms);
}

int chxa_recover_filtered(struct chxa_client *client, const struct chxa_filter *filter,
                          struct chxa_txn_record **ret_records, size_t *ret_n,
                          struct chxa_error *error)
{
    if (filter == NULL)
        return chxa_recover(client, NULL, ret_records, ret_n, error);
    struct cx_buf query = {0};
    error = cx_error_start(error);
    int code = make_query(filter, &query, error);
    if (code == 0)
        code = cx_records_list(client, query.len ? query.data + 1 : NULL, is_wanted, filter,
                               ret_records, ret_n, error);
    cx_buf_clear(&query);
    return code;
}
