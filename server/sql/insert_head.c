/* SPDX-License-Identifier: Apache-2.0
 *
 * See insert_head.h. There is one function per grammar rule, in the order below. Each consumes
 * tokens, and returns 0 or sets the error.
 *
 *   [WITH …] INSERT INTO [TABLE] target [( columns )] [SETTINGS …]
 *          { VALUES … | FORMAT x … | [(] SELECT or WITH … [)] }
 */
#include "sql/insert_head.h"

#include "base/mem.h"
#include "sql/insert_lexer.h"
#include "sql/no_effect.h"
#include "sql/sql.h"

#include <assert.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

/* Bytes of the text shown in an error. */
#define EXCERPT_BYTES_MAX 24u

bool insert_setting_refused(const char *name)
{
    return no_effect(NO_EFFECT_SETTING, name) || insert_setting_selects(name);
}

bool insert_setting_selects(const char *name)
{
    return strcmp(name, "profile") == 0 || strcmp(name, "compatibility") == 0;
}

bool insert_setting_reads(const char *name)
{
    /* Rows in VALUES may contain subqueries, and a format schema may come from a query. */
    static const char *const settings[] = {"input_format_values_interpret_expressions",
                                           "input_format_values_deduce_templates_of_expressions",
                                           "format_schema_source",
                                           "additional_table_filters",
                                           "additional_result_filter",
                                           NULL};
    for (const char *const *setting = settings; *setting; setting++)
        if (strcmp(name, *setting) == 0)
            return true;
    return false;
}

struct parse {
    struct insert_lexer lexer;
    struct insert_head *head;
    struct error *error;
    struct token token;          /* current */
    insert_parameter *parameter; /* or NULL */
    void *parameter_arg;
    bool takes_token;
};

static void advance(struct parse *parse)
{
    parse->token = insert_lexer_next(&parse->lexer);
}

static bool at_word(const struct parse *parse, const char *word)
{
    return token_is_word(&parse->lexer, &parse->token, word);
}

static bool at_char(const struct parse *parse, char c)
{
    return token_is_char(&parse->lexer, &parse->token, c);
}

static int syntax_error(struct parse *parse, const char *expected)
{
    const struct insert_lexer *lexer = &parse->lexer;
    const struct token *token = &parse->token;
    char excerpt[EXCERPT_BYTES_MAX + 1];
    size_t len = lexer->len - token->begin;

    if (lexer->problem)
        return error_set(parse->error, CHXA_E_INVALID_QUERY,
                         "%s at byte %zu of the statement (expected %s)", lexer->problem,
                         token->begin + 1, expected);
    if (token->kind == TOKEN_END)
        return error_set(parse->error, CHXA_E_INVALID_QUERY,
                         "the statement ends where %s is expected", expected);
    if (len > EXCERPT_BYTES_MAX)
        len = EXCERPT_BYTES_MAX;
    for (size_t i = 0; i < len; i++) {
        unsigned char c = (unsigned char)lexer->text[token->begin + i];
        excerpt[i] = c < ' ' || c > '~' ? ' ' : (char)c;
    }
    excerpt[len] = '\0';
    return error_set(parse->error, CHXA_E_INVALID_QUERY,
                     "expected %s at byte %zu of the statement, before: %s", expected,
                     token->begin + 1, excerpt);
}

/* Skips from an opening bracket past its closing one, which ends at *ret_end. */
static int skip_brackets(struct parse *parse, size_t *ret_end)
{
    size_t depth = 0;
    do {
        if (parse->token.kind == TOKEN_END || parse->token.kind == TOKEN_ERROR ||
            at_char(parse, ';'))
            return syntax_error(parse, "a closing bracket");
        if (at_char(parse, '(') || at_char(parse, '[') || at_char(parse, '{'))
            depth++;
        if (at_char(parse, ')') || at_char(parse, ']') || at_char(parse, '}'))
            depth--;
        *ret_end = parse->token.end;
        advance(parse);
    } while (depth > 0);
    return 0;
}

/* Parses {name:Identifier}, and stops on the closing bracket. */
static int parse_parameter(struct parse *parse, char **ret_value)
{
    size_t begin = parse->token.begin;
    advance(parse);
    char *name = token_name(&parse->lexer, &parse->token);
    if (name)
        advance(parse);
    bool sound = name && at_char(parse, ':');
    advance(parse);
    sound = sound && at_word(parse, "Identifier");
    advance(parse);
    const char *value = sound && at_char(parse, '}') && parse->parameter
                            ? parse->parameter(parse->parameter_arg, name)
                            : NULL;
    int code = 0;
    if (!sound || !at_char(parse, '}'))
        code = error_set(parse->error, CHXA_E_INVALID_QUERY,
                         "expected {name:Identifier} at byte %zu of the statement", begin + 1);
    else if (value == NULL || *value == '\0')
        code = error_set(
            parse->error, CHXA_E_INVALID_QUERY,
            "the target is the query parameter %.100s (at byte %zu of the statement), "
            "which has no value: add the URL parameter param_%.100s, or write the table's name",
            name, begin + 1, name);
    else
        *ret_value = mem_strdup(value);
    free(name);
    return code;
}

