/* SPDX-License-Identifier: Apache-2.0
 *
 * Checks that a caller may use ON CLUSTER. ClickHouse never gets that clause, so it cannot check
 * the grant CLUSTER or the setting allow_distributed_ddl itself.
 */
#include "op/write/delete/write_delete.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "ch/ch_codes.h"
#include "sql/setting.h"
#include "sql/sql.h"

#include <stdlib.h>

#define ALLOWS_CLUSTER "allow_distributed_ddl"

struct inquiry {
    struct coord_write *write;
    struct as_caller statement;
    void (*allowed)(struct coord_write *write);
};

/* Goes on, or ends the write if op.error is set. Frees the inquiry. */
static void finish(struct inquiry *inquiry)
{
    struct coord_write *write = inquiry->write;
    void (*allowed)(struct coord_write *write) = inquiry->allowed;
    free(inquiry);
    if (write_gave_up(write))
        return;
    if (write->op.error.code)
        op_end(&write->op, write->op.error.code);
    else
        allowed(write);
}

static void grant_known(void *arg, const struct ch_answer *answer)
{
    struct inquiry *inquiry = arg;
    struct error *error = &inquiry->write->op.error;
    const char *user = inquiry->write->caller->user;
    struct buf text = {0};
    if (answer->code == 0 && !ch_grants(answer)) {
        sql_put(&text, "user %s may not use ON CLUSTER. To allow it: GRANT CLUSTER ON *.* TO %i",
                user, user);
        error_set(error, CHXA_E_ACCESS_DENIED, "%s", buf_str(&text));
    } else if (answer->ch_code == CH_SYNTAX_ERROR) {
        error_set(
            error, CHXA_E_ACCESS_DENIED,
            "this ClickHouse has no CHECK GRANT, so only chxad's own account may use ON CLUSTER");
    } else if (answer->code) {
        error_set(error,
                  answer->code == CHXA_E_CLICKHOUSE_REJECTED ? answer->code
                                                             : CHXA_E_CLICKHOUSE_UNAVAILABLE,
                  "%s", error_message(answer->error));
    }
    buf_clear(&text);
    finish(inquiry);
}

/* Checks the setting, and then the grant. profile: NULL if the write needs none. */
static void check(struct inquiry *inquiry, const struct caller_profile *profile)
{
    struct coord_write *write = inquiry->write;
    const struct write_insert insert = insert_of(write);
    const struct ch_params *own = &write->own.params; /* a DELETE's SETTINGS are only here */
    const char *value = insert_head_setting(&write->head, ALLOWS_CLUSTER);
    value = value ? value : ch_params_find(own->items, own->n, ALLOWS_CLUSTER);
    value = value ? value : write_setting(&insert, profile, ALLOWS_CLUSTER);
    if (setting_is_off(value)) {
        error_set(&write->op.error, CHXA_E_ACCESS_DENIED,
                  "the statement may not have ON CLUSTER, because " ALLOWS_CLUSTER " is 0");
        finish(inquiry);
    } else if (write->caller == NULL || write->caller->is_node) {
        finish(inquiry);
    } else {
        buf_puts(&inquiry->statement.sql, "CHECK GRANT CLUSTER ON *.*");
        as_caller_ask(&inquiry->statement, write, grant_known, inquiry);
    }
}

static void profile_told(void *arg, int code, struct error *error,
                         const struct caller_profile *profile)
{
    struct inquiry *inquiry = arg;
    if (code) {
        error_move(&inquiry->write->op.error, error);
        finish(inquiry);
    } else {
        check(inquiry, profile);
    }
}

void write_check_cluster_access(struct coord_write *write,
                                void (*allowed)(struct coord_write *write))
{
    const struct write_insert insert = insert_of(write);
    struct caller_profiles *profiles = write->op.coord->profiles;
    struct caller_profile_key key;
    struct inquiry *inquiry = mem_alloc(sizeof *inquiry);
    *inquiry = (struct inquiry){.write = write, .allowed = allowed};
    bool needs_profile = write_settings_key(&insert, write->caller, &key);
    const struct caller_profile *profile =
        needs_profile ? caller_profile_get(profiles, &key, profile_told, inquiry) : NULL;
    if (profile || !needs_profile)
        check(inquiry, profile);
}
