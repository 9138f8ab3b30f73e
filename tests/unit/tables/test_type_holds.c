/* SPDX-License-Identifier: Apache-2.0
 *
 * Which types have all values of another.
 */
#include "tables/schema/type_holds.h"

#include "lib/suite.h"

/* The first holds the second, and not the other way round. */
static const char *const wider[][2] = {
    {"Int16", "UInt8"},
    {"UInt256", "UInt128"},
    {"Float32", "UInt16"},
    {"Float64", "Float32"},
    {"Decimal(10, 0)", "Int32"},
    {"Decimal(12, 4)", "Decimal(10, 2)"},
    {"Date32", "Date"},
    {"DateTime64(0)", "DateTime('UTC')"},
    {"DateTime64(6, 'UTC')", "DateTime64(3)"},
    {"Time64(3)", "Time"},
    {"Enum16('a' = 1, 'b\\', ' = 2, 'c' = 3)", "Enum8('b\\', ' = 2, 'c' = 3)"},
    {"String", "Enum8('a' = 1)"},
    {"LowCardinality(Nullable(String))", "LowCardinality(String)"},
    {"Map(String, Array(Nullable(Int64)))", "Map(LowCardinality(String), Array(Int8))"},
    {"Tuple(a Int16, `b c` String)", "Tuple(a Int8, `b c` String)"},
    {"SimpleAggregateFunction(sum, UInt128)", "SimpleAggregateFunction(sum, UInt64)"},
};

/* Neither holds the other. */
static const char *const apart[][2] = {
    {"UInt64", "Int8"},
    {"Int32", "UInt32"},
    {"Float32", "Int32"},
    {"Float64", "UInt64"},
    {"Float64", "Decimal(9, 2)"},
    {"Decimal(10, 4)", "Decimal(10, 2)"},
    {"Decimal(19, 0)", "UInt64"},
    {"DateTime", "Date"},
    {"DateTime64(3)", "Date32"},
    {"DateTime64(3)", "Time"},
    {"String", "FixedString(3)"},
    {"String", "Int8"},
    {"Enum8('a' = 2, 'b' = 3)", "Enum8('a' = 1)"},
    {"Enum8('b' = 1, 'c' = 2)", "Enum8('a' = 1)"},
    {"Int64", "Nullable(Int8)"},
    {"Array(Int8)", "Int8"},
    {"Tuple(b Int16)", "Tuple(a Int8)"},
    {"Tuple(Int8, Int8)", "Tuple(Int8)"},
    {"SimpleAggregateFunction(max, Int64)", "SimpleAggregateFunction(min, Int8)"},
    {"AggregateFunction(max, Int64)", "AggregateFunction(max, Int8)"},
    {"Array(", "Array()"},
    {"", "Int8"},
    {"Enum8('a", "Enum8"},
};

START_TEST(test_wider)
{
    ck_assert(type_holds(wider[_i][0], wider[_i][1]));
    ck_assert(!type_holds(wider[_i][1], wider[_i][0]));
}

START_TEST(test_apart)
{
    ck_assert(!type_holds(apart[_i][0], apart[_i][1]));
    ck_assert(!type_holds(apart[_i][1], apart[_i][0]));
}

int main(void)
{
    return suite_main(0, NULL, NULL, {test_wider, sizeof wider / sizeof *wider},
                      {test_apart, sizeof apart / sizeof *apart});
}
