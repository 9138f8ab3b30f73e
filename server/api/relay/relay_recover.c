/* SPDX-License-Identifier: Apache-2.0
 *
 * A sink's recover with `forward = true`. The client cannot repeat it at the other owners, so this
 * node does, at all of them at once, and puts their lines into its own answer.
 */
#include "api/relay/relay.h"
#include "base/mem.h"
#include "proto/json_exact.h"
#include "proto/member.h"

#include <stdlib.h>
#include <string.h>

/* What an owner gets beyond wait_ms. One that is frozen must not hold up the sink's start. */
#define GRACE_MS         2000u
#define ANSWER_BYTES_MAX ((size_t)16 * 1024 * 1024)

struct recover {
    struct api_call *call;
    json_t *answer;
    size_t waiting;
};

struct question {
    struct recover *recover;
    char *owner;
    struct ch_request *sent;
    uv_timer_t deadline;
    struct buf text;
};

static bool is_foreign(const json_t *line)
{
    return strcmp(member_text(json_object_get(line, "error"), "code"), "NOT_OWNER") == 0;
}

static void answer_when_all_have(struct recover *recover)
{
    if (--recover->waiting)
        return;
    const json_t *lines = json_object_get(recover->answer, "transactions");
    bool pending = false, failed = false;
    for (size_t i = 0; i < json_array_size(lines); i++) {
        pending |= json_is_true(json_object_get(json_array_get(lines, i), "pending"));
        failed |= json_object_get(json_array_get(lines, i), "error") != NULL;
    }
    json_object_set_new(recover->answer, "complete", json_boolean(!pending && !failed));
    api_answer_with_history(recover->call, pending ? 202 : 200, recover->answer);
    free(recover);
}

/* Replaces our NOT_OWNER lines for this owner with the lines of its own answer. A line that it does
 * not replace keeps its error, so the client asks again. */
static void take_lines(json_t *ours, const json_t *theirs, const char *owner)
{
    json_t *lines = json_object_get(ours, "transactions"), *by_xid = json_object();
    const json_t *told = json_object_get(theirs, "transactions");
    for (size_t i = 0; i < json_array_size(told); i++)
        json_object_set(by_xid, member_text(json_array_get(told, i), "xid"),
                        json_array_get(told, i));
    for (size_t i = 0; i < json_array_size(lines); i++) {
        const json_t *line = json_array_get(lines, i);
        json_t *better = json_object_get(by_xid, member_text(line, "xid"));
        if (better && is_foreign(line) && strcmp(member_text(line, "owner"), owner) == 0)
            json_array_set(lines, i, better);
    }
    json_decref(by_xid);
}

static int64_t last_number(const json_t *answer)
{
    return member_number(json_object_get(answer, "checkpoint"), "sink_number");
}

static void question_free(uv_handle_t *deadline)
{
    struct question *question = deadline->data;
    buf_clear(&question->text);
    free(question->owner);
    free(question);
}

static void answered(void *arg, const struct ch_answer *end)
{
    struct question *question = arg;
    json_t *ours = question->recover->answer;
    json_t *theirs =
        end->code ? NULL : chxa_json_load(buf_str(&question->text), question->text.len, 0, NULL);
    take_lines(ours, theirs, question->owner);
    if (last_number(theirs) > last_number(ours)) /* the owner has just committed it */
        json_object_set(ours, "checkpoint", json_object_get(theirs, "checkpoint"));
    json_decref(theirs);
    answer_when_all_have(question->recover);
    uv_close((uv_handle_t *)&question->deadline, question_free);
}

static void head_came(void *arg, int status, const struct ch_param *headers, size_t n_headers,
                      int64_t body_bytes)
{
    (void)arg, (void)status, (void)headers, (void)n_headers, (void)body_bytes;
}

static bool text_came(void *arg, const void *data, size_t len)
{
    struct question *question = arg;
    buf_append(&question->text, data, len);
    return true;
}

static void too_late(uv_timer_t *deadline)
{
    struct question *question = deadline->data;
    ch_request_cancel(question->sent);
}

static void ask(struct recover *recover, const char *owner, const char *body)
{
    static const struct ch_proxy_handler handler = {head_came, text_came, NULL};
    struct api_call *call = recover->call;
    struct question *question = mem_alloc(sizeof *question);
    struct error error = {0};
    if (relay_start(call, owner, (int64_t)strlen(body), 0, &handler, answered, question,
                    &question->sent, &error)) {
        error_clear(&error);
        free(question);
        return;
    }
    question->recover = recover;
    question->owner = mem_strdup(owner);
    question->text.bytes_max = ANSWER_BYTES_MAX;
    recover->waiting++;
    uv_timer_init(ch_client_loop(call->api->clickhouse), &question->deadline);
    question->deadline.data = question;
    uv_timer_start(&question->deadline, too_late, call->wait_ms + GRACE_MS, 0);
    ch_upload_write(question->sent, body, strlen(body));
    ch_upload_end(question->sent);
}

void relay_recover(struct api_call *call, json_t *answer)
{
    struct recover *recover = mem_alloc(sizeof *recover);
    const json_t *lines = json_object_get(answer, "transactions");
    char *body = chxa_json_dump(call->body, JSON_COMPACT);
    json_t *asked = json_object();
    *recover = (struct recover){.call = call, .answer = answer, .waiting = 1};
    for (size_t i = 0; i < json_array_size(lines); i++) {
        const char *owner = member_text(json_array_get(lines, i), "owner");
        if (is_foreign(json_array_get(lines, i)) && json_object_get(asked, owner) == NULL) {
            json_object_set_new(asked, owner, json_true());
            ask(recover, owner, body);
        }
    }
    json_decref(asked);
    free(body);
    answer_when_all_have(recover);
}
