/* SPDX-License-Identifier: Apache-2.0
 *
 * A long file with one spoilt place gives the same result with and without the fast paths, however
 * its reads are cut.
 */
#include "lib/loader.h"
#include "lib/suite.h"

#define ROUNDS  120
#define COLUMNS "name String;n UInt8;day Date;x Float64"

static const struct {
    const char *format, *header, *rows;
} files[] = {
    {"CSV", "name,n,day,x\n",
     "Zoë,1,2024-03-04,12.5\n\"a,\"\"b\"\"\",\"255\",2024-02-29,-3\r\n,,,7\n漢字😀,7,2024-12-31,"
     "\n"},
    {"TSV", "",
     "Zoë\t1\t2024-03-04\t12.5\na\\\\\\tb\\'\t\\N\t2024-02-29\t-3\n5\" C\t2\t2024-01-01\t1e3\n"},
    {"JSONEachRow", "",
     "{\"name\":\"Zoë\\\"\",\"n\":1,\"day\":\"2024-03-04\",\"x\":12.5,\"y\":[\"]\",{}]}\n"
     "{\"name\":null,\"n\":\"255\",\"day\":\"2024-02-29\",\"x\":-3,\"y\":0}\n"},
};

static const char *const spoilers[] = {"\"",
                                       "\"\"",
                                       ",",
                                       "\t",
                                       "\n",
                                       "\r",
                                       "\r\n",
                                       "\n\n",
                                       "\\",
                                       " ",
                                       "9",
                                       "-",
                                       ".",
                                       "}",
                                       "{",
                                       "x",
                                       "\xc3",
                                       "\xa9",
                                       "\xc0\x80",
                                       "\xed\xa0\x80",
                                       "\xf4\x90\x80\x80",
                                       "\n\xef\xbb\xbf",
                                       "\n,,,\n",
                                       "\n\t\t\t\n",
                                       "\nname,n,day,x\n",
                                       "\nC:\\new\t",
                                       "\n\\\\nas\\new\t1\t2024-01-01\t1\n",
                                       "\n\"a\"\"b\"\t",
                                       ",\"a\nb\","};

static uint32_t seed;

static size_t below(size_t n)
{
    seed = seed * 1664525U + 1013904223U;
    return (seed >> 8) % n;
}

START_TEST(both_paths_agree)
{
    struct load_bytes clean = {0};
    size_t refused = 0;
    seed = (uint32_t)_i;
    load_bytes_add(&clean, files[_i].header, strlen(files[_i].header));
    while (clean.len < 80000)
        load_bytes_add(&clean, files[_i].rows, strlen(files[_i].rows));
    for (int round = 0; round < ROUNDS; round++) {
        size_t mark = tool_mark(), at = 66000 + below(8000);
        const char *spoiler = round ? spoilers[round % ROWS(spoilers)] : "";
        size_t rest = at + (round ? below(2) : 0);
        const char *text = tool_printf("%.*s%s%.*s", (int)at, clean.data, spoiler,
                                       (int)(clean.len - rest), clean.data + rest);
        struct loader loader = {.columns = COLUMNS, .format = files[_i].format};
        struct loaded fast = loader_run(&loader, text, strlen(text));
        loader.is_thorough = true;
        loader.step = 1 + below(200);
        struct loaded slow = loader_run(&loader, text, strlen(text));
        ck_assert_msg(loader_agree(&fast, &slow), "round %d: '%s', '%s'", round, fast.fault.cause,
                      slow.fault.cause);
        ck_assert(round > 0 || fast.body_len == clean.len - strlen(files[_i].header));
        refused += fast.fault.code != 0;
        tool_release(mark);
    }
    ck_assert(refused > ROUNDS / 4 && refused < ROUNDS - 5);
    load_bytes_free(&clean);
}
END_TEST

/* A crash leaves NUL bytes. These begin in a string and end in a later one, so what is left is well
 * formed, and only the rows between are missing. */
START_TEST(a_hole_between_late_strings_is_refused)
{
    const char *rows = files[_i].rows;
    struct load_bytes text = {0};
    size_t hole = 0;
    uint64_t line = 1;
    load_bytes_add(&text, files[_i].header, strlen(files[_i].header));
    while (text.len < 160000) {
        if (text.len < 150000)
            hole = text.len + (size_t)(strstr(rows, "oë") - rows);
        load_bytes_add(&text, rows, strlen(rows));
    }
    memset(text.data + hole, '\0', 8 * strlen(rows));
    for (size_t i = 0; i < hole; i++)
        line += text.data[i] == '\n';
    struct loader loader = {.columns = COLUMNS, .format = files[_i].format};
    struct loaded loaded = loader_run(&loader, text.data, text.len);
    ck_assert_int_ne(loaded.fault.code, 0);
    ck_assert_uint_eq(loaded.fault.line, line);
    ck_assert_msg(strstr(loaded.fault.cause, "NUL bytes"), "%s", loaded.fault.cause);
    loader.options.encoding = "binary";
    ck_assert_int_eq(loader_run(&loader, text.data, text.len).fault.code, 0);
    load_bytes_free(&text);
}
END_TEST

int main(void)
{
    return suite_main(60, NULL, NULL, {both_paths_agree, ROWS(files)},
                      {a_hole_between_late_strings_is_refused, ROWS(files)});
}