/* Parses a name or, if `parameters` is set, a query parameter. Stops on its last token. */
static int parse_name(struct parse *parse, const char *expected, bool parameters, char **ret_name)
{
    if (at_char(parse, '{') && parameters)
        return parse_parameter(parse, ret_name);
    if (at_char(parse, '{'))
        return error_set(parse->error, CHXA_E_INVALID_QUERY,
                         "expected %s, found a query parameter (at byte %zu of the statement): "
                         "write the value itself",
                         expected, parse->token.begin + 1);
    if (parse->token.kind == TOKEN_ERROR)
        return syntax_error(parse, expected);
    char *name = token_name(&parse->lexer, &parse->token);
    if (!name) {
        if (parse->token.kind != TOKEN_QUOTED)
            parse->lexer.problem = NULL;
        return syntax_error(parse, expected);
    }
    *ret_name = name;
    return 0;
}

/* [TABLE] name[.name] */
static int parse_target(struct parse *parse)
{
    struct insert_head *head = parse->head;

    if (at_word(parse, "TABLE"))
        advance(parse);
    if (at_word(parse, "FUNCTION"))
        return error_set(
            parse->error, CHXA_E_TARGET_UNSUPPORTED,
            "a transaction cannot insert into a table function: insert into the table itself");
    head->target_begin = parse->token.begin;
    int code = parse_name(parse, "the name of a table", true, &head->table);
    if (code)
        return code;
    head->target_end = parse->token.end;
    advance(parse);
    if (at_char(parse, '.')) {
        advance(parse);
        head->database = head->table;
        head->table = NULL;
        code = parse_name(parse, "the name of a table", true, &head->table);
        if (code)
            return code;
        head->target_end = parse->token.end;
        advance(parse);
    }
    if (at_char(parse, '.'))
        return syntax_error(parse, "a name of at most two parts: database.table");
    return 0;
}

/* True if the query of an INSERT … SELECT begins at the current token. "(SELECT" opens a query,
 * unless it is a column list whose first column has that name. */
static bool at_query(const struct parse *parse)
{
    if (at_word(parse, "SELECT") || at_word(parse, "WITH"))
        return true;
    struct parse copy = *parse;
    bool bracket = false;
    while (at_char(&copy, '(')) {
        bracket = true;
        advance(&copy);
    }
    if (!bracket || !(at_word(&copy, "SELECT") || at_word(&copy, "WITH") || at_word(&copy, "FROM")))
        return false;
    advance(&copy);
    return !at_char(&copy, ',') && !at_char(&copy, ')') && !at_char(&copy, '.') &&
           copy.token.kind != TOKEN_END && copy.token.kind != TOKEN_ERROR;
}

/* Returns the text of a string literal, in which a doubled quote is one quote. */
static char *unquoted(const char *text, size_t len)
{
    struct buf out = {0};
    for (size_t i = 1; i + 1 < len; i++) {
        size_t n = text[i] == '\\' ? 2 : 1;
        buf_append(&out, text + i, n);
        i += n - 1 + (text[i] == '\'');
    }
    char *value = buf_take(&out);
    sql_tsv_unescape(value);
    return value;
}

/* True if `unquoted` reads the literal as ClickHouse would. That keeps the backslash of \_, say. */
static bool has_plain_escapes(const char *text, size_t len)
{
    for (size_t i = 0; i + 1 < len; i++)
        if (text[i] == '\0' ||
            (text[i] == '\\' && (text[++i] == '\0' || !strchr("\\'nrt", text[i]))))
            return false;
    return true;
}

#define DELETE_OPTION "chxa_delete"

static int refuse_condition(struct parse *parse)
{
    return error_set(
        parse->error, CHXA_E_INVALID_QUERY,
        DELETE_OPTION
        " takes a condition in single quotes: double each quote and each backslash in it");
}

/* Parses "= value". Newer servers read a bare name as `= 1`. */
static int parse_setting_value(struct parse *parse, struct insert_setting *setting)
{
    if (!at_char(parse, '=')) {
        setting->value = mem_strdup("1");
        return strcmp(setting->name, DELETE_OPTION) == 0 ? refuse_condition(parse) : 0;
    }
    do
        advance(parse);
    while (at_char(parse, '+'));
    size_t begin = parse->token.begin;
    const char *text = parse->lexer.text + begin;
    while (at_char(parse, '-') || at_char(parse, '+') || at_char(parse, '.'))
        advance(parse);
    bool quoted = parse->token.kind == TOKEN_STRING && *text == '\'';
    if (at_char(parse, '[') || at_char(parse, '(') || at_char(parse, '{')) {
        if (skip_brackets(parse, &setting->end))
            return parse->error->code;
    } else if (parse->token.kind == TOKEN_END || parse->token.kind == TOKEN_ERROR ||
               parse->token.kind == TOKEN_CHAR) {
        return syntax_error(parse, "the value of a setting");
    } else {
        setting->end = parse->token.end;
        advance(parse);
    }
    size_t len = setting->end - begin;
    setting->value = quoted ? unquoted(text, len) : mem_strndup(text, len);
    if (strcmp(setting->name, DELETE_OPTION) == 0 && !(quoted && has_plain_escapes(text, len)))
        return refuse_condition(parse);
    return 0;
}

