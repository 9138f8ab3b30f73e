/* SPDX-License-Identifier: Apache-2.0
 *
 * See privacy.h. A database has two policies. One restricts everybody else. The other permits all
 * rows, because without users_without_row_policies_can_read_rows the first would leave the account none.
 *
 * The first fails, and does not hide rows, because an audit that looks empty would pass its checks. That
 * also guards the account: ClickHouse exempts it by an id, which changes if it is created again.
 */
#include "scratch/privacy.h"

#include "base/mem.h"
#include "sql/sql.h"
#include "views/readers/view_rules.h"

#include <stdlib.h>

enum statement { RESTRICT, PERMIT, EXEMPT };

/* Returns a policy's name, malloc'd. */
static char *name_of(enum statement policy, const char *node)
{
    return mem_printf(OWN_POLICY_PREFIX "%s%s%s", policy == PERMIT ? "permit" : "restrict",
                      node ? " " : "", node ? node : "");
}

static void put_names(const struct privacy *privacy, enum statement policy, struct buf *sql)
{
    char *name = name_of(policy, privacy->node);
    for (size_t i = 0; i < privacy->n_databases; i++)
        sql_put(sql, "%s%i ON %i.*", i ? ", " : "", name, privacy->databases[i]);
    free(name);
}

bool privacy_put_close(const struct privacy *privacy, size_t i, struct buf *sql)
{
    /* A lasting policy may be from another account, or from an earlier user of that name. OR REPLACE
     * would remove it for a moment. */
    if (i > (privacy->node ? PERMIT : EXEMPT))
        return false;
    buf_puts(sql, i == EXEMPT ? "ALTER ROW POLICY " : "CREATE ROW POLICY IF NOT EXISTS ");
    put_names(privacy, i == PERMIT ? PERMIT : RESTRICT, sql);
    if (i == PERMIT) {
        buf_puts(sql, " USING 1 TO ALL");
        return true;
    }
    sql_put(sql, " AS RESTRICTIVE USING throwIf(1, %q) TO ALL EXCEPT %i",
            PRIVACY_REFUSAL ": only the user who asked for an audit may read it. "
                            "If you have created the account of chxad again, restart chxad",
            privacy->account);
    if (privacy->user)
        sql_put(sql, ", %i", privacy->user);
    return true;
}

void privacy_put_drop(const struct privacy *privacy, struct buf *sql)
{
    buf_puts(sql, "DROP ROW POLICY IF EXISTS ");
    put_names(privacy, RESTRICT, sql);
    buf_puts(sql, ", ");
    put_names(privacy, PERMIT, sql);
}

void privacy_put_orphans(const char *node, struct buf *sql)
{
    char *restricts = name_of(RESTRICT, node), *permits = name_of(PERMIT, node);
    sql_put(sql,
            "SELECT DISTINCT database FROM system.row_policies WHERE short_name IN (%q, %q)"
            " AND database NOT IN (SELECT name FROM system.databases)",
            restricts, permits);
    free(restricts);
    free(permits);
}
