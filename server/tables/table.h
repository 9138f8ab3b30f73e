/* SPDX-License-Identifier: Apache-2.0
 *
 * Loads and caches the description of a target table: engine, paths, structure, views. Also builds
 * the scratch table's DDL, and compares structures.
 *
 * ch_caps is filled from system.columns, system.settings and the like. A behaviour that no system
 * table shows is inferred from the version, here or by a call of ch_version_compare where it matters.
 */
#ifndef CHXA_CH_TABLE_H
#define CHXA_CH_TABLE_H

#include "ch/ch_http.h"
#include "sql/table_structure.h"
#include "tables/cluster.h"
#include "tables/table_stamp.h"

/* One of fill_params. It has no effect on an inbox, and only tells our statements from others. */
#define CAPS_FILL_SETTING "insert_keeper_fault_injection_seed"
#define CAPS_FILL_VALUE   "1667790945"

struct ch_caps {
    char *version;          /* as the server reports it; NULL: not yet probed */
    char *default_database; /* for the node's account */
    char **roots;           /* local disks: at least one, absolute, unique, no trailing slash */
    size_t n_roots;
    size_t n_policy_roots;     /* the first so many are in a storage policy, `default` before all */
    bool has_data_paths;       /* system.tables.data_paths (else data_path) */
    bool has_uuid;             /* system.tables.uuid */
    bool has_unique_key;       /* system.tables.unique_key */
    bool has_metadata_version; /* system.tables.metadata_version */
    bool has_disks;            /* system.disks, with a type */
    bool has_disk_encrypted;   /* system.disks.is_encrypted */
    bool has_disk_cache;       /* system.disks.cache_path */
    bool has_loader;           /* system.asynchronous_loader */
    bool has_mutations;        /* system.mutations */
    bool has_deterministic;    /* system.functions.deterministic */
    bool cache_refuses_rand; /* the query cache can stand in for that; the first DELETE probes it */
    bool has_zookeeper_names;     /* tables may be on several ZooKeepers, and say which */
    bool hides_zookeepers;        /* they may, but system.zookeeper shows only the default one */
    bool has_replicated_settings; /* system.replicated_merge_tree_settings */
    bool has_drop_sync;           /* database_atomic_wait_for_drop_and_detach_synchronously */
    bool has_parallel_quorum;     /* insert_quorum_parallel */
    bool has_filter;              /* the setting `filter`, which only a SETTINGS clause can undo */
    bool has_lazy_tables;         /* databases may have lazy_load_tables, and would say so */
    bool converts_native;         /* input_format_native_allow_types_conversion */
    bool reads_names;             /* input_format_with_names_use_header */
    bool has_disk_setting;        /* a table may name a `disk` in place of a storage policy */
    bool has_dependencies;        /* system.tables.loading_dependencies_database */
    bool has_plain_window;        /* by default, a table that is not replicated deduplicates too */
    bool limits_size;             /* the server's configuration sets a limit of table_size.h */
    bool asks_grants;       /* the account may not insert everywhere, and CHECK GRANT tells where */
    bool sees_all_tables;   /* the last answer to account_grants_ask was a yes */
    uint64_t sight_ms;      /* when account_grants_ask found that out; monotonic */
    unsigned rule_changes;  /* rises when users, grants or policies may have changed */
    bool hides_policies;    /* without GRANT_POLICIES, system.row_policies is silently empty */
    bool lacks_check_grant; /* the server is known to be older than 24.11 */
    bool checks_references; /* a table that a view names cannot be dropped */
    /* ATTACH PART into a replicated table may deduplicate equal parts (since 23.8). Also true for
     * some earlier versions. */
    bool may_drop_repeats;
    bool deduplicates; /* the account has insert_deduplicate, which an ATTACH needs before 26.2 */
    bool
        attach_adds_id; /* ZooKeeper gets a deduplication id for each part that a replica attaches */
    /* What a table that deduplicates compares: the parts, the rows as they were sent, or both */
    bool hashes_parts, hashes_rows;
    bool logs_ids; /* a table that is not replicated can have a window */
    /* What 18.16 lacks or does differently. These are set only for a server that is known to be
     * that old, so an unknown one gets every check. */
    bool lacks_tokens; /* a password cannot have fewer grants than its user; also up to 26.7 */
    bool lacks_access_control;    /* it has no grants, roles or row policies */
    bool lacks_get_setting;       /* the function getSetting */
    bool lacks_query_parameters;  /* {name:Type} */
    bool lacks_sql_functions;     /* CREATE FUNCTION */
    bool lacks_insert_settings;   /* a SETTINGS clause between an INSERT's table and its SELECT */
    bool ignores_database_header; /* X-ClickHouse-Database */
    bool drops_any_as_temporary;  /* DROP TEMPORARY TABLE also finds a lasting table */
    bool keeps_empty_parts;       /* a part stays even if a merge has cancelled all its rows */
    bool leaves_dropped_folders;  /* DROP DATABASE may leave the folder of a half-created table */
    /* Our settings for scratch tables that this server knows: `name = value, …`, or "". */
    char *scratch_settings;
    char *merge_settings; /* the same, in addition, for a copy that merges parts for its target */
    char *dense_settings; /* the same, in addition, for a table whose rows are read again */
    /* Settings for a scratch table's CREATE, so that no check refuses the target's definition. */
    struct ch_params create_params;
    struct ch_params drop_params;       /* for its DROP: at once, and whatever its size */
    struct ch_params insert_params;     /* settings for an INSERT into a scratch table */
    struct ch_params one_thread_params; /* the same, if more threads would not help */
    struct ch_params guest_params;  /* the same, if the user may not read with the node's rights */
    struct ch_params share_params;  /* the same, for rows from an outbox */
    struct ch_params funnel_params; /* for the SELECT of a funnel's view */
    struct ch_params inbox_read_params; /* the same, for rows from an inbox */
    struct ch_params fill_params;   /* for a user's own INSERT into an inbox; has insert_params */
    struct ch_params sign_params;   /* make a query of table_signs.h cheaper */
    struct ch_params delete_params; /* for statements with the condition of a DELETE */
    struct ch_params answer_params; /* undo a session's settings that reshape a SELECT's answer */
    struct ch_params unlimited_params; /* lift the limit on partitions, if the account may */
    /* How materialized views behave, as probed by view_probe.h. */
    char *views_trouble; /* why the probe failed, or NULL */
    /* A view's rows fire the views that read from that view, not from its target. */
    bool views_fire_by_name;
    bool views_reread_table; /* a view that reads its source twice sees all rows, not just new */
};

