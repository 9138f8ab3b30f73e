/* SPDX-License-Identifier: Apache-2.0
 *
 * See ch_exception.h.
 */
#include "ch/ch_exception.h"

#include "base/mem.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

static const struct {
    int code;
    int number;
    const char *name;
} exceptions[] = {
#define CHXA_ERROR(number, name, http, xa, retry, outcome, text, ch_number, ch_name)               \
    {-(number), ch_number, #ch_name},
#include "proto/errors.def"
#undef CHXA_ERROR
    {0, 49, "LOGICAL_ERROR"},
};

/* Returns the number in a ClickHouse message ("Code: 27. …", "Code: 27, …"), or 0. */
static int own_number(const char *message)
{
    if (strncmp(message, "Code: ", 6) != 0 || !isdigit((unsigned char)message[6]))
        return 0;
    long number = strtol(message + 6, NULL, 10);
    return number > 0 && number < 100000 ? (int)number : 0;
}

static struct ch_exception with_text(int number, char *text)
{
    size_t at = strlen("Code: ");
    at += strspn(text + at, "0123456789");
    return (struct ch_exception){number, text, at + strspn(text + at, "., ")};
}

struct ch_exception ch_exception_new(int number, const char *name, const char *message)
{
    return with_text(number, mem_printf("Code: %d. DB::Exception: %s. (%s) (version chxa %s)",
                                        number, message, name, CHXA_VERSION));
}

struct ch_exception ch_exception_of(const struct error *error)
{
    const char *message = error_message(error);
    int own = error->code == CHXA_E_CLICKHOUSE_REJECTED ? own_number(message) : 0;
    size_t i = 0;
    while (exceptions[i].code && exceptions[i].code != error->code)
        i++;
    return own ? with_text(own, mem_strdup(message))
               : ch_exception_new(exceptions[i].number, exceptions[i].name, message);
}
