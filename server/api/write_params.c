/* SPDX-License-Identifier: Apache-2.0
 *
 * See write_params.h.
 */
#include "api/write_params.h"

#include "api/caller.h"
#include "base/mem.h"
#include "callers/session_apply.h"
#include "sql/insert_lexer.h"
#include "sql/no_effect.h"
#include "sql/own_settings.h"
#include "sql/sql.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define SETTINGS_MAX 1000U

/* What ClickHouse's HTTP interface has besides settings and logins, as far as it is applied. */
static const char parameters_applied[] = "query database decompress role session_id "
                                         "session_timeout session_check close_session readonly";
static const char headers_applied[] = "X-ClickHouse-User X-ClickHouse-Key X-ClickHouse-Database";

void write_params_clear(struct write_params *params)
{
    free(params->statement);
    insert_head_clear(&params->head);
    ch_params_clear(&params->settings);
    ch_params_clear(&params->own);
    *params = (struct write_params){0};
}

static bool is_on(const char *value)
{
    return value && *value && strcmp(value, "0") != 0 && strcasecmp(value, "false") != 0;
}

/* ---- the statement ---- */

const char *write_params_find(void *arg, const char *name)
{
    char *param = mem_printf("param_%s", name);
    const char *value = http_request_param(arg, param);
    free(param);
    return value;
}

/* Puts the real name in place of a query parameter that names the target. Empties a deduplication
 * token if asked to, because the coordinator refuses one. */
static char *make_statement(const char *text, const struct insert_head *head, bool empties_token)
{
    struct buf out = {0};
    size_t done = 0;
    if (memchr(text + head->target_begin, '{', head->target_end - head->target_begin)) {
        buf_append(&out, text, head->target_begin);
        if (head->database)
            sql_table(&out, head->database, head->table);
        else
            sql_identifier(&out, head->table);
        done = head->target_end;
    }
    if (empties_token)
        own_settings_empty_token(text, done, head, &out);
    else
        buf_puts(&out, text + done);
    return buf_take(&out);
}

/* ---- settings ---- */

/* Decides about a setting of the URL or the session. Sets *ret_applies unless it is left out. */
static int judge_setting(struct write_params *params, struct access_caller *caller,
                         const struct ch_param *setting, bool *ret_applies, struct error *error)
{
    const char *name = setting->name;
    *ret_applies = !insert_setting_refused(name);
    if (strcmp(name, "readonly") == 0 && is_on(setting->value))
        return error_set(error, CHXA_E_ACCESS_DENIED,
                         "the request or its session has readonly = %.20s, which forbids an INSERT",
                         setting->value);
    if (strcmp(name, "run_query_in_background") == 0 && is_on(setting->value))
        return error_set(error, CHXA_E_SETTING_REFUSED,
                         "run_query_in_background cannot be applied inside a transaction, because "
                         "the commit could come before the rows: turn it off");
    if (caller->is_node || !insert_setting_reads(name))
        return 0;
    /* The node's account would read for the caller. */
    if (strcmp(name, "format_schema_source") == 0 && strcmp(setting->value, "file") != 0)
        params->reads = true;
    if (strcmp(name, "additional_table_filters") == 0 && strcmp(setting->value, "{}") != 0)
        caller->has_filters = true;
    /* Those of VALUES are safe behind op/write/write_values.h. */
    *ret_applies = chxa_has_prefix(name, "input_format_values_") && params->is_parsed &&
                   insert_head_has_values(&params->head);
    return 0;
}

/* True if the name has 1 to 99 letters, digits or underscores. Setting names are identifiers;
 * anything else is a typo or an attack. */
