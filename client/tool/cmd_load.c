/* SPDX-License-Identifier: Apache-2.0
 *
 * chxa load: files, or standard input, into a table through one transaction: begin, one write per
 * file, prepare, commit.
 *
 * Ctrl-C or SIGTERM before the commit request cancels the upload and rolls back. After that
 * request, the tool says that it is too late. A second Ctrl-C exits at once; the transaction then
 * times out, or stays Prepared. Rerunning with the same --txn resumes the load: write ids prevent
 * duplicates, and the tool waits for a decided transaction to finish.
 */
#include "ask.h"
#include "load_plan.h"
#include "progress.h"
#include "proto/advice.h"
#include "text.h"
#include "waiting.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

static volatile sig_atomic_t interrupted;

static void on_signal(int number)
{
    interrupted = number;
}

struct load {
    struct tool *tool;
    const struct load_plan *plan;
    struct chxa_txn *txn;
    const char *xid, *owner_url;
    const char *past; /* if already closed for writes: "was committed at …"; otherwise "" */
    struct progress progress;
    /* the file being read */
    int fd;
    struct stat opened; /* its status when it was opened */
    off_t from;         /* start offset: standard input may be partly read already */
    uint64_t sent;
    const char *broken; /* why it cannot be read to its end; or NULL */
    /* totals */
    uint64_t rows, bytes, parts, body_bytes;
    int64_t started_ms;
};

/* ---- the body ---- */

/* EOF only means that we have all rows if nobody truncated or changed the file meanwhile. */
static bool is_whole(const struct load *load)
{
    const struct stat *opened = &load->opened;
    struct stat now;
    if (!S_ISREG(opened->st_mode) || opened->st_size == 0) /* a pipe, or a file in /proc */
        return true;
    return fstat(load->fd, &now) == 0 && now.st_size == opened->st_size &&
           now.st_mtim.tv_sec == opened->st_mtim.tv_sec &&
           now.st_mtim.tv_nsec == opened->st_mtim.tv_nsec &&
           load->sent == (uint64_t)(opened->st_size - load->from);
}

static ptrdiff_t read_body(void *context, void *buffer, size_t room)
{
    struct load *load = context;
    while (true) {
        if (interrupted)
            return -1;
        ssize_t n = read(load->fd, buffer, room);
        if (n > 0) {
            load->sent += (uint64_t)n;
            progress_set(&load->progress, load->sent);
        }
        if (n < 0 && errno == EINTR)
            continue;
        if (n < 0)
            load->broken = strerror(errno);
        if (n == 0 && !is_whole(load)) {
            load->broken = "somebody wrote to it while it was being read; load a finished copy";
            return -1;
        }
        if (n == 0)
            progress_say(&load->progress, "sent; waiting for ClickHouse");
        return n;
    }
}

static int rewind_body(void *context)
{
    struct load *load = context;
    if (lseek(load->fd, load->from, SEEK_SET) != load->from)
        return -1;
    load->sent = 0;
    return 0;
}

static bool open_file(struct load *load, const char *path)
{
    load->fd = strcmp(path, "-") == 0 ? STDIN_FILENO : open(path, O_RDONLY | O_CLOEXEC);
    if (load->fd < 0 || fstat(load->fd, &load->opened) != 0)
        return false;
    off_t at = lseek(load->fd, 0, SEEK_CUR);
    load->from = at > 0 ? at : 0;
    load->sent = 0;
    load->broken = NULL;
    return true;
}

/* ---- one file ---- */

static const char *name_of(const struct load_file *file)
{
    return strcmp(file->path, "-") == 0 ? "standard input" : file->path;
}

/* The id belongs to another load; nothing was changed. Returns TOOL_REFUSED. */
static int refuse(struct load *load, const char *why)
{
    struct chxa_error error = {.code = CHXA_ERR_WRONG_STATE};
    snprintf(error.message, sizeof error.message, "%s", why);
    if (load->tool->document)
        json_object_set_new(load->tool->document, "error", ask_error_json(&error));
    tool_complain("%s. Nothing was loaded: give each load a --txn of its own", error.message);
    return TOOL_REFUSED;
}

/* The node has another body, or another statement, under this file's write id. */
static int refuse_changed(struct load *load, const struct load_file *file)
{
    if (*load->past)
        return refuse(
            load, tool_printf("%s %s; %s differs from what was loaded then (rows, table or format)",
                              load->xid, load->past, name_of(file)));
    return refuse(load,
                  tool_printf("%s differs from what %s has staged of it (rows, table or format)",
                              name_of(file), load->xid));
}