/* Where a SETTINGS clause stands. */
enum clause {
    CLAUSE_INSERT,
    CLAUSE_QUERY,
    CLAUSE_SUBQUERY,
    CLAUSE_UNSURE, /* in a query, and its first name has no value: these may be columns */
};

static bool ends_settings(const struct parse *parse)
{
    return at_word(parse, "FORMAT") || at_word(parse, "UNION") || at_word(parse, "INTERSECT") ||
           at_word(parse, "EXCEPT") || at_word(parse, "SELECT");
}

/* True if `name =` or a bare name follows the current token. This distinguishes a SETTINGS clause
 * from a column called settings. */
static bool setting_follows(const struct parse *parse)
{
    struct parse copy = *parse;
    advance(&copy);
    /* The lexer reads a name in typographic quotes as a string; parse_setting refuses it. */
    if (copy.token.kind != TOKEN_WORD && copy.token.kind != TOKEN_QUOTED &&
        copy.token.kind != TOKEN_STRING)
        return false;
    advance(&copy);
    return at_char(&copy, '=') || at_char(&copy, ',') || at_char(&copy, ')') ||
           at_char(&copy, ';') || copy.token.kind == TOKEN_END || ends_settings(&copy);
}

/* Anything else would get a new meaning once the setting before it is left out. */
static bool may_follow_setting(const struct parse *parse, enum clause clause)
{
    if (parse->token.kind == TOKEN_END || at_char(parse, ';'))
        return true;
    if (at_char(parse, ','))
        return clause == CLAUSE_INSERT || setting_follows(parse);
    if (clause == CLAUSE_INSERT)
        return parse->token.kind == TOKEN_WORD || at_char(parse, '(');
    return at_char(parse, ')') || ends_settings(parse) ||
           (at_word(parse, "SETTINGS") && setting_follows(parse));
}

/* A setting of insert_setting_refused is left out of the statement, unless the result would
 * surprise the client. The current token follows the setting. */
static int check_left_out(struct parse *parse, const struct insert_setting *setting,
                          enum clause clause)
{
    const char *advice = NULL;
    if (strcmp(setting->name, INSERT_TOKEN) == 0 && *setting->value && !parse->takes_token)
        advice = "it would not stop a second run of the transaction. Use BEGIN TRANSACTION 'id', "
                 "or leave it out and give the write an id";
    else if (clause == CLAUSE_UNSURE)
        advice = "give the first setting of this clause a value";
    else if (clause == CLAUSE_SUBQUERY && insert_setting_selects(setting->name))
        advice = "set it for the whole INSERT";
    if (advice)
        return error_set(parse->error, CHXA_E_SETTING_REFUSED,
                         "the setting %s cannot be applied inside a transaction (at byte %zu of "
                         "the statement): %s",
                         setting->name, setting->begin + 1, advice);
    return may_follow_setting(parse, clause) ? 0 : syntax_error(parse, "the end of a setting");
}

/* Parses name [= value]. The current token is the word SETTINGS or a comma. */
static int parse_setting(struct parse *parse, enum clause clause)
{
    struct insert_head *head = parse->head;
    struct insert_setting found = {.of_query = clause != CLAUSE_INSERT,
                                   .is_first = !at_char(parse, ','),
                                   .lead = parse->token.begin};
    advance(parse);
    int code = parse_name(parse, "the name of a setting", false, &found.name);
    if (code)
        return code;
    found.begin = parse->token.begin;
    found.end = parse->token.end;
    head->settings = mem_grow(head->settings, head->n_settings, sizeof found);
    struct insert_setting *setting = &head->settings[head->n_settings++];
    *setting = found;
    head->reads |= insert_setting_reads(setting->name);
    advance(parse);
    while (at_char(parse, '.')) {
        /* A custom setting: a.b. */
        advance(parse);
        setting->end = parse->token.end;
        advance(parse);
    }
    code = parse_setting_value(parse, setting);
    if (code == 0 && insert_setting_refused(setting->name))
        code = check_left_out(parse, setting, clause);
    return code;
}

/* SETTINGS name [= value], … before the source. */
static int parse_settings(struct parse *parse)
{
    int code;
    do
        code = parse_setting(parse, CLAUSE_INSERT);
    while (code == 0 && at_char(parse, ','));
    return code;
}

/* Only whitespace and comments may follow a `;`. */
static int parse_end(struct parse *parse)
{
    while (at_char(parse, ';'))
        advance(parse);
    if (parse->token.kind != TOKEN_END)
        return syntax_error(parse, "the end: one statement at a time");
    return 0;
}

/* True if `SETTINGS name =` follows the format name (the current token) on the same line. Servers
 * before 22.4 read that as settings, newer ones as data. */
static bool settings_behind_format(const struct parse *parse)
{
    struct parse copy = *parse;
    advance(&copy);
    bool follow = at_word(&copy, "SETTINGS") && memchr(parse->lexer.text + parse->token.end, '\n',
                                                       copy.token.begin - parse->token.end) == NULL;
    advance(&copy);
    advance(&copy);
    return follow && at_char(&copy, '=');
}

