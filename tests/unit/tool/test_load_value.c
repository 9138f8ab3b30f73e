/* SPDX-License-Identifier: Apache-2.0
 *
 * Numbers and dates: which are left alone, which are spelled anew, and which are refused.
 */
#include "lib/loader.h"
#include "lib/suite.h"

enum variant { USUAL, OLD, COMMA, DAY_FIRST, JSON_NUMBER };

/* result: NULL if the value is good; "=text" for its new spelling; else a part of the problem */
static const struct {
    const char *type, *value, *result;
    enum variant variant;
} values[] = {
    {"UInt8", "255", NULL, USUAL},
    {"UInt8", "256", "out of range", USUAL},
    {"UInt8", "-1", "out of range", USUAL},
    {"Int8", "-128", NULL, USUAL},
    {"Int8", "128", "out of range", USUAL},
    {"Nullable(UInt64)", "18446744073709551615", NULL, USUAL},
    {"LowCardinality(Nullable(UInt64))", "18446744073709551616", "out of range", USUAL},
    {"Int256", "-100000000000000000000000000000000000", NULL, USUAL},
    {"Int32", "12-", "not a number", USUAL},
    {"Int32", "-", "not a number", USUAL},
    {"Int32", "-12.0", "=-12", USUAL},
    {"Int32", "12.5", "not a whole number", USUAL},
    {"Int32", "12.000", "not a whole number", USUAL},
    {"Int64", "9007199254740992.0", "not a whole number", USUAL},
    {"UInt8", "256.0", "out of range", USUAL},
    {"Float32", "3.4028235e38", NULL, USUAL},
    {"Nullable(Float32)", "-1e50", "out of range", USUAL},
    {"Float32", "1,5e50", "out of range", COMMA},
    {"Float64", "1e50", NULL, USUAL},
    {"Float64", "1e400", "out of range", USUAL},
    {"DateTime", "01022024", "not a date", OLD},
    {"DateTime", "202403", "not a date", OLD},
    {"DateTime", "202403", NULL, USUAL},
    {"DateTime", "86400", NULL, OLD},
    {"Int32", " 12", "=12", USUAL},
    {"Int32", "\\N", NULL, USUAL},
    {"Int32", "1.234", "=1234", COMMA},
    {"Float64", "-1.5E+3", NULL, USUAL},
    {"Float64", "-Infinity", NULL, USUAL},
    {"Float64", ".", "not a number", USUAL},
    {"Float64", "1.2.3", "not a number", USUAL},
    {"Decimal(9, 2)", "1,234", "has a comma", USUAL},
    {"Decimal(9, 2)", "1.0999999999999999", "=1.10", USUAL},
    {"Decimal(9, 2)", "19.999", "=20.00", JSON_NUMBER},
    {"Decimal(9, 2)", "-99.995", "=-100.00", USUAL},
    {"Decimal(9, 2)", "19.994", NULL, USUAL},
    {"Decimal(9, 2)", "19.99", NULL, USUAL},
    {"Decimal(9, 2)", ".005", "=0.01", USUAL},
    {"Decimal(9, 2)", "0.0009", NULL, USUAL},
    {"Decimal(9, 2)", "+000.095", "=0.10", USUAL},
    {"Decimal(9, 2)", "1.2345e1", "=12.35", USUAL},
    {"Decimal(9, 2)", "1996E-3", "=2.00", USUAL},
    {"Decimal(9, 2)", "1.005e3", NULL, USUAL},
    {"Decimal(9, 2)", "9e-99999999999999999999", NULL, USUAL},
    {"Decimal(9, 2)", "1.234,567", "=1234.57", COMMA},
    {"Nullable(Decimal(9, 0))", "0.5", "=1", USUAL},
    {"DateTime", "2106-02-07 06:28:15", NULL, USUAL},
    {"DateTime", "2106-02-07 23:00:00", "out of range", USUAL},
    {"DateTime", "1969-12-31 23:59:59", "out of range", USUAL},
    {"DateTime('Asia/Tokyo')", "2106-02-07 15:28:15", NULL, USUAL},
    {"DateTime('America/New_York')", "2106-02-07 06:00:00", "out of range", USUAL},
    {"DateTime('America/New_York')", "1969-12-31 19:00:00", NULL, USUAL},
    {"Float64", "-1.234.567,5", "=-1234567.5", COMMA},
    {"Float64",
     "1\xc2\xa0"
     "234,5",
     "=1234.5", COMMA},
    {"Float64", "12.5", "not a number with a decimal comma", COMMA},
    {"Float64", "0.125", "not a number with a decimal comma", COMMA},
    {"Date", "2024-02-29", NULL, USUAL},
    {"Date", "2023-02-29", "not a day", USUAL},
    {"Date", "2024-25-11", "not a day", USUAL},
    {"Date", "2149-06-06", NULL, USUAL},
    {"Date", "2149-06-06", "out of range", OLD},
    {"Date32", "1965-03-04", NULL, USUAL},
    {"Date", "0000-00-00", NULL, OLD},
    {"Date", "", "is empty", OLD},
    {"Date", "2024/1/5", NULL, USUAL},
    {"Date", "20240131", NULL, USUAL},
    {"Date", "1/31/2024", "=2024-01-31", USUAL},
    {"Date", "03.04.2024", "swapped", USUAL},
    {"Date", "03.04.2024", "=2024-04-03", DAY_FIRST},
    {"Date", "03/04/24", "four digits", DAY_FIRST},
    {"Date", "45355", "day number", USUAL},
    {"Date", "19000", NULL, JSON_NUMBER},
    {"Date", "1700000000000", "out of range", JSON_NUMBER},
    {"DateTime", "1700000000", NULL, OLD},
    {"DateTime", "1700000000000", "out of range", JSON_NUMBER},
    {"DateTime", "20240131", "=2024-01-31 00:00:00", OLD},
    {"DateTime('UTC')", "2024-01-31T10:00:00.5+02:00", NULL, USUAL},
    {"DateTime", "2024-01-31 10:00", "=2024-01-31 10:00:00", OLD},
    {"DateTime", "2024-01-31 25:00:00", "not a time", USUAL},
    {"DateTime", "31 Jan 2024 10:00", "=2024-01-31 10:00:00", USUAL},
    {"DateTime", "31 Jan 2024 10:00 MSK", NULL, USUAL},
    {"DateTime", "31 Jan 2024 10:00 MSK", "no offset", OLD},
    {"DateTime", "31 Jan 2024 10:00:00:5", "not a date", OLD},
    {"DateTime", "Jan 31 10:00:00", "not a date", USUAL},
    {"DateTime", "Jan 31 10:00:00 2024", "=2024-01-31 10:00:00", OLD},
    {"Date", "31\\/Jan\\/2024", "=2024-01-31", USUAL},
    {"Date", "Feb 29, 2024", "=2024-02-29", DAY_FIRST},
    {"Date", "Feb 29, 2023", "not a day", USUAL},
    {"Date", "0 Jan 0000", "not a day", USUAL},
    {"Date", "4 Mar 1965", "out of range", USUAL},
    {"Date", "25-Mar-26", "four digits", DAY_FIRST},
    {"Date", "Mar 2026", "not a date", USUAL},
    {"Date", "25 Ma 2026", "not a date", USUAL},
    {"Date", "25 Marcy 2026", "not a date", USUAL},
    {"Date", "25 Mar 2026x", "not a date", USUAL},
    {"Date", "25 Mar 4294969322", "not a date", USUAL},
    {"DateTime", "10:30", "not a date", USUAL},
    {"DateTime64(3)", "3/4/2024 1:00 PM", "=2024-04-03 13:00:00", DAY_FIRST},
    {"UUID", "zzzzzzzz-0000-0000-0000-000000000000", "not a UUID", OLD},
};

