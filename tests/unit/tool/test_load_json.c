/* SPDX-License-Identifier: Apache-2.0
 *
 * JSON files: what is sent for each, or in which line it is refused.
 */
#include "lib/loader.h"
#include "lib/suite.h"

static const struct loader loader = {.columns = "a UInt8;b String", .format = ".JSONEachRow"};

/* In these tables, ' stands for ". */
static const char *quoted(const char *text)
{
    char *copy = tool_strdup(text);
    for (char *at = copy; (at = strchr(at, '\'')) != NULL;)
        *at = '"';
    return copy;
}

static const struct {
    const char *text, *sent;
} loads[] = {
    {"{'a':1}{'b':'}\\''} ,\n\n", "{'a':1}\n{'b':'}\\''}\n"},
    {"[{'a': 1},\n{'a': null}]\n[]", "{'a': 1}\n{'a': null}\n"},
    {"{' A ':1,'\\u0042':'x'}", "{'a':1,'b':'x'}\n"},
    {"{'A':'x','a':1}", "{'A':'x','a':1}\n"},
    {"{'a':1,'x':2}\n{'b':'','x':[3]}\n{}", "{'a':1,'x':2}\n{'b':'','x':[3]}\n{}\n"},
    {"{'count':1,'data':[{'a':1}],'next':null}", "{'a':1}\n"},
    {"{'a':1,'b':'','data':[{'a':2}]}", "{'a':1,'b':'','data':[{'a':2}]}\n"},
    {"{'a':7,'data':[{'a':1},{'b':'x'}]}", "{'a':1}\n{'b':'x'}\n"},
    {"{'data':[{'a':1,'b':''}],'a':7}", "{'a':1,'b':''}\n"},
    {"{'a':1,'b':'','x':[{'a':2,'b':''}]}{'a':3}",
     "{'a':1,'b':'','x':[{'a':2,'b':''}]}\n{'a':3}\n"},
    {"{'a':1,'b':'','x':{'a':2,'b':''}}", "{'a':1,'b':'','x':{'a':2,'b':''}}\n"},
    {"{'b':{'k':1}}", "{'b':{'k':1}}\n"},
    {"[]", ""},
};

START_TEST(a_file_is_sent_as)
{
    struct loaded loaded = loader_run(&loader, quoted(loads[_i].text), strlen(loads[_i].text));
    ck_assert_str_eq(loaded.fault.cause, "");
    ck_assert_str_eq(loaded.body, quoted(loads[_i].sent));
}
END_TEST

static const struct {
    const char *text;
    uint64_t line;
    const char *cause;
} refusals[] = {
    {"{'error':'gone'}", 1, "the keys name no column"},
    {"{'a':1,'b':''}\n{'error':'gone'}", 2, "the keys name no column"},
    {"{'a':1,'b':''}\r{'a':2,'c':''}\r{'a':3,'b':''}", 2, "and column b is missing"},
    {"{}", 1, "no keys"},
    {"{\n'b':'',\n'a':256\n}", 3, "out of range"},
    {"{'a':1.5}", 1, "not a whole number"},
    {"{'a':1}\n{'b':'\xe9'}", 2, "not UTF-8"},
    {"{'a':1}\n{'a':", 2, "never ends"},
    {"{'b':'x\n{'b':'y'}\n", 1, "does not end"},
    {"{'a':1,}", 1, "expected a key"},
    {"\n[{'a':1},", 2, "array never ends"},
    {"{'b':{'0':'x'},'B':{'0':'y'}}", 1, "whole columns"},
    {"{'b':{'0':'x','1':'y'}}", 1, "whole columns"},
    {"{'b':['x','y']}\n", 1, "whole columns"},
    {"{'a':1,'b':'','data':[{'a':2},{'b':''}]}", 1, "rows under \"data\""},
    {"\n{'a':1,'b':'','page':{'items':[{'A':2,'B':''}]}}", 2, "rows under \"page\""},
    {"<html>", 1, "expected an object"},
    {"[[1,'x']]", 1, "expected an object"},
    {"{'data':[{'a':1}],'exception':'Code: 241'}", 1, "ended with an error"},
    {"{'data':[{'a':1}]}\n{'data':[{'a':2}]}", 1, "does not end after its data"},
};

START_TEST(a_file_is_refused_in_line)
{
    struct loaded loaded =
        loader_run(&loader, quoted(refusals[_i].text), strlen(refusals[_i].text));
    ck_assert_msg(strstr(loaded.fault.cause, refusals[_i].cause), "%s", loaded.fault.cause);
    ck_assert_uint_eq(loaded.fault.line, refusals[_i].line);
}
END_TEST

static const struct {
    const char *type, *number, *cause; /* "": it loads */
} stamps[] = {
    {"Date", "20082", ""},
    {"Date", "45651", "spreadsheet"},
    {"DateTime", "45651.5", "spreadsheet"},
    {"DateTime", "1735084800", ""},
    {"DateTime", "20241225", "looks like a date"},
    {"DateTime64(3)", "20241225103000", "looks like a date"},
    {"DateTime64(3)", "1735084800", "1970"},
    {"DateTime64(3)", "1735084800000", ""},
    {"DateTime64(3)", "1728000000", ""},
    {"DateTime64(3)", "-86400000", ""},
    {"DateTime64(3)", "1735084800000000", "out of range"},
    {"DateTime64(0)", "1735084800", ""},
    {"Nullable(DateTime64(6))", "1735084800000", "1970"},
    {"DateTime64(9)", "1735084800000000000", ""},
};

/* In the second line, which the fast path sees first. */
START_TEST(a_number_for_a_date_is_plausible)
{
    const struct loader dates = {.columns = tool_printf("d %s", stamps[_i].type),
                                 .format = ".JSONEachRow"};
    const char *text = tool_printf("{\"d\":0}\n{\"d\":%s}\n", stamps[_i].number);
    struct loaded loaded = loader_run(&dates, text, strlen(text));
    ck_assert_msg(strstr(loaded.fault.cause, stamps[_i].cause), "%s", loaded.fault.cause);
    ck_assert_uint_eq(loaded.fault.line, *stamps[_i].cause ? 2 : 0);
}
END_TEST

int main(void)
{
    return suite_main(60, NULL, NULL, {a_file_is_sent_as, ROWS(loads)},
                      {a_file_is_refused_in_line, ROWS(refusals)},
                      {a_number_for_a_date_is_plausible, ROWS(stamps)});
}
