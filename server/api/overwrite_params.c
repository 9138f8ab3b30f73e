/* SPDX-License-Identifier: Apache-2.0
 *
 * See overwrite_params.h.
 */
#include "api/overwrite_params.h"

#include "api/write_params.h"
#include "base/mem.h"
#include "record/record_overwrite.h"
#include "sql/own_settings.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

/* ---- the statement ---- */

static char **place_of(struct overwrite_settings *settings, const char *name)
{
    return strcmp(name, "chxa_overwrite") == 0    ? &settings->value
           : strcmp(name, "chxa_views") == 0      ? &settings->views
           : strcmp(name, "chxa_compact") == 0    ? &settings->compact
           : strcmp(name, "chxa_copies") == 0     ? &settings->copies
           : strcmp(name, "chxa_copies_min") == 0 ? &settings->copies_min
                                                  : NULL;
}

static bool take_setting(void *arg, const struct insert_setting *setting)
{
    struct overwrite_settings *settings = arg;
    char **place = place_of(settings, setting->name);
    if (place == NULL)
        return false;
    settings->differ |= *place && strcmp(*place, setting->value) != 0;
    mem_replace(place, setting->value);
    return true;
}

void overwrite_settings_take(struct http_request *request, const char *statement,
                             struct overwrite_settings *settings)
{
    settings->statement =
        own_settings_take(statement, write_params_find, request, take_setting, settings);
}

void overwrite_settings_clear(struct overwrite_settings *settings)
{
    free(settings->statement);
    free(settings->value);
    free(settings->views);
    free(settings->compact);
    free(settings->copies);
    free(settings->copies_min);
    *settings = (struct overwrite_settings){0};
}

/* ---- the request ---- */

/* Returns false if a field of that name has another value than *value. */
static bool take_value(const struct http_field *fields, size_t n, const char *name,
                       const char **value)
{
    for (size_t i = 0; i < n; i++) {
        if (strcasecmp(fields[i].name, name) != 0)
            continue;
        if (*value && strcmp(*value, fields[i].value) != 0)
            return false;
        *value = fields[i].value;
    }
    return true;
}

/* The same for a URL parameter and its header. */
static bool take_option(const struct http_head *head, const char *param, const char *header,
                        const char **value)
{
    return take_value(head->params, head->n_params, param, value) &&
           take_value(head->headers, head->n_headers, header, value);
}

int overwrite_params_read(const struct http_request *request, const char *param,
                          const struct overwrite_settings *settings, const char **views,
                          struct coord_overwrite *ret_overwrite, struct error *error)
{
    const struct http_head *head = http_request_head(request);
    const char *value = settings ? settings->value : NULL;
    const char *set_views = settings ? settings->views : NULL;
    if (settings && (settings->differ || (set_views && *views && strcmp(set_views, *views) != 0)))
        return error_set(error, CHXA_E_INVALID_REQUEST,
                         "one of the chxa_… settings is given twice, with different values");
    if (set_views)
        *views = set_views;
    bool overwrites_views = *views && strcmp(*views, "overwrite") == 0;
    if (!take_option(head, param, OVERWRITE_HEADER, &value))
        return error_set(error, CHXA_E_INVALID_REQUEST,
                         "%s is given twice: put commas between partition ids", param);
    const char *views_param = chxa_has_prefix(param, "chxa_") ? "chxa_views" : "views";
    const char *said = *views;
    if (value && !take_option(head, views_param, "X-Chxa-Views", &said))
        return error_set(error, CHXA_E_INVALID_REQUEST, "%s is given twice, with different values",
                         views_param);
    if (value == NULL && overwrites_views)
        return error_set(error, CHXA_E_INVALID_REQUEST,
                         "views=overwrite needs %s on the same write", param);
    char *parsed = value ? overwrite_parse(value) : NULL;
    bool is_good = value == NULL || parsed;
    free(parsed);
    if (!is_good)
        return error_set(error, CHXA_E_INVALID_REQUEST,
                         "%s must be all, written, or partition ids as in "
                         "system.parts.partition_id, with commas between them",
                         param);
    *ret_overwrite = (struct coord_overwrite){.value = value, .views = COORD_VIEWS_UNSAID};
    if (*views)
        ret_overwrite->views = overwrites_views ? COORD_VIEWS_OVERWRITE : COORD_VIEWS_KEEP;
    if (overwrites_views)
        *views = "apply";
    return 0;
}
