/* SPDX-License-Identifier: Apache-2.0
 *
 * See load_strays.h.
 */
#include "load_strays.h"

#include <ctype.h>
#include <stdlib.h>
#include <strings.h>

#define MANY_TERMS 100U /* a number hardly equals their sum by chance */

static const char *const labels[] = {"total",  "totals", "grand total", "sum",
                                     "summe",  "gesamt", "totale",      "totaal",
                                     "total:", "sum:",   "subtotal",    NULL};
/* These are also ordinary values, so they count only beside sums. */
static const char *const weak_labels[] = {"all", "overall", "gesamtergebnis", "gesamtsumme", NULL};
/* Labels that begin or end the text of a subtotal: "North Total", "Summe Nord". */
static const char *const group_labels[] = {
    "total",        "totals",        "subtotal",  "sub-total", "sub total", "sous-total",
    "sum",          "sum of",        "summe",     "gesamt",    "ergebnis",  "totale",
    "totaal",       "zwischensumme", "subtotale", "subtotaal", "total for", "totals for",
    "subtotal for", "all",           NULL};
static const char *const statistics[] = {"average", "avg", "mean", "median",
                                         "count",   "min", "max",  NULL};
static const char *const placeholders[] = {"", "-", "--", "–", "—", "null", "\\N", NULL};

/* Makes load_strays_suspect true for fields with this word's first letter and length. */
static void suspect(struct load_strays *strays, const char *word)
{
    size_t len = strlen(word);
    uint32_t length = UINT32_C(1) << (len < 31 ? len : 31);
    strays->suspects[tolower((unsigned char)*word)] |= length;
    strays->suspects[toupper((unsigned char)*word)] |= length;
}

static bool is_number_field(const struct load_strays *strays, size_t i)
{
    size_t index = strays->layout->columns[i];
    enum load_kind kind =
        index == LOAD_NO_COLUMN ? LOAD_TEXT : strays->reading->table.columns[index].kind;
    return kind == LOAD_INTEGER || kind == LOAD_REAL;
}

void load_strays_init(struct load_strays *strays, const struct load_reading *reading,
                      const struct load_layout *layout)
{
    *strays = (struct load_strays){.reading = reading,
                                   .layout = layout,
                                   .tallies = tool_alloc(layout->width * sizeof *strays->tallies)};
    for (size_t i = 0; labels[i]; i++)
        suspect(strays, labels[i]);
    for (size_t i = 0; i < reading->table.n_columns; i++)
        suspect(strays, reading->table.columns[i].name);
    for (size_t i = 0; i < layout->names.n; i++)
        suspect(strays, layout->names.items[i]);
    if (reading->no_header || reading->all_rows)
        return;
    strays->sums = tool_alloc(layout->width * sizeof *strays->sums);
    for (size_t i = 0; i < layout->width; i++)
        if (is_number_field(strays, i))
            strays->sums[strays->n_sums++].field = i;
}

static bool is_word(const struct load_field *field, const char *word)
{
    const char *at = field->at;
    size_t len = field->len;
    load_trim(&at, &len);
    return len == strlen(word) && strncasecmp(at, word, len) == 0;
}

bool load_strays_is_name(const struct load_strays *strays, const struct load_field *field, size_t i)
{
    const struct load_table *table = &strays->reading->table;
    if (i < strays->layout->names.n && is_word(field, strays->layout->names.items[i]))
        return true;
    for (size_t j = 0; j < table->n_columns; j++)
        if (is_word(field, table->columns[j].name))
            return true;
    return false;
}

static bool is_header(const struct load_strays *strays, const struct load_record *record)
{
    size_t width = strays->layout->width;
    if (strays->layout->is_loose && load_record_is_qualified(strays->reading, record))
        return width > 1;
    for (size_t i = 0; i < width; i++)
        if (!load_strays_is_name(strays, &record->fields[i], i))
            return false;
    return width > 1 && load_record_names(strays->reading, record) > 1;
}

/* ---- totals ---- */

static bool is_one_of(const struct load_field *field, const char *const *words)
{
    while (*words && !is_word(field, *words))
        words++;
    return *words != NULL;
}

