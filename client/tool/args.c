/* SPDX-License-Identifier: Apache-2.0
 *
 * The command line, parsed by the list in options.def. Options and operands may be mixed; `--` ends
 * the options; names cannot be abbreviated. The first operand is the command.
 */
#include "args.h"

#include "proto/manual.h"
#include "proto/text.h"
#include "text.h"
#include "tool.h"

#include <assert.h>
#include <limits.h>
#include <string.h>

enum kind { KIND_FLAG, KIND_TEXT, KIND_LIST, KIND_DURATION, KIND_NUMBER };

/* Sets of commands, one bit per command. */
#define BIT(name) (1u << TOOL_CMD_##name)
#define C_LIST    BIT(list)
#define C_SHOW    BIT(show)
#define C_COMMIT  BIT(commit)
#define C_RECOVER BIT(recover)
#define C_RESOLVE BIT(resolve)
#define C_NODE    (BIT(fsck) | BIT(restore) | BIT(clear) | BIT(retire))
#define C_SINKS   BIT(sinks)
#define C_DOCTOR  BIT(doctor)
#define C_LOAD    BIT(load)
#define C_CHANGE                                                                                   \
    (C_COMMIT | BIT(rollback) | C_RECOVER | BIT(forget) | C_RESOLVE | BIT(abandon) |               \
     BIT(restore) | BIT(clear) | BIT(retire) | C_LOAD)
#define C_LOSE                                                                                     \
    (BIT(rollback) | C_RECOVER | C_RESOLVE | BIT(abandon) | BIT(restore) | BIT(clear) | BIT(retire))
#define C_REASON (C_COMMIT | BIT(rollback) | C_RESOLVE | BIT(abandon))
#define C_ALL    UINT_MAX

