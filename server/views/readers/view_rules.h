/* SPDX-License-Identifier: Apache-2.0
 *
 * The access rules that decide what a graph's views read: row policies, roles and profiles.
 *
 * The rules are a JSON array with the parts below. A part is null unless it can matter to the graph,
 * so views without policies and definers cost one query.
 *
 * Threads: the loop's. The callback comes on a later turn, exactly once.
 */
#ifndef CHXA_VIEWS_READERS_VIEW_RULES_H
#define CHXA_VIEWS_READERS_VIEW_RULES_H

#include "views/view_graph.h"

#include <jansson.h>

/* Begins the names of the policies that close scratch databases. The rules leave those out. */
#define OWN_POLICY_PREFIX "chxad scratch: "

enum view_rules_part {
    RULES_POLICIES,      /* rows */
    RULES_ROLES,         /* rows */
    RULES_FUNCTIONS,     /* [name, definition] of those made in SQL, which a policy may call */
    RULES_PLAIN_VIEWS,   /* [name, SELECT or "Merge(" etc., database, engine_full] */
    RULES_CLUSTER_USERS, /* [name]: with these, other servers insert into a shard */
    RULES_USERS,         /* [name] of all that this server knows */
    RULES_PROFILES,      /* rows */
    RULES_SETTINGS,   /* rows, in the order in which they apply; and an empty one for each user */
    RULES_ARE_STRICT, /* true: see struct policy_files */
    RULES_ARE_KEPT,   /* true: some parts are from struct view_rules_kept */
    /* Null, or objects about the other servers that the views read. Each has the index of its
     * `view`, the `cluster` and `has_addresses` of that view's struct view_read, and one of these:
     *   policies, roles, functions, views  the first four parts, of one server. With them come the
     *                 `reads` there, as objects with members of struct view_read, and the `definer`
     *                 of those that have none of their own, and `has_secret` and `user`
     *   nodeless      the address of a shard that has no node to tell its rules
     *   untold        the address of a server whose rules must be known, and are not
     *   hidden        the same, because the account lacks a grant there; `why` names it
     *   asks_user     the address of a server where what is read has currentUser() or its like
     *   asks_roles    the same for roles and profiles, if they are those of our reader
     *   is_elsewhere  no address is our server's, so remote() reads as its own user
     *   is_own        our server's address there, with `has_secret`, `user` and `is_local` */
    RULES_FAR,
    RULES_PARTS,
};

/* The columns of the rows. Policies and profiles begin with whom they apply to. */
enum { RULE_TO_ALL, RULE_TO, RULE_EXCEPT, RULE_NAME };
enum { POLICY_DATABASE = RULE_NAME + 1, POLICY_TABLE, POLICY_FILTER, POLICY_RESTRICTS };
enum { ROLE_OF_USER, ROLE_OF_ROLE, ROLE_NAME, ROLE_IS_DEFAULT };
enum {
    SETTING_OF_PROFILE,
    SETTING_OF_USER,
    SETTING_OF_ROLE,
    SETTING_INHERITS,
    SETTING_NAME,
    SETTING_DEFAULT, /* null for a custom setting */
    SETTING_VALUE,
    SETTING_MIN,
    SETTING_MAX,
    SETTING_WRITABILITY,
    SETTING_SERVER_ZONE, /* what an empty session_timezone stands for; "" if that is not known */
};

/* True if access rules must be loaded: the graph has views, and the server is new enough to have
 * such rules. */
bool view_rules_exist(const struct ch_caps *caps, const struct view_graph *graph);

/* What the node knows of its users' roles, profiles and settings. Start with it zeroed. */
struct view_rules_kept {
    json_t *rows[RULES_PARTS];
    uint64_t read_ms[RULES_PARTS]; /* monotonic */
    json_t *known;                 /* as keys: views and users that are older than the rows */
    uint64_t n_drops;              /* how often the rows were dropped for a new one */
};

struct view_rules_wants {
    const char *settings_of; /* a user besides the definers, or NULL; lives until the callback */
    const char *server_path; /* for a graph without a table; likewise */
    bool users;              /* RULES_USERS, if a policy covers what the views read */
    bool all_policies;       /* those of any table count, also if the graph has no view */
    uint64_t age_ms; /* kept rows will do if they are younger. Roles will not for a policy */
};

/* The callback owns the rules. Errors as in ch_ask.h and account_grants_explain. */
typedef void view_rules_cb(void *arg, int code, struct error *error, json_t *rules);
/* Loads the parts of the rules that can matter to the graph. `far` becomes RULES_FAR, and may be
 * NULL. `kept` is the node's cache, which this reads and updates. It must live until the
 * callback. */
void view_rules_load(struct ch_client *client, struct view_graph *graph, json_t *far,
                     struct view_rules_wants wants, struct view_rules_kept *kept,
                     view_rules_cb *done, void *arg);

/* Asks for the rows of one part. */
void view_rules_ask(struct ch_client *client, enum view_rules_part part, ch_answer_cb *done,
                    void *arg);

/* ---- pure ---- */

/* A user with the roles in force. */
struct view_user {
    const char *name;             /* or VIEW_NOBODY */
    const struct ch_param *roles; /* as in struct access_caller */
    size_t n_roles;
};

/* Returns an object, for the caller to own, whose keys are the user's roles at any depth. */
json_t *view_rules_roles(const json_t *rules, const struct view_user *user);
/* Like view_rules_roles, but without the roles that are only granted to other roles. */
json_t *view_rules_current_roles(const json_t *rules, const struct view_user *user);
/* Like view_rules_roles, but with all roles that the user can enable. */
json_t *view_rules_granted_roles(const json_t *rules, const char *user);
/* True if a policy or a profile is for this user, or for one of these roles. */
bool view_rule_applies(const json_t *rule, const char *user, const json_t *roles);
/* True if the policy is on this table, or on its whole database. A NULL name stands for any. */
bool view_policy_covers(const json_t *policy, const char *database, const char *table);
/* True if a key of additional_table_filters may name the table. For a name that needs escaping, any
 * backslash counts. */
bool view_filters_may_name(const char *filters, const char *table);

#endif