/* True if a label is the first of several words: "Total 2024", but not "TotalEnergies". */
static bool begins_with_label(const struct load_field *field)
{
    for (const char *const *label = labels; *label; label++) {
        size_t len = strlen(*label);
        if (field->len > len && strncasecmp(field->at, *label, len) == 0 &&
            strchr(" :(", field->at[len]))
            return true;
    }
    return false;
}

/* Returns the field's number, which is only compared with sums. strtod expects a point, because the
 * tool does not set LC_NUMERIC. */
static double number_of(const struct load_notation *notation, const struct load_column *column,
                        const struct load_field *field)
{
    struct load_value value;
    if (notation->decimal_comma && load_value_check(notation, column, field->at, field->len,
                                                    LOAD_BARE, &value) == LOAD_VALUE_RESPELLED)
        return strtod(value.text, NULL);
    char text[40] = "";
    memcpy(text, field->at, field->len < sizeof text ? field->len : 0);
    return strtod(text, NULL);
}

/* The fields of one record, counted by what they hold. */
struct signs {
    size_t numbers, texts, labels, weak_labels, statistics;
    size_t gaps;      /* where no number belongs */
    size_t sums;      /* numbers that equal the sum above them */
    size_t true_sums; /* those of several terms */
    bool opens_oddly; /* with a label, or with a gap where all rows have a value */
};

static void add_number(struct load_tally *tally, double number, struct signs *signs)
{
    bool is_sum = load_sum_is_near(number, tally->sum);
    signs->sums += is_sum;
    signs->true_sums += is_sum && tally->terms > 1;
    tally->number = number;
    tally->sum += number;
    tally->terms += number != 0;
}

static struct signs signs_of(struct load_strays *strays, const struct load_record *record)
{
    struct signs signs = {0};
    for (size_t i = 0; i < strays->layout->width; i++) {
        const struct load_field *field = &record->fields[i];
        struct load_tally *tally = &strays->tallies[i];
        size_t index = strays->layout->columns[i];
        const struct load_column *column =
            index == LOAD_NO_COLUMN ? NULL : &strays->reading->table.columns[index];
        bool is_number = column && (column->kind == LOAD_INTEGER || column->kind == LOAD_REAL);
        tally->number = 0;
        bool has_digit = field->len && load_is_digit(*field->at);
        if (!has_digit && is_one_of(field, placeholders)) {
            signs.gaps += column && !is_number;
            signs.opens_oddly = signs.opens_oddly || (i == 0 && !tally->has_gaps);
            tally->has_gaps = true;
        } else if (!has_digit && is_one_of(field, labels)) {
            signs.labels++;
        } else if (!has_digit && (is_one_of(field, weak_labels) || begins_with_label(field))) {
            signs.weak_labels++;
        } else if (!is_number) {
            signs.texts += column != NULL;
            signs.statistics += signs.numbers == 0 && !has_digit && is_one_of(field, statistics);
        } else if (signs.numbers++, load_strays_sums(strays)) {
            add_number(tally, number_of(&strays->reading->notation, column, field), &signs);
        }
        signs.opens_oddly = signs.opens_oddly || (i == 0 && signs.labels + signs.weak_labels);
    }
    return signs;
}

/* True if the record begins with a label or a gap, and has the sums of the rows above it. One match
 * among several numbers may be chance: the id 3 is the sum of the ids above it. */
static bool adds_up(const struct signs *signs)
{
    return signs->opens_oddly && signs->true_sums &&
           (signs->sums == signs->numbers || signs->true_sums > 1) &&
           (signs->texts == 0 || signs->labels);
}

/* True if the record looks like totals, by weaker signs than adds_up needs: it has no text but a
 * label, and has two of these: a label, a sum, a gap. */
static bool is_totals(const struct signs *signs, uint64_t row)
{
    if (signs->texts || signs->numbers == 0 || row < 2)
        return false;
    if (signs->labels)
        return signs->sums || (signs->gaps && signs->weak_labels == 0);
    return signs->sums && signs->gaps && row > 3;
}

