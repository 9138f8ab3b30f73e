/* SPDX-License-Identifier: Apache-2.0
 *
 * Plans a load: the statement, compression and write id of each file.
 */
#include "load_plan.h"

#include "client/tool/tool.h"
#include "proto/text.h"

#include <ctype.h>
#include <inttypes.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>

struct suffix {
    const char *suffix, *name;
};
/* Encodings that a node can decompress; PROTOCOL.md lists them. */
static const struct suffix encodings[] = {
    {".gz", "gzip"}, {".zst", "zstd"}, {".lz4", "lz4"}, {".br", "br"}};
/* Encodings that a node cannot decompress. It would mistake the compressed bytes for rows. */
static const struct suffix foreign[] = {{".xz", "xz"},   {".bz2", "bzip2"},  {".sz", "snappy"},
                                        {".zip", "zip"}, {".Z", "compress"}, {".lzma", "lzma"}};
static const struct suffix formats[] = {
    {".csv", "CSV"},         {".tsv", "TabSeparated"},   {".jsonl", "JSONEachRow"},
    {".parquet", "Parquet"}, {".ndjson", "JSONEachRow"}, {".orc", "ORC"},
    {".avro", "Avro"},       {".arrow", "Arrow"},        {".native", "Native"},
    {".bin", "RowBinary"},   {".json", "JSONEachRow"},   {".tab", "TabSeparated"}};

/* If the first *bytes bytes of text end in a listed suffix, subtracts its length from *bytes and
 * returns its name. Otherwise returns NULL. */
static const char *find(const struct suffix *list, size_t n, const char *text, size_t *bytes)
{
    for (size_t i = 0; i < n; i++) {
        size_t length = strlen(list[i].suffix);
        if (*bytes > length && strncasecmp(text + *bytes - length, list[i].suffix, length) == 0) {
            *bytes -= length;
            return list[i].name;
        }
    }
    return NULL;
}
#define FIND(list, text, bytes) find(list, sizeof list / sizeof list[0], text, bytes)

/* For names that say too little for ClickHouse, but enough if the tool looks at the content:
 * x.parquet.gzip, or x.txt, as which Excel saves tabs. Returns NULL for others. */
static const char *guess_format(const char *path, size_t stem)
{
    static const struct suffix packings[] = {{".gzip", ""}, {".zstd", ""}, {".snappy", ""}};
    static const struct suffix texts[] = {{".txt", "TabSeparated"}};
    const char *format = FIND(packings, path, &stem) ? FIND(formats, path, &stem) : NULL;
    format = format ? format : FIND(texts, path, &stem);
    return format && load_format_named(format, false).family != LOAD_AS_IS ? format : NULL;
}

char *load_write_id(const char *path)
{
    const char *slash = strrchr(path, '/');
    const char *name = strcmp(path, "-") == 0 ? "stdin" : slash ? slash + 1 : path;
    char *id = tool_printf("%.200s", name);
    for (char *at = id; *at; at++)
        if (!isalnum((unsigned char)*at) && strchr("._-", *at) == NULL)
            *at = '_';
    return id;
}

/* ---- the statement ---- */

static bool is_word(const char *text)
{
    if (*text == '\0' || isdigit((unsigned char)*text))
        return false;
    for (; *text; text++)
        if (!isalnum((unsigned char)*text) && *text != '_')
            return false;
    return true;
}

const char *load_table_in_sql(const char *table)
{
    size_t database = strcspn(table, ".");
    if (strpbrk(table, "`\""))
        return table;
    if (table[database] == '\0')
        return load_quote(table, database, '`');
    const char *name = table + database + 1;
    return tool_printf("%s.%s", load_quote(table, database, '`'),
                       load_quote(name, strlen(name), '`'));
}

/* ---- the plan ---- */

static bool is_folder(const char *path)
{
    struct stat status;
    return stat(path, &status) == 0 && S_ISDIR(status.st_mode);
}

