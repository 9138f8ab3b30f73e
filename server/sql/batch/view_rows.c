/* SPDX-License-Identifier: Apache-2.0
 *
 * See view_rows.h.
 */
#include "sql/batch/view_rows.h"

#include "base/mem.h"
#include "proto/text.h"
#include "sql/insert_lexer.h"
#include "sql/table_text.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

/* ClickHouse prints keywords in capitals. An ANY, RIGHT or FULL join looks at all left rows.
 * APPLY may name an aggregate function without calling it. */
static const char keywords[] = "HAVING LIMIT OFFSET DISTINCT OVER UNION INTERSECT EXCEPT ORDER ANY "
                               "RIGHT FULL PASTE ROLLUP CUBE GROUPING TOTALS APPLY";

/* How the names of aggregate functions begin. A view may use them without GROUP BY.
 * tests/e2e/batch/test_function_lists.py compares this list, and `calls` below, with ClickHouse's. */
static const char aggregates[] =
    "analysisOf anova any approx_ arbitrary arg array_agg array_concat_agg avg BIT_ bitwise_ "
    "bool_ boundingRatio categorical contingency corr count covar cramersV delta distinct entropy "
    "estimateCompression exponential first_val firstVal flameGraph gini group hierarchicalKMeans "
    "histogram intervalLength kolmogorov kurt largestTriangle last_val lastVal lttb mannWhitney "
    "max meanZ median merge min MVTEncode nothing quantile rankCorr regr retention sequence "
    "simpleLinear singleValue skew sparkbar ST_AsMVT ST_ConvexHull ST_Intersection ST_Union std "
    "stochastic string_agg studentT sum theilsU timeSeries topK uniq var welchT window";

/* How the names of settings begin that cut or limit what a SELECT makes of its whole block. */
static const char settings[] = "limit offset join_default_strictness additional_ max_rows_ "
                               "max_bytes_to_ max_bytes_in_ max_result_";

static bool begins_with_any(const char *name, const char *prefixes)
{
    for (size_t len; (len = strcspn(prefixes, " ")) > 0; prefixes += len + (prefixes[len] == ' '))
        if (strncasecmp(name, prefixes, len) == 0)
            return true;
    return false;
}

static bool ends_with(const char *name, const char *suffix)
{
    size_t len = strlen(name), n = strlen(suffix);
    return len > n && strcmp(name + len - n, suffix) == 0;
}

static enum view_rows rows_of_function(const char *name)
{
    if (chxa_has_word("count countIf sum sumIf sumMap min max any anyLast", name, strncasecmp) ||
        ends_with(name, "State") || ends_with(name, "StateIf"))
        return VIEW_ROWS_GROUPS;
    return begins_with_any(name, aggregates) ? VIEW_ROWS_DEPENDS : VIEW_ROWS_EACH;
}

static enum view_rows rows_of_word(const char *word, bool is_called, bool may_be_setting)
{
    if (chxa_has_word(keywords, word, strncmp) ||
        (may_be_setting && begins_with_any(word, settings)))
        return VIEW_ROWS_DEPENDS;
    if (strcmp(word, "GROUP") == 0)
        return VIEW_ROWS_GROUPS;
    return is_called ? rows_of_function(word) : VIEW_ROWS_EACH;
}

enum view_rows view_rows_of(const char *select)
{
    struct insert_lexer lexer = {.text = select, .len = strlen(select)};
    enum view_rows most = view_rows_sees_block(select) ? VIEW_ROWS_DEPENDS : VIEW_ROWS_EACH;
    bool has_settings = false;
    while (most != VIEW_ROWS_DEPENDS) {
        struct token token = insert_lexer_next(&lexer);
        if (token.kind == TOKEN_END || token.kind == TOKEN_ERROR)
            return token.kind == TOKEN_END ? most : VIEW_ROWS_DEPENDS;
        if (token.kind != TOKEN_WORD)
            continue;
        char *word = mem_strndup(select + token.begin, token.end - token.begin);
        enum view_rows rows = rows_of_word(word, select[token.end] == '(', has_settings);
        has_settings = has_settings || strcmp(word, "SETTINGS") == 0;
        most = rows > most ? rows : most;
        free(word);
    }
    return most;
}

bool view_rows_follow_order(const char *select)
{
    static const char commutative[] = "avg BIT_ corr count covar groupBit max median min quantile "
                                      "std sum uniq var";
    struct insert_lexer lexer = {.text = select, .len = strlen(select)};
    bool follows = view_rows_sees_block(select);
    while (!follows) {
        struct token token = insert_lexer_next(&lexer);
        if (token.kind == TOKEN_END || token.kind == TOKEN_ERROR)
            return token.kind == TOKEN_ERROR;
        if (token.kind != TOKEN_WORD)
            continue;
        char *word = mem_strndup(select + token.begin, token.end - token.begin);
        if (select[token.end] == '(')
            follows = strstr(word, "ArgM") ||
                      (begins_with_any(word, aggregates) && !begins_with_any(word, commutative));
        else
            follows = chxa_has_word("LIMIT OFFSET OVER PASTE APPLY", word, strncmp);
        free(word);
    }
    return true;
}

/* True if the text names the type JSON. Such a value is parsed as one of the types that earlier
 * rows had at its path, if it can be. */
static bool names_json_type(const char *text)
{
    for (const char *at = text; (at = strstr(at, "JSON")) != NULL; at++)
        if ((at == text || !table_text_is_word(at[-1])) && !table_text_is_word(at[strlen("JSON")]))
            return true;
    return false;
}

bool view_rows_sees_block(const char *text)
{
    static const char *const calls[] = {"rowNumberIn",
                                        "blockNumber(",
                                        "blockSize(",
                                        "blockSerializedSize(",
                                        "neighbor(",
                                        "runningDifference",
                                        "runningAccumulate(",
                                        "runningConcurrency(",
                                        "lowCardinalityIndices(",
                                        "lowCardinalityKeys(",
                                        "dumpColumnStructure(",
                                        "randConstant(",
                                        "isConstant(",
                                        NULL};
    for (const char *const *call = calls; *call; call++)
        if (strstr(text, *call))
            return true;
    return names_json_type(text);
}
