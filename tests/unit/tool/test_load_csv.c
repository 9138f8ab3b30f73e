/* SPDX-License-Identifier: Apache-2.0
 *
 * CSV and TSV files: what is sent for each, or in which line it is refused.
 */
#include "lib/loader.h"
#include "lib/suite.h"

#define PEOPLE "name String;city String"
#define SALES  "name String;day Date;amount Float64"
#define SUMS   "name String;city String;n Float64"
#define GAPS   "n Nullable(Float64);day Nullable(Date)"
#define TWO    "a,x,1\nb,y,2\n"
#define ANN    "Ann,Oslo\n"

static const struct {
    const char *columns, *format, *text, *sent;
    const char *listed; /* in the statement or the settings; or NULL */
} loads[] = {
    {PEOPLE, "CSV", "Ann,Oslo", ANN, "INTO t /*"},
    {PEOPLE, "CSV", "\n \nAnn,Oslo\r\n,\n\x1a", "Ann,Oslo\r\n", NULL},
    {PEOPLE, "CSV", "Ann,Oslo\rBo,Rome\n", ANN "Bo,Rome\n", NULL},
    {PEOPLE, "CSV", " CITY , \"Name\" \nOslo,Ann\n", "Oslo,Ann\n", "(`city`, `name`)"},
    {PEOPLE, "CSV", "name,age,city,\nAnn,7,Oslo,\nBo,8,Rome\n", ANN "Bo,Rome\n", NULL},
    {PEOPLE, "CSV", "Name,name,city\nx,Ann,Oslo\n", ANN, NULL},
    {PEOPLE, "CSV", "Ann,Oslo,,\n", ANN, NULL},
    {PEOPLE, "CSV", "name,city\nString,String\n" ANN, ANN, NULL},
    {PEOPLE, "CSV", "sep=|\r\nAnn|a,b\n", "Ann|a,b\n", "format_csv_delimiter=|"},
    {PEOPLE, "CSV", "name city\nAnn a,b\n", "Ann,\"a,b\"\n", NULL},
    {PEOPLE, "CSV", "name\tcity\nAnn\t5\" a,b\n", "Ann,\"5\"\" a,b\"\n", NULL},
    {PEOPLE, "CSV", "Ann,a;name\n", "Ann,a;name\n", NULL},
    {PEOPLE, "CSV", "'name','city'\n'Ann','a,b'\n", "'Ann','a,b'\n", "single_quotes=1"},
    {PEOPLE, "CSV", ANN "\xef\xbb\xbf" ANN, ANN ANN, NULL},
    {PEOPLE, "CSV", "\"\",\"\"\n", "\"\",\"\"\n", NULL},
    {PEOPLE, "CSVWithNames", "\"Q1\" report\nCity,today\n\nname;city\nAnn;Oslo\n", "Ann;Oslo\n",
     NULL},
    {PEOPLE, "CSVWithNames", ",name\n0,Ann\n1,Bo\n", "Ann\nBo\n", "(`name`)"},
    {"order_id UInt8;a String", "CSV", "Order ID,A\n1,x\n", "1,x\n", NULL},
    {"a Nullable(UInt8);b Nullable(String)", "CSV", "1,x\n,\n\n", "1,x\n,\n", NULL},
    {"word String", "CSV", "a;b\nword\n", "a;b\nword\n", NULL},
    {"word String", "TSV", "a\n\nb\n", "a\n\nb\n", NULL},
    {"name String;n UInt8", "CSV", "name,1\nTotal,7\n", "name,1\nTotal,7\n", NULL},
    {SALES, "CSV", "a, 2024-01-31 ,\" 1.5\"\n", "a,2024-01-31,\"1.5\"\n", NULL},
    {PEOPLE, "TSV", "a\\tb\\\nc\t\\N\r\n", "a\\tb\\\nc\t\\N\n", "FORMAT TabSeparated"},
    {PEOPLE, "TSV", "a\rb\t\"Oslo, N\"\n", "a\rb\t\"Oslo, N\"\n", NULL},
    {PEOPLE, "TSV", "C:\\Users\\data\tx\n", "C:\\\\Users\\\\data\tx\n", NULL},
    {PEOPLE, "TSV", "\"name\"\t\"city\"\n\"Ann\"\t\"C:\\new\"\n", "\"Ann\",\"C:\\new\"\n",
     "FORMAT CSV"},
    {PEOPLE, "TSVRaw", "a\\\tb\n", "a\\\tb\n", "FORMAT TabSeparatedRaw"},
    {PEOPLE, ".TSV", "name\tcity\none\\ntwo\tA\\tb\n", "one\\ntwo\tA\\tb\n", NULL},
    {PEOPLE, "TSV", "CORP\\tom\t\\\\\\\\nas\\\\x\n", "CORP\\tom\t\\\\\\\\nas\\\\x\n", NULL},
    {GAPS, "CSV", "\"NULL\",null\n1,\n", "\\N,\\N\n1,\n", NULL},
    {GAPS, "TSV", "NULL\t\n", "\\N\t\\N\n", NULL},
    {"name String;n UInt8", "CSV", "Total,7\nBP,3\nEni,5\n", "Total,7\nBP,3\nEni,5\n", NULL},
    {SUMS, "CSV", "c,z,3\n" TWO, "c,z,3\n" TWO, NULL},
    {SUMS, "CSV", "Total Wine,z,3\n" TWO, "Total Wine,z,3\n" TWO, NULL},
    {SUMS, "CSV", TWO "c,,3\n", TWO "c,,3\n", NULL},
    {SUMS, "CSV", TWO "Total,Paris,7\n", TWO "Total,Paris,7\n", NULL},
    {SUMS, "CSV", TWO "Total 2024,,4\n", TWO "Total 2024,,4\n", NULL},
    {SUMS, "CSV", TWO "All,,3\nc,z,1\n", TWO "All,,3\nc,z,1\n", NULL},
    {"id UInt8;a String", "CSV", "1,a\n2,b\n3,\n", "1,a\n2,b\n3,\n", NULL},
    {"id UInt8;a String", "CSV", "1,a\n2,b\n3,Total Recall\n", "1,a\n2,b\n3,Total Recall\n", NULL},
    {"a String;b FixedString(2)", "CSV", "x,\xff\xfe\n", "x,\xff\xfe\n", NULL},
};

