/* SPDX-License-Identifier: Apache-2.0
 *
 * chxa grants prints the SQL of proto/grants.def, without a server. It checks all its options first,
 * because the output may go straight into clickhouse-client.
 */
#include "ask.h"
#include "proto/grants.h"
#include "proto/text.h"
#include "tool.h"

#include <string.h>

#define WORD_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ_0123456789"

static const char *inbox_of(const char *scratch, const char *user)
{
    return tool_printf("%s" INBOX_INFIX "_%s", scratch, user);
}

static bool is_text(const char *text)
{
    return *text && chxa_utf8_valid(text);
}

/* Returns what is wrong with the options, or NULL. */
static const char *find_problem(const struct tool_options *options,
                                const struct grant_names *account)
{
    const char *scratch = account->scratch;
    if (options->database.n == 0)
        return "grants needs --database, as in: chxa grants --database shop --writer ann";
    if (!is_text(account->user))
        return "--account needs a name in UTF-8";
    if (*scratch <= '9' || scratch[strspn(scratch, WORD_CHARACTERS)])
        return "--scratch-database takes only A-Z a-z 0-9 _, and must not begin with a digit";
    if (options->no_wildcards && options->reader.n)
        return "--reader needs wildcards: grant that user single databases instead of *.*";
    for (size_t i = 0; i < options->database.n; i++) {
        const char *name = options->database.items[i];
        if (!is_text(name) || (name[1] && name[strlen(name) - 1] == '*'))
            return "--database needs a whole name in UTF-8, or '*' for all databases";
    }
    for (size_t i = 0; i < options->reader.n; i++)
        if (!is_text(options->reader.items[i]) ||
            strcmp(options->reader.items[i], account->user) == 0)
            return "--reader needs a name in UTF-8, and not that of chxad's account";
    for (size_t i = 0; i < options->writer.n; i++) {
        const char *name = options->writer.items[i];
        if (!is_text(name))
            return "--writer needs a name in UTF-8";
        if (!grant_inbox_fits(inbox_of(scratch, name)))
            return tool_printf(
                "the name %s is too long: for its grants, run chxa doctor as that user", name);
    }
    return NULL;
}

static void put_comment(const struct tool *tool, const char *comment)
{
    if (tool->document == NULL)
        printf("-- %s\n", comment);
}

/* Prints the statement or adds it to the document, and takes it over. */
static void put_statement(const struct tool *tool, char *statement)
{
    tool_keep(statement);
    if (tool->document)
        json_array_append_new(json_object_get(tool->document, "statements"),
                              json_string(statement));
    else
        printf("%s;\n", statement);
}

/* Prints one user's rows of the list. A row for a database is repeated for each. */
static void put_grants(const struct tool *tool, enum grant_holder holder, struct grant_names names)
{
    const struct tool_list *databases = &tool->options->database;
    for (enum grant_id id = 0; id < GRANT_COUNT; id++) {
        if (id == GRANT_DRY_RUN && names.lacks_wildcards)
            continue; /* such a server has no CHECK GRANT, so it takes no DELETE from a writer */
        size_t n = grant_rows[id].scope == GRANT_ON_DATABASE ? databases->n : 1;
        for (size_t i = 0; grant_rows[id].holder == holder && i < n; i++) {
            names.database = strcmp(databases->items[i], "*") == 0 ? NULL : databases->items[i];
            put_statement(tool, grant_statement(id, &names));
        }
    }
}

int tool_cmd_grants(struct tool *tool)
{
    const struct tool_options *options = tool->options;
    struct grant_names names = {
        .user = options->account ? options->account : "chxa",
        .scratch = options->scratch_database ? options->scratch_database : "chxa",
        .lacks_wildcards = options->no_wildcards,
    };
    const char *problem = find_problem(options, &names);
    if (problem)
        return tool_usage_error("%s", problem);
    const char *password =
        options->create_account ? ask_read_secret(options->create_account) : NULL;
    if (options->create_account && password == NULL)
        return TOOL_USAGE;
    if (password && !is_text(password))
        return tool_usage_error("%s must begin with a password in UTF-8", options->create_account);
    if (tool->document)
        json_object_set_new(tool->document, "statements", json_array());

    put_comment(tool, "The account of chxad.");
    if (password)
        put_statement(tool, grant_create_user(names.user, password));
    put_grants(tool, GRANT_TO_ACCOUNT, names);

    /* Readers come first, because their REVOKE would undo a GRANT to the same user as a writer. */
    if (options->reader.n)
        put_comment(tool, "Only grants keep these users out of scratch tables.");
    for (size_t i = 0; i < options->reader.n; i++) {
        names.user = options->reader.items[i];
        put_statement(tool, grant_revoke("ALL", GRANT_ON_SCRATCH, &names));
        put_statement(tool, grant_revoke("ALL", GRANT_ON_MIRRORS, &names));
    }

    if (options->writer.n)
        put_comment(tool, "Writers need these besides their rights on your tables.");
    for (size_t i = 0; i < options->writer.n; i++) {
        names.user = options->writer.items[i];
        names.inbox = inbox_of(names.scratch, names.user);
        put_grants(tool, GRANT_TO_WRITER, names);
    }
    return TOOL_OK;
}
