/* SPDX-License-Identifier: Apache-2.0
 *
 * See view_calls.h.
 */
#include "sql/grants/view_calls.h"

#include "base/mem.h"
#include "proto/text.h"
#include "sql/walk.h"

#include <stdlib.h>
#include <string.h>

/* Each function may also have this ending. */
#define ON_CLUSTER "Cluster"

static const struct {
    const char *source, *functions;
} sources[] = {
    {"REMOTE", "remote remoteSecure cluster clusterAllReplicas"},
    {"URL", "url"},
    {"FILE", "file filesystem icebergLocal deltaLakeLocal paimonLocal"},
    {"S3", "s3 gcs oss cosn hudi iceberg icebergS3 deltaLake deltaLakeS3 paimon paimonS3"},
    {"HDFS", "hdfs icebergHDFS paimonHDFS"},
    {"AZURE", "azureBlobStorage icebergAzure deltaLakeAzure paimonAzure"},
    {"HIVE", "hive"},
    {"MYSQL", "mysql"},
    {"POSTGRES", "postgresql"},
    {"MONGO", "mongodb"},
    {"REDIS", "redis"},
    {"SQLITE", "sqlite"},
    {"ODBC", "odbc"},
    {"JDBC", "jdbc"},
};

/* A name before a list, as that of a table in its CREATE, has a space behind it. */
static bool is_called(const struct insert_lexer *lexer, const struct token *token)
{
    return token->kind == TOKEN_WORD && token->end < lexer->len && lexer->text[token->end] == '(';
}

enum view_right view_calls_right(const struct insert_lexer *lexer, const struct token *called)
{
    const char *name = lexer->text + called->begin;
    if (!is_called(lexer, called))
        return VIEW_NO_RIGHT;
    if (chxa_has_prefix(name, "dictGet") || token_is_word(lexer, called, "dictHas") ||
        token_is_word(lexer, called, "dictIsIn"))
        return VIEW_DICT_GET;
    if (chxa_has_prefix(name, "joinGet") || token_is_word(lexer, called, "dictionary"))
        return VIEW_SELECT;
    return VIEW_NO_RIGHT;
}

const char *view_calls_source(const struct insert_lexer *lexer, const struct token *called)
{
    if (!is_called(lexer, called))
        return NULL;
    size_t len = called->end - called->begin;
    char *name = mem_strndup(lexer->text + called->begin, len);
    const char *source = NULL;
    if (len > strlen(ON_CLUSTER) && strcmp(name + len - strlen(ON_CLUSTER), ON_CLUSTER) == 0)
        name[len - strlen(ON_CLUSTER)] = '\0';
    for (size_t i = 0; i < sizeof sources / sizeof *sources; i++)
        if (chxa_has_word(sources[i].functions, name, strncmp))
            source = sources[i].source;
    free(name);
    return source;
}

bool view_calls_need_grant(const char *text)
{
    struct walk walk = walk_of(text);
    while (walk_next(&walk))
        if (view_calls_right(&walk.lexer, &walk.token) ||
            view_calls_source(&walk.lexer, &walk.token))
            return true;
    return walk.token.kind == TOKEN_ERROR;
}

bool view_calls_constant(const char *text, const char *name, struct token *ret_string)
{
    struct walk walk = walk_of(text);
    struct token string = {0};
    size_t n_strings = 0;
    for (struct token opening = {0}; walk_next(&walk); opening = walk.earlier) {
        if (!walk_token_names(&walk, &walk.token, name) ||
            view_calls_right(&walk.lexer, &walk.earlier))
            continue;
        if (!walk_token_is(&walk, &opening, "WITH ,") || walk.earlier.kind != TOKEN_STRING ||
            !walk_is_behind(&walk, "AS"))
            return false;
        string = walk.earlier;
        n_strings++;
    }
    if (n_strings != 1 || walk.lexer.problem)
        return false;
    *ret_string = string;
    return true;
}