static void look_for_totals(struct load_strays *strays, struct signs signs, uint64_t line)
{
    bool is_proved = adds_up(&signs), is_summed = strays->rows <= LOAD_SUMMED_ROWS;
    bool is_footer =
        signs.numbers == 0 || signs.statistics || signs.labels || (signs.gaps && is_summed);
    if (strays->is_certain)
        return;
    if (strays->may_have_footer && strays->footer_row + 1 == strays->rows && is_footer) {
        strays->footer_row++;
    } else if (is_proved || is_totals(&signs, strays->rows)) {
        strays->totals_line = line;
        strays->footer_row = strays->rows;
        strays->may_have_footer = is_proved || !is_summed;
        strays->is_certain = is_proved && signs.labels && signs.gaps && signs.texts == 0;
    }
}

/* ---- subtotals ---- */

static uint64_t hash_of(const char *at, size_t len)
{
    uint64_t hash = UINT64_C(0xcbf29ce484222325); /* FNV-1a */
    load_trim(&at, &len);
    for (size_t i = 0; i < len; i++)
        hash = (hash ^ (unsigned char)at[i]) * UINT64_C(0x100000001b3);
    return hash;
}

/* Leaves "North" of "North Total" or "Total (North)". False if the text has no label. */
static bool cut_label(struct load_field *field)
{
    static const char marks[] = " :()-";
    const char *at = field->at, *end = at + field->len, *best = NULL, *best_end = NULL;
    while (at < end && strchr(marks, *at))
        at++;
    while (end > at && strchr(marks, end[-1]))
        end--;
    size_t longest = 0, whole = (size_t)(end - at);
    for (const char *const *label = group_labels; *label; label++) {
        size_t len = strlen(*label);
        if (len > whole || len < longest ||
            ((*at | 0x20) != **label && (*(end - len) | 0x20) != **label))
            continue;
        if (strncasecmp(at, *label, len) == 0 && (len == whole || strchr(marks, at[len])))
            longest = len, best = at + len, best_end = end;
        else if (strncasecmp(end - len, *label, len) == 0 && strchr(marks, *(end - len - 1)))
            longest = len, best = at, best_end = end - len;
    }
    while (best && best < best_end && strchr(marks, *best))
        best++;
    while (best && best_end > best && strchr(marks, best_end[-1]))
        best_end--;
    if (best)
        *field = (struct load_field){.at = best, .len = (uint32_t)(best_end - best)};
    return best != NULL;
}

/* The fields of one record, counted by what they have to do with the rows above. */
struct ties {
    size_t labels, own_labels, bare_labels; /* an own one names the group above it */
    size_t gaps, news;                      /* other texts */
    size_t repeats;                         /* of the row above */
    size_t sums, true_sums, strangers;      /* numbers; a stranger is no sum and no repeat */
};

static void tie_text(const struct load_strays *strays, struct load_field field, bool repeats,
                     struct ties *ties)
{
    if (is_one_of(&field, placeholders)) {
        ties->gaps++;
    } else if (repeats) {
        ties->repeats++;
    } else if (!cut_label(&field)) {
        ties->news++;
    } else {
        bool is_own = false;
        uint64_t hash = hash_of(field.at, field.len);
        for (size_t i = 0; i < strays->layout->width && field.len && !is_own; i++)
            is_own = strays->tallies[i].above == hash;
        ties->own_labels += is_own;
        ties->bare_labels += field.len == 0;
        ties->labels++;
    }
}

static struct ties ties_of(const struct load_strays *strays, const struct load_record *record)
{
    struct ties ties = {0};
    for (size_t i = 0; i < strays->layout->width && ties.news == 0; i++) {
        const struct load_field *field = &record->fields[i];
        const struct load_tally *tally = &strays->tallies[i];
        bool repeats = tally->above == hash_of(field->at, field->len);
        if (!is_number_field(strays, i)) {
            tie_text(strays, *field, repeats, &ties);
        } else if (!load_field_is_blank(field)) {
            bool is_sum = load_sum_is_near(tally->number, tally->group_sum);
            ties.sums += is_sum;
            ties.true_sums += is_sum && tally->group_terms > 1;
            ties.repeats += !is_sum && repeats;
            ties.strangers += !is_sum && !repeats;
        }
    }
    return ties;
}

