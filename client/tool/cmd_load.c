/* SPDX-License-Identifier: Apache-2.0
 *
 * chxa load: files, or standard input, into a table through one transaction: begin, one write per
 * file, prepare, commit. Without --txn and --prepare-only it commits in one phase, because nobody
 * would know the id of a prepared load whose tool was killed. load.h lists the other files of this
 * command.
 *
 * Ctrl-C or SIGTERM before the commit request ends any upload or wait, and rolls back. After that
 * request, the tool says that it is too late. A second Ctrl-C exits at once; the transaction then
 * times out, or stays Prepared. Rerunning with the same --txn resumes the load: write ids prevent
 * duplicates, and the tool waits for a decided transaction to finish.
 */
#include "ask.h"
#include "load/load.h"
#include "load/load_waits.h"
#include "proto/text.h"
#include "text.h"
#include "waiting.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/random.h>
#include <unistd.h>

#define QUORUM_MAX 1000U
/* How long the rollback after a signal may take. */
#define INTERRUPTED_MS 10000U

/* ---- the files ---- */

/* Checks that every file is readable before the begin. Opens none, because one may be a pipe. */
static int check_files(struct load_plan *plan)
{
    for (size_t i = 0; i < plan->n_files; i++) {
        const char *path = plan->files[i].path;
        struct stat status;
        int number = 0;
        if (strcmp(path, "-") == 0)
            continue;
        if (stat(path, &status) != 0 || access(path, R_OK) != 0)
            number = errno;
        else if (S_ISDIR(status.st_mode))
            number = EISDIR;
        else
            plan->files[i].is_regular = S_ISREG(status.st_mode);
        if (number) {
            tool_complain("cannot read %s: %s; nothing was loaded", path, strerror(number));
            return TOOL_FAILED;
        }
    }
    return TOOL_OK;
}

/* Overlapping patterns name a file twice. Its rows would be doubled. */
static int check_repeats(const struct load *load)
{
    json_t *seen = tool_keep_json(json_object());
    for (size_t i = 0; i < load->plan.n_files && !load->tool->options->as_is; i++) {
        const struct load_file *file = &load->plan.files[i];
        char *real = file->is_regular ? realpath(file->path, NULL) : NULL;
        const char *key = real ? tool_keep(real) : file->path;
        if (json_object_get(seen, key) && !file->is_staged) {
            tool_complain("%s is named twice; nothing was loaded. --as-is sends it twice",
                          load_name_of(file));
            return TOOL_FAILED;
        }
        json_object_set_new_nocheck(seen, key, json_true());
    }
    return TOOL_OK;
}

/* ---- the transaction ---- */

/* Generates an id that shows its origin in listings. A full store admits an id of this form. */
static const char *make_xid(const struct load_plan *plan)
{
    uint64_t random = 0;
    if (getrandom(&random, sizeof random, 0) != (ssize_t)sizeof random)
        random = (uint64_t)tool_clock_ms(CLOCK_MONOTONIC) << 20 | (uint64_t)getpid();
    return tool_printf("load:%.100s:%016" PRIx64, load_write_id(plan->files[0].path), random);
}

static int begin(struct load *load)
{
    const struct tool_options *options = load->tool->options;
    const char *meta =
        load->stamp ? tool_keep(json_dumps(load->stamp, JSON_COMPACT)) : options->meta;
    const struct chxa_start_options start = {.timeout_ms = options->timeout.value,
                                             .sink = options->sink,
                                             .epoch = options->epoch.value,
                                             .meta = meta,
                                             .quorum = (unsigned)options->quorum.value,
                                             .compact = options->compact,
                                             .copies = (unsigned)options->copies.value,
                                             .copies_min = (unsigned)options->copies_min.value};
    struct chxa_error error;
    waiting_begin();
    int code = chxa_start(load->tool->client, load->xid, &start, &load->txn, &error);
    waiting_end();
    if (code != CHXA_OK && load_interrupted)
        tool_complain("%s was interrupted; nothing was loaded", load->xid);
    if (code != CHXA_OK)
        return ask_failed(load->tool, load->xid, &error);
    load->owner_url = chxa_txn_owner_url(load->txn);
    return TOOL_OK;
}