/* Parses FORMAT x. The rest is data, except a `;` directly after the name. ClickHouse refuses that
 * `;`, so we drop it if nothing follows. */
static int parse_format(struct parse *parse)
{
    struct insert_head *head = parse->head;
    struct insert_lexer *lexer = &parse->lexer;

    advance(parse);
    int code = parse_name(parse, "the name of a format", false, &head->format);
    if (code)
        return code;
    if (settings_behind_format(parse))
        return error_set(parse->error, CHXA_E_SETTING_REFUSED, "write SETTINGS before FORMAT");
    head->source = INSERT_FORMAT;
    head->data_begin = parse->token.end;
    if (lexer->pos < lexer->len && lexer->text[lexer->pos] == ';') {
        advance(parse);
        code = parse_end(parse);
        if (code)
            return code;
        head->end = head->data_begin;
    }
    return 0;
}

/* Parses VALUES, whose rows may continue in the body. Refuses only a second statement. Text that we
 * cannot tokenize (a string that continues in the body) is left to ClickHouse. */
static int parse_values(struct parse *parse)
{
    parse->head->source = INSERT_VALUES;
    parse->head->data_begin = parse->token.end;
    do
        advance(parse);
    while (parse->token.kind != TOKEN_END && parse->token.kind != TOKEN_ERROR &&
           !at_char(parse, ';'));
    return at_char(parse, ';') ? parse_end(parse) : 0;
}

struct query_scan {
    size_t depth;          /* bracket depth */
    size_t outer_depth;    /* brackets that enclose the query so far, and make no subquery */
    size_t settings_depth; /* depth of the current SETTINGS clause; SIZE_MAX: none */
    enum clause clause;    /* the kind of that clause */
    bool has_input;        /* input(…) was seen: the rows come in the body */
};

/* The current token is the word SETTINGS. */
static enum clause clause_of_query(const struct parse *parse, size_t depth)
{
    struct parse copy = *parse;
    advance(&copy);
    advance(&copy);
    if (!at_char(&copy, '='))
        return CLAUSE_UNSURE;
    return depth ? CLAUSE_SUBQUERY : CLAUSE_QUERY;
}

/* Takes one token of a query; looks for settings at any depth. */
static int scan_query_token(struct parse *parse, struct query_scan *scan)
{
    bool name_next = false;

    if (parse->token.kind == TOKEN_ERROR || parse->token.kind == TOKEN_END || at_char(parse, ';'))
        return syntax_error(parse, scan->depth ? "a closing bracket" : "a query");
    if (at_char(parse, '(') || at_char(parse, '[') || at_char(parse, '{')) {
        scan->depth++;
    } else if (at_char(parse, ')') || at_char(parse, ']') || at_char(parse, '}')) {
        if (scan->depth == 0)
            return syntax_error(parse, "a query with balanced brackets");
        scan->depth--;
        if (scan->outer_depth > scan->depth)
            scan->outer_depth = scan->depth;
        if (scan->settings_depth != SIZE_MAX && scan->depth < scan->settings_depth)
            scan->settings_depth = SIZE_MAX;
    } else if (at_char(parse, ',')) {
        name_next = scan->depth == scan->settings_depth && setting_follows(parse);
    } else if (at_word(parse, "SETTINGS") && setting_follows(parse)) {
        scan->settings_depth = scan->depth;
        scan->clause = clause_of_query(parse, scan->depth);
        name_next = true;
    } else if (at_word(parse, "INPUT")) {
        struct token next = insert_lexer_peek(&parse->lexer);
        scan->has_input = scan->has_input || token_is_char(&parse->lexer, &next, '(');
    } else if (ends_settings(parse)) {
        scan->settings_depth = SIZE_MAX;
    }
    if (!name_next) {
        advance(parse);
        return 0;
    }
    int code = parse_setting(parse, scan->clause);
    if (code == 0)
        parse->head->settings[parse->head->n_settings - 1].is_local =
            scan->depth > scan->outer_depth || scan->clause == CLAUSE_UNSURE;
    return code;
}

/* True at PARALLEL WITH and a second statement, which newer servers run alongside the first. Does
 * not match a column of that name, as in GROUP BY parallel WITH TOTALS. */
static bool at_second_statement(const struct parse *parse)
{
    static const char *const modifiers[] = {"TOTALS", "ROLLUP", "CUBE", "FILL", "TIES", NULL};
    if (!at_word(parse, "PARALLEL"))
        return false;
    struct parse copy = *parse;
    advance(&copy);
    if (!at_word(&copy, "WITH"))
        return false;
    advance(&copy);
    for (const char *const *modifier = modifiers; *modifier; modifier++)
        if (at_word(&copy, *modifier))
            return false;
    return true;
}

/* True if a query has SETTINGS right after its first word. If they were left out, "(SELECT)" would
 * be a column list. */
static bool at_empty_query(const struct parse *parse)
{
    struct parse copy = *parse;
    while (at_char(&copy, '('))
        advance(&copy);
    advance(&copy);
    return at_word(&copy, "SETTINGS") && setting_follows(&copy) &&
           clause_of_query(&copy, 0) != CLAUSE_UNSURE;
}

