/* SPDX-License-Identifier: Apache-2.0
 *
 * The doctor's findings, and the GRANT statements that would mend them (doctor_private.h).
 */
#include "op/doctor/doctor_private.h"

#include "base/mem.h"
#include "ch/ch_denial.h"
#include "ch/ch_version.h"
#include "proto/member.h"
#include "scratch/mirror.h"
#include "sql/sql.h"

#include <stdlib.h>
#include <string.h>

static const char *const status_names[] = {
    [DOCTOR_OK] = "ok",
    [DOCTOR_SKIPPED] = "skipped",
    [DOCTOR_WARNING] = "warning",
    [DOCTOR_FAILED] = "failed",
};

/* Returns the text as a JSON string, and frees it. If it is not UTF-8, bytes outside ASCII become
 * '?', because names and ClickHouse's messages may have any bytes. */
static json_t *text_json(char *text)
{
    json_t *json = json_string(text);
    for (char *at = text; json == NULL && *at; at++)
        if ((unsigned char)*at >= 0x80)
            *at = '?';
    json = json ? json : json_string(text);
    free(text);
    return json;
}

json_t *finding_new(const char *name)
{
    return json_pack("{s:o, s:s, s:s, s:[]}", "name", text_json(mem_strdup(name)), "status",
                     status_names[DOCTOR_OK], "message", "", "grants");
}

enum doctor_status finding_status(const json_t *finding)
{
    enum doctor_status status = DOCTOR_OK;
    while (status < DOCTOR_FAILED &&
           strcmp(status_names[status], member_text(finding, "status")) != 0)
        status++;
    return status;
}

void finding_set(json_t *finding, enum doctor_status status, const char *format, ...)
{
    if (status < finding_status(finding))
        return;
    va_list args;
    va_start(args, format);
    json_object_set_new(finding, "message", text_json(mem_vprintf(format, args)));
    va_end(args);
    json_object_set_new(finding, "status", json_string(status_names[status]));
}

void finding_grant(json_t *finding, const char *format, ...)
{
    struct buf sql = {0};
    va_list args;
    va_start(args, format);
    sql_vput(&sql, format, args);
    va_end(args);
    json_t *grants = json_object_get(finding, "grants"), *grant = text_json(buf_take(&sql));
    size_t i = 0;
    while (i < json_array_size(grants) && !json_equal(json_array_get(grants, i), grant))
        i++;
    if (i == json_array_size(grants))
        json_array_append(grants, grant);
    json_decref(grant);
}

struct grant_names doctor_account_names(const struct coord *coord, const char *version)
{
    return (struct grant_names){.user = coord->config->clickhouse_user,
                                .scratch = coord->config->database,
                                .lacks_wildcards =
                                    ch_version_compare(version ? version : "", "24.10") < 0};
}

void finding_take_grant(json_t *finding, char *statement)
{
    finding_grant(finding, "%s", (char *)mem_made(statement));
    free(statement);
}

void finding_grant_need(json_t *finding, const struct coord *coord, enum grant_id need,
                        const char *version)
{
    const struct grant_names names = doctor_account_names(coord, version);
    finding_take_grant(finding, grant_statement(need, &names));
}

/* Returns what `make` gives for the grant's holder in this request. */
static char *statement_for(const struct doctor_request *request, enum grant_id id,
                           const char *database, const char *table,
                           char *(*make)(enum grant_id, const struct grant_names *))
{
    struct grant_names names = doctor_account_names(request->coord, request->coord->caps.version);
    char *inbox = inbox_database(names.scratch, doctor_user(request));
    if (grant_rows[id].holder == GRANT_TO_WRITER)
        names.user = doctor_user(request);
    names.database = database;
    names.table = table;
    names.inbox = inbox;
    char *statement = mem_made(make(id, &names));
    free(inbox);
    return statement;
}

void finding_grant_listed(json_t *finding, const struct doctor_request *request, enum grant_id id,
                          const char *database)
{
    finding_take_grant(finding, statement_for(request, id, database, NULL, grant_statement));
}

void doctor_check_grant(const struct doctor_request *request, enum grant_id id,
                        const struct ch_table *table, ch_answer_cb *done, void *arg)
{
    char *check = statement_for(request, id, table ? table->database : NULL,
                                table ? table->table : NULL, grant_check);
    struct buf sql = {0};
    buf_puts(&sql, check);
    free(check);
    doctor_ask(request->coord, grant_rows[id].holder == GRANT_TO_WRITER ? request->caller : NULL,
               &sql, done, arg);
}

static void grant_of_clickhouse(json_t *finding, const struct coord *coord, const char *message)
{
    char *what, *object;
    if (!ch_denial_read(message, NULL, &what, &object))
        return;
    char *database = mem_strndup(object, strcspn(object, "."));
    const char *version = coord->caps.version;
    if (strcmp(database, coord->config->database) == 0)
        finding_grant_need(finding, coord, GRANT_SCRATCH, version);
    else if (mirror_owns(coord->config->database, database) ||
             inbox_owns(coord->config->database, database))
        finding_grant_need(finding, coord, GRANT_MIRRORS, version);
    else if (strcmp(what, "TABLE ENGINE") == 0)
        finding_grant_need(finding, coord, GRANT_ENGINES, version);
    else if (strcmp(database, "system") == 0)
        finding_grant_need(finding, coord, GRANT_SYSTEM, version);
    else
        finding_grant(finding, "GRANT %s ON %s TO %i", what, object,
                      coord->config->clickhouse_user);
    free(database);
    free(object);
    free(what);
}

void finding_fail(json_t *finding, const struct coord *coord, const struct error *error)
{
    finding_set(finding, DOCTOR_FAILED, "%s", error_message(error));
    json_object_set_new(finding, "code", json_string(chxa_error_name(error->code)));
    if (error->grant)
        finding_grant(finding, "%s", error->grant);
    else
        grant_of_clickhouse(finding, coord, error_message(error));
}
