/* SPDX-License-Identifier: Apache-2.0
 *
 * Times and integers: what a server gets that reads only basic times, and what one that reads more.
 */
#include "lib/loader.h"
#include "lib/suite.h"

#define MILLIS "DateTime64(3)"

/* NULL: unchanged; "!text": a part of the cause; else what is sent */
static const struct {
    const char *type, *value, *basic, *freely;
} values[] = {
    {"DateTime", "2024-03-04 10:00:00", NULL, NULL},
    {"DateTime", "2024-03-04T10:00:00Z", "1709546400", NULL},
    {"DateTime", "2024-03-04T12:00:00.9+02:00", "1709546400", NULL},
    {"DateTime", "2024-03-04 10:00:00.9", "2024-03-04 10:00:00", NULL},
    {"DateTime", "2024-03-04 12:00:00 GMT+2", "1709546400", "2024-03-04T10:00:00Z"},
    {"DateTime", "2024-03-04 12:00:00+0200", "1709546400", NULL},
    {"DateTime", "2024-03-04 08:00:00-02", "1709546400", NULL},
    {"DateTime", "2024-03-04 10:00:00 UTC", "1709546400", NULL},
    {"DateTime", "1709546400", NULL, NULL},
    {"DateTime", "1970-01-01T00:00:05Z", "0000000005", NULL},
    {"DateTime", "1970-01-01T00:00:00+01:00", "!out of range", "!out of range"},
    {"DateTime", "2106-02-07T06:28:16Z", "!out of range", "!out of range"},
    {"DateTime", "2024-03-04 13:00 AM", "!is not a date", NULL},
    {"DateTime", "2024-03-04 10", "!is not a date", NULL},
    {"DateTime", "2024-03-04 10:60", "!time of day", "!time of day"},
    {"DateTime", "2024-03-04 10:00:00+25:00", "!is not a date", NULL},
    {"DateTime", "2020-W53-7", "2021-01-03 00:00:00", "2021-01-03 00:00:00"},
    {"DateTime", "2021-W53-1", "!is not a date", NULL},
    {"DateTime", "2024-366T00", "2024-12-31 00:00:00", "2024-12-31 00:00:00"},
    {"DateTime", "2023-366", "!is not a date", "!is not a date"},
    {"DateTime", "202403041005", "2024-03-04 10:05:00", "2024-03-04 10:05:00"},
    {"DateTime", "19650304100500", "!out of range", "!out of range"},
    {"DateTime", "9999999999", "!out of range", "!out of range"},
    {"DateTime", "-5", "!out of range", "!out of range"},
    {MILLIS, "1709546400123", NULL, NULL},
    {MILLIS, "1709546400123456", "1709546400.123", "2024-03-04T10:00:00.123Z"},
    {MILLIS, "946684800000", "0946684800.000", "2000-01-01T00:00:00Z"},
    {MILLIS, "-1250.75", "-0000001250.750", "1969-12-31T23:39:09.250Z"},
    {MILLIS, "202403041005", "!several units", "!several units"},
    {MILLIS, "20240304100500123", "2024-03-04 10:05:00.123", "2024-03-04 10:05:00.123"},
    {MILLIS, "1969-12-31T23:59:59.5Z", "!Unix time", NULL},
    {MILLIS, "170954640000000000000", "!out of range", "!out of range"},
    {"DateTime64(6)", "946684800000", "!several units", "!several units"},
    {"DateTime64(9)", "2263-01-01T00:00:00Z", "!out of range", "!out of range"},
    {"Int64", "1.000000000000000000e+02", "100", "100"},
    {"Int64", "1.23457e+06", "!lost digits", "!lost digits"},
    {"Int64", "4E+12", "!lost digits", "!lost digits"},
    {"Int64", "1e-5", "!not a whole number", "!not a whole number"},
    {"Int128", "-170141183460469231731687303715884105728", NULL, NULL},
    {"Int128", "170141183460469231731687303715884105728", "!out of range", "!out of range"},
};

static void check(const char *type, const char *value, const char *setting, const char *result)
{
    struct loader loader = {
        .columns = tool_printf("v %s", type), .format = "TSV", .setting = setting};
    struct loaded loaded = loader_run(&loader, value, strlen(value));
    if (result && *result == '!')
        ck_assert_msg(strstr(loaded.fault.cause, result + 1), "%s: %s", value, loaded.fault.cause);
    else
        ck_assert_str_eq(loaded.body, tool_printf("%s\n", result ? result : value));
}

START_TEST(a_value_is_sent_as)
{
    check(values[_i].type, values[_i].value, "date_time_input_format=basic", values[_i].basic);
    check(values[_i].type, values[_i].value, NULL, values[_i].freely);
}
END_TEST

int main(void)
{
    return suite_main(60, NULL, NULL, {a_value_is_sent_as, ROWS(values)});
}