START_TEST(a_file_is_sent_as)
{
    struct loader loader = {.columns = loads[_i].columns, .format = loads[_i].format};
    struct loaded loaded = loader_run(&loader, loads[_i].text, strlen(loads[_i].text));
    ck_assert_str_eq(loaded.fault.cause, "");
    ck_assert_str_eq(loaded.body, loads[_i].sent);
    const char *all = tool_printf("%s %s", loaded.statement, loaded.settings);
    ck_assert_msg(loads[_i].listed == NULL || strstr(all, loads[_i].listed), "%s", all);
}
END_TEST

static const struct {
    const char *columns, *format, *text;
    uint64_t line;
    const char *cause;
} refusals[] = {
    {PEOPLE, "CSVWithNames", ANN, 1, "names no column"},
    {PEOPLE, "CSV", "name,town\n" ANN, 1, "\"town\" is no column of t, and column city is missing"},
    {PEOPLE, "CSV", "name,\n" ANN, 1, "column city is missing"},
    {PEOPLE, "CSV", "name,city,city\nAnn,a,b\n", 1, "column city twice"},
    {PEOPLE, "CSV", ANN "name,city\n" ANN, 2, "lines above it look like rows"},
    {PEOPLE, "CSV", "name,city\n" ANN "City,Name\n", 3, "is a header"},
    {PEOPLE, "CSV", ANN "Bo\n", 2, "1 field, but the table has 2"},
    {PEOPLE, "CSV", "name,city\n\"a\nb\",c\nBo,Rome,Italy\n", 4, "3 fields, but the header has 2"},
    {PEOPLE, "CSV", ANN "Bo,\"Rome\nCy,\"Bern\"\n", 2, "a value of line 3"},
    {PEOPLE, "CSV", ANN "\"Bo\" B,Rome\n", 2, "follows the closing quote"},
    {PEOPLE, "CSV", ANN "\"a\rb\n\xe9\",c\n", 4, "not UTF-8"},
    {PEOPLE, "CSV", "{\"error\":\"gone\",\"code\":4}\n", 1, "is JSON"},
    {"line String", "CSV", "\n<!DOCTYPE html>\n", 2, "web page"},
    {"name String;n Float64", "CSV", "Ann;12,5\n", 1, "by commas or by semicolons"},
    {"name String;n Float64", "CSV", "a,1.5\nb,2\nTotal,3.5\n\n", 3, "totals"},
    {SALES, "CSV", "a,2024-01-01,1\nb,2024-01-01,2\nc,2024-01-01,4\n,,7\n", 4, "totals"},
    {"region String;n UInt8", "CSV", "region,n\nTotal,60\nNorth,10\nSouth,20\nWest,30\n", 2,
     "totals"},
    {"region String;n UInt8", "CSV", "North,10\nSouth,20\nTotal,65\nWest,35\n", 3, "totals"},
    {"region String;n UInt8", "CSV", "All regions,7\na,1\nAll Saints,2\nb,4\n", 1, "totals"},
    {SUMS, "CSV", ",,3\n" TWO, 1, "totals"},
    {SUMS, "CSV", "Total,,99\n" TWO, 1, "totals"},
    {SUMS, "CSV", "Total,EUR,3\n" TWO "Average,,1.5\n", 1, "totals"},
    {SUMS, "CSV", "Total,,7\nNorth Total,,3\n" TWO "South Total,,4\nc,z,4\n", 2, "totals"},
    {SUMS, "CSV", TWO ",,3\n", 3, "totals"},
    {SUMS, "CSV", TWO "Total,-,3\n", 3, "totals"},
    {SUMS, "CSV", TWO "Total,EUR,3\n", 3, "totals"},
    {SUMS, "CSV", TWO "Total 2024,,3\n", 3, "totals"},
    {SUMS, "CSV", TWO "Total (2 rows),,3\n\nMade today,,\n", 3, "totals"},
    {SUMS, "CSV", TWO "Total,,3\nAverage,,1.5\n", 3, "totals"},
    {SUMS, "CSV", TWO "Subtotal,,3\nc,z,1\n", 3, "totals"},
    {"name String;n UInt8", "CSV", "a,1\nb,2\nAll,3\nMean,1\n", 3, "totals"},
    {"id UInt8;a String;n UInt8", "CSV", "1,a,2\n2,b,3\n,,5\n", 3, "totals"},
    {PEOPLE, ".TSV", "name\tcity\na\tCORP\\tom\n", 2, "backslashes"},
    {PEOPLE, ".TSV", "name\tcity\na\tdocs\\file.txt\n", 2, "backslashes"},
    {PEOPLE, "TSV", "a\t\\\\nas\\Films\n", 1, "backslashes"},
    {SALES, "CSV", "Who,When,How much\n", 1, "\"When\" is not a date"},
    {"x String;y String;z String", "CSV", "a,b,\"c\nd,e,f\ng,h,5\"\n", 1, "only ends in line 3"},
    {PEOPLE, "CSV", "BZh11AY&SY\x81\t\x01", 0, "bzip2"},
    {PEOPLE, "CSV", "\x81\x02\t\x01\xff", 1, "not UTF-8"},
    {PEOPLE, "TSV", "a\tC:\\new\n", 1, "backslashes"},
    {PEOPLE, ".TSV", "name\tcity\nc\t\"Oslo, N\"\n", 2, "is in quotes"},
};

