/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides who runs a write's statement. The node's account does if it only takes rows, or if the
 * caller is that account. Whatever may read goes through an inbox (write_inbox.h).
 */
#include "op/write/write_private.h"

#include "base/mem.h"
#include "callers/inbox_grant.h"
#include "proto/text.h"
#include "scratch/seal.h"
#include "sql/no_effect.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define ASKS_FOR_INBOX "input_format_values_interpret_expressions"

/* ---- source ---- */

/* Gives the write an inbox, and goes on. occasion and is_wish: as in struct write_inbox. */
static void use_inbox(struct coord_write *write, char *occasion, bool is_wish)
{
    write->inbox = mem_alloc(sizeof *write->inbox);
    write->inbox->occasion = occasion;
    write->inbox->is_wish = is_wish;
    write->inbox->database = inbox_database(write->op.coord->config->database, write->caller->user);
    op_next(&write->op);
}

static void use_none(struct coord_write *write)
{
    write->is_long = write->caller && write->head.reads;
    op_goto(&write->op, write_profile);
}

static void defaults_checked(struct coord_write *write, struct error *error)
{
    if (error)
        use_inbox(write, NULL, true);
    else
        use_none(write);
}

/* Goes on without an inbox, unless the caller lacks the grant for a DEFAULT, such as one with dictGet.
 * Only ClickHouse sees whether any row lacks that column, so the statement then runs as the caller. */
static void judge_defaults(struct coord_write *write)
{
    const struct view_graph *graph = write->graph;
    bool may_run = false;
    for (size_t i = 0; i < graph->n_lookups; i++) {
        const struct lookup *lookup = &graph->lookups[i];
        may_run |= lookup->table == 0 && lookup->is_default && write_runs_lookup(write, lookup);
    }
    if (may_run && write->verb == HEAD_INSERT && write->share.hop == 0 && !write->is_trial)
        write_check_grants(write, write->caller->user, defaults_checked);
    else
        use_none(write);
}

static bool asks_for_inbox(const struct coord_write *write)
{
    const struct write_insert insert = insert_of(write);
    const char *value = write_setting(&insert, NULL, ASKS_FOR_INBOX);
    return value && (strcmp(value, "1") == 0 || strcasecmp(value, "true") == 0);
}

/* Decides whether the VALUES need an inbox, from as much of the body as fits in `kept`. Literals
 * need none, and cost far less without. */
static void judge_values(struct coord_write *write)
{
    const struct write_insert insert = insert_of(write);
    char *occasion = write_values_find(&insert, write->caller, &write->kept, write->body_ended);
    if (occasion == NULL && (write->body_ended || !asks_for_inbox(write)))
        judge_defaults(write);
    else
        use_inbox(write, occasion, occasion == NULL);
}

/* Returns true, and ends the step, if the node may be unfit for one of the write's tables. The
 * transaction may have loaded its tables before one of them became read-only. */
[[nodiscard]] static bool unfit_table_ends_step(struct coord_write *write)
{
    for (size_t i = 0; i < write->graph->n_tables; i++) {
        const struct ch_table *table = &write->graph->tables[i];
        if ((table->is_stopped || (table->replicated && write->unwritable.code)) &&
            write_finds_unfit(write, table->database, table->table))
            return true;
    }
    return false;
}

void write_source(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    const struct access_caller *caller = write->caller;
    if (write_gave_up(write) || unfit_table_ends_step(write) || write_readers_end_step(write))
        return;
    bool is_guest = caller && !caller->is_node;
    write->is_long = is_guest || write->own.filler || write->own.reads;
    if (write->unwritable.code)
        op_next_or_end(op, write->unwritable.code, &write->unwritable);
    else if (write->own.filler || write->own.reads || (is_guest && write->head.reads))
        use_inbox(write, NULL, false);
    else if (!is_guest || caller->has_temporary_tables)
        use_none(write);
    else if (!insert_head_has_values(&write->head))
        judge_defaults(write);
    else if (write_collect(write))
        judge_values(write);
}

