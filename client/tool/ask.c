/* SPDX-License-Identifier: Apache-2.0
 *
 * See ask.h.
 */
#include "ask.h"

#include "proto/errors.h"
#include "proto/json_exact.h"
#include "proto/text.h"
#include "text.h"
#include "waiting.h"

#include <ctype.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define DEADLINE_MS       30000u
#define LOAD_DEADLINE_MS  600000u
#define TRIAL_DEADLINE_MS 120000u
#define NODES_DEADLINE_MS 5000u /* a health check should answer quickly */
#define QUICK_DEADLINE_MS 2000u
#define SECRET_BYTES_MAX  4096u
#define IDS_MAX           1000000u

/* ---- the client ---- */

char *ask_read_secret(const char *path)
{
    FILE *file = fopen(path, "re");
    char line[SECRET_BYTES_MAX];
    if (file == NULL || fgets(line, sizeof line, file) == NULL) {
        tool_complain("cannot read %s: %s", path, file ? "it is empty" : strerror(errno));
        if (file)
            fclose(file);
        return NULL;
    }
    fclose(file);
    line[strcspn(line, "\r\n")] = '\0';
    return tool_strdup(line);
}

/* Adds URLs separated by spaces or commas, as in CHXA_URL. The scheme defaults to http. */
static void add_urls(struct tool_list *list, const char *text)
{
    while (*(text += strspn(text, " ,\t\n")) != '\0') {
        size_t bytes = strcspn(text, " ,\t\n");
        char *url = tool_printf("%.*s", (int)bytes, text);
        url = strstr(url, "://") ? url : tool_printf("http://%s", url);
        for (size_t end = strlen(url); end > 0 && url[end - 1] == '/'; end--)
            url[end - 1] = '\0';
        tool_list_add(list, url);
        text += bytes;
    }
}

struct tool_list ask_urls(const struct tool *tool)
{
    const struct tool_options *options = tool->options;
    struct tool_list list = {0};
    const char *environment = getenv("CHXA_URL");
    for (size_t i = 0; i < options->url.n; i++)
        add_urls(&list, options->url.items[i]);
    if (list.n == 0 && environment)
        add_urls(&list, environment);
    if (list.n == 0)
        add_urls(&list, "http://127.0.0.1:8124");
    return list;
}

static int open_client(const struct tool *tool, unsigned deadline_ms, struct chxa_client **ret)
{
    struct chxa_client_options options = tool->client_options;
    struct chxa_error error;
    options.deadline_ms = options.request_timeout_ms = deadline_ms;
    options.connect_timeout_ms = deadline_ms < 3000 ? deadline_ms : 3000;
    return chxa_client_open(&options, ret, &error) == CHXA_OK
               ? TOOL_OK
               : tool_usage_error("%s", error.message);
}

int ask_open(struct tool *tool)
{
    const struct tool_options *given = tool->options;
    struct chxa_client_options *options = &tool->client_options;
    uint64_t fallback = tool->command == TOOL_CMD_load    ? LOAD_DEADLINE_MS
                        : tool->command == TOOL_CMD_trial ? TRIAL_DEADLINE_MS
                        : tool->command == TOOL_CMD_nodes ? NODES_DEADLINE_MS
                                                          : DEADLINE_MS;
    uint64_t ms = given->deadline.given ? given->deadline.value : fallback;
    if (ms == 0 || ms > 86400000)
        return tool_usage_error("--deadline: from 1ms to 1d");
    tool->deadline_ms = (unsigned)ms;
    chxa_client_options_init(options);
    struct tool_list urls = ask_urls(tool);
    options->n_urls = urls.n;
    options->urls = urls.items;
    options->write_mode = CHXA_WRITE_FIRST;
    options->user = given->user ? given->user : getenv("CHXA_USER");
    options->password = options->user ? getenv("CHXA_PASSWORD") : NULL;
    options->ca_file = given->ca_file ? given->ca_file : getenv("CHXA_CA_FILE");
    options->cert_file = given->cert_file;
    options->key_file = given->key_file;
    options->user_agent = "chxa/" CHXA_VERSION;
    /* Read once: the file may be a pipe. */
    if (given->password_file && (options->password = ask_read_secret(given->password_file)) == NULL)
        return TOOL_USAGE;
    if (given->token_file && (options->bearer_token = ask_read_secret(given->token_file)) == NULL)
        return TOOL_USAGE;
    /* The "no answer yet" message lists these URLs. */
    const char *whom = urls.items[0];
    for (size_t i = 1; i < urls.n; i++)
        whom = tool_printf("%s, %s", whom, urls.items[i]);
    waiting_prepare(whom, tool->deadline_ms);
    return open_client(tool, tool->deadline_ms, &tool->client);
}