/* True if the record has no text of its own but a label, and its numbers are the sums of its group.
 * Also updates the group's sums, and counts lines that may be subtotals without a label. */
static bool is_subtotal(struct load_strays *strays, const struct load_record *record, uint64_t line)
{
    struct ties ties = ties_of(strays, record);
    bool may_be = ties.news == 0 && (ties.labels || ties.gaps);
    for (size_t i = 0; i < strays->layout->width; i++) {
        struct load_tally *tally = &strays->tallies[i];
        double number = tally->number;
        tally->group_sum = may_be && ties.sums ? 0 : tally->group_sum + number;
        tally->group_terms = may_be && ties.sums ? 0 : tally->group_terms + (number != 0);
        tally->above = hash_of(record->fields[i].at, record->fields[i].len);
    }
    if (may_be && ties.own_labels && ties.sums &&
        (ties.true_sums || ties.gaps || ties.strangers == 0))
        return true;
    if (may_be && ties.labels && ties.true_sums && ties.strangers == 0 &&
        (ties.bare_labels ? ties.repeats : ties.gaps))
        return true;
    /* A ROLLUP closes the outer groups right after an inner one, each with one more gap. */
    bool is_outer = strays->closing_gaps && ties.gaps > strays->closing_gaps;
    strays->closing_gaps = may_be && (ties.sums || is_outer) ? ties.gaps : 0;
    if (may_be && is_outer && ties.sums == 0)
        return false;
    if (may_be && strays->gap_lines++ == 0)
        strays->first_gap_line = line;
    if (may_be && ties.sums && ties.strangers == 0) {
        strays->gap_sums++;
        strays->true_gap_sums += ties.true_sums > 0;
    }
    return false;
}

static bool ends_with_label(struct load_field field)
{
    const char *begin = field.at;
    return cut_label(&field) && field.at == begin;
}

/* True if the record looks like a subtotal by its label and a gap alone. This is for rows beyond
 * those that are added up, and counts only in the last line. */
static bool ends_group(const struct load_strays *strays, const struct load_record *record)
{
    struct ties ties = ties_of(strays, record);
    return ties.news == 0 && ties.gaps && ends_with_label(record->fields[0]);
}

/* ---- totals above their rows ---- */

/* True if the lead has the sums of the rows below it, or with of_all those of all other rows. */
static bool lead_adds_up(const struct load_strays *strays, bool of_all)
{
    size_t sums = 0, true_sums = 0;
    for (size_t i = 0; strays->lead.line && i < strays->layout->width; i++) {
        const struct load_tally *tally = &strays->tallies[i];
        bool is_sum =
            load_sum_is_near(tally->lead, of_all ? tally->sum - tally->lead : tally->below);
        sums += is_sum;
        true_sums += is_sum && (of_all ? tally->terms - 1 : tally->below_terms) > 1;
    }
    if (strays->lead.is_bare && (strays->lead.is_first ? sums : true_sums))
        return true;
    return true_sums > 1 || (true_sums && sums == strays->lead.numbers);
}

static void look_for_lead(struct load_strays *strays, const struct load_record *record,
                          const struct signs *signs, uint64_t line)
{
    struct load_field first = record->fields[0];
    bool is_first = strays->rows == 1;
    bool is_label = signs->labels || (is_first && signs->opens_oddly && signs->texts == 0);
    /* "All Saints" or "Total Wine" may be a row under the grand total. */
    bool may_be_row = strays->lead.is_first && strays->rows > 2 && signs->gaps == 0;
    bool leads =
        signs->numbers &&
        (is_label || (!may_be_row && signs->texts + signs->weak_labels == 1 && cut_label(&first)));
    if ((leads || signs->statistics) && lead_adds_up(strays, false)) {
        strays->totals_line = strays->lead.line;
        strays->is_certain = true;
    }
    for (size_t i = 0; i < strays->layout->width; i++) {
        struct load_tally *tally = &strays->tallies[i];
        tally->lead = leads ? tally->number : tally->lead;
        tally->below = leads ? 0 : tally->below + tally->number;
        tally->below_terms = leads ? 0 : tally->below_terms + (tally->number != 0);
    }
    if (leads)
        strays->lead = (struct load_lead){
            .line = line,
            .numbers = signs->numbers,
            .is_first = is_first,
            .is_bare = signs->labels && signs->texts + signs->weak_labels == 0,
            .has_gaps = signs->gaps > 0,
        };
}

