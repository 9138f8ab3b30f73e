/* SPDX-License-Identifier: Apache-2.0
 *
 * Which texts ask who the user is.
 */
#include "lib/suite.h"
#include "sql/user_functions.h"

static const struct {
    const char *text;
    unsigned asks;
} texts[] = {
    {"owner = currentUser()", USER_ASKS_NAME},
    {"owner = USER ( /* who */ )", USER_ASKS_NAME},
    {"owner = `authenticatedUser`()", USER_ASKS_NAME},
    {"has(enabledRoles(), r)", USER_ASKS_ROLES},
    {"(defaultProfiles(), session_user())", USER_ASKS_NAME | USER_ASKS_ROLES},
    {"owner = CURRENT_USER", USER_MAY_ASK_NAME},
    {"owner = 'never closed", USER_ASKS_NAME | USER_ASKS_ROLES},
    {"user = 'currentUser()' AND current_user_id = 1 -- currentRoles()", 0},
    {"isUser() OR myRoles() OR `currentUser()`", 0},
    {"CREATE TABLE d.user (`k` UInt8)", 0},
    {"", 0},
};

START_TEST(tells_what_a_text_asks)
{
    ck_assert_msg(user_functions_in(texts[_i].text) == texts[_i].asks, "%s", texts[_i].text);
}

int main(void)
{
    return suite_main(0, NULL, NULL, {tells_what_a_text_asks, ROWS(texts)});
}