/* Discards the load, unless its commit is already decided. True if it is rolled back. */
static bool roll_back(struct load *load)
{
    struct chxa_error error;
    progress_say(&load->progress, "rolling back");
    load_waits_resume();
    int code =
        chxa_rollback(load->tool->client, load->xid, load->owner_url,
                      load_interrupted ? LOAD_REASON "was interrupted" : LOAD_REASON "failed",
                      load_interrupted ? INTERRUPTED_MS : 0, &error);
    progress_end(&load->progress);
    if (code == CHXA_OK && load->must_start_over)
        load_anew_free_id(load, &error); /* on failure, the next run does it */
    if (code == CHXA_OK)
        tool_complain("%s is rolled back; nothing was loaded", load->xid);
    else
        tool_complain("%s is not rolled back: %s: %s; chxa show %s%s tells its state", load->xid,
                      chxa_error_name(error.code), error.message, chxa_dashes(load->xid),
                      load->xid);
    return code == CHXA_OK;
}

/* Ends a load that can never commit. */
static int start_over(struct load *load)
{
    load->must_start_over = true;
    if (!roll_back(load))
        return TOOL_UNKNOWN;
    tool_complain("the same command starts over");
    json_object_set_new(json_object_get(load->tool->document, "error"), "outcome",
                        json_string("known"));
    return TOOL_REFUSED;
}

/* Beside a scheduler that repeats the command, a load under another id would double the rows. */
static void tell_rolled_back(const struct load *load)
{
    tool_complain("%s was rolled back: load the files again, with the same command%s", load->xid,
                  load->tool->options->txn == NULL || load_anew_ask(load)
                      ? ""
                      : tool_printf(", after chxa forget %s%s", chxa_dashes(load->xid), load->xid));
}

static int send_writes(struct load *load)
{
    int rc = load->plan.is_select ? TOOL_OK : load_target_ask(load);
    if (rc == TOOL_OK)
        rc = load_overwrite_write(load);
    if (rc == TOOL_OK)
        rc = load_condition_write(load);
    if (rc == TOOL_OK)
        rc = load->plan.is_select ? load_select(load) : load_write_files(load);
    return rc == TOOL_OK ? load_count_check(load) : rc;
}

static int stage(struct load *load)
{
    int rc = send_writes(load);
    if (rc == TOOL_OK)
        rc = load_overwrite_show(load);
    if (rc == TOOL_OK && load_interrupted)
        rc = TOOL_INTERRUPTED;
    if (rc != TOOL_OK)
        return rc;
    struct chxa_error error;
    (void)!chxa_end(load->txn, &error);
    bool prepares = load->tool->options->txn || load->tool->options->prepare_only;
    int code = CHXA_OK;
    if (prepares) {
        progress_say(&load->progress, "preparing");
        code = chxa_prepare(load->tool->client, load->xid, load->owner_url, NULL, 0, &error);
    }
    /* With copies, a load that removes rows cannot be prepared. The commit repeats any other refusal. */
    load->is_unprepared =
        !prepares || (code == CHXA_ERR_TARGET_UNSUPPORTED && !load->tool->options->prepare_only);
    if (code != CHXA_OK && !load->is_unprepared) {
        progress_end(&load->progress);
        load->is_over_limit = error.code == CHXA_ERR_TOO_MANY_PARTS;
        return load_count_failed(load, &error);
    }
    progress_end(&load->progress);
    if (!load_interrupted)
        load_waits_hold();
    return load_interrupted ? TOOL_INTERRUPTED : TOOL_OK;
}

static void end_failed(struct load *load, int rc);

static int publish(struct load *load)
{
    struct chxa_error error;
    progress_say(&load->progress, "committing");
    load_waits_watch_commit(load);
    (void)!chxa_commit_quorum(load->tool->client, load->xid, load->owner_url, load->is_unprepared,
                              (unsigned)load->tool->options->quorum.value, 0, &error);
    load_waits_watch_commit(NULL);
    progress_end(&load->progress);
    if (load->must_start_over)
        return start_over(load);
    if (error.code == CHXA_OK) {
        if (load_interrupted)
            tool_complain("too late to stop: %s is committed", load->xid);
        return TOOL_OK;
    }
    int rc = load_count_failed(load, &error);
    load->is_over_limit = error.code == CHXA_ERR_TOO_MANY_PARTS;
    if (atomic_load(&waiting_is_stopped)) /* see before_retry */
        return roll_back(load) ? TOOL_INTERRUPTED : TOOL_UNKNOWN;
    if (error.state == CHXA_STATE_ABORTING || error.state == CHXA_STATE_ABORTED) {
        load->is_left = load_owner_has_left(load);
        tell_rolled_back(load);
    } else if (error.state == CHXA_STATE_INITIALIZED && error.code != CHXA_ERR_PENDING)
        end_failed(load, rc);
    else if (error.code != CHXA_ERR_HEURISTIC && error.code != CHXA_ERR_ROLLED_BACK)
        tool_complain("%s is %s, and its commit has begun. Do not load the files again: run the "
                      "same command with --txn %s, or chxa commit %s%s",
                      load->xid, load->is_unprepared ? "staged" : "prepared", load->xid,
                      chxa_dashes(load->xid), load->xid);
    return rc;
}

