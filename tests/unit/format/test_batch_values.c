/* SPDX-License-Identifier: Apache-2.0
 *
 * Which rows of a VALUES clause may be joined: literals of their column's type, and nothing else.
 */
#include "format/batch_values.h"
#include "lib/suite.h"

#include <stdio.h>
#include <string.h>

static struct values_type type_of(const char *type)
{
    return values_type_of(type, strlen(type));
}

/* One value, in a row of its own. */
static const struct {
    const char *type, *value;
    bool joins;
} values[] = {
    {"Int64", "1", true},
    {"Int64", "-1", true},
    {"Int64", "+1", false},
    {"Int64", "", false},
    {"Int64", "-", false},
    {"Int64", "1 ", true},
    {"Int64", " \n\t1\r", true},
    {"Int64", "1.0", false},
    {"Int64", "1+1", false},
    {"Int64", "'1'", false},
    {"Int64", "NULL", false},
    {"Int64", "DEFAULT", false},
    {"Int64", "now()", false},
    {"Int64", "1 /* one */", false},
    {"Int64", "1 -- one\n", false},
    {"Int64", "9223372036854775807", true},
    {"Int64", "9223372036854775808", false},
    {"Int64", "-9223372036854775808", true},
    {"Int64", "-9223372036854775809", false},
    {"Int8", "127", true},
    {"Int8", "128", false},
    {"Int8", "-128", true},
    {"UInt8", "255", true},
    {"UInt8", "256", false},
    {"UInt8", "-1", false},
    {"UInt64", "18446744073709551615", true},
    {"UInt64", "18446744073709551616", false},
    {"UInt64", "184467440737095516150", false},
    {"Nullable(Int32)", "NULL", true},
    {"Nullable(Int32)", "null", false},
    {"Nullable(Int32)", "7", true},
    {"LowCardinality(Nullable(String))", "NULL", true},
    {"LowCardinality(String)", "'a'", true},
    {"Float64", "1", true},
    {"Float64", "-1.5e-3", true},
    {"Float64", "1E+3", true},
    {"Float64", "1.", false},
    {"Float64", ".5", false},
    {"Float64", "1e", false},
    {"Float64", "nan", false},
    {"Decimal(18, 4)", "0.1234", true},
    {"Decimal(18, 4)", "0.12345", false},
    {"Decimal(18, 4)", "-12345678901234", true},
    {"Decimal(18, 4)", "123456789012345", false},
    {"Decimal(18, 4)", "1.", false},
    {"Decimal(4, 4)", "1", false},
    {"Decimal(2, 4)", "1", false},
    {"Decimal(18)", "1", false},
    {"Bool", "true", true},
    {"Bool", "1", false},
    {"String", "''", true},
    {"String", "'a,b)(;--'", true},
    {"String", "'it''s'", true},
    {"String", "'it\\'s \\\\'", true},
    {"String", "'a\\'", false},
    {"String", "'a", false},
    {"String", "'a' 'b'", false},
    {"String", "'a''", false},
    {"String", "'\\x41'", false},
    {"String", "'\\N'", false},
    {"String", "\"a\"", false},
    {"String", "5", false},
    {"FixedString(3)", "'abc'", false},
    {"Enum8('a' = 1)", "'a'", false},
    {"Array(Int8)", "[1]", false},
    {"Date", "'2024-02-29'", true},
    {"Date", "'2024-13-01'", false},
    {"Date", "'2024-1-1'", false},
    {"Date", "20240101", false},
    {"DateTime", "'2024-01-01 23:59:59'", true},
    {"DateTime('Europe/Berlin')", "'2024-01-01 00:00:00'", true},
    {"DateTime", "'2024-01-01 24:00:00'", false},
    {"DateTime", "'2024-01-01T00:00:00'", false},
    {"DateTime", "'2024-01-01'", false},
    {"DateTime", "'2024-01-01 00:00:00.5'", false},
    {"DateTime64(3)", "'2024-01-01 00:00:00.123'", true},
    {"DateTime64(3, 'UTC')", "'2024-01-01 00:00:00'", true},
    {"DateTime64(3)", "'2024-01-01 00:00:00.1234'", false},
    {"DateTime64(3)", "'2024-01-01 00:00:00.'", false},
    {"UUID", "'61f0c404-5cb3-11e7-907b-a6006ad3dba0'", true},
    {"UUID", "'61f0c404-5cb3-11e7-907b-a6006ad3dba'", false},
    {"UUID", "'61f0c4045cb311e7907ba6006ad3dba0'", false},
};

START_TEST(values_are_told_by_their_type)
{
    struct values_type type = type_of(values[_i].type);
    char body[200];
    snprintf(body, sizeof body, "(%s)", values[_i].value);
    ck_assert_msg((bool)values_join(&type, 1, body, strlen(body)) == values[_i].joins, "%s: %s",
                  values[_i].type, body);
}

/* Of an Int64 and a String. */
static const struct {
    const char *body;
    bool joins;
} bodies[] = {
    {"(1,'a')", true},
    {"(1,'a'),(2,'b')", true},
    {" ( 1 , 'a' )\n,\n( 2 , 'b' ) \n", true},
    {"(1,'a')(2,'b')", true}, /* two of them together */
    {"", false},
    {" ", false},
    {"(1,'a'),", false},
    {",(1,'a')", false},
    {"(1,'a'),,(2,'b')", false},
    {"(1,'a');", false},
    {"(1,'a');(2,'b')", false},
    {"(1,'a'),(2,'b'", false},
    {"(1,'a'),(2,'b", false},
    {"(1,'a'),(2", false},
    {"(1,'a'),(", false},
    {"(1)", false},
    {"(1,'a',2)", false},
    {"()", false},
    {"((1,'a'))", false},
    {"1,'a'", false},
    {"(1,'a') /* one */", false},
    {"(1,'a') -- one", false},
    {"(1,'a') x", false},
    {"\xEF\xBB\xBF(1,'a')", false},
    {"('a',1)", false},
};

START_TEST(rows_are_whole)
{
    const struct values_type types[] = {type_of("Int64"), type_of("String")};
    ck_assert_msg((bool)values_join(types, 2, bodies[_i].body, strlen(bodies[_i].body)) ==
                      bodies[_i].joins,
                  "%s", bodies[_i].body);
}

START_TEST(a_nul_is_no_end)
{
    const struct values_type types[] = {type_of("String"), type_of("UUID")};
    ck_assert(values_join(types, 1, "('a\0b')", 7));
    ck_assert(!values_join(types, 1, "('a\\\0')", 7));
    ck_assert(!values_join(types, 1, "('a')\0", 6));
    ck_assert(!values_join(types + 1, 1, "('\0')", 5));
    ck_assert(!values_join(types, 0, "()", 2));
}

int main(void)
{
    return suite_main(0, NULL, NULL, {values_are_told_by_their_type, ROWS(values)},
                      {rows_are_whole, ROWS(bodies)}, {a_nul_is_no_end, 1});
}
