/* SPDX-License-Identifier: Apache-2.0
 *
 * See distributed_engine.h.
 */
#include "sql/distributed_engine.h"

#include "base/buf.h"
#include "base/mem.h"
#include "sql/insert_lexer.h"
#include "sql/sql.h"
#include "sql/table_engine.h"
#include "sql/table_text.h"

#include <stdlib.h>
#include <string.h>

enum argument { CLUSTER, DATABASE, TABLE, KEY, N_ARGUMENTS }; /* a storage policy may follow */

/* Reads a string, a name, or names joined by dashes: 18.16 shows the cluster a-b as `a - b`.
 * Returns NULL for anything else. */
static char *read_name(const char *text)
{
    struct insert_lexer lexer = {.text = text, .len = strlen(text)};
    struct token token = insert_lexer_next(&lexer);
    if (*text == '\'' && token.kind == TOKEN_STRING && token.end == lexer.len) {
        char *name = mem_strndup(text + 1, lexer.len - 2);
        sql_tsv_unescape(name);
        return name;
    }
    struct buf name = {0};
    for (char *word; (word = token_name(&lexer, &token)) != NULL;) {
        buf_puts(&name, word);
        free(word);
        token = insert_lexer_next(&lexer);
        if (token.kind == TOKEN_END)
            return buf_take(&name);
        if (!token_is_char(&lexer, &token, '-'))
            break;
        buf_puts(&name, "-");
        token = insert_lexer_next(&lexer);
    }
    buf_clear(&name);
    return NULL;
}

bool distributed_engine_read(const char *engine_full, struct distributed_engine *ret_engine)
{
    char *name, *list, *arguments[N_ARGUMENTS];
    if (!table_engine_split(engine_full, &name, &list))
        return false;
    bool good = strcmp(name, "Distributed") == 0;
    const char *at = list, *end = list + strlen(list);
    for (size_t i = 0; i < N_ARGUMENTS; i++) {
        const char *next = table_text_element(at, end);
        char *text = table_text_trimmed(at, next ? next : at);
        arguments[i] = i == KEY ? mem_strdup(text) : read_name(text);
        good = good && next && arguments[i];
        at = next && next < end ? next + 1 : end;
        free(text);
    }
    free(name);
    free(list);
    if (good)
        *ret_engine = (struct distributed_engine){arguments[CLUSTER], arguments[DATABASE],
                                                  arguments[TABLE], arguments[KEY]};
    for (size_t i = 0; !good && i < N_ARGUMENTS; i++)
        free(arguments[i]);
    return good;
}

static bool skip(const char **text, const char *prefix)
{
    bool has = strncmp(*text, prefix, strlen(prefix)) == 0;
    *text += has ? strlen(prefix) : 0;
    return has;
}

unsigned distributed_key_bits(const char *type)
{
    if (skip(&type, "SimpleAggregateFunction(")) {
        type += strcspn(type, ",");
        skip(&type, ", ");
    }
    skip(&type, "LowCardinality(");
    if (skip(&type, "Bool"))
        return 8;
    skip(&type, "U");
    unsigned long bits = skip(&type, "Int") ? strtoul(type, NULL, 10) : 0;
    return bits <= 64 ? (unsigned)bits : 0;
}