struct ch_disk {      /* where staged parts of tables on this disk live */
    char *table_path; /* absolute path of the table's directory on the disk, no trailing slash */
    char *root;       /* absolute path of the disk's root, no trailing slash */
    char *name;       /* in system.disks; NULL if the server has no such table */
};

/* The engine that keeps no rows, and only hands them to materialized views. Such a table has no
 * disks. */
#define TABLE_NULL "Null"
/* The engine that hands its rows to the shards of a cluster. Such a table has no disks either. */
#define TABLE_DISTRIBUTED "Distributed"
/* The engine that hands its rows to another table. It has no disks, and its copy is a Null. */
#define TABLE_ALIAS "Alias"

#define TABLE_PLAIN_WINDOW "non_replicated_deduplication_window"

/* What shows that a table has not changed: see table_signs.h. */
enum table_sign { SIGN_DEFINITION, SIGN_COLUMNS, SIGN_REPLICA, SIGN_RENAMES, TABLE_SIGNS };

/* The moment after which each sign must have been read; 0: the caller does not depend on it. */
struct table_freshness {
    uint64_t since[TABLE_SIGNS];
};

struct ch_table {
    char *database;
    char *table;
    char *engine;       /* without Replicated */
    char *engine_plain; /* the whole clause, without replication */
    /* For the scratch table: without replication, and with merges off if it can have settings. This
     * and column_list may contain secrets (table_file.h). */
    char *engine_full;
    char *column_list; /* with indexes, projections and constraints, as in its CREATE; or NULL */
    bool replicated;
    bool unlisted;   /* replicated, but its database loads lazily, and system.replicas lacks it */
    bool is_stopped; /* a replica that is read-only at the moment; false if unknown */
    bool is_hidden;  /* its ZooKeeper is one that system.zookeeper does not show */
    /* A short hash of its path in ZooKeeper, so all replicas have the same; "": none, or unknown. */
    char path_hash[17];
    char *zookeeper_name, *zookeeper_path, *replica_path; /* of a writable replica; NULL: unknown */
    char *replica_id; /* "<its ZooKeeper's name>:<its own path>" of any replica; NULL: unknown */
    bool account_has_no_quorum; /* insert_quorum is 0 for the node's account; false if unknown */
    bool old_syntax;            /* MergeTree(date, key, granularity): part names carry dates */
    /* The ALTER count of a replicated table. ClickHouse 26.2 and later applies the missing ALTERs
     * to a part with a lower number. So each part gets the table's number right before its ATTACH
     * (op/commit/commit.c), which is free if it was staged with that number. TABLE_VERSION_NONE: this
     * table or server has none. TABLE_VERSION_UNREAD: the table is read-only, and ClickHouse may
     * not have read its state from ZooKeeper since it started. */
    int64_t metadata_version;
    char *schema; /* the structure as canonical JSON, for records and table_schema_compatible */
    const struct table_structure *structure; /* the same, parsed; copies share it */
    /* SHA-256 of the whole definition, including defaults, codecs, indexes, TTL, settings and
     * disks. It changes whenever a different scratch table is needed. */
    char *shape;
    struct ch_disk *disks; /* the plain local ones */
    size_t n_disks;
    bool tiered;       /* it has other disks, too: see table_disks.h */
    char **cold_paths; /* its folders on those disks; they only show the names of its parts */
    size_t n_cold;
    bool hides_parts;  /* one of those disks keeps no folders on this machine */
    char *hot_disk;    /* the name of its first volume's plain disk with the most room; or NULL */
    char *server_path; /* ClickHouse's own folder; NULL: unknown */
    char **columns;    /* the default column list of an INSERT, in order */
    size_t n_columns;
    bool chains_defaults;        /* see table_schema_chains_defaults */
    bool has_time_of_day;        /* see table_schema_has_time_of_day */
    struct cluster_route *route; /* of a Distributed table; else NULL */
    char *outbox_list; /* of a Distributed table: its columns and constraints, for a CREATE */
    size_t n_views;    /* materialized views that read from it; if all are hidden, just not 0 */
    json_t *views;     /* their names without databases, as far as they are listed; or NULL */
    bool is_recalled;  /* ClickHouse was not asked (TABLE_KNOWN), so n_views may be stale */
    struct table_freshness fresh; /* what its load has asked for */
    char *definition;             /* absolute path of ClickHouse's definition file; NULL: unknown */
    struct table_stamp stamp;     /* that file's stamp, taken after ClickHouse answered */
    bool is_settled; /* the file was settled before we asked, so the answer is of that file */
    /* New db.name of the table that `staged` describes (table_cache_load). NULL: not renamed,
     * dropped, or unknown. */
    char *moved_to;
};

