/* SPDX-License-Identifier: Apache-2.0
 *
 * chxa audit: has the node show a prepared transaction's rows as tables, and prints their names.
 */
#include "ask.h"
#include "load/load_query.h"
#include "proto/member.h"
#include "text.h"

#include <string.h>

static const char *quoted(const json_t *entry, const char *key)
{
    const char *name = member_text(entry, key);
    return text_safe(load_quote(name, strlen(name), '`'));
}

/* Prints one name a line, never cut, because people and scripts paste it into a query. */
static void print_tables(const json_t *answer)
{
    const json_t *entry = NULL;
    size_t i = 0;
    json_array_foreach (json_object_get(answer, "tables"), i, entry)
        printf("%s.%s\n", quoted(entry, "audit_database"), quoted(entry, "audit_table"));
    if (i == 0)
        tool_complain("the transaction writes no table that stores rows");
    json_array_foreach (json_object_get(answer, "left_out"), i, entry)
        tool_complain("warning: %s.%s is left out: %s", member_text(entry, "database"),
                      member_text(entry, "table"), member_text(entry, "reason"));
}

int tool_cmd_audit(struct tool *tool)
{
    if (tool->n_operands != 1)
        return tool_usage_error("audit takes the id of one prepared transaction");
    const char *xid = tool->operands[0];
    struct chxa_error error;
    json_t *answer = NULL;
    if (ask_check_id(xid) != TOOL_OK)
        return TOOL_USAGE;
    if (ask(tool, NULL, "POST", ask_txn_path(xid, "/audit"), NULL, &answer, &error) != TOOL_OK)
        return ask_failed(tool, xid, &error);
    if (tool->document)
        json_object_update(tool->document, answer);
    else
        print_tables(answer);
    return TOOL_OK;
}