START_TEST(a_file_is_refused_in_line)
{
    struct loader loader = {.columns = refusals[_i].columns, .format = refusals[_i].format};
    struct loaded loaded = loader_run(&loader, refusals[_i].text, strlen(refusals[_i].text));
    ck_assert_msg(strstr(loaded.fault.cause, refusals[_i].cause), "%s", loaded.fault.cause);
    ck_assert_uint_eq(loaded.fault.line, refusals[_i].line);
}
END_TEST

#define ALLOWS(what) "input_format_allow_errors_" what
#define DAY          "1,2024-01-31\n"

static const struct {
    const char *setting, *text, *sent, *cause;
} bad_rows[] = {
    {ALLOWS("num=3"), "256,2024-01-31\n" DAY "2,2024-02-30\n3\n", DAY, ""},
    {ALLOWS("num=1"), DAY "256,2024-01-31\n3\n", NULL, "more rows are bad"},
    {ALLOWS("num=5"), "256,2024-01-31\n", NULL, "out of range; no row is good"},
    {ALLOWS("num=5"), DAY "2,03/04/2024\n", NULL, "swapped"},
    {ALLOWS("ratio=0.5"), "x,2024-01-31\n" DAY, DAY, ""},
    {ALLOWS("ratio=0.4"), "x,2024-01-31\n" DAY, NULL, "more rows are bad"},
    {"input_format_csv_use_default_on_bad_values=1", "256,2024-01-31\n", ",2024-01-31\n", ""},
    {"input_format_csv_allow_variable_number_of_columns=1", DAY "2\n", DAY "2\n", ""},
    {"input_format_csv_allow_variable_number_of_columns=1", DAY "256\n", NULL, "out of range"},
    {"date_time_overflow_behavior=saturate", "1,1965-03-04\n", "1,1965-03-04\n", ""},
    {"date_time_overflow_behavior=throw", "1,1965-03-04\n", NULL, "out of range"},
    {"date_time_overflow_behavior=saturate", "256,2024-01-31\n", NULL, "out of range"},
};