/* Resends the files to a transaction that is closed for writes. The node only compares them. */
static int compare(struct load *load)
{
    struct chxa_error error;
    int rc = load_deleted_look(load);
    if (rc != TOOL_OK)
        return rc;
    waiting_begin();
    int code = chxa_replay(load->tool->client, load->xid, &load->txn, &error);
    waiting_end();
    rc = code == CHXA_OK ? send_writes(load) : ask_failed(load->tool, load->xid, &error);
    return rc == TOOL_OK && load->needs_rows ? load_deleted_compare(load, make_xid(&load->plan))
                                             : rc;
}

/* ---- the command ---- */

static int report(struct load *load, int rc, const char *state)
{
    struct tool *tool = load->tool;
    int64_t took = tool_clock_ms(CLOCK_MONOTONIC) - load->started_ms;
    if (rc == TOOL_OK && strcmp(state, "Aborted") != 0)
        load_repeats_report(load);
    if (tool->document) {
        json_object_set_new(tool->document, "xid", json_string(load->xid));
        json_object_set_new(tool->document, "state",
                            rc == TOOL_OK ? json_string(state) : json_null());
        json_object_set_new(tool->document, "rows", json_integer((json_int_t)load->rows));
        json_object_set_new(tool->document, "bytes", json_integer((json_int_t)load->bytes));
        json_object_set_new(tool->document, "parts", json_integer((json_int_t)load->parts));
        json_object_set_new(tool->document, "took_ms", json_integer(took));
        return rc;
    }
    if (rc != TOOL_OK)
        return rc;
    const char *rows = text_count(load->rows), *end = load->rows == 1 ? "" : "s";
    if (strncmp(load->past, "was committed", 13) == 0) {
        printf("%s: %s, %s row%s, from the same %s; nothing was loaded again\n", load->xid,
               load->past, rows, end, load->plan.is_select ? "statement" : "data");
        return rc;
    }
    printf("%s: %s%s%s, %s row%s, %s, in %.1f s (%s rows/s)\n", load->xid,
           tool->colour ? "\033[32m" : "",
           strcmp(state, "Prepared") == 0 ? "prepared" : "committed", tool->colour ? "\033[0m" : "",
           rows, end, text_bytes(load->body_bytes), (double)took / 1000,
           text_count(load->rows * 1000 / (uint64_t)(took > 0 ? took : 1)));
    if (strcmp(state, "Prepared") == 0)
        printf("    next: chxa commit %s%s publishes the rows\n", chxa_dashes(load->xid),
               load->xid);
    return rc;
}

/* As after the loss of its owner. */
static bool is_rolled_back(struct load *load)
{
    struct chxa_error error;
    json_t *record;
    if (ask(load->tool, NULL, "GET", ask_txn_path(load->xid, ""), NULL, &record, &error) != TOOL_OK)
        return false;
    return error.state == CHXA_STATE_ABORTING || error.state == CHXA_STATE_ABORTED ||
           load_owner_settle(load, record) == LOAD_OWNER_ROLLED_BACK;
}

/* With --txn, a failed load can be resumed. Without it, nobody knows the id. */
static void end_failed(struct load *load, int rc)
{
    load->is_left = rc == TOOL_REFUSED && load_owner_has_left(load);
    if (load->is_over_limit)
        tool_complain("these files make more parts than one transaction may have. Load them in "
                      "several transactions, or as fewer files, or raise that limit of chxad");
    if (load->is_over_limit && load->keeps_files_apart)
        tool_complain("with --txn, the tool combines text files, but skips none as a repeat");
    if (rc == TOOL_INTERRUPTED || load->must_start_over || load->tool->options->txn == NULL)
        roll_back(load);
    else if ((rc == TOOL_REFUSED || ask_urls(load->tool).n > 1) && is_rolled_back(load))
        tell_rolled_back(load);
    else if (rc == TOOL_REFUSED && load_anew_ask(load))
        start_over(load);
    else if (load->is_over_limit || rc == TOOL_REFUSED)
        tool_complain("%s is still open: chxa rollback %s%s ends it", load->xid,
                      chxa_dashes(load->xid), load->xid);
    else
        tool_complain("%s is still open: the same command resumes it, chxa rollback ends it",
                      load->xid);
}