/* Parses SELECT … to the end of the text or, if it uses input(…), to FORMAT x. */
static int parse_query(struct parse *parse)
{
    struct query_scan scan = {.settings_depth = SIZE_MAX};

    if (at_empty_query(parse))
        return syntax_error(parse, "a query with columns");
    for (struct parse copy = *parse; at_char(&copy, '('); advance(&copy))
        scan.outer_depth++;
    parse->head->source = INSERT_SELECT;
    parse->head->reads = true;
    parse->head->data_begin = parse->lexer.len;
    while (scan.depth > 0 || (!at_char(parse, ';') && parse->token.kind != TOKEN_END)) {
        if (at_second_statement(parse))
            return syntax_error(parse, "the end: one statement at a time");
        parse->head->has_input = scan.depth == 0 && scan.has_input && at_word(parse, "FORMAT");
        if (parse->head->has_input)
            return parse_format(parse);
        int code = scan_query_token(parse, &scan);
        if (code)
            return code;
    }
    return at_char(parse, ';') ? parse_end(parse) : 0;
}

/* WITH … before the INSERT, which newer servers read. */
static int parse_leading_with(struct parse *parse)
{
    struct query_scan scan = {.settings_depth = SIZE_MAX};
    do {
        int code = scan_query_token(parse, &scan);
        if (code)
            return code;
    } while (scan.depth > 0 || !at_word(parse, "INSERT"));
    return 0;
}

static bool take_word(struct parse *parse, const char *word)
{
    bool is_there = at_word(parse, word);
    if (is_there)
        advance(parse);
    return is_there;
}

/* True at a FORMAT clause that ends the statement. */
static bool at_last_format(const struct parse *parse)
{
    struct parse copy = *parse;
    if (!take_word(&copy, "FORMAT") || copy.token.kind != TOKEN_WORD)
        return false;
    advance(&copy);
    return copy.token.kind == TOKEN_END || at_char(&copy, ';');
}

/* Skips the condition of a DELETE, up to its SETTINGS clause or its end. In an ALTER, a comma ends
 * it too, and so it does a partition. */
static int skip_expression(struct parse *parse, bool is_command)
{
    struct insert_head *head = parse->head;
    head->condition_end = parse->token.begin;
    while (parse->token.kind != TOKEN_END && parse->token.kind != TOKEN_ERROR &&
           !at_char(parse, ';') && !(at_word(parse, "SETTINGS") && setting_follows(parse)) &&
           !(is_command && (at_char(parse, ',') || at_last_format(parse)))) {
        head->condition_end = parse->token.end;
        if (!at_char(parse, '(') && !at_char(parse, '['))
            advance(parse);
        else if (skip_brackets(parse, &head->condition_end))
            return parse->error->code;
    }
    return 0;
}

/* Parses ON CLUSTER with its name or string, if the statement has it. */
static int parse_on_cluster(struct parse *parse)
{
    if (!take_word(parse, "ON"))
        return 0;
    if (!take_word(parse, "CLUSTER"))
        return syntax_error(parse, "CLUSTER");
    const char *text = parse->lexer.text + parse->token.begin;
    if (parse->token.kind == TOKEN_STRING && *text == '\'')
        parse->head->cluster = mem_strndup(text + 1, parse->token.end - parse->token.begin - 2);
    else if (parse_name(parse, "the name of a cluster", false, &parse->head->cluster))
        return parse->error->code;
    advance(parse);
    return 0;
}

/* Parses a DELETE's IN PARTITION, if it has one, up to its WHERE. */
static int parse_in_partition(struct parse *parse)
{
    struct insert_head *head = parse->head;
    if (!take_word(parse, "IN"))
        return 0;
    if (!take_word(parse, "PARTITION") || at_word(parse, "WHERE") || at_word(parse, "ALL"))
        return syntax_error(parse, "PARTITION and one partition");
    head->partition_begin = parse->token.begin;
    while (parse->token.kind != TOKEN_END && parse->token.kind != TOKEN_ERROR &&
           !at_char(parse, ';') && !at_char(parse, ',') && !at_word(parse, "WHERE")) {
        head->partition_end = parse->token.end;
        if (!at_char(parse, '(') && !at_char(parse, '['))
            advance(parse);
        else if (skip_brackets(parse, &head->partition_end))
            return parse->error->code;
    }
    return 0;
}

/* Parses what follows the word DELETE. */
static int parse_delete(struct parse *parse)
{
    parse->head->verb = HEAD_DELETE;
    parse->head->reads = true;
    if (!take_word(parse, "FROM"))
        return syntax_error(parse, "FROM");
    if (parse_target(parse) || parse_on_cluster(parse) || parse_in_partition(parse))
        return parse->error->code;
    if (!take_word(parse, "WHERE"))
        return syntax_error(parse, "WHERE");
    parse->head->source_begin = parse->token.begin;
    return skip_expression(parse, false);
}

/* Skips a FORMAT clause, which some drivers add to every statement. */
static void skip_format(struct parse *parse)
{
    if (take_word(parse, "FORMAT") && parse->token.kind == TOKEN_WORD)
        advance(parse);
}