static const struct option {
    const char *name;
    char letter;
    enum kind kind;
    const char *value;
    unsigned commands;
    const char *doc;
    size_t offset;
} options[] = {
#define TOOL_OPTION(field, name, letter, kind, value, commands, doc)                               \
    {name, letter, KIND_##kind, value, commands, doc, offsetof(struct tool_options, field)},
#include "options.def"
#undef TOOL_OPTION
};
#define OPTIONS_COUNT (sizeof options / sizeof options[0])

static const struct command {
    const char *name, *operands, *doc;
} commands[TOOL_CMD_COUNT] = {
#define TOOL_COMMAND(name, operands, doc) {#name, operands, doc},
#include "commands.def"
#undef TOOL_COMMAND
};

const char *tool_command_name(enum tool_command command)
{
    return commands[command].name;
}

enum tool_command tool_command_find(const char *name)
{
    unsigned i = 0;
    while (i < TOOL_CMD_COUNT && strcmp(commands[i].name, name) != 0)
        i++;
    return (enum tool_command)i;
}

static const struct option *find_name(const char *name, size_t bytes)
{
    for (size_t i = 0; i < OPTIONS_COUNT; i++)
        if (strlen(options[i].name) == bytes && memcmp(options[i].name, name, bytes) == 0)
            return &options[i];
    return NULL;
}

static const struct option *find_letter(char letter)
{
    for (size_t i = 0; i < OPTIONS_COUNT; i++)
        if (options[i].letter && options[i].letter == letter)
            return &options[i];
    return NULL;
}

/* ---- values ---- */

bool tool_duration_parse(const char *text, uint64_t *ret_ms)
{
    return human_read_duration(text, 1000, ret_ms);
}

/* ---- parsing ---- */

/* A cursor over argv, and the options seen, which are checked when the command is known. */
struct parser {
    int argc;
    char *const *argv;
    int at;
    bool seen[OPTIONS_COUNT];
    const char *values[OPTIONS_COUNT]; /* the last of each */
    bool differs[OPTIONS_COUNT];       /* an earlier value was another */
    struct tool_args *args;
};

static bool problem(struct parser *parser, const char *before, const char *text, const char *after)
{
    snprintf(parser->args->problem, sizeof parser->args->problem, "%s%.100s%s", before, text,
             after);
    return false;
}

static bool take(struct parser *parser, const struct option *option, const char *value)
{
    ptrdiff_t i = option - options;
    parser->seen[i] = true;
    if (option->kind != KIND_FLAG && value == NULL) {
        if (parser->at + 1 >= parser->argc)
            return problem(parser, "--", option->name, " needs a value");
        value = parser->argv[++parser->at];
    } else if (option->kind == KIND_FLAG && value != NULL) {
        return problem(parser, "--", option->name, " takes no value");
    }
    parser->differs[i] |= value && parser->values[i] && strcmp(parser->values[i], value) != 0;
    parser->values[i] = value;
    void *field = (char *)&parser->args->options + option->offset;
    struct tool_number *number = field;
    bool good = true;
    switch (option->kind) {
    case KIND_FLAG:
        *(bool *)field = true;
        break;
    case KIND_TEXT:
        *(const char **)field = value;
        break;
    case KIND_LIST:
        tool_list_add(field, value);
        break;
    case KIND_DURATION:
        good = tool_duration_parse(value, &number->value);
        number->given = true;
        if (!good)
            snprintf(parser->args->problem, sizeof parser->args->problem,
                     "--%s: '%.100s' is not a duration: write 90s, 10m, 2h or 3d", option->name,
                     value);
        break;
    case KIND_NUMBER:
        good = chxa_number(value, 0, 9999999999999999, &number->value);
        number->given = true;
        if (!good)
            snprintf(parser->args->problem, sizeof parser->args->problem,
                     "--%s: '%.100s' is not a number", option->name, value);
        break;
    }
    return good;
}

static bool take_long(struct parser *parser, const char *word)
{
    if (strcmp(word, "version") == 0) {
        parser->args->version = true;
        return true;
    }
    size_t bytes = strcspn(word, "=");
    const struct option *option = find_name(word, bytes);
    if (option == NULL)
        return problem(parser, "unknown option --", word, "");
    return take(parser, option, word[bytes] == '=' ? word + bytes + 1 : NULL);
}

/* "-nf", "-uURL", "-u URL". */
static bool take_short(struct parser *parser, const char *letters)
{
    for (; *letters; letters++) {
        const struct option *option = find_letter(*letters);
        if (option == NULL)
            return problem(parser, "unknown option -", letters, "");
        if (option->kind != KIND_FLAG)
            return take(parser, option, letters[1] ? letters + 1 : NULL);
        if (!take(parser, option, NULL))
            return false;
    }
    return true;
}

static bool take_operand(struct parser *parser, const char *word)
{
    struct tool_args *args = parser->args;
    if (args->command != TOOL_CMD_COUNT) {
        tool_list_add(&args->operands, word);
        return true;
    }
    args->command = tool_command_find(word);
    if (args->command == TOOL_CMD_COUNT)
        return problem(parser, "unknown command '", word, "'; chxa help lists all commands");
    return true;
}

/* Scripts rely on the last value of a repeated option. But these decide which rows are deleted. */
static bool check_repeats(struct parser *parser)
{
    bool removes = parser->args->options.overwrite || parser->args->options.delete_where;
    const char *single = removes ? "min-rows overwrite delete table query" : "min-rows";
    for (size_t i = 0; i < OPTIONS_COUNT; i++)
        if (parser->differs[i] && chxa_has_word(single, options[i].name, strncmp))
            return problem(parser, "--", options[i].name,
                           strcmp(options[i].name, "overwrite") == 0
                               ? " is given twice: put commas between partition ids"
                               : " is given twice, with different values");
    return true;
}

static bool check(struct parser *parser)
{
    const struct tool_args *args = parser->args;
    if (args->version || args->options.help)
        return true;
    if (args->command == TOOL_CMD_COUNT)
        return problem(parser, "no command given; chxa help lists all commands", "", "");
    const struct command *command = &commands[args->command];
    for (size_t i = 0; i < OPTIONS_COUNT; i++)
        if (parser->seen[i] && !(options[i].commands & (1u << args->command)))
            return problem(parser, command->name, " does not take --", options[i].name);
    bool many = strstr(command->operands, "…") != NULL;
    bool optional = command->operands[0] == '[' || args->command == TOOL_CMD_trial ||
                    (args->command == TOOL_CMD_retire && args->options.node.n);
    if (args->operands.n > 0 && command->operands[0] == '\0')
        return problem(parser, command->name, " takes no arguments: ", args->operands.items[0]);
    if (args->operands.n > 1 && !many)
        return problem(parser, "only one argument is allowed: ", args->operands.items[1], "");
    if (args->operands.n == 0 && command->operands[0] != '\0' && !optional)
        return many ? problem(parser, command->name, " needs at least one id", "")
                    : problem(parser, command->name, " needs one ", command->operands);
    return check_repeats(parser);
}

bool tool_args_parse(int argc, char *const *argv, struct tool_args *ret_args)
{
    *ret_args = (struct tool_args){.command = TOOL_CMD_COUNT};
    struct parser parser = {.argc = argc, .argv = argv, .at = 1, .args = ret_args};
    bool options_ended = false;
    for (; parser.at < argc; parser.at++) {
        const char *word = argv[parser.at];
        bool good = true;
        ret_args->n_literal += options_ended && ret_args->command != TOOL_CMD_COUNT;
        if (options_ended || word[0] != '-' || word[1] == '\0')
            good = take_operand(&parser, word);
        else if (strcmp(word, "--") == 0)
            options_ended = true;
        else if (word[1] == '-')
            good = take_long(&parser, word + 2);
        else
            good = take_short(&parser, word + 1);
        if (!good)
            return false;
    }
    return check(&parser);
}

/* ---- help ---- */

#define HELP_COLUMNS_MAX 100u

static const struct group {
    enum tool_command command;
    const char *title, *names;
} groups[] = {
#define TOOL_GROUP(command, title, names) {TOOL_CMD_##command, title, names},
#include "help.def"
};
#define GROUPS_COUNT (sizeof groups / sizeof groups[0])

static const char *doc_of(const struct option *option, enum tool_command command)
{
#define TOOL_OPTION_DOC(of_command, option_name, doc)                                              \
    if (command == TOOL_CMD_##of_command && strcmp(option->name, option_name) == 0)                \
        return doc;
#include "help.def"
    return option->doc;
}

/* Not indented: the shells' completion takes indented lines for options. */
static void print_examples(FILE *file, enum tool_command command)
{
#define TOOL_EXAMPLE(of_command, what, line)                                                       \
    if (command == TOOL_CMD_##of_command)                                                          \
        fprintf(file, "%s:\n$ %s\n\n", what, line);
#include "help.def"
}

static void print_option(FILE *file, const struct option *option, enum tool_command command,
                         unsigned width)
{
    char letter[] = "    ";
    if (option->letter)
        snprintf(letter, sizeof letter, "-%c, ", option->letter);
    char *name =
        tool_printf("%s--%s%s%s", letter, option->name, *option->value ? " " : "", option->value);
    text_wrap(file, tool_printf("  %-28s ", name), doc_of(option, command), width);
}

/* Prints a group of commands, or one of options, which it marks in `shown`. */
static void print_group(FILE *file, const struct group *group, unsigned width,
                        bool shown[OPTIONS_COUNT])
{
    fprintf(file, "%s:\n", group->title);
    for (char *rest = tool_strdup(group->names), *name; (name = strsep(&rest, " ")) != NULL;) {
        enum tool_command command = tool_command_find(name);
        const struct option *option = find_name(name, strlen(name));
        if (group->command == TOOL_CMD_COUNT) {
            assert(command < TOOL_CMD_COUNT);
            text_wrap(file, tool_printf("  %-10s ", name), commands[command].doc, width);
        } else {
            assert(option != NULL);
            print_option(file, option, group->command, width);
            shown[option - options] = true;
        }
    }
    fputc('\n', file);
}

void tool_help_print(FILE *file, enum tool_command command, unsigned width)
{
    bool is_general = command == TOOL_CMD_COUNT, has_groups = false, shown[OPTIONS_COUNT] = {0};
    width = width && width < HELP_COLUMNS_MAX ? width : HELP_COLUMNS_MAX;
    if (is_general) {
        fputs("usage: chxa COMMAND [OPTION…] [ARGUMENT…]\n\n", file);
        text_wrap(
            file, "",
            "Loads files into ClickHouse, checks a setup, and shows and repairs transactions.",
            width);
    } else {
        fprintf(file, "usage: chxa %s [OPTION…]%s%s\n\n", commands[command].name,
                *commands[command].operands ? " " : "", commands[command].operands);
        text_wrap(file, "", commands[command].doc, width);
    }
    fputc('\n', file);
    print_examples(file, command);
    for (size_t i = 0; i < GROUPS_COUNT; i++)
        if (groups[i].command == command) {
            print_group(file, &groups[i], width, shown);
            has_groups = true;
        }
    if (has_groups)
        fputs(is_general ? "Options of all commands; `chxa help COMMAND` lists the others:\n"
                         : "Other options:\n",
              file);
    for (size_t i = 0; i < OPTIONS_COUNT; i++)
        if (!shown[i] && options[i].commands != C_ALL && (options[i].commands & (1u << command)))
            print_option(file, &options[i], command, width);
    for (size_t i = 0; i < OPTIONS_COUNT; i++)
        if (!shown[i] && options[i].commands == C_ALL)
            print_option(file, &options[i], command, width);
    if (is_general)
        fputs("      --version                the version\n\n"
              "chxa(1) has the details; if a job hangs, begin at \"A stuck "
              "checkpoint\".\n" CHXA_MANUAL_PLACE,
              file);
}