static int run(struct load *load)
{
    const struct tool_options *options = load->tool->options;
    int rc;
    if (*load->past) {
        rc = compare(load);
        if (load->differs && load_anew_ask(load))
            rc = start_over(load);
    } else {
        load_waits_catch_signals();
        rc = begin(load);
        if (rc == TOOL_OK && (rc = stage(load)) != TOOL_OK)
            end_failed(load, rc);
    }
    if (rc != TOOL_OK)
        return report(load, rc, "");
    if (options->prepare_only && (*load->past == '\0' || strcmp(load->state, "Prepared") == 0))
        return report(load, TOOL_OK, "Prepared");
    return report(load, publish(load), "Committed");
}

/* Only ClickHouse knows the rows' partitions. So this stages them, in a transaction of its own that
 * has no sink to fence and is never prepared. */
static int try_overwrite(struct load *load)
{
    struct tool *tool = load->tool;
    struct chxa_error error;
    load_waits_catch_signals();
    if (chxa_start(tool->client, load->xid, NULL, &load->txn, &error) != CHXA_OK)
        return ask_failed(tool, load->xid, &error);
    load->owner_url = chxa_txn_owner_url(load->txn);
    int rc = send_writes(load);
    if (rc == TOOL_OK)
        rc = load_overwrite_show(load);
    if (rc == TOOL_OK)
        rc = load_count_try(load);
    load_waits_resume();
    if (chxa_rollback(tool->client, load->xid, load->owner_url, "a dry run",
                      load_interrupted ? INTERRUPTED_MS : 0, &error) != CHXA_OK)
        return ask_failed(tool, load->xid, &error);
    (void)!chxa_forget(tool->client, load->xid, &error); /* on failure, retention removes it */
    if (rc == TOOL_OK && tool->document == NULL)
        puts("a dry run: nothing was replaced");
    return tool->document ? report(load, rc, "Aborted") : rc;
}

static bool is_copies(struct tool_number number)
{
    return !number.given || number.value == 1 || number.value == 2;
}

static int load_once(struct tool *tool, bool *ret_is_left)
{
    const struct tool_options *options = tool->options;
    struct load load = {
        .tool = tool,
        .state = "",
        .past = "",
        .unmatched = tool_keep_json(json_object()),
        .notes = tool_keep_json(json_object()),
        .sent = tool_keep_json(json_object()),
        .headers = tool_keep_json(json_array()),
        .started_ms = tool_clock_ms(CLOCK_MONOTONIC),
    };
    const char *problem = load_plan_make(options, tool->operands, tool->n_operands, &load.plan);
    if (problem == NULL)
        problem = load_reading_init(&load.reading, options);
    if (problem == NULL)
        problem = load_overwrite_check(options, &load.plan);
    if (problem == NULL)
        problem = load_condition_check(options, &load.plan);
    if (problem == NULL && options->quorum.value > QUORUM_MAX)
        problem = "load: --quorum is a number of replicas";
    if (problem == NULL && !(is_copies(options->copies) && is_copies(options->copies_min)))
        problem = "load: --copies and --copies-min are 1 or 2";
    if (problem)
        return tool_usage_error("%s", problem);
    load.reading.query = load.plan.query;
    load.reading.has_options = load.plan.needs_reading;
    load.reading.has_several = load.plan.n_files > 1;
    bool tries = options->dry_run && options->overwrite;
    load.xid = options->txn && !tries ? options->txn : make_xid(&load.plan);
    load.progress.label = load.xid;
    load.progress.shown = isatty(STDERR_FILENO) && !options->no_progress && !options->json;
    if (tool->document)
        json_object_set_new(tool->document, "files", json_array());
    int rc = check_files(&load.plan);
    if (rc == TOOL_OK && options->txn && !tries)
        rc = load_resume_look(&load);
    if (rc == TOOL_OK)
        rc = check_repeats(&load);
    if (rc == TOOL_OK && options->dry_run && !tries)
        rc = load_target_ask(&load);
    if (rc == TOOL_OK && tries)
        rc = try_overwrite(&load);
    else if (rc == TOOL_OK)
        rc = options->dry_run ? load_preview(&load) : run(&load);
    else
        report(&load, rc, "");
    chxa_txn_free(load.txn);
    *ret_is_left = load.is_left;
    return rc;
}

int tool_cmd_load(struct tool *tool)
{
    load_waits_explain(tool);
    for (size_t tries = 1;; tries++) {
        bool is_left = false;
        int rc = load_once(tool, &is_left);
        if (!is_left || tries == ask_urls(tool).n || load_interrupted)
            return rc;
        tool_complain("the load begins again at another node");
        json_object_del(tool->document, "error");
    }
}