struct chxa_client *ask_quick(struct tool *tool)
{
    if (tool->quick == NULL)
        (void)open_client(tool, QUICK_DEADLINE_MS, &tool->quick);
    return tool->quick ? tool->quick : tool->client;
}

/* ---- errors and exit codes ---- */

int ask_exit_of(const struct chxa_error *error)
{
    int code = error->code;
    if (code == CHXA_OK)
        return error->http_status == 202 ? TOOL_UNKNOWN : TOOL_OK;
    if (code == CHXA_ERR_TXN_NOT_FOUND)
        return TOOL_NOT_FOUND;
    if (code == CHXA_ERR_INVALID_XID || code == CHXA_ERR_INVALID_REQUEST)
        return TOOL_USAGE; /* bad input, whether the library or the node noticed */
    if (error->outcome == CHXA_OUTCOME_UNKNOWN)
        return TOOL_UNKNOWN;
    if (error->retryable || code == CHXA_ERR_UNREACHABLE)
        return TOOL_UNREACHABLE;
    bool refused = error->http_status == 409 || chxa_error_http(code) == 409 ||
                   code == CHXA_ERR_ROLLED_BACK || code == CHXA_ERR_HEURISTIC;
    return refused ? TOOL_REFUSED : TOOL_FAILED;
}

json_t *ask_error_json(const struct chxa_error *error)
{
    return json_pack("{s:s, s:s, s:b, s:s}", "code", chxa_error_name(error->code), "message",
                     text_safe(error->message), "retryable", error->retryable, "outcome",
                     error->outcome == CHXA_OUTCOME_UNKNOWN ? "unknown" : "known");
}

/* Returns a hint to append to the error message. */
static const char *hint_of(const struct chxa_error *error)
{
    if (error->code == CHXA_ERR_UNREACHABLE && !error->retryable) /* TLS */
        return "; check the CA (--ca-file, CHXA_CA_FILE), and that the URL has a name from chxad's "
               "certificate";
    if (error->http_status == 413 || error->http_status == 504) /* the message has the advice */
        return "";
    if (error->code == CHXA_ERR_UNREACHABLE || error->code == CHXA_ERR_BAD_ANSWER)
        return "; check the address of chxad (--url, CHXA_URL)";
    if (error->code == CHXA_ERR_UNAUTHENTICATED)
        return "; name a ClickHouse user: --user and --password-file, or CHXA_USER and "
               "CHXA_PASSWORD";
    if (error->code == CHXA_ERR_ROUTE_NOT_FOUND || error->code == CHXA_ERR_METHOD_NOT_ALLOWED)
        return "; this is not chxad, or an older version without this command";
    if (error->code == CHXA_ERR_PENDING)
        return "; it continues by itself as long as chxad runs. The same command waits for it";
    if (error->code == CHXA_ERR_FENCED)
        return "; another writer has taken over this sink. chxa sinks SINK shows its epoch; chxa "
               "recover SINK without --epoch takes the next one";
    if (error->code == CHXA_ERR_TXN_NOT_FOUND)
        return "; check the id. Or it finished long ago and its record was removed: chxa sinks "
               "SINK shows what a sink committed last";
    return "";
}

int ask_failed(struct tool *tool, const char *what, const struct chxa_error *error)
{
    if (atomic_load(&waiting_is_stopped))
        return TOOL_INTERRUPTED;
    tool->failure = error->code;
    if (tool->document)
        json_object_set_new(tool->document, "error", ask_error_json(error));
    tool_complain("%s: %s: %s%s", what, chxa_error_name(error->code), error->message,
                  hint_of(error));
    return ask_exit_of(error);
}

