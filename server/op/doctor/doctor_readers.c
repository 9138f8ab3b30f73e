/* SPDX-License-Identifier: Apache-2.0
 *
 * Reports the limited readers and the mutators of scratch tables (scratch/readers.h), with the REVOKEs for them.
 *
 * Only an operator is told the names, because ClickHouse does not show everybody its users and their
 * rights. It is a warning, because only some tables are refused: the checks of those fail.
 */
#include "op/doctor/doctor_private.h"

#include "base/mem.h"
#include "proto/member.h"
#include "scratch/readers.h"

#include <stdlib.h>

#define REFUSED "writes are refused into each table that is hidden, in whole or in part, from "
#define MUTABLE "too wide an ALTER DELETE stops the audits, INSERT … SELECT and native writes of "

struct inquiry {
    const struct coord *coord;
    json_t *finding;
    bool is_operator;
    void (*done)(void *arg);
    void *arg;
};

static void name_users(const struct inquiry *inquiry, const struct readers *readers,
                       const json_t *mutable)
{
    const struct coord *coord = inquiry->coord;
    bool lacks_wildcards = doctor_account_names(coord, coord->caps.version).lacks_wildcards;
    struct buf text = {};
    const char *user = nullptr;
    const json_t *limit = nullptr;
    json_object_foreach (readers_limited(readers), user, limit)
        buf_printf(&text, "%s%s (limited by %s)", text.len ? ", " : REFUSED, user,
                   json_string_value(limit));
    if (text.len)
        buf_printf(&text, ", who can read scratch tables%s",
                   lacks_wildcards ? ". Grant them single databases instead of *.*" : "");
    if (json_array_size(mutable))
        buf_printf(&text, "%s" MUTABLE, text.len ? "; " : "");
    for (size_t i = 0; i < json_array_size(mutable); i++)
        buf_printf(&text, "%s%s", i ? ", " : "", member_at(mutable, i));
    finding_set(inquiry->finding, DOCTOR_WARNING, "%s", buf_str(&text));
    json_t *remedy = readers_remedy(readers);
    for (size_t i = 0; i < json_array_size(remedy); i++)
        finding_take_grant(inquiry->finding, mem_strdup(member_at(remedy, i)));
    json_decref(remedy);
    buf_clear(&text);
}

static void loaded(void *arg, int code, struct error *error, struct readers *readers)
{
    struct inquiry *inquiry = arg;
    json_t *mutable = code ? nullptr : readers_find_mutable(readers);
    bool has_limited = code == 0 && json_object_size(readers_limited(readers));
    if (code)
        finding_fail(inquiry->finding, inquiry->coord, error);
    else if (!has_limited && json_array_size(mutable) == 0)
        finding_set(inquiry->finding, DOCTOR_OK,
                    "no user with limited access can read scratch tables");
    else if (inquiry->is_operator)
        name_users(inquiry, readers, mutable);
    else
        finding_set(inquiry->finding, DOCTOR_WARNING,
                    "%s. For their names and the REVOKE, run chxa doctor as an admin or operator",
                    has_limited ? REFUSED "some users who can read scratch tables"
                                : MUTABLE "some users");
    json_decref(mutable);
    readers_free(readers);
    inquiry->done(inquiry->arg);
    free(inquiry);
}

static void operator_told(void *arg, int code, struct error *)
{
    struct inquiry *inquiry = arg;
    const struct coord *coord = inquiry->coord;
    inquiry->is_operator = code == 0;
    if (coord->stopping) {
        struct error error = {};
        loaded(inquiry, error_set(&error, CHXA_E_CANCELLED, "the node is stopping"), &error,
               nullptr);
        error_clear(&error);
        return;
    }
    readers_load(coord->client, &coord->caps, coord->config->database,
                 scratch_pool_is_private(coord->pool), loaded, inquiry);
}

void doctor_readers(const struct doctor_request *request, json_t *finding, void (*done)(void *arg),
                    void *arg)
{
    struct inquiry *inquiry = mem_alloc(sizeof *inquiry);
    *inquiry =
        (struct inquiry){.coord = request->coord, .finding = finding, .done = done, .arg = arg};
    if (access_operate(request->caller, operator_told, inquiry))
        operator_told(inquiry, 0, nullptr);
}
