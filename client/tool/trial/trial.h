/* SPDX-License-Identifier: Apache-2.0
 *
 * chxa trial runs the usual jobs on twin tables, one directly and one in transactions, and compares
 * them. This header is shared by its files; cmd_trial.c calls them in order.
 *
 * It sends its SQL through chxad with the user's login. It reaches each server of a cluster through
 * that server's own node, so it needs no queue for ON CLUSTER. If --clickhouse leads to a server, only
 * the transactions go through its node, which may then forbid or stage other statements.
 *
 * Each trial has a random id, which is in the names of its tables, transactions and session. So two
 * trials never meet, and none writes into a table that it has not created.
 */
#ifndef CHXA_TOOL_TRIAL_H
#define CHXA_TOOL_TRIAL_H

#include "client/tool/progress.h"
#include "client/tool/tool.h"

#define TRIAL_TABLE_PREFIX "chxa_trial_"
#define TRIAL_TXN_PREFIX   "chxa-trial-"
#define TRIAL_ID_DIGITS    12
/* A trial stops by itself after this time, so tables that are twice as old are nobody's. */
#define TRIAL_LIFETIME_S 1800

enum trial_kind { TRIAL_PLAIN, TRIAL_REPLICATED, TRIAL_SHARDS, TRIAL_KINDS };
enum trial_twin { TWIN_DIRECT, TWIN_TXN, TRIAL_TWINS };
/* A twin's tables. The first keeps every row that it gets, so a double shows. Views fill the others:
 * with the rows' sums, and with the latest row of some ids, which shows the order of the INSERTs. */
enum trial_table { TABLE_ROWS, TABLE_SUMS, TABLE_LATEST, TRIAL_TABLES };

/* What a job does, as far as it takes a grant. */
enum trial_need {
    NEED_TABLES = 1,
    NEED_REPLICATION = 2,
    NEED_CLUSTER = 4,
    NEED_DROP_PARTITION = 8,
    NEED_DELETE = 16,
    NEED_OPTIONAL = 32, /* no job waits for this one */
};

/* A job counts as skipped until it has run. */
enum trial_status { TRIAL_SKIPPED, TRIAL_PASSED, TRIAL_FAILED };

#define TRIAL_JOBS        8
#define TRIAL_LACKS_GRANT "a grant is missing"

struct trial_result {
    enum trial_status status;
    const char *why;             /* NULL if it has passed */
    unsigned rounds;             /* that were timed */
    double took_ms[TRIAL_TWINS]; /* the medians */
};

/* A ClickHouse server, and the node beside it. */
struct trial_server {
    const char *node, *url;
    const char *direct_url;         /* ClickHouse's own, from --clickhouse; or NULL */
    const char *chxad, *clickhouse; /* their versions */
    unsigned shard;
    bool is_replicated; /* its tables get the rows of the shard's other servers */
};

/* The tables of one kind, with the results of their jobs. */
struct trial_setup {
    const char *name;
    const char *left_out;         /* why this installation has no such tables; or NULL */
    const char *obstacle;         /* why its jobs are skipped; or NULL */
    struct trial_server *servers; /* by shard */
    size_t n_servers;
    bool has_tables; /* all of them were created */
    bool sums_rows;  /* the user may not create a MergeTree: see trial_tables.c */
    struct trial_result results[TRIAL_JOBS];
};

struct trial {
    struct tool *tool;
    const char *id;
    const char *database, *cluster; /* unquoted; cluster may be NULL */
    const char *user;
    struct trial_server home; /* where the jobs are sent */
    const json_t *nodes;      /* of /v1/nodes */
    json_t *direct_urls;      /* those of --clickhouse, by the identity of their servers */
    const char *store;        /* its kind */
    const char *replication;  /* what ClickHouse replicates through; NULL: not known */
    bool has_wildcards;       /* in grants */
    struct trial_setup setups[TRIAL_KINDS];
    json_t *grants;           /* the missing ones, as the keys of an object */
    struct tool_list remarks; /* about the tables of other trials */
    unsigned n_transactions;
    int64_t began_ms;    /* CLOCK_BOOTTIME */
    const char *stopped; /* why no more jobs run; or NULL */
    struct progress progress;
};

/* ---- trial_sql.c ---- */

/* ClickHouse's error codes. */
enum {
    CODE_SYNTAX_ERROR = 62,
    CODE_NO_ELEMENTS_IN_CONFIG = 139,
    CODE_NO_ZOOKEEPER = 225,
    CODE_ACCESS_DENIED = 497,
};

struct trial_answer {
    const char *error; /* NULL: success */
    int code;          /* of an error; 0 if it is not in ClickHouse's form */
    bool was_repeated; /* the statement may have run twice */
    char *text;        /* the rows that trial_next_row has not read */
};