static void add_result(struct load *load, const struct load_file *file,
                       const struct chxa_written *written)
{
    load->rows += written->rows;
    load->bytes += written->bytes;
    load->parts += written->parts;
    load->body_bytes += load->sent;
    if (load->tool->document) {
        json_array_append_new(json_object_get(load->tool->document, "files"),
                              json_pack("{s:s, s:s, s:I, s:I, s:I, s:b}", "file",
                                        text_safe(file->path), "write_id", file->write_id, "rows",
                                        (json_int_t)written->rows, "bytes",
                                        (json_int_t)written->bytes, "parts",
                                        (json_int_t)written->parts, "replay", written->replay));
    } else if (written->replay && *load->past == '\0') {
        tool_complain("%s is staged already; skipped", name_of(file));
    }
}

/* Checks that every file is readable before the begin. Opens none, because one may be a pipe. */
static int check_files(const struct load_plan *plan)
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
        if (number) {
            tool_complain("cannot read %s: %s; nothing was loaded", path, strerror(number));
            return TOOL_FAILED;
        }
    }
    return TOOL_OK;
}

static int load_one(struct load *load, const struct load_file *file)
{
    if (!open_file(load, file->path)) {
        tool_complain("cannot read %s: %s", file->path, strerror(errno));
        return TOOL_FAILED;
    }
    const char *slash = strrchr(file->path, '/');
    bool sized = S_ISREG(load->opened.st_mode) && load->opened.st_size > load->from;
    progress_start(&load->progress, text_safe(slash ? slash + 1 : name_of(file)),
                   sized ? (uint64_t)(load->opened.st_size - load->from) : 0);
    struct chxa_written written;
    struct chxa_error error;
    int code = chxa_write_from(load->txn, file->query, read_body, sized ? rewind_body : NULL, load,
                               file->encoding, file->write_id, load->tool->options->views_skip,
                               &written, &error);
    progress_end(&load->progress);
    if (load->fd != STDIN_FILENO)
        close(load->fd);
    int rc = TOOL_OK;
    if (code == CHXA_OK)
        add_result(load, file, &written);
    else if (code == CHXA_ERR_WRITE_ID_REUSED)
        rc = refuse_changed(load, file);
    else if (interrupted && !load->broken)
        rc = TOOL_INTERRUPTED;
    else {
        if (load->broken)
            snprintf(error.message, sizeof error.message, "%s", load->broken);
        rc = ask_failed(load->tool, name_of(file), &error);
    }
    load->progress.label = load->xid;
    return rc;
}

/* ---- the transaction ---- */

/* Generates an id that shows its origin in listings. */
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
    const struct chxa_start_options start = {.timeout_ms = options->timeout.value,
                                             .sink = options->sink,
                                             .epoch = options->epoch.value,
                                             .meta = options->meta};
    struct chxa_error error;
    waiting_begin();
    int code = chxa_start(load->tool->client, load->xid, &start, &load->txn, &error);
    waiting_end();
    if (code != CHXA_OK)
        return ask_failed(load->tool, load->xid, &error);
    load->owner_url = chxa_txn_owner_url(load->txn);
    return TOOL_OK;
}

/* Discards the load, unless its commit is already decided. */
static void roll_back(struct load *load)
{
    struct chxa_error error;
    progress_say(&load->progress, "rolling back");
    int code =
        chxa_rollback(load->tool->client, load->xid, load->owner_url,
                      interrupted ? "chxa load was interrupted" : "chxa load failed", 0, &error);
    progress_end(&load->progress);
    if (code == CHXA_OK)
        tool_complain("%s is rolled back; nothing was loaded", load->xid);
    else
        tool_complain("%s is not rolled back: %s: %s; chxa show %s tells its state", load->xid,
                      chxa_error_name(error.code), error.message, load->xid);
}

static int stage(struct load *load)
{
    int rc = TOOL_OK;
    for (size_t i = 0; i < load->plan->n_files && rc == TOOL_OK; i++)
        rc = load_one(load, &load->plan->files[i]);
    if (rc == TOOL_OK && interrupted)
        rc = TOOL_INTERRUPTED;
    if (rc != TOOL_OK)
        return rc;
    struct chxa_error error;
    (void)!chxa_end(load->txn, &error);
    progress_say(&load->progress, "preparing");
    if (chxa_prepare(load->tool->client, load->xid, load->owner_url, NULL, 0, &error) != CHXA_OK) {
        progress_end(&load->progress);
        return ask_failed(load->tool, load->xid, &error);
    }
    progress_end(&load->progress);
    return interrupted ? TOOL_INTERRUPTED : TOOL_OK;
}