START_TEST(no_setting_lets_a_wrong_value_through)
{
    struct loader loader = {
        .columns = "n UInt8;day Date", .format = "CSV", .setting = bad_rows[_i].setting};
    struct loaded loaded = loader_run(&loader, bad_rows[_i].text, strlen(bad_rows[_i].text));
    ck_assert_msg(strstr(loaded.fault.cause, bad_rows[_i].cause), "%s", loaded.fault.cause);
    ck_assert_pstr_eq(loaded.fault.code ? NULL : loaded.body, bad_rows[_i].sent);
}
END_TEST

START_TEST(files_that_share_a_write_get_one_shape)
{
    struct loader loader = {.columns = PEOPLE, .format = "CSV", .is_joining = true};
    struct loaded loaded = loader_run(&loader, "city;name\na,b;Ann\n", 18);
    ck_assert_str_eq(loaded.body, "Ann,\"a,b\"\n");
    ck_assert_str_eq(loaded.statement, loader_run(&loader, ANN, strlen(ANN)).statement);
}
END_TEST

START_TEST(encodings_are_converted)
{
    struct loader loader = {.columns = PEOPLE, .format = "CSV"};
    ck_assert_ptr_nonnull(
        strstr(loader_run(&loader, "\0a\0,\0b\0\n", 8).fault.cause, "no byte order"));
    ck_assert_ptr_nonnull(strstr(loader_run(&loader, "NN\n\0", 4).fault.cause, "no byte order"));
    ck_assert_str_eq(loader_run(&loader, "\xff\xfe\0\0a\0\0\0,\0\0\0b\0\0\0", 16).body, "a,b\n");
    struct loaded cut = loader_run(&loader, "\xff\xfe,\0a\0\n\0b\0,\0c", 13);
    ck_assert_str_eq(cut.fault.cause, "the text is not UTF-16LE");
    ck_assert_uint_eq(cut.fault.line, 2);
    loader.options.encoding = "utf-8";
    ck_assert_mem_eq(loader_run(&loader, "a\0,b\n", 5).body, "a\0,b\n", 5);
    loader.options.encoding = "utf-16be";
    ck_assert_str_eq(loader_run(&loader, "\0a\0,\0\xf6\0\n", 8).body, "a,ö\n");
    loader.options.encoding = "shift_jis"; /* its second bytes may be ASCII */
    ck_assert_str_eq(loader_run(&loader, "\x83\x7c|a\n", 5).body, "ポ|a\n");
}
END_TEST

START_TEST(an_open_quote_does_not_fill_the_memory)
{
    size_t len = (size_t)(LOAD_ROW_MIB_MAX + 2) << 20;
    char *text = memset(tool_alloc(len), 'x', len);
    memcpy(text, ANN "Bo,\"", strlen(ANN) + 4); /* NOLINT(bugprone-not-null-terminated-result) */
    struct loaded loaded =
        loader_run(&(struct loader){.columns = PEOPLE, .format = "CSV"}, text, len);
    ck_assert_ptr_nonnull(strstr(loaded.fault.cause, "does not end within"));
    ck_assert_uint_eq(loaded.fault.line, 2);
}
END_TEST

int main(void)
{
    return suite_main(60, NULL, NULL, {a_file_is_sent_as, ROWS(loads)},
                      {a_file_is_refused_in_line, ROWS(refusals)},
                      {no_setting_lets_a_wrong_value_through, ROWS(bad_rows)},
                      {files_that_share_a_write_get_one_shape, 1}, {encodings_are_converted, 1},
                      {an_open_quote_does_not_fill_the_memory, 1});
}