/* ---- requests ---- */

int ask(struct tool *tool, const char *base_url, const char *method, const char *path,
        const json_t *body, json_t **ret_answer, struct chxa_error *ret_error)
{
    char *sent = body ? chxa_json_dump(body, JSON_COMPACT) : NULL, *answer = NULL;
    size_t bytes = 0;
    if (base_url && *base_url == '\0') /* a node with `forward` shows no owner_url */
        base_url = NULL;
    waiting_begin();
    int code = chxa_request(tool->client, base_url, method, path, sent, &answer, &bytes, ret_error);
    waiting_end();
    free(sent);
    json_t *json =
        answer ? chxa_json_load(answer, bytes, JSON_DECODE_ANY | JSON_ALLOW_NUL, NULL) : NULL;
    chxa_free(answer);
    if (code == CHXA_OK && !json_is_object(json)) {
        ret_error->code = CHXA_ERR_BAD_ANSWER;
        snprintf(ret_error->message, sizeof ret_error->message, "the answer to %s %s is not JSON",
                 method, path);
    }
    *ret_answer = tool_keep_json(json);
    return ask_exit_of(ret_error);
}

int ask_get(struct tool *tool, const char *what, const char *path, json_t **ret_answer)
{
    struct chxa_error error;
    int rc = ask(tool, NULL, "GET", path, NULL, ret_answer, &error);
    return rc == TOOL_OK ? rc : ask_failed(tool, what, &error);
}

static char *encode(const char *text)
{
    char *encoded = tool_alloc(3 * strlen(text) + 1), *at = encoded;
    for (; *text; text++) {
        unsigned char c = (unsigned char)*text;
        at += snprintf(at, 4, isalnum(c) || strchr("-._~:", c) ? "%c" : "%%%02X", c);
    }
    return encoded;
}

char *ask_txn_path(const char *xid, const char *rest)
{
    return tool_printf("/v1/transactions/%s%s", encode(xid), rest);
}

char *ask_sink_path(const char *sink)
{
    return tool_printf("/v1/sinks/%s", encode(sink));
}

char *ask_query_add(const char *query, const char *name, const char *value)
{
    return tool_printf("%s%c%s=%s", query, strchr(query, '?') ? '&' : '?', name, encode(value));
}

int ask_nodes(struct tool *tool, json_t **ret_answer)
{
    int rc = ask_get(tool, "nodes", "/v1/nodes", ret_answer);
    tool->relays = member_true(*ret_answer, "relays");
    return rc;
}

const char *ask_route(const struct tool *tool, const json_t *node, const char **path)
{
    if (!tool->relays || !member_true(node, "live"))
        return member_text(node, "url");
    *path = ask_query_add(*path, "relay_to", member_text(node, "node"));
    return NULL;
}

json_t *ask_live_nodes(struct tool *tool)
{
    struct chxa_error error;
    json_t *answer;
    if (ask(tool, NULL, "GET", "/v1/nodes", NULL, &answer, &error) != TOOL_OK)
        return NULL;
    json_t *live = json_object();
    size_t i;
    const json_t *node;
    json_array_foreach (json_object_get(answer, "nodes"), i, node)
        if (member_true(node, "live"))
            json_object_set_new(live, member_text(node, "node"), json_true());
    return live;
}

json_t *ask_reader(struct tool *tool)
{
    struct chxa_error error;
    json_t *answer;
    if (tool->reader == NULL) {
        bool has_answer =
            ask(tool, NULL, "GET", "/v1/nodes?caller=1", NULL, &answer, &error) == TOOL_OK;
        json_t *caller = has_answer ? json_object_get(answer, "caller") : NULL;
        tool->reader = caller ? json_incref(caller) : json_null();
    }
    return json_is_object(tool->reader) ? tool->reader : NULL;
}

/* ---- ids ---- */

int ask_check_id(const char *id)
{
    if (chxa_xid_valid(id))
        return TOOL_OK;
    return tool_usage_error("'%s' is not a valid id: use 1-280 characters of A-Z a-z 0-9 . _ : -",
                            id);
}