static int publish(struct load *load)
{
    struct chxa_error error;
    progress_say(&load->progress, "committing");
    (void)!chxa_commit(load->tool->client, load->xid, load->owner_url, false, 0, &error);
    progress_end(&load->progress);
    if (error.code == CHXA_OK) {
        if (interrupted)
            tool_complain("too late to stop: %s is committed", load->xid);
        return TOOL_OK;
    }
    int rc = ask_failed(load->tool, load->xid, &error);
    if (error.state == CHXA_STATE_ABORTING || error.state == CHXA_STATE_ABORTED)
        tool_complain("%s was rolled back: load the files again, under another id", load->xid);
    else if (error.code != CHXA_ERR_HEURISTIC && error.code != CHXA_ERR_ROLLED_BACK)
        tool_complain(
            "%s is prepared, and its commit has begun. Do not load the files again: run the "
            "same command with --txn %s, or chxa commit %s",
            load->xid, load->xid, load->xid);
    return rc;
}

/* ---- resuming ---- */

/* Sets ret_there[i] if file i is staged. Returns a write that matches no file, or NULL. */
static const json_t *find_writes(const struct load *load, const json_t *record, bool *ret_there)
{
    const struct load_plan *plan = load->plan;
    const json_t *write;
    size_t i, j;
    json_array_foreach (json_object_get(record, "writes"), j, write) {
        if (*member_text(write, "view")) /* written by a materialized view, not from a file */
            continue;
        for (i = 0; i < plan->n_files; i++)
            if (strcmp(plan->files[i].write_id, member_text(write, "write_id")) == 0)
                break;
        if (i == plan->n_files)
            return write;
        ret_there[i] = true;
    }
    return NULL;
}

/* "was committed at 2026-11-30 03:04:05 UTC"; "" for one that is open for writes. */
static const char *past_of(const json_t *record)
{
    const char *at = text_time(member_number(record, "changed_ms"));
    return advice_is(record, "Prepared")     ? tool_printf("was prepared at %s", at)
           : advice_is(record, "Committing") ? tool_printf("has been committing since %s", at)
           : advice_is(record, "Committed")  ? tool_printf("was committed at %s", at)
           : strncmp(advice_state(record), "Abort", 5) == 0
               ? tool_printf("was rolled back at %s", at)
               : "";
}

/* With --txn, the transaction may already exist. Only the same load may resume it. */
static int look_before(struct load *load, const char **ret_state)
{
    struct chxa_error error;
    json_t *record;
    const char *sink = load->tool->options->sink ? load->tool->options->sink : "";
    const char *path = ask_txn_path(load->xid, "");
    int rc = ask(load->tool, NULL, "GET", path, NULL, &record, &error);
    if (rc == TOOL_OK && advice_is(record, "Initialized")) /* only its owner knows the writes */
        rc = ask(load->tool, member_text(record, "owner_url"), "GET", path, NULL, &record, &error);
    if (rc == TOOL_NOT_FOUND)
        return TOOL_OK;
    if (rc != TOOL_OK)
        return ask_failed(load->tool, load->xid, &error);
    *ret_state = advice_state(record);
    load->past = past_of(record);
    load->owner_url = member_text(record, "owner_url");
    if (member_true(record, "batch"))
        return refuse(load,
                      tool_printf("%s was begun with batch, which keeps no record of single files",
                                  load->xid));
    if (strcmp(member_text(record, "sink"), sink) != 0)
        return refuse(
            load, tool_printf("%s belongs to sink '%s'", load->xid, member_text(record, "sink")));
    if (strncmp(*ret_state, "Abort", 5) == 0)
        return refuse(load, tool_printf("%s %s", load->xid, load->past));
    /* Its writes must match these files, or it belongs to another load or client. */
    bool is_open = *load->past == '\0';
    bool *there = tool_alloc(load->plan->n_files);
    const json_t *other = find_writes(load, record, there);
    if (other)
        return refuse(load,
                      tool_printf("%s has a write %s into %s.%s; none of these files has that name",
                                  load->xid, member_text(other, "write_id"),
                                  member_text(other, "database"), member_text(other, "table")));
    for (size_t i = 0; i < load->plan->n_files && !is_open; i++)
        if (!there[i])
            return refuse(load, tool_printf("%s %s, without %s", load->xid, load->past,
                                            name_of(&load->plan->files[i])));
    return TOOL_OK;
}

