/* SPDX-License-Identifier: Apache-2.0
 *
 * What the doctor's checks share. Private to op/doctor/.
 */
#ifndef CHXA_OP_DOCTOR_PRIVATE_H
#define CHXA_OP_DOCTOR_PRIVATE_H

#include "op/doctor/doctor.h"
#include "op/txn/txn.h"
#include "proto/grants.h"
#include "views/readers/policy_files.h"

/* ---- findings (doctor_finding.c) ---- */

enum doctor_status { DOCTOR_OK, DOCTOR_SKIPPED, DOCTOR_WARNING, DOCTOR_FAILED };

/* Returns a new finding: {"name", "status", "message", "grants"}. It is ok, and has no message
 * yet. */
json_t *finding_new(const char *name);
enum doctor_status finding_status(const json_t *finding);
/* Replaces status and message, unless the finding is worse already. */
void finding_set(json_t *finding, enum doctor_status status, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* Adds a statement, once. The format is that of sql_put. */
void finding_grant(json_t *finding, const char *format, ...);
/* Fails the finding, and adds the grant that the error asks for, if any. ClickHouse's own messages
 * are taken to be about the node's account. */
void finding_fail(json_t *finding, const struct coord *coord, const struct error *error);

/* ---- the rows of grants.def (doctor_finding.c) ---- */

/* Returns the names for a grant to the node's account. version: ClickHouse's, or NULL. */
struct grant_names doctor_account_names(const struct coord *coord, const char *version);
/* Adds a statement from grants.h, once, and frees it. */
void finding_take_grant(json_t *finding, char *statement);
/* Adds a GRANT that the node's account needs whatever its tables are. */
void finding_grant_need(json_t *finding, const struct coord *coord, enum grant_id need,
                        const char *version);
/* Adds a GRANT to its holder: the node's account, or the caller. database: NULL if it names none. */
void finding_grant_listed(json_t *finding, const struct doctor_request *request, enum grant_id id,
                          const char *database);
/* Sends a grant's CHECK GRANT as its holder. table: NULL unless it is on a database. */
void doctor_check_grant(const struct doctor_request *request, enum grant_id id,
                        const struct ch_table *table, ch_answer_cb *done, void *arg);

/* ---- access (doctor_rights.c, doctor_readers.c); arguments must live until the callback ---- */

/* Adds to a table's finding what the caller needs to do in a transaction what they can do directly. */
void doctor_rights(const struct doctor_request *request, const struct ch_table *table,
                   json_t *finding, void (*done)(void *arg), void *arg);
/* Says in the finding who can read hidden rows in scratch tables. The node must be ready. */
void doctor_readers(const struct doctor_request *request, json_t *finding, void (*done)(void *arg),
                    void *arg);

/* ---- statements and transactions (doctor_trial.c) ---- */

/* True if the caller is the node's own account. */
bool doctor_is_node(const struct doctor_request *request);
/* Returns the user whom ClickHouse sees in the caller's statements. */
const char *doctor_user(const struct doctor_request *request);
/* Runs a statement as the caller, or with NULL as the node. Clears sql. */
void doctor_ask(struct coord *coord, const struct access_caller *caller, struct buf *sql,
                ch_answer_cb *done, void *arg);
/* The same for a SELECT, whose rows done reads. */
void doctor_select(struct coord *coord, const struct access_caller *caller, struct ch_shape shape,
                   struct buf *sql, ch_answer_cb *done, void *arg);

/* Asks ClickHouse which of the request's tables the caller sees: as in NodeChecks of openapi.yaml,
 * for the callback to own; NULL after an error. Views and the like are listed only when named. */
typedef void doctor_tables_cb(void *arg, json_t *tables, const struct error *error);
void doctor_list_tables(const struct doctor_request *request, doctor_tables_cb *done, void *arg);

/* error: NULL on success. */
typedef void doctor_trial_cb(void *arg, const struct error *error);
/* Begins a transaction as the caller, and writes these TSV rows into the request's table. The
 * arguments must live until the callback. */
void doctor_write(const struct doctor_request *request, const char *xid, const char *rows,
                  doctor_trial_cb *done, void *arg);
/* Prepares, commits or rolls back, and waits for the end. */
void doctor_finish(const struct doctor_request *request, const char *xid, enum txn_event event,
                   doctor_trial_cb *done, void *arg);
/* Ends the transaction in whatever state it is, and removes its record. */
void doctor_remove(const struct doctor_request *request, const char *xid, doctor_trial_cb *done,
                   void *arg);

/* ---- the self-test's database (doctor_database.c) ---- */

/* database: NULL after an error, or if the node's account has its grants in none. */
typedef void doctor_database_cb(void *arg, const char *database, const struct error *error);
/* Chooses a database for the request's table. The request must live until the callback. */
void doctor_choose_database(const struct doctor_request *request, doctor_database_cb *done,
                            void *arg);

/* ---- copies (doctor_copies.c) ---- */

/* Adds to a table's finding whether it can have copies. replicas: copy_place_table of the graph's
 * replicated tables. All arguments must live until done, which may come within this call. */
void doctor_copies(struct coord *coord, const struct view_graph *graph, json_t *replicas,
                   json_t *finding, void (*done)(void *arg), void *arg);

/* ---- shards (doctor_shards.c) ---- */

/* Appends a finding for each shard of the graph's Distributed tables. All arguments must live until
 * the callback. Returns false, without calling done, if there is none. */
bool doctor_shards(const struct doctor_request *request, const struct view_graph *graph,
                   const struct policy_files *files, json_t *shards, void (*done)(void *arg),
                   void *arg);

#endif