void ch_caps_clear(struct ch_caps *caps);
/* Appends a SETTINGS clause with sign_params, for a small query of system tables. */
void ch_caps_put_cheaper(const struct ch_caps *caps, struct buf *sql);
void ch_table_clear(struct ch_table *table);
void ch_table_copy(const struct ch_table *from, struct ch_table *ret);
/* Returns the column's type, and its length. NULL if there is no such column, or if its name or type
 * has a double quote or a backslash. */
const char *ch_table_type(const struct ch_table *table, const char *column, size_t *ret_len);
/* Sets `views` and n_views from system.tables.dependencies_table. */
void ch_table_set_views(struct ch_table *table, const json_t *names);
/* Also compares the order, because parts refer to disks by index. */
bool ch_table_same_disks(const struct ch_table *a, const struct ch_table *b);

#define TABLE_UNLISTED_ADVICE                                                                      \
    "its database has lazy_load_tables = 1, so system.replicas does not list the table. DETACH "   \
    "and ATTACH the table, which helps until ClickHouse restarts; or turn that setting off, and "  \
    "restart ClickHouse"

/* TARGET_UNSUPPORTED if the table takes no new rows: it is unlisted, hidden, read-only by its settings, or
 * its first volume is not local. A load does not check this, because a commit must go on. */
int ch_table_check_writable(const struct ch_table *table, struct error *error);

#define TABLE_VERSION_NONE   (-1)
#define TABLE_VERSION_UNREAD (-2)

/* Probes the server, and overrides the profile for this client. Errors as in ch_profile.h, and
 * TARGET_UNSUPPORTED if it has no local disk. caps
 * is valid during the callback, and may be moved out. */
typedef void ch_caps_cb(void *arg, int code, struct error *error, struct ch_caps *caps);
void ch_caps_probe(struct ch_client *client, ch_caps_cb *done, void *arg);

/*
 * A cache of target tables. The full query costs ClickHouse several times as much as an INSERT, so
 * it must not run for every transaction.
 *
 * Invariant: a cached answer equals what ClickHouse would have answered when the definition file
 * was checked, except for the views (see TABLE_VIEWS). An entry is used only if the file was
 * settled (table_stamp.h) and is unchanged since before the query. After TABLE_CACHE_MS it needs its
 * signs (table_signs.h), or expires if it has none. That catches changes that no file shows, such as a
 * new configuration. A replicated table always needs them, and they count its views. The shards of a
 * Distributed table are always checked, because the configuration is reloaded without a restart.
 */
#define TABLE_CACHE_MS 10000u

struct table_cache;

struct table_cache *table_cache_new(struct ch_client *client);
/* No load may be running. NULL is fine. */
void table_cache_free(struct table_cache *cache);

