/* SPDX-License-Identifier: Apache-2.0
 *
 * Uses the blocks of a small native INSERT as the body that would be read from a plain inbox
 * (write_inbox.h). The inbox is still filled and counted, so ClickHouse applies the caller's quotas.
 *
 * For a batch, the filler collects the blocks without an inbox, and batch_rules.h judges them like any
 * body in the format Native. A write that does not join goes on to its inbox.
 */
#include "op/write/write_private.h"

#include "base/mem.h"

#include <string.h>

bool write_blocks_are_plain(const struct coord_write *write)
{
    if (!write->own.filler || write->head.reads || !coord_write_needs_body(write))
        return false;
    char **names;
    size_t n;
    bool has_names =
        insert_head_columns(write->query, strlen(write->query), &write->head, &names, &n);
    mem_free_texts(names, n);
    return has_names;
}

void write_blocks_expect(struct coord_write *write)
{
    struct write_inbox *inbox = write->inbox;
    if (strcmp(inbox->format, "Native") != 0)
        return;
    inbox->columns = mem_array(inbox->listed.n, sizeof *inbox->columns);
    for (size_t i = 0; i < inbox->listed.n; i++) {
        struct batch_column *column = &inbox->columns[i];
        column->name = inbox->listed.names[i];
        column->type = ch_table_type(&write->graph->tables[0], column->name, &column->type_len);
    }
}

void coord_write_blocks(struct coord_write *write, const void *rows, size_t len)
{
    if (!write_keep(write, rows, len))
        write_drop_kept(write);
}

/* ---- batches ---- */

bool write_blocks_may_join(const struct coord_write *write, const struct caller_profile *profile,
                           const char *user)
{
    const struct write_inbox *inbox = write->inbox;
    if (inbox->columns == NULL || inbox->lacks_setting)
        return false;
    /* A full inbox takes defaults such as currentUser(), which the node's account would get wrong. */
    const struct write_insert insert = insert_for_batch(write);
    struct error ignored = {0};
    bool may_join = write_settings_check(&insert, profile, user, &ignored) == 0;
    error_clear(&ignored);
    return may_join;
}

/* Hashes the table's shape, the statement and its settings. The key lets the native port recognize
 * an INSERT that it has seen before. */
static void make_key(const struct coord_write *write, char ret_key[HASH_HEX_BYTES + 1])
{
    struct hash *hash = hash_new();
    hash_text(hash, write->graph->shape);
    hash_text(hash, write->inbox->query);
    hash_text(hash, write->inbox->is_full ? "full" : "plain");
    for (size_t i = 0; i < write->own.params.n; i++) {
        hash_text(hash, write->own.params.items[i].name);
        hash_text(hash, write->own.params.items[i].value);
    }
    for (size_t i = 0; i < write->head.n_settings; i++) {
        hash_text(hash, write->head.settings[i].name);
        hash_text(hash, write->head.settings[i].value);
    }
    hash_final(hash, ret_key);
}

bool write_blocks_collect(struct coord_write *write)
{
    struct write_inbox *inbox = write->inbox;
    if (inbox->was_collected)
        return true;
    inbox->was_collected = true;
    char key[HASH_HEX_BYTES + 1];
    make_key(write, key);
    const struct coord_collect what = {key, inbox->columns, inbox->listed.n};
    write->is_filling = true;
    if (!write->own.filler->collect(write->arg, &what))
        write->is_filling = false;
    return !write->is_filling;
}

void coord_write_collected(struct coord_write *write, struct error *error, const void *rows,
                           size_t len)
{
    write->is_filling = false;
    if (error->code && write->abort.code == 0)
        error_move(&write->abort, error);
    write->body_ended = len > 0 && write_keep(write, rows, len);
    op_retry(&write->op, NULL, 0);
}

void write_blocks_drop(struct coord_write *write)
{
    write_drop_kept(write);
    write->body_ended = false;
}
