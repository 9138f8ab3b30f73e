/* SPDX-License-Identifier: Apache-2.0
 *
 * Sends requests to the cluster, maps their outcomes to exit codes, and reports results as text or
 * in the --json document.
 */
#ifndef CHXA_TOOL_ASK_H
#define CHXA_TOOL_ASK_H

#include "tool.h"

/* Opens tool->client from the options and the environment. Reports errors; returns an exit code. */
int ask_open(struct tool *tool);
/* A second client for the same nodes with a short deadline, for status checks. */
struct chxa_client *ask_quick(struct tool *tool);

/* The nodes' URLs, as the client has them: --url, else CHXA_URL, else the default. */
struct tool_list ask_urls(const struct tool *tool);

/* Maps a call's result to an exit code. */
int ask_exit_of(const struct chxa_error *error);

/* Sends one request, and returns an exit code without printing. *ret_answer is the JSON answer
 * (kept, see tool.h) or NULL. body is borrowed, and may be NULL. base_url NULL: any node. */
int ask(struct tool *tool, const char *base_url, const char *method, const char *path,
        const json_t *body, json_t **ret_answer, struct chxa_error *ret_error);
/* Sends a GET to any node. Reports an error as a failure of `what`. */
int ask_get(struct tool *tool, const char *what, const char *path, json_t **ret_answer);

/* "/v1/transactions/{xid}{rest}", the id percent-encoded. */
char *ask_txn_path(const char *xid, const char *rest);
char *ask_sink_path(const char *sink);
/* Returns the path or query (start with "") with name=value appended, percent-encoded. */
char *ask_query_add(const char *query, const char *name, const char *value);

/* Reports a fatal error on standard error and in the document. Returns ask_exit_of(error). */
int ask_failed(struct tool *tool, const char *what, const struct chxa_error *error);

/* {"code", "message", "retryable", "outcome"} */
json_t *ask_error_json(const struct chxa_error *error);

/* Gets the list of nodes, and notes how they are reached. Reports an error. */
int ask_nodes(struct tool *tool, json_t **ret_answer);
/* Returns the base_url for a request about one node of that list. If the given address relays the
 * request, that is NULL, and *path then names the node. */
const char *ask_route(const struct tool *tool, const json_t *node, const char **path);

/* The live nodes by name, {"n1": true, …}, for the caller to decref; NULL when the list could not
 * be read. */
json_t *ask_live_nodes(struct tool *tool);

/* Returns who runs the command, for proto/advice_offers.h. NULL if the node does not say. */
json_t *ask_reader(struct tool *tool);

/* Returns TOOL_OK, or reports an invalid id and returns TOOL_USAGE. */
int ask_check_id(const char *id);
/* Collects ids from the operands. "-" reads lines from standard input, unless it follows "--". Returns
 * as ask_check_id. */
int ask_ids(struct tool *tool, struct tool_list *ret_list);

/* True when a person can be asked: standard input and standard error are terminals. */
bool ask_can_prompt(void);
/* Asks the user to type `answer`; true if they did. */
bool ask_person(const char *question, const char *answer);
/* Confirms the loss of rows that `what` describes. A person types the id (or other noun); a script
 * passes --force. TOOL_OK: proceed. */
int ask_to_lose(struct tool *tool, const char *id, const char *noun, const char *action,
                const char *what, const char *question);

/* Reports one transaction's result, as a line or in the document's "results". error may be NULL. */
int ask_report(struct tool *tool, const char *xid, const char *action, int exit_code,
               const char *sentence, const char *state, const struct chxa_error *error);

/* Returns a file's first line, or prints an error and returns NULL. */
char *ask_read_secret(const char *path);

#endif
