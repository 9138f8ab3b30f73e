/* SPDX-License-Identifier: Apache-2.0
 *
 * Stages an INSERT … SELECT, which has no files and may run for hours (load.h). A thread waits for
 * the answer. Meanwhile we show the node's progress.
 */
#include "client/tool/ask.h"
#include "client/tool/text.h"
#include "load.h"

#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>

#define TICK_MS    10
#define LOOK_TICKS 100U

/* The thread uses only libchxa: the tool's memory is not for threads. */
struct running {
    struct chxa_txn *txn;
    const struct load_file *file;
    bool views_skip;
    struct chxa_written written;
    struct chxa_error error;
    atomic_bool has_ended;
};

static void *run(void *arg)
{
    struct running *running = arg;
    (void)!chxa_write(running->txn, running->file->query, NULL, 0, running->file->write_id,
                      running->views_skip, &running->written, &running->error);
    atomic_store(&running->has_ended, true);
    return NULL;
}

static void show_progress(struct load *load, const char *owner_url)
{
    size_t mark = tool_mark();
    struct chxa_error error;
    json_t *record;
    if (ask(load->tool, owner_url, "GET", ask_txn_path(load->xid, ""), NULL, &record, &error) ==
            TOOL_OK &&
        *member_text(record, "progress"))
        progress_say(&load->progress, text_safe(member_text(record, "progress")));
    tool_release(mark);
}

static void wait_for(struct load *load, const struct running *running, const char *owner_url)
{
    for (unsigned tick = 1; !atomic_load(&running->has_ended); tick++) {
        poll(NULL, 0, TICK_MS);
        if (load->progress.shown && tick % LOOK_TICKS == 0)
            show_progress(load, owner_url);
    }
}

int load_select(struct load *load)
{
    const struct tool_options *options = load->tool->options;
    const char *owner_url = tool_strdup(chxa_txn_owner_url(load->txn));
    struct running running = {
        .txn = load->txn, .file = &load->plan.files[0], .views_skip = options->views_skip};
    pthread_t thread;
    if (chxa_txn_set_settings(load->txn, options->setting.items, options->setting.n,
                              &running.error) != CHXA_OK)
        return ask_failed(load->tool, load->xid, &running.error);
    if (pthread_create(&thread, NULL, run, &running) != 0) {
        tool_complain("cannot start a thread");
        return TOOL_FAILED;
    }
    progress_say(&load->progress, "running");
    wait_for(load, &running, owner_url);
    pthread_join(thread, NULL);
    progress_end(&load->progress);
    if (load_interrupted)
        return TOOL_INTERRUPTED;
    if (running.error.code == CHXA_ERR_WRITE_ID_REUSED)
        return load_resume_refuse(load, tool_printf("%s has run another statement", load->xid));
    if (running.error.code != CHXA_OK)
        return ask_failed(load->tool, load->xid, &running.error);
    load->rows = load->rows_read = running.written.rows;
    load->bytes = load->body_bytes = running.written.bytes;
    load->parts = running.written.parts;
    return TOOL_OK;
}