/* True if the lead has the totals of other rows. Call it after the last row. As in the last line, a
 * bare label beside gaps needs no sums in the first. */
static bool lead_is_totals(const struct load_strays *strays)
{
    const struct load_lead *lead = &strays->lead;
    return (lead->is_first && lead->is_bare && lead->has_gaps && strays->rows > 1) ||
           (load_strays_sums(strays) &&
            (lead_adds_up(strays, false) || lead_adds_up(strays, true)));
}

/* ---- totals of many rows, anywhere in the file ---- */

void load_strays_read(const struct load_strays *strays, struct load_sum *sum, const char *at,
                      size_t len)
{
    const struct load_reading *reading = strays->reading;
    const struct load_column *column = &reading->table.columns[strays->layout->columns[sum->field]];
    const struct load_field field = {.at = at, .len = (uint32_t)len};
    double number = *at == '\\' ? 0 : number_of(&reading->notation, column, &field);
    sum->number = __builtin_isfinite(number) ? number : 0;
}

/* Ends the current group if this line, which has a label or a gap, has the group's sum. A group of
 * one row counts only as the first or after a known group, or equal numbers would close groups
 * without end. */
static void close_group(struct load_sum *sum, uint64_t line)
{
    struct load_groups *groups = &sum->groups;
    uint64_t terms = sum->terms - groups->end_terms;
    bool may_close =
        terms > 1 ? __builtin_fabs(sum->number) > sum->group_peak : groups->n || sum->terms == 1;
    if (!may_close || !load_sum_may_close(sum))
        return;
    groups->sum += terms ? sum->number : 0;
    groups->end_sum = sum->sum + sum->number;
    groups->end_terms = sum->terms + 1;
    groups->n += terms != 1;
    if (terms >= MANY_TERMS && groups->long_line == 0)
        groups->long_line = line;
}

/* What a record's texts say about those of its numbers that stand out. */
struct marks {
    bool is_known;
    bool has_label, has_gaps, is_blank;
    bool is_total, is_group_total; /* by its first field */
};

static struct marks marks_of(const struct load_strays *strays, const struct load_record *record)
{
    struct ties ties = {0};
    bool has_label = false;
    for (size_t i = 0; i < strays->layout->width; i++) {
        const struct load_field *field = &record->fields[i];
        bool has_digit = field->len && load_is_digit(*field->at);
        has_label = has_label ||
                    (!has_digit && (is_one_of(field, labels) || is_one_of(field, weak_labels)));
        if (!is_number_field(strays, i))
            tie_text(strays, *field, false, &ties);
    }
    return (struct marks){.is_known = true,
                          .has_label = has_label || ties.labels,
                          .has_gaps = ties.gaps > 0,
                          .is_blank = ties.gaps && ties.news == 0,
                          .is_total = is_one_of(&record->fields[0], labels),
                          .is_group_total = ends_with_label(record->fields[0])};
}

static void judge_outstanding(struct load_strays *strays, const struct marks *marks,
                              struct load_sum *sum, uint64_t line)
{
    /* Where numbers cancel each other, any of them may equal the sum, above all a small one. */
    bool is_named =
        marks->is_total || (marks->is_group_total && __builtin_fabs(sum->number) >= MANY_TERMS);
    bool is_marked = __builtin_fabs(sum->number) > sum->peak ? marks->has_label || marks->is_blank
                                                             : marks->is_blank && is_named;
    if (is_marked && sum->terms >= MANY_TERMS && load_sum_is_near(sum->number, sum->sum) &&
        strays->sum_line == 0)
        strays->sum_line = line;
    if (marks->has_label || marks->has_gaps)
        close_group(sum, line);
    if (marks->has_label && load_sum_towers(sum)) {
        sum->lead_line = line;
        sum->lead = sum->number;
        sum->above_lead = sum->sum;
    }
}