/* Parses what follows the word TRUNCATE. */
static int parse_truncate(struct parse *parse)
{
    parse->head->verb = HEAD_TRUNCATE;
    if (at_word(parse, "DATABASE") || at_word(parse, "TEMPORARY") || at_word(parse, "ALL"))
        return syntax_error(parse, "TABLE (a transaction truncates one lasting table at a time)");
    take_word(parse, "TABLE");
    if (take_word(parse, "IF") && !take_word(parse, "EXISTS"))
        return syntax_error(parse, "EXISTS");
    if (parse_target(parse) || parse_on_cluster(parse))
        return parse->error->code;
    parse->head->source_begin = parse->token.begin;
    take_word(parse, "SYNC");
    skip_format(parse);
    return 0;
}

#define ALTER_FORMS "(in a transaction, an ALTER has one DELETE, or only DROP PARTITIONs)"

/* Parses what follows the word ALTER. */
static int parse_alter(struct parse *parse)
{
    struct insert_head *head = parse->head;
    if (parse_target(parse) || parse_on_cluster(parse))
        return parse->error->code;
    head->reads = head->erases = take_word(parse, "DELETE");
    head->verb = head->erases ? HEAD_DELETE : HEAD_DROP_PARTITION;
    if (head->verb == HEAD_DELETE && parse_in_partition(parse))
        return parse->error->code;
    if (head->verb == HEAD_DELETE && !take_word(parse, "WHERE"))
        return syntax_error(parse, "WHERE " ALTER_FORMS);
    head->source_begin = parse->token.begin;
    for (;; advance(parse)) {
        if (head->verb != HEAD_DELETE &&
            !(take_word(parse, "DROP") && take_word(parse, "PARTITION")))
            return syntax_error(parse, "DELETE or DROP PARTITION " ALTER_FORMS);
        if (skip_expression(parse, true))
            return parse->error->code;
        if (!at_char(parse, ','))
            return 0;
        if (head->verb == HEAD_DELETE)
            return syntax_error(parse, "the end " ALTER_FORMS);
    }
}

/* Parses a statement that removes rows. A NUL would cut off a part of the condition later. */
static int parse_removal(struct parse *parse)
{
    bool deletes = at_word(parse, "DELETE"), alters = at_word(parse, "ALTER");
    if (memchr(parse->lexer.text, '\0', parse->lexer.len))
        return error_set(parse->error, CHXA_E_INVALID_QUERY,
                         "the statement has a NUL: write it as \\0");
    advance(parse);
    if ((deletes  ? parse_delete(parse)
         : alters ? parse_alter(parse)
                  : parse_truncate(parse)) ||
        (at_word(parse, "SETTINGS") && parse_settings(parse)))
        return parse->error->code;
    if (!deletes)
        skip_format(parse);
    while (at_char(parse, ';'))
        advance(parse);
    parse->head->source = INSERT_SELECT;
    parse->head->data_begin = parse->lexer.len;
    return parse->token.kind == TOKEN_END ? 0 : syntax_error(parse, "the end of the statement");
}

/* Skips a name, a string or a query parameter. */
static void skip_name(struct parse *parse)
{
    if (at_char(parse, '{'))
        while (!at_char(parse, '}') && parse->token.kind != TOKEN_END &&
               parse->token.kind != TOKEN_ERROR)
            advance(parse);
    advance(parse);
}

static bool at_removal(struct parse parse)
{
    if (!take_word(&parse, "ALTER"))
        return at_word(&parse, "DELETE") || at_word(&parse, "TRUNCATE");
    if (!take_word(&parse, "TABLE"))
        return false;
    skip_name(&parse);
    if (at_char(&parse, '.')) {
        advance(&parse);
        skip_name(&parse);
    }
    if (take_word(&parse, "ON") && take_word(&parse, "CLUSTER"))
        skip_name(&parse);
    return at_word(&parse, "DELETE") || (take_word(&parse, "DROP") && at_word(&parse, "PARTITION"));
}

bool insert_head_removes(const char *text, size_t len)
{
    struct parse parse = {.lexer = {.text = text, .len = len}};
    advance(&parse);
    return at_removal(parse);
}

static int parse_insert(struct parse *parse)
{
    advance(parse);
    if (at_removal(*parse))
        return parse_removal(parse);
    if (at_word(parse, "WITH")) {
        int code = parse_leading_with(parse);
        if (code)
            return code;
        parse->head->reads = true;
    }
    if (!at_word(parse, "INSERT"))
        return syntax_error(parse, "INSERT");
    advance(parse);
    if (!at_word(parse, "INTO"))
        return syntax_error(parse, "INTO");
    advance(parse);
    int code = parse_target(parse);
    if (code)
        return code;
    if (at_char(parse, '(') && !at_query(parse)) {
        code = skip_brackets(parse, &(size_t){0});
        if (code)
            return code;
    }
    if (at_word(parse, "PARTITION"))
        return syntax_error(parse, "FORMAT, VALUES or SELECT (PARTITION BY is for functions)");
    if (at_word(parse, "SETTINGS")) {
        code = parse_settings(parse);
        if (code)
            return code;
    }
    parse->head->source_begin = parse->token.begin;
    if (at_word(parse, "VALUES"))
        return parse_values(parse);
    if (at_word(parse, "FORMAT"))
        return parse_format(parse);
    if (at_word(parse, "FROM"))
        return syntax_error(parse, "the rows in the body: FROM INFILE is for clickhouse-client");
    if (at_query(parse))
        return parse_query(parse);
    return syntax_error(parse, "FORMAT, VALUES or SELECT");
}

