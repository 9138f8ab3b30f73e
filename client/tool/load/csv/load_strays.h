/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds lines among the rows of a CSV or TSV file that are no rows, although ClickHouse would store
 * them: a second header, as `cat` leaves it, and a spreadsheet's totals and subtotals.
 *
 * Totals are recognized by their numbers, and by a label such as "Total 2024", "All" or "North
 * Total". Within the first LOAD_SUMMED_ROWS rows, these count:
 * - a line that begins with a label, a gap or NULL, and has the sums of the rows above it;
 * - a labelled line with the sums of the group below it, or of all other rows;
 * - subtotals with no text but a label. Without labels, at least two lines must have a gap, and all
 *   such lines must be sums.
 * In a file of any length, these count too:
 * - a first or last row whose only text is "Total" or "Sum";
 * - a first row that begins with a label, a gap or NULL, and has the sums of all others;
 * - a labelled line in which one number is the sum of 100 or more smaller ones.
 * Any other line could be a row, so it is loaded.
 */
#ifndef CHXA_TOOL_LOAD_STRAYS_H
#define CHXA_TOOL_LOAD_STRAYS_H

#include "load_layout.h"
#include "load_sums.h"

/* So many rows are looked at closely. Of later ones, only those that stand out. */
#define LOAD_SUMMED_ROWS 2000U

/* What the rows so far have in one field. */
struct load_tally {
    double number; /* in the current row; 0 if it has none */
    double sum;
    uint64_t terms; /* numbers other than 0 */
    bool has_gaps;
    double group_sum; /* since the last line that could be a subtotal */
    uint64_t group_terms;
    uint64_t above; /* a hash of the value in the row above */
    double lead;    /* its number in the leading line */
    double below;   /* the sum since that line */
    uint64_t below_terms;
};

/* The last line with a label. It may have the totals of the rows below it. */
struct load_lead {
    uint64_t line; /* 0: there is none */
    size_t numbers;
    bool is_first; /* of all rows; then the whole file is added up */
    bool is_bare;  /* it has no text but a plain label, such as Total */
    bool has_gaps;
};

struct load_strays {
    const struct load_reading *reading;
    const struct load_layout *layout;
    /* For each first byte of a record, the lengths of a first field that deserve a closer look. */
    uint32_t suspects[256];
    uint64_t rows;
    struct load_tally *tallies; /* of each field; kept (tool.h) */
    uint64_t totals_line;       /* the last line that looked like totals; or 0 */
    uint64_t footer_row;        /* its row, or the last of the footer that follows it */
    bool may_have_footer;
    bool is_certain; /* it is refused even if rows follow */
    /* Lines with a gap, and no text of their own. They may be subtotals without a label. */
    uint64_t gap_lines, first_gap_line;
    size_t closing_gaps;              /* of the last row, if it has closed a group */
    uint64_t gap_sums, true_gap_sums; /* those that add up; the latter from several rows */
    struct load_lead lead;
    struct load_sum *sums; /* of each field with numbers; kept (tool.h) */
    size_t n_sums;
    uint64_t sum_line; /* the first that has the sum of many rows above it; or 0 */
};

void load_strays_init(struct load_strays *strays, const struct load_reading *reading,
                      const struct load_layout *layout);
bool load_strays_inspect(struct load_strays *strays, const struct load_record *record,
                         uint64_t line, struct load_fault *fault);
/* Adds the row to the sums of the whole file. */
void load_strays_add(struct load_strays *strays, const struct load_record *record, uint64_t line);
/* Sets sum->number from a text that load_sum_read cannot read. */
void load_strays_read(const struct load_strays *strays, struct load_sum *sum, const char *at,
                      size_t len);
/* Stops suspecting the row that was checked last, because it is not loaded after all. */
void load_strays_drop(struct load_strays *strays, uint64_t line);
/* Refuses the file if a line looked like totals. Call it after the last row. */
bool load_strays_end(const struct load_strays *strays, struct load_fault *fault);

/* True if field i could be from a header. */
bool load_strays_is_name(const struct load_strays *strays, const struct load_field *field,
                         size_t i);

/* False if a record that begins with this field is certainly a row. */
static inline bool load_strays_suspect(const struct load_strays *strays, const char *at, size_t len)
{
    return len == 0 || (len > 6 && at[len - 6] == ' ' && (at[len - 5] | 0x20) == 't') /* Total */ ||
           (strays->suspects[(unsigned char)*at] >> (len < 31 ? len : 31) & 1);
}

/* True while each row is added up. */
static inline bool load_strays_sums(const struct load_strays *strays)
{
    return strays->rows <= LOAD_SUMMED_ROWS || strays->lead.is_first;
}

/* Counts the row, refuses a second header, and notes signs of totals. Call it for each row, before
 * its values are checked. The record has the layout's width. */
static inline bool load_strays_check(struct load_strays *strays, const struct load_record *record,
                                     uint64_t line, struct load_fault *fault)
{
    const struct load_field *first = &record->fields[0];
    strays->rows++;
    load_strays_add(strays, record, line);
    if (!load_strays_sums(strays) && strays->rows != strays->footer_row + 1 &&
        !load_strays_suspect(strays, first->at, first->len))
        return true;
    return load_strays_inspect(strays, record, line, fault);
}

#endif