enum table_ask {
    TABLE_ANEW,  /* bypass the cache */
    TABLE_KNOWN, /* use the cache; n_views may be stale */
    TABLE_VIEWS, /* use the cache, but query n_views */
};

/*
 * Loads a MergeTree-family, Null, Alias or Distributed table. caps must live until the callback. The table is valid
 * during the callback, and may be moved out. Its views are only counted; the caller decides.
 * staged: the ch_table.schema that rows were staged with, or NULL for the cached table of this
 * name. If that table was renamed, the error or moved_to has its new name (servers with UUIDs).
 * Errors: as in ch_http.h; IO_FAILED; TARGET_NOT_FOUND; TARGET_UNSUPPORTED, with advice, for other
 * engines (View, Buffer, Memory, …), as in cluster.h, and for data that is on no local disk or not on the
 * filesystem of its disk's root.
 */
typedef void ch_table_cb(void *arg, int code, struct error *error, struct ch_table *table);
void table_cache_load(struct table_cache *cache, const struct ch_caps *caps, enum table_ask ask,
                      const char *database, const char *table, const char *staged,
                      ch_table_cb *done, void *arg);

/* Loads one or more tables with one query, which costs little more than for a single table.
 * Replicated tables that have changed need another query each. done is called once per table, with its arg, on
 * any later turn. */
struct ch_table_wanted {
    const char *database, *table;
    const char *staged; /* or NULL */
    void *arg;
};
void table_cache_load_several(struct table_cache *cache, const struct ch_caps *caps,
                              enum table_ask ask, const struct ch_table_wanted *wanted, size_t n,
                              ch_table_cb *done);

/* Returns the present moment, for all signs. The two functions above load with that. */
struct table_freshness table_cache_now(struct table_cache *cache);

/* A load that shares the signs of replicated tables with the other loads of its request. */
struct table_request {
    enum table_ask ask;
    struct table_freshness fresh;
    /* [[database, table], …] that are loaded next, so their signs are read too. NULL: with TABLE_VIEWS,
     * the first table's related ones. */
    json_t *next;
};
void table_cache_request(struct table_cache *cache, const struct ch_caps *caps,
                         const struct table_request *request, const struct ch_table_wanted *wanted,
                         size_t n, ch_table_cb *done);

/* Notes the views and tables that an INSERT into this one has involved, as [[database, name], …] or
 * NULL. That is only a hint, which lets the next INSERT ask for all of them in one query. */
void table_cache_relate(struct table_cache *cache, const struct ch_table *table, json_t *names);
/* Returns that note, valid until the next turn of the loop; or NULL. */
const json_t *table_cache_related(const struct table_cache *cache, const struct ch_table *table);

/* Returns a malloc'd copy of path without doubled or trailing slashes. Pure. */
char *ch_path_clean(const char *path);

/* DDL of an empty scratch table like `table`. Appends to out. Run it with caps->create_params.items. */
void ch_table_scratch_ddl(const struct ch_table *table, const char *database, const char *name,
                          struct buf *out);
/* Appends "(columns) ENGINE = …" for the same table. False if the columns are unknown. */
bool ch_table_scratch_definition(const struct ch_table *table, struct buf *out);

/* Pure. True if parts of structure `staged` may be attached to a table of structure `now`: they differ
 * only in what is known to be harmless on that version of ClickHouse (table_compare.c). If false,
 * *ret_why (malloc'd) names the difference. */
bool table_schema_compatible_on(const char *version, const char *staged, const char *now,
                                char **ret_why);
/* The same on every version. */
bool table_schema_compatible(const char *staged, const char *now, char **ret_why);
/* Pure. True if both describe the same table, even after ALTERs, or if staged is NULL. False:
 * another table has taken its name. */
bool table_schema_same_table(const char *staged, const char *now);

/* Pure. Returns a malloc'd copy that says to how many replicas of its shard a direct INSERT may send
 * the rows (cluster_shard_n_replicas). A conversion needs that: see table_schema_misplaced. */
char *table_schema_add_replicas(const char *schema, size_t copies);

/* Pure. Adds the table's replica_id to a schema, so that its other replicas can be found after a DROP.
 * Does nothing for NULL. */
void table_schema_add_replica_id(char **schema, const char *replica_id);
/* Pure. Returns that (malloc'd): "" if it is not known, and NULL if the table was not replicated. */
char *table_schema_replica_id(const char *schema);

/* Pure. True if the table was tiered. */
bool table_schema_is_tiered(const char *schema);
/* Pure. True if a projection has a slash in its name, of which ClickHouse makes nested folders. */
bool table_schema_nests_projection(const char *schema);

/* Pure. False if no column has this name, ignoring case. */
bool table_schema_may_name(const char *schema, const char *name, size_t len);

#endif