static const char *first_refused(const struct insert_head *head)
{
    for (size_t i = 0; i < head->n_settings; i++)
        if (insert_setting_refused(head->settings[i].name))
            return head->settings[i].name;
    return NULL;
}

/* Leaving out a setting can change how the rest is read. For example, two stray `$` may then form a
 * heredoc's tag. So we parse the statement once more, as ClickHouse would get it. */
static int check_rewritten(const struct parse *parse)
{
    const char *name = first_refused(parse->head);
    if (name == NULL)
        return 0;
    struct buf text = {0};
    struct error error = {0};
    insert_head_rewrite(parse->lexer.text, parse->lexer.len, parse->head, "d", "t", &text);
    struct insert_head head = {.end = text.len};
    struct parse again = {
        .lexer = {.text = text.data, .len = text.len}, .head = &head, .error = &error};
    bool is_same = parse_insert(&again) == 0 && head.source == parse->head->source &&
                   first_refused(&head) == NULL;
    insert_head_clear(&head);
    error_clear(&error);
    buf_clear(&text);
    if (is_same)
        return 0;
    return error_set(parse->error, CHXA_E_SETTING_REFUSED,
                     "the setting %s cannot be applied inside a transaction, and the statement "
                     "would read differently without it: remove it",
                     name);
}

static int parse_head(const char *text, size_t len, insert_parameter *parameter, void *arg,
                      bool takes_token, struct insert_head *ret_head, struct error *error)
{
    struct insert_head head = {.end = len};
    struct parse parse = {
        .lexer = {.text = text, .len = len},
        .head = &head,
        .error = error,
        .parameter = parameter,
        .parameter_arg = arg,
        .takes_token = takes_token,
    };
    int code = parse_insert(&parse);
    if (code == 0)
        code = check_rewritten(&parse);
    if (code) {
        insert_head_clear(&head);
        return code;
    }
    assert(head.table && head.target_begin < head.target_end && head.target_end <= head.data_begin);
    assert(head.data_begin <= len && head.end <= len);
    *ret_head = head;
    return 0;
}

int insert_head_parse(const char *text, size_t len, struct insert_head *ret_head,
                      struct error *error)
{
    return parse_head(text, len, NULL, NULL, false, ret_head, error);
}

int insert_head_parse_with(const char *text, size_t len, insert_parameter *parameter, void *arg,
                           struct insert_head *ret_head, struct error *error)
{
    return parse_head(text, len, parameter, arg, true, ret_head, error);
}

/* True if the first token rules out an INSERT, because no other statement can follow it. */
static bool at_reading(const struct parse *parse)
{
    static const char *const words[] = {"SELECT", "EXPLAIN", "SHOW",  "DESCRIBE",
                                        "DESC",   "EXISTS",  "CHECK", NULL};
    for (const char *const *word = words; *word; word++)
        if (at_word(parse, *word))
            return true;
    return at_char(parse, '(');
}

/* True if more text could change the current token. */
static bool is_cut(const struct parse *parse)
{
    const struct insert_lexer *lexer = &parse->lexer;
    const struct token *token = &parse->token;
    if (token->kind == TOKEN_END || token->kind == TOKEN_ERROR || token->end == lexer->len)
        return true; /* e.g. an unclosed quote or comment, or invalid text */
    /* It may be the start of a multi-byte UTF-8 space. */
    return (unsigned char)lexer->text[token->begin] >= 0x80 && lexer->len - token->begin < 4;
}

/* Looks for INSERT INTO after a WITH, or after DDL that may have a parallel statement. Searches to
 * the end, because any earlier word, even SELECT, may be a name. */
static enum insert_kind find_insert(struct parse *parse, bool whole)
{
    bool inserts = false; /* the previous token was INSERT */
    for (;;) {
        advance(parse);
        if (!whole && is_cut(parse))
            return INSERT_KIND_UNDECIDED;
        if (parse->token.kind == TOKEN_ERROR)
            return INSERT_KIND_UNREADABLE;
        if (parse->token.kind == TOKEN_END)
            return INSERT_KIND_OTHER;
        if (inserts && at_word(parse, "INTO"))
            return INSERT_KIND_INSERT;
        inserts = at_word(parse, "INSERT");
    }
}

enum insert_kind insert_head_kind(const char *text, size_t len, bool whole)
{
    struct parse parse = {.lexer = {.text = text, .len = len}};
    advance(&parse);
    if (!whole && is_cut(&parse))
        return INSERT_KIND_UNDECIDED;
    if (at_word(&parse, "INSERT"))
        return INSERT_KIND_INSERT;
    if (parse.token.kind == TOKEN_END || at_reading(&parse))
        return INSERT_KIND_OTHER;
    /* For example, whitespace or a comment that only some servers recognize. */
    if (parse.token.kind != TOKEN_WORD)
        return INSERT_KIND_UNREADABLE;
    return find_insert(&parse, whole);
}

