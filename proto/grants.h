/* SPDX-License-Identifier: Apache-2.0
 *
 * Turns the rows of grants.def into SQL, for the tool and the server. Each returned text is
 * malloc'd, or NULL without memory. Pure; any thread.
 */
#ifndef CHXA_PROTO_GRANTS_H
#define CHXA_PROTO_GRANTS_H

#include <stdbool.h>

/* A user's own database, which has their inboxes, is <scratch>_s_by_<user>. */
#define INBOX_INFIX "_s_by"
/* What the name of a table there begins with if it serves the dry run of a DELETE. */
#define DRY_RUN_PREFIX "chxad_dry_"

enum grant_id {
#define GRANT(name, holder, scope, rights, checked) GRANT_##name,
#include "proto/grants.def"
    GRANT_COUNT
};

enum grant_holder { GRANT_TO_ACCOUNT, GRANT_TO_WRITER };

enum grant_scope {
    GRANT_ON_DATABASE, /* shop.* */
    GRANT_ON_SERVER,   /* *.* */
    GRANT_ON_SCRATCH,  /* chxa.* */
    GRANT_ON_MIRRORS,  /* chxa_s_*.* */
    GRANT_ON_INBOX,    /* chxa_s_by_ann.* */
    GRANT_ON_DRY_RUNS, /* chxa_s_by_ann.chxad_dry_* */
    GRANT_ON_SYSTEM,   /* system.* */
    GRANT_ON_ENGINES,  /* * */
};

extern const struct grant_row {
    enum grant_holder holder;
    enum grant_scope scope;
    const char *rights, *checked;
} grant_rows[GRANT_COUNT];

/* Unquoted names. Only the user and those of the statement's scope must be set. */
struct grant_names {
    const char *user;
    const char *database; /* NULL: all */
    const char *table;    /* only for grant_check */
    const char *scratch;  /* chxad's setting `database`, which never needs quotes */
    const char *inbox;    /* the user's own database */
    bool lacks_wildcards; /* ClickHouse is older than 24.10 */
};

/* Returns the GRANT. */
char *grant_statement(enum grant_id id, const struct grant_names *names);
/* Returns the CHECK GRANT with which its holder can find out whether it is missing. */
char *grant_check(enum grant_id id, const struct grant_names *names);
/* Returns a REVOKE of these rights. */
char *grant_revoke(const char *rights, enum grant_scope scope, const struct grant_names *names);
/* Returns a CREATE USER that leaves an existing user alone. */
char *grant_create_user(const char *user, const char *password);

/* False if this name is too long for a user's own database, which is then named by a hash. */
bool grant_inbox_fits(const char *name);

#endif
