/* SPDX-License-Identifier: Apache-2.0
 *
 * See ch_exception.h.
 */
#include "ch/ch_exception.h"

#include "base/mem.h"
#include "ch/ch_codes.h"
#include "proto/causes.h"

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
    /* The number for BLOCKED says that the outcome is unknown. */
    int code = error->causes & CAUSE_STILL_OPEN ? CHXA_E_INVALID_REQUEST : error->code;
    size_t i = 0;
    while (exceptions[i].code && exceptions[i].code != code)
        i++;
    return own ? with_text(own, mem_strdup(message))
               : ch_exception_new(exceptions[i].number, exceptions[i].name, message);
}

int ch_exception_retry_status(int number)
{
    /* Bad statements and rows, unknown names and refused logins. All others get 500. */
    static const int lasting[] = {6,   8,   15,  25,  26,  27,  36,  37,  38,  41,  44,  46,
                                  47,  48,  50,  53,  56,  60,  62,  63,  72,  73,  78,  81,
                                  115, 117, 123, 152, 167, 168, 192, 193, 194, 223, 229, 321,
                                  336, 376, 381, 427, 441, 511, 512, 516, 675, 676, 779};
    for (size_t i = 0; i < sizeof lasting / sizeof *lasting; i++)
        if (lasting[i] == number)
            return 0;
    if (number == CH_CANNOT_OPEN_FILE || number == CH_SOCKET_TIMEOUT ||
        number == CH_CANNOT_SCHEDULE_TASK)
        return 503;
    return number == CH_TIMEOUT_EXCEEDED ? 408 : 500;
}
