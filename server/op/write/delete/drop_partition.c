/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the ids of the partitions that an ALTER drops, and makes the write their overwrite. Also
 * finds the id for the IN PARTITION of a DELETE.
 *
 * ClickHouse computes them, with the caller's login. values() converts a constant to the key's types
 * as DROP PARTITION does. The caller may delete any row of the table, or a later step refuses the write.
 */
#include "op/write/delete/write_delete.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "record/record_overwrite.h"
#include "sql/delete/condition.h"
#include "sql/key/partition_key.h"
#include "sql/select_text.h"
#include "sql/sql.h"
#include "tables/table_replace.h"

#include <stdlib.h>
#include <string.h>

struct dropping {
    struct coord_write *write;
    struct partition_key key;
    struct as_caller statement;
    bool drops_all;
};

/* Ends the step. ids: as a client would give them to an overwrite; NULL after an error. */
static void finish(struct dropping *dropping, const char *ids)
{
    struct coord_write *write = dropping->write;
    struct op *op = &write->op;
    char *value = ids ? overwrite_parse(ids) : NULL;
    bool is_all = value && strcmp(value, OVERWRITE_ALL) == 0;
    bool may_be_all = dropping->drops_all || dropping->key.n == 0;
    if (write->condition) {
        write->partition = value;
    } else {
        write->overwrite.value = value;
        write->write.drops = is_all ? NULL : mem_strdup(value);
    }
    if (ids && (value == NULL || is_all != may_be_all || strcmp(value, OVERWRITE_WRITTEN) == 0))
        error_set(&op->error, CHXA_E_INVALID_QUERY,
                  "the %s PARTITION does not fit PARTITION BY %.200s: give a value of that key, "
                  "or ID and a partition_id of system.parts",
                  write->condition ? "IN" : "DROP", dropping->key.text);
    mem_replace(&write->drops, NULL);
    partition_key_clear(&dropping->key);
    buf_clear(&dropping->statement.sql);
    free(dropping);
    if (write_gave_up(write))
        return;
    if (op->error.code || write_check_deletes(write))
        op_end(op, op->error.code);
    else
        op_goto(op, write->condition ? write_first_check(write) : write_overwrite);
}

static void fail(struct dropping *dropping, const struct ch_answer *answer)
{
    error_set(&dropping->write->op.error,
              answer->code == CHXA_E_CLICKHOUSE_REJECTED ? answer->code
                                                         : CHXA_E_CLICKHOUSE_UNAVAILABLE,
              "%s", error_message(answer->error));
    finish(dropping, NULL);
}

static void ids_known(void *arg, const struct ch_answer *answer)
{
    if (answer->code) {
        fail(arg, answer);
        return;
    }
    char *ids = mem_strndup(answer->body, answer->body_bytes - (answer->body_bytes > 0));
    finish(arg, ids);
    free(ids);
}

/* Appends the id of the partition with this value of the key. */
static void put_id_of(const struct partition_key *key, const char *value, struct buf *sql)
{
    struct buf columns = {0};
    bool needs_zone = false;
    for (size_t i = 0; i < key->n; i++) {
        buf_printf(&columns, "%sk%zu %s", i ? ", " : "", i, key->types[i]);
        needs_zone |= strstr(key->types[i], "DateTime") && !strchr(key->types[i], '\'');
    }
    sql_put(sql, "(SELECT partitionId(*) FROM values(%q, %s)", buf_str(&columns), value);
    if (needs_zone)
        sql_put(sql,
                " WHERE NOT throwIf(timezone() != %s, 'with session_timezone, use PARTITION ID')",
                key->zone);
    buf_puts(sql, ")");
    buf_clear(&columns);
}

/* True if the rest of the text is "()". */
static bool is_empty_tuple(struct insert_lexer lexer)
{
    struct token open = insert_lexer_next(&lexer);
    struct token close = insert_lexer_next(&lexer);
    return token_is_char(&lexer, &open, '(') && token_is_char(&lexer, &close, ')') &&
           lexer.pos == lexer.len;
}

/* Appends the id for one DROP PARTITION; an empty text if it can have none. */
static void put_id(struct dropping *dropping, const char *command, struct buf *sql)
{
    struct insert_lexer lexer = select_lexer(command);
    insert_lexer_next(&lexer); /* DROP, or IN */
    insert_lexer_next(&lexer); /* PARTITION */
    struct token first = insert_lexer_next(&lexer);
    bool is_tuple = token_is_word(&lexer, &first, "tuple");
    if (token_is_word(&lexer, &first, "ALL") && lexer.pos == lexer.len) {
        dropping->drops_all = true;
        sql_string(sql, OVERWRITE_ALL);
    } else if (token_is_word(&lexer, &first, "ID")) {
        sql_put(sql, "replaceAll(%s, ',', '?')", command + first.end);
    } else if (is_tuple && is_empty_tuple(lexer)) {
        sql_string(sql, OVERWRITE_ALL);
    } else if (dropping->key.n) {
        put_id_of(&dropping->key, command + (is_tuple ? first.end : first.begin), sql);
    } else {
        sql_string(sql, "");
    }
}

static void key_known(void *arg, const struct ch_answer *answer)
{
    struct dropping *dropping = arg;
    struct buf *sql = &dropping->statement.sql;
    if (answer->code) {
        fail(dropping, answer);
        return;
    }
    if (!partition_key_finish(&dropping->key, answer->rows)) {
        finish(dropping, "");
        return;
    }
    size_t n = 0;
    char **commands = select_split(dropping->write->drops, &n);
    buf_puts(sql, "SELECT arrayStringConcat([");
    for (size_t i = 0; i < n; i++) {
        buf_puts(sql, i ? ", " : "");
        put_id(dropping, commands[i], sql);
    }
    buf_puts(sql, "], ',') FORMAT TSVRaw");
    mem_free_texts(commands, n);
    as_caller_ask(&dropping->statement, dropping->write, ids_known, dropping);
}

static int check(const struct coord_write *write, struct error *error)
{
    const struct ch_table *table = write_stored_table(write);
    if (table->route) {
        char *local = sql_text("%t ON CLUSTER %q", table->route->database, table->route->table,
                               table->route->cluster);
        error_set(error, CHXA_E_TARGET_UNSUPPORTED, "%s.%s has no partitions of its own: name %s",
                  table->database, table->table, local);
        free(local);
        return error->code;
    }
    if (table->n_disks == 0)
        return error_set(error, CHXA_E_TARGET_UNSUPPORTED,
                         "%s.%s has no partitions of its own: name the table that has, or give an "
                         "INSERT the setting chxa_overwrite",
                         table->database, table->table);
    if (condition_check(write->drops, error) ||
        condition_find_subquery(write->drops, &(size_t){0}, &(size_t){0}))
        return error_set(error, CHXA_E_INVALID_QUERY,
                         "PARTITION takes a constant, without a subquery");
    return table_replace_check(&write->op.coord->caps, table, error);
}

void write_drops(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    const struct ch_table *table = write_stored_table(write);
    if (check(write, &op->error)) {
        op_end(op, op->error.code);
        return;
    }
    struct dropping *dropping = mem_alloc(sizeof *dropping);
    struct buf sql = {0};
    dropping->write = write;
    partition_key_begin(&dropping->key, table->database, table->table, table->structure, &sql);
    ch_select_tables(op->coord->client, CH_JSON_ROWS("tt"), key_known, dropping, "%b", &sql);
}