static int add_id(struct tool_list *list, const char *id)
{
    int rc = ask_check_id(id);
    if (rc == TOOL_OK)
        tool_list_add(list, id);
    return rc;
}

static int read_ids(struct tool_list *list)
{
    char *line = NULL;
    size_t room = 0;
    ssize_t length;
    int rc = TOOL_OK;
    while (rc == TOOL_OK && (length = getline(&line, &room, stdin)) > 0) {
        bool whole = line[length - 1] == '\n';
        char *word = line + strspn(line, " \t\r\n");
        word[strcspn(word, " \t\r\n")] = '\0';
        if (list->n >= IDS_MAX)
            rc = tool_usage_error("more than %u ids on standard input", IDS_MAX);
        else if (!whole) /* a truncated id could name another transaction */
            rc = tool_usage_error("standard input ends without a newline: '%s' may be cut short",
                                  word);
        else if (*word)
            rc = add_id(list, tool_strdup(word));
    }
    free(line);
    return rc;
}

int ask_ids(struct tool *tool, struct tool_list *ret_list)
{
    int rc = TOOL_OK;
    *ret_list = (struct tool_list){0};
    for (size_t i = 0; i < tool->n_operands && rc == TOOL_OK; i++)
        rc = strcmp(tool->operands[i], "-") == 0 && i < tool->n_operands - tool->n_literal
                 ? read_ids(ret_list)
                 : add_id(ret_list, tool->operands[i]);
    return rc;
}

/* ---- prompts ---- */

bool ask_can_prompt(void)
{
    return isatty(STDIN_FILENO) && isatty(STDERR_FILENO);
}

bool ask_person(const char *question, const char *answer)
{
    char *line = NULL;
    size_t room = 0;
    fflush(stdout);
    fprintf(stderr, "%s ", text_safe(question));
    fflush(stderr);
    bool is_same = false;
    if (getline(&line, &room, stdin) >= 0) {
        line[strcspn(line, "\r\n")] = '\0';
        is_same = strcmp(line, answer) == 0;
    } else {
        fputc('\n', stderr);
    }
    free(line);
    return is_same;
}

int ask_to_lose(struct tool *tool, const char *id, const char *noun, const char *action,
                const char *what, const char *question)
{
    if (tool->options->force)
        return TOOL_OK;
    if (!ask_can_prompt())
        return ask_report(tool, id, action, TOOL_DECLINED,
                          tool_printf("%s. Nothing was done; --force confirms it", what), NULL,
                          NULL);
    if (ask_person(question, id))
        return TOOL_OK;
    return ask_report(tool, id, action, TOOL_DECLINED,
                      tool_printf("this is not the %s; nothing was done", noun), NULL, NULL);
}

/* ---- reports ---- */

int ask_report(struct tool *tool, const char *xid, const char *action, int exit_code,
               const char *sentence, const char *state, const struct chxa_error *error)
{
    bool failed = error && error->code != CHXA_OK;
    if (tool->document) {
        if (json_object_get(tool->document, "results") == NULL)
            json_object_set_new(tool->document, "results", json_array());
        json_array_append_new(json_object_get(tool->document, "results"),
                              json_pack("{s:s, s:s, s:s?, s:i, s:s, s:o?}", "xid", xid, "action",
                                        action, "state", state, "exit", exit_code, "message",
                                        text_safe(sentence), "error",
                                        failed ? ask_error_json(error) : NULL));
        return exit_code;
    }
    FILE *file = exit_code == TOOL_OK ? stdout : stderr;
    const char *colour = exit_code == TOOL_OK ? "32" : "31";
    bool is_coloured = tool->colour && (file == stdout || isatty(STDERR_FILENO));
    if (file == stderr)
        fflush(stdout);
    fprintf(file, "%s: ", xid);
    if (is_coloured)
        fprintf(file, "\033[%sm", colour);
    fputs(text_safe(sentence), file);
    if (failed)
        fprintf(file, ": %s: %s%s", chxa_error_name(error->code), text_safe(error->message),
                hint_of(error));
    fputs(is_coloured ? "\033[0m\n" : "\n", file);
    return exit_code;
}
