/* SPDX-License-Identifier: Apache-2.0
 *
 * A fuzz target's main in the quick tier: gives it every file of its corpus, every file cut at every place, and many a
 * spoilt copy.
 *
 *   fuzz_THING tests/fuzz/corpus/THING
 */
#include "fuzz/target.h"
#include "lib/suite.h"

#include <dirent.h>
#include <stdio.h>
#include <stdlib.h>

#define FILE_BYTES_MAX 65536u
#if defined(__SANITIZE_ADDRESS__) && !defined(__OPTIMIZE__)
#define COPIES 300u /* each takes ten times as long */
#else
#define COPIES 3000u
#endif

static struct dirent **files;
static const char *folder;

static uint32_t seed;

static size_t rnd(size_t below)
{
    seed = seed * 1664525u + 1013904223u;
    return (seed >> 8) % below;
}

static size_t mutate(uint8_t *text, size_t len)
{
    static const char spice[] = "{}[]\",:\\0-9e.ntu\x00\xff\xc3/";
    for (size_t n = 1 + rnd(4); n > 0 && len > 1; n--) {
        size_t at = rnd(len), from = rnd(len), cut = 1 + rnd(len - at < 20 ? len - at : 20);
        size_t some = len - (at > from ? at : from);
        switch (rnd(4)) {
        case 0:
            text[at] = (uint8_t)spice[rnd(sizeof spice)];
            break;
        case 1:
            text[at] = (uint8_t)rnd(256);
            break;
        case 2:
            memmove(text + at, text + at + cut, len - at - cut);
            len -= cut;
            break;
        default:
            memmove(text + at, text + from, some < 30 ? some : 30);
        }
    }
    return len;
}

/* From memory of just that size: ASan sees a byte read past it. */
static void give(const uint8_t *data, size_t len)
{
    uint8_t *copy = malloc(len + !len);
    ck_assert_ptr_nonnull(copy);
    memcpy(copy, data, len);
    LLVMFuzzerTestOneInput(copy, len);
    free(copy);
}

START_TEST(corpus)
{
    static uint8_t data[FILE_BYTES_MAX], spoilt[FILE_BYTES_MAX];
    char path[4096];
    snprintf(path, sizeof path, "%s/%s", folder, files[_i]->d_name);
    FILE *file = fopen(path, "rb");
    ck_assert_ptr_nonnull(file);
    size_t len = fread(data, 1, sizeof data, file);
    fclose(file);
    ck_assert_uint_lt(len, sizeof data);
    for (size_t cut = 0; cut <= len; cut++)
        give(data, cut);
    for (uint32_t i = 0; i < COPIES; i++) {
        seed = i;
        memcpy(spoilt, data, len);
        give(spoilt, mutate(spoilt, len));
    }
}

static int is_shown(const struct dirent *entry)
{
    return entry->d_name[0] != '.';
}

int main(int argc, char **argv)
{
    folder = argc == 2 ? argv[1] : "";
    int n = scandir(folder, &files, is_shown, alphasort);
    if (n <= 0) {
        fprintf(stderr, "usage: %s FOLDER, with at least one file in it\n", argv[0]);
        return 2;
    }
    int status = suite_main(60, NULL, NULL, {corpus, n});
    while (n > 0)
        free(files[--n]);
    free(files);
    return status;
}
