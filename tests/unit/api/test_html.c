/* SPDX-License-Identifier: Apache-2.0
 *
 * What is put into a page stays text, whatever it is.
 */
#include "lib/suite.h"
#include "page/html.h"

#include <stdio.h>
#include <string.h>

static void put(const char *text, const char *wanted)
{
    struct buf page = {0};
    html_put(&page, "<i title=\"%s\">100%%</i>", text);
    char whole[200];
    snprintf(whole, sizeof whole, "<i title=\"%s\">100%%</i>", wanted);
    ck_assert_str_eq(buf_str(&page), whole);
    buf_clear(&page);
}

START_TEST(escapes)
{
    put("", "");
    put(NULL, "");
    put("plain text, 12 000 €, \n", "plain text, 12 000 €, \n");
    put("<b a='1' c=\"2\">&amp;", "&#60;b a=&#39;1&#39; c=&#34;2&#34;&#62;&#38;amp;");
    put("%s%n", "%s%n");
}

START_TEST(shows_what_nobody_sees)
{
    put("a\x1b[0m\x7f", "a\\u{1b}[0m\\u{7f}");
    put("\u202egnp\u200b\u2066\ufeff\u00ad", "\\u{202e}gnp\\u{200b}\\u{2066}\\u{feff}\\u{ad}");
    put("\U000e0041", "\\u{e0041}");
    put("\xff<\xc3", "\\xff&#60;\\xc3");
    put("\xc0\xbc", "\\xc0\\xbc"); /* an overlong < */
}

int main(void)
{
    return suite_main(0, NULL, NULL, {escapes, 1}, {shows_what_nobody_sees, 1});
}
