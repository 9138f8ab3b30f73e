/* SPDX-License-Identifier: Apache-2.0
 *
 * See table_delete.h.
 */
#include "tables/delete/table_delete.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "ch/ch_version.h"
#include "sql/sql.h"
#include "staging/part_dirs.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* A larger file is not one of ours, even with every byte of its condition escaped. */
#define FILE_BYTES_MAX (2U << 20)
/* The oldest tested version whose DELETE takes IN PARTITION. */
#define PARTITION_VERSION "25.8"

void table_delete_send(struct ch_client *client, const struct ch_caps *caps,
                       const struct table_delete *what, ch_answer_cb *done, void *arg)
{
    struct buf sql = {0};
    if (what->erases)
        sql_put(&sql, "ALTER TABLE %t DELETE", what->database, what->table);
    else
        sql_put(&sql, "DELETE FROM %t", what->database, what->table);
    if (what->partition && ch_version_compare(caps->version, PARTITION_VERSION) >= 0)
        sql_put(&sql, " IN PARTITION ID %q", what->partition);
    sql_put(&sql, " WHERE %q != '' AND hasColumnInTable(%q, %q, 'n') >= 0 AND (%s)", what->tag,
            what->fence_database, what->fence, what->condition);
    const struct ch_statement statement = {
        .sql = buf_str(&sql),
        .query_id = what->query_id,
        .params = caps->delete_params.items,
        .n_params = caps->delete_params.n,
    };
    ch_query(client, &statement, done, arg);
    buf_clear(&sql);
}

/* Sends CHECK GRANT for ALTER DELETE and ALTER UPDATE. ClickHouse turns a DELETE into an UPDATE of
 * a hidden column, and checks that one too. */
void table_delete_ask_grant(struct ch_client *client, const struct chxa_target *table,
                            ch_answer_cb *done, void *arg)
{
    ch_select_tables(client, CH_UNREAD, done, arg,
                     "CHECK GRANT ALTER DELETE, ALTER UPDATE(_row_exists) ON %t", table->database,
                     table->table);
}

int table_delete_read_grant(const struct ch_client *client, const struct chxa_target *table,
                            const struct ch_answer *answer, struct error *error)
{
    if (answer->code)
        return answer->code == CHXA_E_CLICKHOUSE_REJECTED ? 0 : error_copy(error, answer->error);
    if (ch_grants(answer))
        return 0;
    struct buf grant = {0};
    sql_put(&grant, "GRANT ALTER DELETE, ALTER UPDATE ON %t TO %i", table->database, table->table,
            ch_client_user(client));
    error_set(error, CHXA_E_ACCESS_DENIED,
              "chxad's account may not delete from %s.%s. To allow it: %s", table->database,
              table->table, buf_str(&grant));
    buf_clear(&grant);
    return error->code;
}

void table_delete_count(struct ch_client *client, const struct replica *replica, const char *tag,
                        ch_answer_cb *done, void *arg)
{
    char *path = mem_printf("%s/mutations", replica->path);
    struct buf from = {0};
    replica_put_from(replica->zookeeper, path, &from);
    ch_select(client, CH_ROW("n"), done, arg, "SELECT countIf(position(value, %q) > 0)%b", tag,
              &from);
    free(path);
}

struct search {
    const char *tag;
    bool durable;
};

/* Searches one file for the tag, and syncs it if it has the tag and that is wanted. Returns 1 for
 * that file, 0 for any other, or a negative errno. */
static int search_mutation_file(void *arg, int dir, const struct dirent64 *entry)
{
    const struct search *search = arg;
    if (!chxa_has_prefix(entry->d_name, "mutation_"))
        return 0;
    struct buf text = {0};
    int result = dirs_read_file(dir, entry->d_name, FILE_BYTES_MAX, &text);
    if (result == 0)
        result = strstr(buf_str(&text), search->tag) != NULL;
    buf_clear(&text);
    if (result == 1 && search->durable) {
        int file = openat(dir, entry->d_name, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
        if (file < 0 || fsync(file) != 0 || fsync(dir) != 0)
            result = -errno;
        dirs_close(&file);
    }
    return result == -ENOENT || result == -EFBIG ? 0 : result;
}

int table_delete_find(const struct ch_table *table, const char *tag, bool durable, bool *ret_found,
                      struct error *error)
{
    int result = 0;
    for (size_t i = 0; result == 0 && i < table->n_disks; i++) {
        const char *path = table->disks[i].table_path;
        int dir = dirs_open(path);
        result =
            dir < 0 ? dir : dirs_each(dir, search_mutation_file, &(struct search){tag, durable});
        if (result < 0)
            return dirs_failed(error, result, "read the mutations in", path, NULL);
    }
    *ret_found = result == 1;
    return 0;
}

/* Syncs each of the table's file systems. A mutation makes a new folder for every part, so one
 * syncfs is cheaper than syncing those. */
int table_delete_sync(const struct ch_table *table, struct error *error)
{
    int code = 0;
    for (size_t i = 0; code == 0 && i < table->n_disks; i++) {
        int dir = dirs_open(table->disks[i].root);
        int number = dir < 0 ? dir : 0;
        if (number == 0 && syncfs(dir) != 0)
            number = errno;
        code = dirs_failed(error, number, "make durable", table->disks[i].table_path, NULL);
        dirs_close(&dir);
    }
    return code;
}