const char *insert_head_problem(const char *text, size_t len)
{
    struct parse parse = {.lexer = {.text = text, .len = len}};
    do
        advance(&parse);
    while (parse.token.kind != TOKEN_END && parse.token.kind != TOKEN_ERROR);
    return parse.lexer.problem;
}

bool insert_head_keeps_session(const char *text, size_t len)
{
    struct parse parse = {.lexer = {.text = text, .len = len}};
    advance(&parse);
    return !is_cut(&parse) &&
           (at_reading(&parse) || at_word(&parse, "WITH") || at_word(&parse, "INSERT"));
}

bool insert_head_has_values(const struct insert_head *head)
{
    return head->source == INSERT_VALUES ||
           (head->source == INSERT_FORMAT && strcasecmp(head->format, "Values") == 0);
}

void insert_head_clear(struct insert_head *head)
{
    if (!head)
        return;
    free(head->database);
    free(head->table);
    free(head->cluster);
    free(head->format);
    for (size_t i = 0; i < head->n_settings; i++) {
        free(head->settings[i].name);
        free(head->settings[i].value);
    }
    free(head->settings);
    *head = (struct insert_head){0};
}

const char *insert_head_setting(const struct insert_head *head, const char *name)
{
    const char *value = NULL;
    for (size_t i = 0; i < head->n_settings; i++) {
        const struct insert_setting *setting = &head->settings[i];
        if (strcmp(setting->name, name) == 0 && !(setting->of_query && value))
            value = setting->value;
    }
    return value;
}

bool insert_head_columns(const char *text, size_t len, const struct insert_head *head,
                         char ***ret_columns, size_t *ret_n)
{
    struct insert_lexer lexer = {.text = text, .len = len, .pos = head->target_end};
    struct token token = insert_lexer_next(&lexer);
    char **columns = NULL, *name;
    size_t n = 0;
    bool good = true;
    *ret_columns = NULL;
    *ret_n = 0;
    if (!token_is_char(&lexer, &token, '(') || token.begin == head->source_begin)
        return true;
    do {
        token = insert_lexer_next(&lexer);
        good = (name = token_name(&lexer, &token)) != NULL;
        if (good) {
            columns = mem_realloc(columns, (n + 1) * sizeof *columns);
            columns[n++] = name;
            token = insert_lexer_next(&lexer);
        }
    } while (good && token_is_char(&lexer, &token, ','));
    if (good && token_is_char(&lexer, &token, ')')) {
        *ret_columns = columns;
        *ret_n = n;
        return true;
    }
    mem_free_texts(columns, n);
    return false;
}

size_t insert_head_rows(const char *text, size_t len, const struct insert_head *head)
{
    size_t at = head->data_begin;
    assert(at <= len);
    if (head->source != INSERT_FORMAT)
        return at;
    while (at < len && (text[at] == ' ' || text[at] == '\t' || text[at] == '\f'))
        at++;
    if (at < len && text[at] == '\r')
        at++;
    if (at < len && text[at] == '\n')
        at++;
    return at;
}

bool insert_setting_is_left_out(const struct insert_setting *setting, const char *unwanted)
{
    return insert_setting_refused(setting->name) ||
           (unwanted && strcmp(setting->name, unwanted) == 0);
}

/* Appends text[from, to) without the refused settings, and without `unwanted`. A clause that loses
 * all of its settings also loses the word SETTINGS. */
static void append_without_refused(const char *text, size_t from, size_t to,
                                   const struct insert_head *head, const char *unwanted,
                                   struct buf *out)
{
    bool needs_word = false;
    for (size_t i = 0; i < head->n_settings; i++) {
        const struct insert_setting *setting = &head->settings[i];
        if (setting->lead < from || setting->end > to)
            continue;
        if (insert_setting_is_left_out(setting, unwanted)) {
            buf_append(out, text + from, setting->lead - from);
            buf_puts(out, " ");
            from = setting->end;
            needs_word = needs_word || setting->is_first;
            continue;
        }
        if (needs_word && !setting->is_first) {
            buf_append(out, text + from, setting->lead - from);
            buf_puts(out, "SETTINGS ");
            from = setting->begin;
        }
        needs_word = false;
    }
    buf_append(out, text + from, to - from);
}

void insert_head_rewrite(const char *text, size_t len, const struct insert_head *head,
                         const char *database, const char *table, struct buf *out)
{
    insert_head_rewrite_without(text, len, head, database, table, NULL, out);
}

void insert_head_rewrite_without(const char *text, size_t len, const struct insert_head *head,
                                 const char *database, const char *table, const char *unwanted,
                                 struct buf *out)
{
    size_t end = head->end < len ? head->end : len;
    assert(head->target_end <= end);
    append_without_refused(text, 0, head->target_begin, head, unwanted, out);
    /* `INSERT INTO"t"` has no space before the name; our backtick does not need one either. */
    sql_table(out, database, table);
    append_without_refused(text, head->target_end, end, head, unwanted, out);
}