/* Resends the files to a transaction that is closed for writes. The node only compares them. */
static int compare(struct load *load)
{
    struct chxa_error error;
    waiting_begin();
    int code = chxa_replay(load->tool->client, load->xid, &load->txn, &error);
    waiting_end();
    int rc = code == CHXA_OK ? TOOL_OK : ask_failed(load->tool, load->xid, &error);
    for (size_t i = 0; i < load->plan->n_files && rc == TOOL_OK; i++)
        rc = load_one(load, &load->plan->files[i]);
    return rc;
}

/* ---- the command ---- */

static int report(struct load *load, int rc, const char *state)
{
    struct tool *tool = load->tool;
    int64_t took = tool_clock_ms(CLOCK_MONOTONIC) - load->started_ms;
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
        printf("%s: %s, %s row%s, from the same data; nothing was loaded again\n", load->xid,
               load->past, rows, end);
        return rc;
    }
    printf("%s: %s%s%s, %s row%s, %s, in %.1f s (%s rows/s)\n", load->xid,
           tool->colour ? "\033[32m" : "",
           strcmp(state, "Prepared") == 0 ? "prepared" : "committed", tool->colour ? "\033[0m" : "",
           rows, end, text_bytes(load->body_bytes), (double)took / 1000,
           text_count(load->rows * 1000 / (uint64_t)(took > 0 ? took : 1)));
    if (strcmp(state, "Prepared") == 0)
        printf("    next: chxa commit %s publishes the rows\n", load->xid);
    return rc;
}

static int dry_run(struct load *load)
{
    const char *state;
    int rc = load->tool->options->txn ? look_before(load, &state) : TOOL_OK;
    if (rc != TOOL_OK)
        return rc;
    for (size_t i = 0; i < load->plan->n_files; i++) {
        const struct load_file *file = &load->plan->files[i];
        ask_report(load->tool, load->xid, "load", TOOL_OK,
                   tool_printf("would send %s as write %s%s%s: %s", file->path, file->write_id,
                               file->encoding ? ", compressed with " : "",
                               file->encoding ? file->encoding : "", file->query),
                   NULL, NULL);
    }
    return TOOL_OK;
}

/* The first signal requests a clean stop; the second kills the process. */
static void catch_signals(void)
{
    struct sigaction action = {.sa_handler = on_signal, .sa_flags = (int)SA_RESETHAND};
    sigemptyset(&action.sa_mask);
    sigaction(SIGINT, &action, NULL);
    sigaction(SIGTERM, &action, NULL);
}

static int run(struct load *load)
{
    const struct tool_options *options = load->tool->options;
    const char *state = "";
    int rc = options->txn ? look_before(load, &state) : TOOL_OK;
    if (rc != TOOL_OK)
        return report(load, rc, "");
    if (*load->past) {
        rc = compare(load);
        if (rc != TOOL_OK)
            return report(load, rc, "");
    } else {
        catch_signals();
        rc = begin(load);
        if (rc != TOOL_OK)
            return report(load, rc, "");
        rc = stage(load);
        if (rc != TOOL_OK) {
            /* With --txn, a failed load can be resumed. Without it, nobody knows the id. */
            if (rc == TOOL_INTERRUPTED || options->txn == NULL)
                roll_back(load);
            else
                tool_complain(
                    "%s is still open: the same command resumes it, chxa rollback ends it",
                    load->xid);
            return report(load, rc, "");
        }
    }
    if (options->prepare_only && (*load->past == '\0' || strcmp(state, "Prepared") == 0))
        return report(load, TOOL_OK, "Prepared");
    return report(load, publish(load), "Committed");
}

int tool_cmd_load(struct tool *tool)
{
    const struct tool_options *options = tool->options;
    struct load_plan plan;
    const char *problem = load_plan_make(options, tool->operands, tool->n_operands, &plan);
    if (problem)
        return tool_usage_error("%s", problem);
    struct load load = {
        .tool = tool,
        .plan = &plan,
        .xid = options->txn ? options->txn : make_xid(&plan),
        .past = "",
        .started_ms = tool_clock_ms(CLOCK_MONOTONIC),
    };
    load.progress.label = load.xid;
    load.progress.shown = isatty(STDERR_FILENO) && !options->no_progress && !options->json;
    if (tool->document)
        json_object_set_new(tool->document, "files", json_array());
    int rc = check_files(&plan);
    if (rc == TOOL_OK)
        rc = options->dry_run ? dry_run(&load) : run(&load);
    else
        report(&load, rc, "");
    chxa_txn_free(load.txn);
    return rc;
}
