/* SPDX-License-Identifier: Apache-2.0
 *
 * chxa trial proves on the user's own ClickHouse that transactions store what direct statements
 * store, and measures what they cost. trial/trial.h has the parts.
 */
#include "proto/text.h"
#include "trial/trial.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

static bool is_name(const char *text)
{
    return *text && chxa_utf8_valid(text);
}

static bool is_url(const char *text)
{
    return is_name(text) && strstr(text, "://");
}

int tool_cmd_trial(struct tool *tool)
{
    struct trial trial = {
        .tool = tool,
        .database = tool->n_operands ? tool->operands[0] : "",
        .cluster = tool->options->cluster,
        .setups = {{.name = "plain"}, {.name = "replicated"}, {.name = "shards"}},
        .direct_urls = tool_keep_json(json_object()),
        .grants = tool_keep_json(json_object()),
        .began_ms = tool_clock_ms(CLOCK_BOOTTIME),
        .progress = {.shown = isatty(STDERR_FILENO)},
    };
    if (!is_name(trial.database))
        return tool_usage_error("trial needs a database for its tables, as in: chxa trial shop");
    if (trial.cluster && !is_name(trial.cluster))
        return tool_usage_error("--cluster needs a name from system.clusters");
    for (size_t i = 0; i < tool->options->clickhouse.n; i++)
        if (!is_url(tool->options->clickhouse.items[i]))
            return tool_usage_error("--clickhouse needs a URL, such as http://127.0.0.1:8123");
    uint64_t random;
    if (getrandom(&random, sizeof random, 0) != (ssize_t)sizeof random) {
        tool_complain("cannot make an id: %s", strerror(errno));
        return TOOL_FAILED;
    }
    trial.id = tool_printf("%0*" PRIx64, TRIAL_ID_DIGITS, random >> (64 - 4 * TRIAL_ID_DIGITS));
    int rc = trial_survey(&trial);
    if (rc != TOOL_OK)
        return rc;
    /* The shards come last, and a wrong name should not cost a whole run. */
    if (trial.setups[TRIAL_SHARDS].obstacle)
        tool_complain("the jobs on shards will be skipped: %s",
                      trial.setups[TRIAL_SHARDS].obstacle);

    trial_catch_signals();
    trial_remove_abandoned(&trial);
    for (enum trial_kind kind = 0; kind < TRIAL_KINDS; kind++)
        if (trial.setups[kind].left_out == NULL)
            trial_run(&trial, kind);
    const char *left = trial_remove_own(&trial);
    progress_end(&trial.progress);
    return trial_report(&trial, left);
}