void load_strays_add(struct load_strays *strays, const struct load_record *record, uint64_t line)
{
    struct marks marks = {0};
    for (size_t i = 0; i < strays->n_sums; i++) {
        struct load_sum *sum = &strays->sums[i];
        const struct load_field *field = &record->fields[sum->field];
        if (!load_sum_read(sum, field->at, field->len) ||
            (strays->reading->notation.decimal_comma && memchr(field->at, '.', field->len)))
            load_strays_read(strays, sum, field->at, field->len);
        if (load_sum_stands_out(sum)) {
            if (!marks.is_known)
                marks = marks_of(strays, record);
            judge_outstanding(strays, &marks, sum, line);
        }
        load_sum_add(sum);
        if (sum->terms == sum->groups.end_terms)
            sum->group_peak = 0;
    }
}

/* Returns a line that has the sum of the rows above it, of those below it, or of both; or that of a
 * long group, if another group has one too. Otherwise 0. Call it after the last row. */
static uint64_t line_of_sum(const struct load_strays *strays)
{
    for (size_t i = 0; i < strays->n_sums && strays->sum_line == 0; i++) {
        const struct load_sum *sum = &strays->sums[i];
        double others = sum->sum - sum->lead;
        if (sum->groups.long_line && sum->groups.n > 1)
            return sum->groups.long_line;
        if (sum->lead_line && sum->terms > MANY_TERMS && __builtin_fabs(sum->lead) >= sum->peak &&
            (load_sum_is_near(sum->lead, others) ||
             load_sum_is_near(sum->lead, others - sum->above_lead)))
            return sum->lead_line;
    }
    return strays->sum_line;
}

/* ---- the check ---- */

static bool refuse_totals(uint64_t line, struct load_fault *fault)
{
    return load_refuse(fault, line,
                       "remove it, with all others and any footer. If it is a row, say --all-rows",
                       "this line looks like totals, not like a row");
}

bool load_strays_inspect(struct load_strays *strays, const struct load_record *record,
                         uint64_t line, struct load_fault *fault)
{
    if (strays->reading->no_header || strays->reading->all_rows)
        return true;
    if (is_header(strays, record))
        return load_refuse(fault, line,
                           "name the files one by one, instead of joining them. If it is a row, "
                           "say --all-rows",
                           "this line is a header, in the middle of the rows");
    const struct signs signs = signs_of(strays, record);
    look_for_totals(strays, signs, line);
    if (strays->is_certain)
        return true;
    bool is_summed = strays->rows <= LOAD_SUMMED_ROWS;
    if (is_summed ? is_subtotal(strays, record, line) : ends_group(strays, record)) {
        strays->totals_line = line;
        strays->footer_row = strays->rows;
        strays->is_certain = is_summed;
    } else if (load_strays_sums(strays)) {
        look_for_lead(strays, record, &signs, line);
    }
    return true;
}

void load_strays_drop(struct load_strays *strays, uint64_t line)
{
    if (strays->sum_line == line)
        strays->sum_line = 0;
    for (size_t i = 0; i < strays->n_sums; i++) {
        if (strays->sums[i].lead_line == line)
            strays->sums[i].lead_line = 0;
        if (strays->sums[i].groups.long_line == line)
            strays->sums[i].groups.long_line = 0;
    }
    if (strays->lead.line == line)
        strays->lead = (struct load_lead){0};
    if (strays->totals_line == line) {
        strays->totals_line = strays->footer_row = 0;
        strays->may_have_footer = strays->is_certain = false;
    } else if (strays->totals_line && strays->footer_row + 1 == strays->rows) {
        strays->footer_row++;
    }
}

bool load_strays_end(const struct load_strays *strays, struct load_fault *fault)
{
    if (strays->true_gap_sums > 1 && strays->gap_sums == strays->gap_lines)
        return refuse_totals(strays->first_gap_line, fault);
    if (strays->totals_line && (strays->is_certain || strays->footer_row == strays->rows))
        return refuse_totals(strays->totals_line, fault);
    uint64_t line = lead_is_totals(strays) ? strays->lead.line : line_of_sum(strays);
    return line == 0 || refuse_totals(line, fault);
}
