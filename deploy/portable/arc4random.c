/* SPDX-License-Identifier: Apache-2.0
 *
 * Debian's libexpat.a salts its hash tables with this function, which glibc 2.28 lacks.
 */
#include <openssl/rand.h>
#include <stdlib.h>

/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name): glibc's are reserved */
void arc4random_buf(void *bytes, size_t len)
{
    if (RAND_bytes(bytes, (int)len) != 1)
        abort();
}