static const char *plan_file(const struct tool_options *options, struct load_plan *plan,
                             struct load_file *file)
{
    const char *path = file->path;
    size_t stem = strlen(path);
    if (options->content_encoding == NULL && FIND(foreign, path, &stem))
        return tool_printf(
            "load: chxad cannot decompress %.150s: decompress it first, into a file or a pipe. If "
            "it is not compressed, say --content-encoding none and --format",
            path);
    file->encoding = FIND(encodings, path, &stem);
    const char *format = options->format ? options->format : FIND(formats, path, &stem);
    if (format == NULL && !options->as_is)
        format = guess_format(path, stem);
    if (options->content_encoding)
        file->encoding =
            strcmp(options->content_encoding, "none") == 0 ? NULL : options->content_encoding;
    file->is_encoding_given = options->content_encoding != NULL;
    file->write_id = options->write_id ? options->write_id : load_write_id(path);
    if (options->query)
        file->query = options->query;
    else if (format == NULL && is_folder(path))
        return tool_printf("load: %.150s is a folder: name its files, as in %.150s%s*.csv", path,
                           path, path[strlen(path) - 1] == '/' ? "" : "/");
    else if (format == NULL)
        return tool_printf("load: unknown format of %.150s: give it with --format", path);
    else if (!is_word(format))
        return tool_printf("load: '%.150s' is not the name of a format", format);
    else
        file->query =
            tool_printf("INSERT INTO %s FORMAT %s", load_table_in_sql(options->table), format);
    if (!options->as_is && load_query_parse(file->query, &plan->query))
        file->format = load_format_named(plan->query.format, options->format || options->query);
    if (options->no_header)
        file->format.header = LOAD_HEADER_POSSIBLE;
    bool is_text = file->format.family != LOAD_AS_IS && file->format.family != LOAD_PARQUET;
    plan->has_text = plan->has_text || is_text;
    return NULL;
}

const char *load_plan_make(const struct tool_options *options, const char *const *operands,
                           size_t n_operands, struct load_plan *ret_plan)
{
    static const char *const standard_input = "-";
    if ((options->table == NULL) == (options->query == NULL))
        return "load needs --table and --format, or --query";
    if (options->query && options->format)
        return "load: leave out --format: it is part of --query";
    if (options->table && *options->table == '\0')
        return "load: --table is empty";
    bool is_select = n_operands == 0 && options->query && chxa_insert_selects(options->query);
    if (is_select && options->dry_run && options->overwrite == NULL)
        return "load: --dry-run is for files. To see the rows of an INSERT … SELECT, run its "
               "SELECT";
    if (n_operands == 0) {
        operands = &standard_input;
        n_operands = 1;
    }
    if (n_operands > 1 && options->write_id)
        return "load: --write-id is for one file";
    *ret_plan = (struct load_plan){
        .files = tool_alloc(n_operands * sizeof *ret_plan->files),
        .n_files = n_operands,
        .is_select = is_select,
        .needs_reading = options->delimiter || options->encoding || options->skip_lines.value ||
                         options->no_header || options->decimal_comma || options->date_order ||
                         options->backslash_quotes};
    json_t *seen = tool_keep_json(json_object()); /* number of files per write id */
    for (size_t i = 0; i < n_operands; i++) {
        struct load_file *file = &ret_plan->files[i];
        file->path = operands[i];
        const char *problem = plan_file(options, ret_plan, file);
        if (problem)
            return problem;
        int64_t n = member_number(seen, file->write_id) + 1;
        json_object_set_new(seen, file->write_id, json_integer(n));
        if (n > 1)
            file->write_id = tool_printf("%s:%" PRId64, file->write_id, n);
    }
    if (ret_plan->needs_reading && !ret_plan->has_text)
        return "load: --delimiter, --encoding and the like are for CSV, TSV and JSON, without "
               "--as-is, and with a plain INSERT … FORMAT";
    return NULL;
}