/* ---- grant ---- */

int write_inbox_refuse(const struct coord_write *write, struct error *error)
{
    const struct access_caller *caller = write->caller;
    const struct coord *coord = write->op.coord;
    const char *occasion = write->inbox->occasion;
    struct buf text = {0};
    if (occasion) /* the JDBC driver knows this number, and computes the values itself */
        buf_printf(&text,
                   "Code: 344. DB::Exception: %s. That is a typo, or an expression where a "
                   "constant is expected. ",
                   occasion);
    buf_printf(&text,
               "%s statement %s runs with your own login, into a table of "
               "chxad's, and user %s%s may not insert there. ",
               text.len ? "A" : "a",
               write->own.filler ? "on the native port" : "that reads or computes", caller->user,
               caller->roles.n ? ", with the chosen roles," : "");
    if (!coord->caps.lacks_access_control) {
        buf_puts(&text, "If users.xml defines the user, put the following into its <grants> there, "
                        "without the TO. To allow it: ");
        inbox_put_grant(coord->config->database, caller->user, &text);
    } else {
        buf_printf(&text, "To allow it, add %s to the user's allow_databases in users.xml",
                   write->inbox->database);
    }
    error_set(error, occasion ? CHXA_E_CLICKHOUSE_REJECTED : CHXA_E_ACCESS_DENIED, "%s",
              buf_str(&text));
    buf_clear(&text);
    return error->code;
}

static void grant_told(void *arg, bool is_granted)
{
    struct coord_write *write = arg;
    struct op *op = &write->op;
    if (write_gave_up(write))
        return;
    if (is_granted) {
        access_remember(write->caller, write->inbox->database);
        op_next(op);
    } else if (write->inbox->is_wish) {
        write_inbox_free(write->inbox);
        write->inbox = NULL;
        use_none(write);
    } else {
        op_end(op, write_inbox_refuse(write, &op->error));
    }
}

void write_grant(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    /* After a REVOKE, ClickHouse refuses the statement. That is too late for a mere wish. */
    if (!write->inbox->is_wish && access_remembers(write->caller, write->inbox->database))
        op_next(op);
    else
        inbox_grant_check(op->coord->client, write->caller, write->inbox->database, grant_told,
                          write);
}

/* ---- kind ---- */

/* True for a name that ClickHouse would not take for a setting in a URL. It must never get into
 * ours. */
bool write_is_parameter(const char *name)
{
    static const char names[] = "query user password database role decompress session_id "
                                "session_timeout session_check close_session readonly";
    return chxa_has_word(names, name, strncasecmp) || no_effect(NO_EFFECT_PARAMETER, name) ||
           name[strspn(name, "abcdefghijklmnopqrstuvwxyz_0123456789")] != '\0';
}

/* Returns the setting of this name that applies to the whole statement, or NULL. The INSERT's own
 * clause wins, and then the query's first one. */
static const struct insert_setting *setting_for_all(const struct insert_head *head,
                                                    const char *name)
{
    const struct insert_setting *found = NULL;
    for (size_t i = 0; i < head->n_settings; i++) {
        const struct insert_setting *setting = &head->settings[i];
        if (!setting->is_local && strcmp(setting->name, name) == 0 && !(setting->of_query && found))
            found = setting;
    }
    return found;
}

static bool is_for_copy(const struct ch_caps *caps, const char *name)
{
    return !insert_setting_reads(name) && !chxa_has_prefix(name, "param_") &&
           !ch_params_find(caps->inbox_read_params.items, caps->inbox_read_params.n, name);
}

/* True if the setting adds a filter. In a direct INSERT, views would get that filter too. */
static bool is_filter(const char *name, const char *value)
{
    return chxa_has_word("additional_table_filters additional_result_filter", name, strncmp) &&
           *value && strcmp(value, "{}") != 0;
}