static bool is_word(const char *name)
{
    size_t len = strlen(name);
    return len > 0 && len < 100 &&
           strspn(name, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_") == len;
}

/* True if the name is a known parameter or a refused setting, but not in lower case. ClickHouse
 * ignores the case of its parameters, so as a setting, it could undo the node's own. */
static bool is_misspelled(const char *name)
{
    char *lower = mem_strdup(name);
    for (char *at = lower; *at; at++)
        *at = (char)(*at >= 'A' && *at <= 'Z' ? *at | ' ' : *at);
    bool is_known = chxa_has_word(parameters_applied, lower, strncmp) ||
                    no_effect(NO_EFFECT_PARAMETER, lower) || insert_setting_refused(lower);
    bool differs = strcmp(lower, name) != 0;
    free(lower);
    return is_known && differs;
}

/* True if the statement, its DELETE condition or its VALUES may use query parameters. Otherwise
 * they are left out, because 18.16 knows none. */
static bool may_use_parameters(const struct write_params *params, const struct api_call *call)
{
    return strchr(params->statement, '{') || params->condition_has_braces ||
           (params->is_parsed && insert_head_has_values(&params->head) &&
            !coord_caps(call->api->coord)->lacks_query_parameters);
}

static int read_settings(struct write_params *params, const struct api_call *call, const char *own,
                         struct error *error)
{
    const struct http_head *head = http_request_head(call->request);
    bool uses_parameters = may_use_parameters(params, call);
    for (size_t i = 0; i < head->n_params; i++) {
        const struct ch_param setting = {head->params[i].name, head->params[i].value};
        const char *name = setting.name;
        bool applies;
        if (judge_setting(params, call->caller, &setting, &applies, error))
            return error->code;
        /* Unlike a session's, this one is meant for the INSERT, whose views would get it. */
        if (!applies && *setting.value && strcmp(name, "additional_result_filter") == 0)
            call->caller->has_filters = true;
        bool is_own = own ? chxa_has_word(own, name, strncmp) : option_find(name) != NULL;
        bool selects = insert_setting_selects(name) && *setting.value;
        if (!(applies || selects || insert_setting_reads(name)) ||
            chxa_has_word(parameters_applied, name, strncmp) || is_own ||
            chxa_has_word(CALLER_PARAMS, name, strncasecmp) ||
            no_effect(NO_EFFECT_PARAMETER, name) ||
            (chxa_has_prefix(name, "param_") && !uses_parameters))
            continue;
        if (!is_word(name) || params->settings.n == SETTINGS_MAX || is_misspelled(name))
            return error_set(error, CHXA_E_INVALID_REQUEST, "%.100s is not a setting for an INSERT",
                             name);
        if (applies || selects)
            ch_params_add_item(&params->settings, setting);
        ch_params_add(&params->own, name, setting.value);
    }
    const char *quota_key = http_request_header(call->request, "X-ClickHouse-Quota");
    ch_params_add(&params->own, "quota_key",
                  quota_key ? quota_key : http_request_param(call->request, "quota_key"));
    return 0;
}

const char *write_params_setting(const struct write_params *params, const struct api_call *call,
                                 const char *name)
{
    const struct http_head *head = http_request_head(call->request);
    const char *value = insert_head_setting(&params->head, name);
    for (size_t i = head->n_params; value == NULL && i-- > 0;)
        if (strcmp(head->params[i].name, name) == 0)
            value = head->params[i].value;
    if (value == NULL)
        value = ch_params_find(call->session.settings.items, call->session.settings.n, name);
    return value;
}

/* ---- headers ---- */

static int check_header(const struct http_field *header, struct error *error)
{
    static const char prefix[] = "X-ClickHouse-", form[] = "multipart/form-data";
    const char *name = header->name;
    if (strcasecmp(name, "Content-Type") == 0 &&
        strncasecmp(header->value, form, strlen(form)) == 0)
        return error_set(error, CHXA_E_INVALID_REQUEST,
                         "a write takes no multipart/form-data: send the rows as the body itself");
    if (strcasecmp(name, "X-ClickHouse-SSL-Certificate-Auth") == 0)
        return strcmp(header->value, "on") != 0
                   ? 0
                   : error_set(error, CHXA_E_INVALID_REQUEST,
                               "chxad cannot log in to ClickHouse with your certificate: leave out "
                               "X-ClickHouse-SSL-Certificate-Auth, and give a password");
    if (strncasecmp(name, prefix, strlen(prefix)) != 0 ||
        chxa_has_word(headers_applied, name, strncasecmp) || no_effect(NO_EFFECT_HEADER, name))
        return 0;
    return error_set(error, CHXA_E_INVALID_REQUEST,
                     "chxad does not know the header %.100s, and cannot apply it to a write: leave "
                     "it out",
                     name);
}

const char *write_params_login(struct api_call *call)
{
    const struct http_head *head = http_request_head(call->request);
    const char *in_url = http_request_param(call->request, "database");
    const char *in_header = http_request_header(call->request, "X-ClickHouse-Database");
    const char **roles = mem_array(head->n_params + 1, sizeof *roles);
    size_t n_roles = 0;
    for (size_t i = 0; i < head->n_params; i++)
        if (strcmp(head->params[i].name, "role") == 0)
            roles[n_roles++] = head->params[i].value;
    access_take_roles(call->caller, roles, n_roles);
    free(roles);
    if (in_url == NULL || *in_url == '\0')
        return in_header && *in_header ? in_header : NULL;
    bool header_wins =
        in_header && *in_header && !coord_caps(call->api->coord)->ignores_database_header;
    return header_wins ? in_header : in_url;
}

bool write_params_keep_session(const struct api_call *call)
{
    return http_request_param(call->request, "session_id") &&
           !is_on(http_request_param(call->request, "close_session")) &&
           http_request_header(call->request, WRITE_RELAYED_SESSION) == NULL;
}

/* Puts the query parameters that the statement may use into call->guard. A statement that runs in
 * the caller's session needs no guard, unless a parameter names its table. */
static void guard_parameters(const struct write_params *params, struct api_call *call,
                             const char *statement)
{
    session_guard_clear(&call->guard);
    if (params->head.reads && !call->caller->is_node && write_params_keep_session(call) &&
        !memchr(statement, '{', params->head.target_end))
        return;
    const struct http_head *head = http_request_head(call->request);
    bool uses_some = strchr(statement, '{') || may_use_parameters(params, call);
    for (size_t i = 0; uses_some && i < head->n_params; i++)
        if (chxa_has_prefix(head->params[i].name, "param_") && is_word(head->params[i].name))
            session_guard_add(&call->guard,
                              &(struct ch_param){head->params[i].name, head->params[i].value});
}

int write_params_read(struct write_params *params, struct api_call *call, const char *statement,
                      const char *own, bool takes_token, struct error *error)
{
    const struct http_head *head = http_request_head(call->request);
    struct error ignored = {0};
    for (size_t i = 0; i < head->n_headers; i++)
        if (check_header(&head->headers[i], error))
            return error->code;
    params->is_parsed = insert_head_parse_with(statement, strlen(statement), write_params_find,
                                               call->request, &params->head, &ignored) == 0;
    error_clear(&ignored);
    params->statement = params->is_parsed ? make_statement(statement, &params->head, takes_token)
                                          : mem_strdup(statement);
    params->database = write_params_login(call);
    const char *set = insert_head_setting(&params->head, "database"); /* newer servers have it */
    if (set && *set)
        params->database = set;
    if (http_request_param(call->request, "session_id") &&
        !coord_caps(call->api->coord)->lacks_query_parameters)
        guard_parameters(params, call, statement);
    return read_settings(params, call, own, error);
}

/* ---- the session ---- */

bool write_params_read_session(const struct insert_head *head, const char *database,
                               struct api_call *call, session_cb *done, void *arg)
{
    struct session_name name = api_session_name(call);
    name.guard = call->guard.params.n ? &call->guard : NULL;
    name.insert = head;
    bool needs_database = !call->caller->is_node && database == NULL && head->database == NULL;
    if (call->session.database || head->table == NULL || !(name.id || needs_database))
        return true;
    return session_read(call->api->sessions, call->caller, &name, &call->session, done, arg);
}

/* Refuses a statement that names a temporary table of the session, directly or through a query
 * parameter. Outside of the session, it would read an ordinary table of the same name. */
static int check_query(const struct write_params *params, const struct api_call *call,
                       struct error *error)
{
    struct insert_lexer lexer = {.text = params->statement, .len = strlen(params->statement)};
    bool is_qualified = false;
    while (error->code == 0) {
        struct token token = insert_lexer_next(&lexer);
        if (token.kind == TOKEN_END || token.kind == TOKEN_ERROR)
            break;
        char *name = token_name(&lexer, &token);
        const char *value = name ? write_params_find(call->request, name) : NULL;
        lexer.problem = NULL;
        if (name && !is_qualified &&
            (session_has_table(&call->session, name) ||
             (value && session_has_table(&call->session, value))))
            error_set(error, CHXA_E_INVALID_QUERY,
                      "the statement names %.200s, a temporary table of the session, which a "
                      "transaction cannot read: copy its rows into an ordinary table first",
                      session_has_table(&call->session, name) ? name : value);
        is_qualified = token_is_char(&lexer, &token, '.');
        free(name);
    }
    return error->code;
}

/* True if the session sets `compatibility`, and the write sets another value. The write's value
 * undoes the defaults that the session's has brought, but not what SET has changed. A look cannot
 * tell the two apart. */
static bool changes_compatibility(const struct write_params *params, const struct api_call *call)
{
    const struct session *session = &call->session;
    for (size_t i = 0; i < session->settings.n; i++)
        if (strcmp(session->settings.items[i].name, "compatibility") == 0)
            return strcmp(session->settings.items[i].value,
                          write_params_setting(params, call, "compatibility")) != 0;
    return false;
}

static void give_own_session(struct write_params *params, const struct api_call *call)
{
    const struct session *session = &call->session;
    if (write_params_keep_session(call)) {
        ch_params_add(&params->own, "session_id", http_request_param(call->request, "session_id"));
        ch_params_add(&params->own, "session_timeout",
                      http_request_param(call->request, "session_timeout"));
        return;
    }
    for (size_t i = 0; i < session->settings.n; i++) {
        const char *name = session->settings.items[i].name;
        if (!insert_setting_refused(name) && !chxa_has_word(parameters_applied, name, strncmp) &&
            http_request_param(call->request, name) == NULL)
            ch_params_add(&params->own, name, session->settings.items[i].value);
    }
}

static int check_session(const struct write_params *params, const struct api_call *call,
                         struct error *error)
{
    const struct session *session = &call->session;
    const char *relayed = http_request_header(call->request, WRITE_RELAYED_SESSION);
    if (relayed && strcmp(relayed, session->digest) != 0)
        return error_set(error, CHXA_E_SETTING_REFUSED,
                         "the session is in the ClickHouse of the node that got this request, and "
                         "node %s owns the transaction: begin it at the session's node, or put the "
                         "database and the settings into the URL and leave out session_id",
                         call->api->config->node);
    if (changes_compatibility(params, call))
        return error_set(error, CHXA_E_SETTING_REFUSED,
                         "the write and its session have different values of compatibility, which "
                         "chxad cannot combine: set it in one place only");
    return session_check_target(session, &params->head, error);
}

int write_params_take_session(struct write_params *params, struct api_call *call,
                              struct error *error)
{
    const struct session *session = &call->session;
    struct access_caller *caller = call->caller;
    if (!params->is_parsed)
        return 0;
    if (check_session(params, call, error))
        return error->code;
    if (session->sets_roles && caller->user && caller->roles.n == 0) {
        if (session_give_roles(session, caller, error))
            return error->code;
        /* The node's own account is an ordinary user now, whose URL is judged more strictly. */
        for (size_t i = 0; i < params->settings.n;) {
            bool applies;
            if (judge_setting(params, caller, &params->settings.items[i], &applies, error))
                return error->code;
            if (applies || insert_setting_selects(params->settings.items[i].name))
                i++;
            else
                ch_params_remove(&params->settings, i);
        }
    }
    if (params->database == NULL && session->database &&
        strcmp(session->database, coord_caps(call->api->coord)->default_database) != 0)
        params->database = session->database;
    caller->has_temporary_tables =
        session->n_tables && (caller->is_node || !write_params_keep_session(call));
    if (caller->has_temporary_tables && params->head.reads && check_query(params, call, error)) {
        if (!write_params_keep_session(call) || caller->user == NULL)
            return error->code;
        /* The node's own account then runs it in the session, like any user. */
        error_clear(error);
        caller->has_temporary_tables = false;
        params->reads = params->head.verb == HEAD_INSERT;
    }
    give_own_session(params, call);
    ch_params_clear(&caller->settings);
    for (size_t i = 0; error->code == 0 && i < session->settings.n; i++) {
        const char *name = session->settings.items[i].name;
        bool applies;
        if (judge_setting(params, caller, &session->settings.items[i], &applies, error) == 0 &&
            applies && !no_effect(NO_EFFECT_PROFILE, name) &&
            !chxa_has_word(parameters_applied, name, strncmp))
            ch_params_add_item(&caller->settings, session->settings.items[i]);
    }
    return error->code;
}
