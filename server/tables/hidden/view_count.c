/* SPDX-License-Identifier: Apache-2.0
 *
 * See view_count.h. The plan is a graph in DOT, with a line for each step. The INSERT has no SELECT,
 * because ClickHouse may turn that of a Distributed table into an INSERT into its shards.
 */
#include "tables/hidden/view_count.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "ch/ch_codes.h"

#include <stdlib.h>
#include <string.h>

#define VIEW_STEP "[label=\"ExecutingInnerQueryFromView"

struct count {
    const struct ch_caps *caps;
    view_count_cb *done;
    void *arg;
};

bool view_count_is_needed(const struct ch_caps *caps)
{
    return caps->hides_views && !caps->sees_all_tables;
}

static uint64_t count_steps(const char *plan)
{
    uint64_t n = 0;
    for (const char *at = plan; (at = strstr(at, VIEW_STEP)) != NULL; at++)
        n++;
    return n;
}

static int read_failure(const struct ch_answer *answer)
{
    bool is_read_only = ch_lacks_keeper(answer->ch_code);
    bool passes = is_read_only || ch_refusal_passes(answer->ch_code) ||
                  answer->ch_code == CH_TOO_MANY_PARTS || answer->ch_code == CH_QUOTA_EXCEEDED ||
                  answer->code == CHXA_E_CLICKHOUSE_UNKNOWN;
    if (!passes)
        return answer->code;
    return error_set_caused(answer->error, CHXA_E_CLICKHOUSE_UNAVAILABLE,
                            is_read_only ? CAUSE_TABLE_READ_ONLY : 0,
                            "ClickHouse cannot count the table's views now: try again. %s",
                            error_message(answer->error));
}

static void explained(void *arg, const struct ch_answer *answer)
{
    struct count *count = arg;
    int code = answer->code ? read_failure(answer) : 0;
    /* Every INSERT ends in a sink. */
    if (code == 0 && (count->caps->plans_lack_views || strstr(answer->body, "Sink") == NULL))
        code = error_set(answer->error, CHXA_E_CLICKHOUSE_REJECTED,
                         "chxad cannot read the plan of an INSERT");
    count->done(count->arg, code, answer->error, code ? 0 : count_steps(answer->body));
    free(count);
}

void view_count_ask(struct ch_client *client, const struct ch_caps *caps, const char *database,
                    const char *table, view_count_cb *done, void *arg)
{
    struct count *count = mem_alloc(sizeof *count);
    struct ch_params settings = {0};
    *count = (struct count){caps, done, arg};
    ch_params_append(&settings, &caps->insert_params);
    ch_params_append(&settings, &caps->one_thread_params); /* or each thread has all steps */
    ch_run(client, &settings, explained, count, "EXPLAIN PIPELINE INSERT INTO %t FORMAT TSV",
           database, table);
    ch_params_clear(&settings);
}
