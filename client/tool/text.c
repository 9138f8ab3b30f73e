/* SPDX-License-Identifier: Apache-2.0
 *
 * Escapes, measures and wraps text for the terminal.
 */
#include "text.h"

#include "proto/advice.h"
#include "tool.h"

#include <langinfo.h>
#include <locale.h>
#include <string.h>
#include <wchar.h>
#include <wctype.h>

void text_init(void)
{
    if (setlocale(LC_CTYPE, "") == NULL || strcmp(nl_langinfo(CODESET), "UTF-8") != 0)
        /* Servers often have no locale set; their terminals show UTF-8 all the same. */
        (void)setlocale(LC_CTYPE, "C.UTF-8");
}

/* ---- escaping ---- */

/* Rejects control characters, and invisible ones that change text direction or line breaks. */
static bool is_harmless(wchar_t c)
{
    bool is_unseen = (c >= 0x200b && c <= 0x200f) || (c >= 0x2028 && c <= 0x202e) ||
                     (c >= 0x2060 && c <= 0x206f) || c == 0xfeff || c == 0x061c;
    return !is_unseen && !iswcntrl((wint_t)c) && iswprint((wint_t)c);
}

/* Decodes one character into *ret_char. Returns its length in bytes, or 0 if it is invalid. */
static size_t decode(const char *text, wchar_t *ret_char)
{
    mbstate_t state = {0};
    size_t bytes = mbrtowc(ret_char, text, strlen(text), &state);
    return bytes == (size_t)-1 || bytes == (size_t)-2 ? 0 : bytes;
}

static void put_escape(FILE *file, const char *text, size_t bytes, wchar_t c)
{
    if (bytes == 1 && c == L'\n')
        fputs("\\n", file);
    else if (bytes == 1 && c == L'\t')
        fputs("\\t", file);
    else if (bytes > 1)
        fprintf(file, "\\u{%lx}", (unsigned long)c);
    else
        fprintf(file, "\\x%02x", (unsigned)(unsigned char)*text);
}

char *text_safe(const char *text)
{
    char *memory = NULL;
    size_t size;
    FILE *file = open_memstream(&memory, &size);
    if (file != NULL) {
        while (text && *text) {
            wchar_t c = 0;
            size_t bytes = decode(text, &c);
            if (bytes > 0 && is_harmless(c))
                fwrite(text, 1, bytes, file);
            else
                put_escape(file, text, bytes, c);
            text += bytes ? bytes : 1;
        }
        fclose(file);
    }
    return tool_keep(memory);
}

/* ---- width ---- */

static size_t char_width(wchar_t c)
{
    int width = wcwidth(c);
    return width < 0 ? 1 : (size_t)width;
}

size_t text_fit(const char *safe, size_t width)
{
    size_t at = 0, columns = 0;
    while (safe[at]) {
        wchar_t c = L'?';
        size_t bytes = decode(safe + at, &c);
        columns += char_width(c);
        if (columns > width)
            break;
        at += bytes ? bytes : 1;
    }
    return at;
}

size_t text_width(const char *safe)
{
    size_t columns = 0;
    while (*safe) {
        wchar_t c = L'?';
        size_t bytes = decode(safe, &c);
        columns += char_width(c);
        safe += bytes ? bytes : 1;
    }
    return columns;
}

/* ---- wrapping ---- */

/* Returns how many bytes fit in `room` columns, breaking at a space if possible. */
static size_t line_bytes(const char *text, size_t room)
{
    size_t fits = text_fit(text, room);
    if (text[fits] == '\0' || text[fits] == ' ')
        return fits;
    size_t space = fits;
    while (space > 0 && text[space] != ' ')
        space--;
    if (space > 0)
        return space;
    return fits ? fits : 1;
}

/* text must not contain a newline. */
static void wrap_line(FILE *file, const char *text, size_t indent, size_t room)
{
    while (true) {
        size_t bytes = room ? line_bytes(text, room) : strlen(text);
        fwrite(text, 1, bytes, file);
        fputc('\n', file);
        text += bytes;
        text += strspn(text, " ");
        if (*text == '\0')
            break;
        fprintf(file, "%*s", (int)indent, "");
    }
}

static size_t room_beside(size_t indent, unsigned width)
{
    return width == 0 ? 0 : width > indent + 20 ? width - indent : 20;
}

void text_wrap(FILE *file, const char *label, const char *text, unsigned width)
{
    size_t margin = text_width(label), indent = margin;
    char *line = tool_strdup(text);
    fputs(label, file);
    for (bool is_first = true;; is_first = false) {
        char *end = strchr(line, '\n');
        if (end != NULL)
            *end = '\0';
        size_t number = advice_choice_bytes(line);
        if (!is_first)
            fprintf(file, "%*s", (int)(number ? margin : indent), "");
        if (number)
            indent = margin + number;
        fwrite(line, 1, number, file);
        /* A command that is broken into lines cannot be pasted. */
        bool is_command = !is_first && strncmp(line, "chxa ", strlen("chxa ")) == 0;
        wrap_line(file, text_safe(line + number), indent,
                  is_command ? 0 : room_beside(indent, width));
        if (end == NULL || end[1 + strspn(end + 1, "\n")] == '\0')
            break;
        line = end + 1;
    }
}

/* ---- names ---- */

const char *text_read_name(const char **text, const char *ends)
{
    const char *at = *text;
    if (*at != '`') {
        *text += strcspn(at, ends);
        return *text > at ? tool_printf("%.*s", (int)(*text - at), at) : NULL;
    }
    char *name = tool_alloc(strlen(at)), *end = name;
    for (at++; *at && *at != '`'; at++) {
        at += *at == '\\' && at[1];
        *end++ = *at;
    }
    *text = at + (*at != '\0');
    return *at && *name ? name : NULL;
}
