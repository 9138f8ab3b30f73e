/* SPDX-License-Identifier: Apache-2.0
 *
 * See store_sink.h.
 */
#include "store/store_sink.h"

#include "base/mem.h"

#include <jansson.h>
#include <stdlib.h>
#include <string.h>

static void checkpoint_clear(struct store_checkpoint *checkpoint)
{
    free(checkpoint->xid);
    free(checkpoint->meta);
    *checkpoint = (struct store_checkpoint){0};
}

void store_sink_clear(struct store_sink *sink)
{
    free(sink->user);
    checkpoint_clear(&sink->checkpoint);
    *sink = (struct store_sink){0};
}

static struct store_checkpoint checkpoint_copy(const struct store_checkpoint *from)
{
    struct store_checkpoint copy = *from;
    copy.xid = mem_strdup(from->xid);
    copy.meta = mem_strdup(from->meta);
    return copy;
}

struct store_sink store_sink_copy(const struct store_sink *sink)
{
    struct store_sink copy = *sink;
    copy.user = mem_strdup(sink->user);
    copy.checkpoint = checkpoint_copy(&sink->checkpoint);
    return copy;
}

/* ---- applying a change ---- */

bool store_op_has_sink(const struct store_op *op)
{
    return op->sink_fence || op->checkpoint.xid != NULL || op->kind == STORE_OP_SINK_FORGET;
}

void store_sink_number(struct store_op *op, const struct store_sink *sink)
{
    if (op->kind != STORE_OP_CREATE || !store_op_has_sink(op) || op->numbered)
        return;
    if (op->plain_text == NULL)
        op->plain_text = op->text;
    else
        free(op->text);
    op->sink_number = sink->begun + 1;
    op->text = mem_printf("{\"sink_number\":%llu,%s", (unsigned long long)op->sink_number,
                          op->plain_text + 1);
    op->text_bytes = strlen(op->text);
}

/* 8f42924 gave its records no numbers, and went by the time of the begin. */
static bool is_newer(const struct store_checkpoint *checkpoint, const struct store_checkpoint *last)
{
    if (last->xid == NULL)
        return true;
    if (strcmp(checkpoint->xid, last->xid) == 0)
        return false; /* already recorded */
    if (checkpoint->epoch != last->epoch)
        return checkpoint->epoch > last->epoch;
    if (checkpoint->number == 0 && last->number == 0)
        return checkpoint->created_ms >= last->created_ms;
    return checkpoint->number >= last->number;
}

int store_sink_check(const struct store_op *op, const struct store_sink *sink)
{
    const struct store_sink *seen = &op->seen;
    if (op->sink_user && sink->user && strcmp(op->sink_user, sink->user) != 0)
        return CHXA_E_ACCESS_DENIED;
    if (op->sink_fence && sink->epoch > op->sink_epoch &&
        !op->is_counter) /* a counter just keeps the higher value */
        return CHXA_E_FENCED;
    if (op->kind == STORE_OP_SINK_FORGET &&
        (sink->epoch != seen->epoch || sink->begun != seen->begun ||
         sink->forgotten_age_ms != seen->forgotten_age_ms))
        return CHXA_E_STORE_CONFLICT;
    return 0;
}

static enum store_sink_change forget(const struct store_op *op, struct store_sink *sink)
{
    if (sink->forgotten_age_ms) {
        store_sink_clear(sink);
        return SINK_GONE;
    }
    checkpoint_clear(&sink->checkpoint);
    mem_replace(&sink->user, NULL);
    sink->forgotten_age_ms = op->forget_age_ms;
    return SINK_CHANGED;
}

/* The first named user gets the sink. An operator's recover with a newer epoch releases it. Only a
 * begin takes it then, because the operator may repeat that recover, also at other nodes. */
static bool changes_user(const struct store_op *op, const struct store_sink *sink)
{
    if (op->sink_user)
        return sink->user == NULL && (op->kind != STORE_OP_SINK_RAISE || sink->begun == 0);
    return op->kind == STORE_OP_SINK_RAISE && sink->user && sink->epoch < op->sink_epoch;
}