/* Sets write->settings to those for the node's INSERT. That also gets the statement's settings,
 * because they govern views, defaults and limits too. */
static void settle_settings(struct coord_write *write)
{
    const struct ch_caps *caps = &write->op.coord->caps;
    const struct insert_head *head = &write->head;
    struct ch_params all = {0};
    for (size_t i = 0; i < write->settings.n; i++)
        if (is_for_copy(caps, write->settings.items[i].name) &&
            setting_for_all(head, write->settings.items[i].name) == NULL)
            ch_params_add_item(&all, write->settings.items[i]);
    for (size_t i = 0; i < head->n_settings; i++) {
        const struct insert_setting *setting = &head->settings[i];
        const char *name = setting->name;
        bool is_reset = strcasecmp(setting->value, "DEFAULT") == 0;
        write->inbox->lacks_setting |= is_reset || write_is_parameter(name);
        if (setting_for_all(head, name) != setting || is_reset)
            continue;
        write->caller->has_filters |= is_filter(name, setting->value);
        if (is_for_copy(caps, name) && !write_is_parameter(name) &&
            (!insert_setting_refused(name) || insert_setting_selects(name)))
            ch_params_add(&all, name, setting->value);
    }
    for (size_t i = 0; i < write->own.params.n; i++)
        write->caller->has_filters |=
            is_filter(write->own.params.items[i].name, write->own.params.items[i].value);
    ch_params_append(&all, &caps->inbox_read_params);
    ch_params_clear(&write->settings);
    write->settings = all;
}

static void use_kind(struct coord_write *write, bool can_be_full)
{
    struct op *op = &write->op;
    struct write_inbox *inbox = write->inbox;
    const struct ch_table *table = &write->graph->tables[0];
    inbox->may_feed = can_be_full;
    bool is_full = inbox->is_full = can_be_full && write->graph->n_views == 0;
    settle_settings(write);
    bool has_blocks = write_blocks_are_plain(write);
    bool needs_query = !is_full || (has_blocks && follows_batches(write));
    int code = 0;
    if (needs_query)
        code = inbox_columns_of(table, write->query, &write->head, &inbox->listed, &op->error);
    if (code == 0 && needs_query) {
        struct buf sql = {0};
        inbox->format = inbox_format(table, &op->coord->caps, &inbox->listed);
        inbox_put_insert(table, &inbox->listed, inbox->format, &sql);
        inbox->query = buf_take(&sql);
        if (has_blocks)
            write_blocks_expect(write);
        code = insert_head_parse(inbox->query, strlen(inbox->query), &inbox->head, &op->error);
    }
    if (code)
        op_end(op, code);
    else if (write->replaying)
        op_goto(op, write_inbox);
    else
        op_next(op);
}

static void columns_told(void *arg, int code, struct error *error)
{
    (void)error;
    if (!write_gave_up(arg))
        use_kind(arg, code == 0);
}

/* Decides whether the inbox is full or plain. A full one needs a caller who may insert into all
 * columns, because its parts reach the target as they are. A table whose seal would change its parts
 * gets a plain one. So does a table with views, unless the step "inbox" can feed them. */
void write_inbox_kind(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    const struct access_insert all_columns = {
        .database = write->write.target.database,
        .table = write->write.target.table,
        .current_database = write->client_database,
        .clauses = "",
        .settings = write->settings.items,
        .n_settings = write->settings.n,
    };
    const struct insert_head *head = &write->head;
    const char *clauses = write->query + head->target_end;
    bool has_list = memchr(clauses, '(', head->source_begin - head->target_end) != NULL;
    const struct ch_table *table = &write->graph->tables[0];
    if ((write->graph->n_views && head->source != INSERT_SELECT) || table->route ||
        write_must_not_combine(write) || seal_of(table, &op->coord->caps) == SEAL_COLUMN)
        use_kind(write, false);
    else if (!has_list || access_insert(write->caller, &all_columns, columns_told, write))
        use_kind(write, true);
}
