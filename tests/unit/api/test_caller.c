/* SPDX-License-Identifier: Apache-2.0
 *
 * The name and password in a header Authorization.
 */
#include "api/caller.h"
#include "lib/suite.h"

#include <stdlib.h>

static const struct {
    const char *header, *pair;
} headers[] = {
    {"Basic YTpi", "a:b"},
    {"Basic YTpiYw==", "a:bc"},
    {"Basic YTpiY2Q=", "a:bcd"},
    {"bASIC   YTo=", "a:"},
    {"Basic YTo+Pj4/Pz8=", "a:>>>???"},
    {"Basic w6Q64oKs", "ä:€"},
    {"Basic YTpiYx==", "a:bc"}, /* the spare bits are set */
    {"Bearer YTpi", nullptr},
    {"Basic ", nullptr},
    {"Basic ====", nullptr},
    {"Basic YWJj", nullptr},     /* no colon */
    {"Basic YToAYg==", nullptr}, /* a NUL would cut the password short */
    {"Basic YTpiAA==", nullptr},
    {"Basic YTpiYw", nullptr},
    {"Basic YTpiY===", nullptr},
    {"Basic YTp=YTpi", nullptr},
    {"Basic YTpi----", nullptr},
    {"Basic YTpi YTp", nullptr},
    {"Basic \t\t\t\tYTpi", nullptr},
    {"Basic YTo-Pj4_", nullptr},
    {"Basic YTpi\xc3\xa4\xc3\xa4", nullptr},
};

START_TEST(only_strict_base64_is_decoded)
{
    char *pair = caller_decode_basic(headers[_i].header);
    ck_assert_pstr_eq(pair, headers[_i].pair);
    free(pair);
}

int main(void)
{
    return suite_main(60, nullptr, nullptr, {only_strict_base64_is_decoded, ROWS(headers)});
}