enum store_sink_change store_sink_apply(const struct store_op *op, struct store_sink *sink)
{
    if (op->kind == STORE_OP_SINK_FORGET)
        return forget(op, sink);
    bool changed = changes_user(op, sink);
    if (changed)
        mem_replace(&sink->user, op->sink_user);
    if (sink->epoch < op->sink_epoch) {
        sink->epoch = op->sink_epoch;
        changed = true;
    }
    if (op->kind == STORE_OP_CREATE && store_op_has_sink(op)) {
        sink->begun++;
        if (sink->begun < op->sink_number)
            sink->begun = op->sink_number;
        changed = true;
    }
    if (op->checkpoint.xid && is_newer(&op->checkpoint, &sink->checkpoint)) {
        checkpoint_clear(&sink->checkpoint);
        sink->checkpoint = checkpoint_copy(&op->checkpoint);
        changed = true;
    }
    if (changed)
        sink->forgotten_age_ms = 0;
    return changed ? SINK_CHANGED : SINK_SAME;
}

/* ---- encoding ---- */

char *store_sink_encode(const struct store_sink *sink)
{
    const struct store_checkpoint *last = &sink->checkpoint;
    json_t *head = mem_made(json_pack("{s:i, s:I, s:I, s:I}", "format", STORE_SINK_FORMAT, "epoch",
                                      (json_int_t)sink->epoch, "begun", (json_int_t)sink->begun,
                                      "forgotten_age_ms", (json_int_t)sink->forgotten_age_ms));
    if (sink->user)
        json_object_set_new(head, "user", json_string(sink->user));
    if (last->xid) {
        json_object_set_new(head, "xid", json_string(last->xid));
        json_object_set_new(head, "checkpoint_epoch", json_integer((json_int_t)last->epoch));
        json_object_set_new(head, "number", json_integer((json_int_t)last->number));
        json_object_set_new(head, "created_ms", json_integer(last->created_ms));
        json_object_set_new(head, "committed_ms", json_integer(last->committed_ms));
    }
    char *line = mem_made(json_dumps(head, JSON_COMPACT));
    json_decref(head);
    char *text = mem_printf("%s\n%s", line, last->meta ? last->meta : "");
    free(line);
    return text;
}

int store_sink_decode(const char *text, size_t text_bytes, struct store_sink *ret_sink)
{
    const char *end = memchr(text, '\n', text_bytes);
    json_t *head =
        end ? json_loadb(text, (size_t)(end - text), JSON_REJECT_DUPLICATES, NULL) : NULL;
    const char *user = NULL, *xid = NULL;
    json_int_t format = 0, epoch = 0, begun = 0, forgotten_age_ms = 0;
    json_int_t last_epoch = -1, number = 0, created_ms = -1, committed_ms = -1;
    bool good =
        json_unpack(head, "{s:I, s:I, s?I, s?I, s?s, s?s, s?I, s?I, s?I, s?I}", "format", &format,
                    "epoch", &epoch, "begun", &begun, "forgotten_age_ms", &forgotten_age_ms, "user",
                    &user, "xid", &xid, "checkpoint_epoch", &last_epoch, "number", &number,
                    "created_ms", &created_ms, "committed_ms", &committed_ms) == 0;
    /* The OR of several numbers is negative if any of them is. */
    good = good && format == STORE_SINK_FORMAT && (epoch | begun | forgotten_age_ms | number) >= 0;
    if (good && xid)
        good = chxa_xid_valid(xid) && (last_epoch | created_ms | committed_ms) >= 0;
    size_t meta_bytes = good ? text_bytes - (size_t)(end + 1 - text) : 0;
    good = good && (xid || meta_bytes == 0);
    if (good)
        *ret_sink = (struct store_sink){.user = mem_strdup(user),
                                        .epoch = (uint64_t)epoch,
                                        .begun = (uint64_t)begun,
                                        .forgotten_age_ms = (uint64_t)forgotten_age_ms};
    if (good && xid)
        ret_sink->checkpoint =
            (struct store_checkpoint){.xid = mem_strdup(xid),
                                      .meta = meta_bytes ? mem_strndup(end + 1, meta_bytes) : NULL,
                                      .epoch = (uint64_t)last_epoch,
                                      .number = (uint64_t)number,
                                      .created_ms = created_ms,
                                      .committed_ms = committed_ms};
    json_decref(head);
    return good ? 0 : CHXA_E_INVALID_RECORD;
}