/* Sends a statement. `session` begins with a trial's id, and names a session at the node for its
 * transactions; with NULL, the statement is a direct one. `parameters` continue the URL, as in
 * "&a=1". A server that does not answer stops the trial. */
struct trial_answer trial_send(struct trial *trial, const struct trial_server *server,
                               const char *session, const char *parameters, const char *sql);
/* The same for a direct SELECT, to which it adds the format. */
struct trial_answer trial_select(struct trial *trial, const struct trial_server *server,
                                 const char *sql);
/* Sends a SELECT to this URL with none of the trial's settings, which an old ClickHouse would refuse. */
struct trial_answer trial_select_at(struct trial *trial, const char *url, const char *sql);
/* Reads a row of n fields, which stay escaped. False if there is no such row. */
bool trial_next_row(struct trial_answer *answer, const char **ret_fields, size_t n);
/* Quote a string, and a table of the trial's database. */
const char *trial_string(const char *text);
const char *trial_qualified(const struct trial *trial, const char *table);

/* From now on, the first SIGINT, SIGTERM or SIGHUP only stops the jobs. */
void trial_catch_signals(void);
bool trial_is_interrupted(void);
/* True if no more jobs may run; trial->stopped then says why. */
bool trial_is_stopped(struct trial *trial);
/* Shows what the trial is doing, on standard error. */
void trial_say(struct trial *trial, const char *label, const char *what);

/* ---- trial_servers.c ---- */

/* Learns the user, the versions and the servers of each setup. Reports an error; returns an exit
 * code. */
int trial_survey(struct trial *trial);
/* Finds a running node by its name. */
bool trial_find_node(const struct trial *trial, const char *name, struct trial_server *ret_server);
/* Sets the server's direct_url, if one of --clickhouse leads to the same ClickHouse as its node. */
void trial_find_direct_url(struct trial *trial, struct trial_server *server);
/* False if the node refuses connections, or cuts them off. Unlike a request, this does not wait for
 * it to return. */
bool trial_reaches(struct trial *trial, const char *url, struct chxa_error *ret_error);

/* ---- trial_grants.c ---- */

/* False if the user lacks a grant for these needs on one of the servers. It notes each such grant.
 * A ClickHouse that cannot be asked counts as granting them. */
bool trial_grants_suffice(struct trial *trial, enum trial_kind kind, unsigned needs);
/* True if a missing grant explains a failed statement. It then notes the grants. */
bool trial_grants_explain(struct trial *trial, enum trial_kind kind, unsigned needs,
                          const struct trial_answer *answer);

/* ---- trial_tables.c ---- */

/* The unquoted name of a table that stores rows. */
const char *trial_table_name(const struct trial *trial, enum trial_kind kind, enum trial_twin twin,
                             enum trial_table table);
/* The same of the table that takes a twin's INSERTs. */
const char *trial_entrance_name(const struct trial *trial, enum trial_kind kind,
                                enum trial_twin twin);
/* What a message calls the table. */
const char *trial_table_title(enum trial_table table);
/* True if the table's engine combines rows, so that only FINAL gives a stable result. */
bool trial_table_combines(const struct trial_setup *setup, enum trial_table table);
/* Creates both twins on the setup's servers. Returns the first failure. */
struct trial_answer trial_create(struct trial *trial, enum trial_kind kind);

/* ---- trial_jobs.c ---- */

struct trial_job_info {
    const char *name;    /* in JSON */
    const char *title;   /* for people */
    unsigned timed_rows; /* of each round; 0: it is not timed */
};

const struct trial_job_info *trial_job_info(size_t job);
/* Creates the setup's tables, runs its jobs, and fills its results. */
void trial_run(struct trial *trial, enum trial_kind kind);

/* ---- trial_cleanup.c ---- */

/* The COMMENT that proves to a later trial who has made this table. */
const char *trial_mark(const struct trial *trial, enum trial_kind kind, const char *table);
/* Ends and forgets the transactions of the trial with this id. Returns what went wrong, or NULL. */
const char *trial_end_transactions(struct trial *trial, const char *id);
/* Frees its session, if that is still bound at this server. */
void trial_free_session(struct trial *trial, const struct trial_server *server, const char *id);
/* Removes what killed trials have left, and adds remarks. */
void trial_remove_abandoned(struct trial *trial);
/* Removes this trial's transactions and tables. Returns what went wrong, or NULL. */
const char *trial_remove_own(struct trial *trial);

/* ---- trial_report.c ---- */

/* Prints the report, or adds it to the document. `left` is from trial_remove_own. Returns the exit
 * code. */
int trial_report(struct trial *trial, const char *left);

#endif