START_TEST(a_value_is_judged)
{
    enum variant variant = values[_i].variant;
    struct loader loader = {.columns = tool_printf("v %s", values[_i].type),
                            .options.decimal_comma = variant == COMMA,
                            .options.date_order = variant == DAY_FIRST ? "dmy" : NULL,
                            .is_old = variant == OLD};
    struct load_reading reading;
    struct load_bytes text = {0};
    struct load_value value;
    loader_reading(&loader, &reading);
    load_bytes_add(&text, values[_i].value, strlen(values[_i].value));
    load_bytes_seal(&text);
    const struct load_column *column = reading.table.columns;
    const char *result = values[_i].result;
    enum load_verdict verdict = load_value_check(&reading.notation, column, text.data, text.len,
                                                 variant == JSON_NUMBER, &value);
    ck_assert_int_eq(verdict, result == NULL   ? LOAD_VALUE_GOOD
                              : *result == '=' ? LOAD_VALUE_RESPELLED
                                               : LOAD_VALUE_BAD);
    if (result) {
        ck_assert(!load_value_is_plain(&reading.notation, column, text.data, text.len));
        ck_assert(*result == '=' ? strcmp(value.text, result + 1) == 0
                                 : strstr(value.problem, result) != NULL);
    }
    load_bytes_free(&text);
}
END_TEST

/* Without its padding and cut at the NUL, it would be a good date. */
START_TEST(a_value_is_not_cut_at_a_nul)
{
    static const char file[] = "n,at\n1,31 Jan 2024\0 10:00 \n";
    struct loader loader = {.columns = "n Int8;at DateTime", .format = "CSV"};
    struct loaded loaded = loader_run(&loader, file, sizeof file - 1);
    ck_assert_int_eq(loaded.fault.code, CHXA_ERR_CLICKHOUSE_REJECTED);
    ck_assert_ptr_nonnull(strstr(loaded.fault.cause, "has a NUL byte"));
}
END_TEST

int main(void)
{
    return suite_main(60, NULL, NULL, {a_value_is_judged, ROWS(values)},
                      {a_value_is_not_cut_at_a_nul, 1});
}
