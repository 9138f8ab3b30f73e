/* SPDX-License-Identifier: Apache-2.0
 *
 * See convert_overwrite.h.
 */
#include "op/repair/convert_overwrite.h"

#include "base/mem.h"
#include "record/record_overwrite.h"
#include "staging/part_replaced.h"
#include "tables/schema/table_convert.h"
#include "tables/table_replace.h"

#include <stdlib.h>
#include <string.h>

int convert_overwrite_read(const struct chxa_record *record, const struct chxa_target *target,
                           const struct ch_table *now, struct convert_overwrite *overwrite,
                           struct error *error)
{
    const struct chxa_write *entry = overwrite_find(record, target);
    struct staged_note note = {0};
    if (entry == NULL)
        return 0;
    int code = staged_overwrite_read(entry->target.roots[0], record->xid, entry->overwrite_number,
                                     &note, error);
    if (code || note.done)
        return code;
    if (!note.linked)
        return error_set(error, CHXA_E_BLOCKED, "it is not known whether %s.%s was overwritten",
                         target->database, target->table);
    json_t *ids = overwrite_partitions(record, entry);
    overwrite->value = ids ? overwrite_ids_text(ids) : mem_strdup(OVERWRITE_ALL);
    overwrite->is_drop = overwrite_is_drop(entry);
    json_decref(ids);
    if (strcmp(overwrite->value, OVERWRITE_ALL) == 0 ||
        table_schema_same_partitions(target->schema, now->schema))
        return 0;
    return error_set(
        error, CHXA_E_BLOCKED,
        "%s.%s has other partitions than those to replace. Give the old table its name "
        "again until the commit has ended, and then run the job again for the new one",
        target->database, target->table);
}

bool convert_overwrite_take(struct convert_overwrite *overwrite, const struct chxa_part *part)
{
    bool replaces =
        overwrite->value &&
        (!overwrite->is_drop || chxa_has_word(overwrite->value, part->partition_id, strncmp));
    overwrite->has_parts |= replaces;
    return replaces;
}

struct coord_overwrite convert_overwrite_option(const struct convert_overwrite *overwrite,
                                                struct ch_params *settings)
{
    if (!overwrite->has_parts)
        return (struct coord_overwrite){0};
    if (overwrite->is_drop) /* the client's statement has met its own limit */
        ch_params_add(settings, TABLE_DROP_LIMIT, "0");
    return (struct coord_overwrite){overwrite->value, COORD_VIEWS_KEEP,
                                    overwrite->is_drop ? COORD_BY_DROP : COORD_BY_OPTION};
}

void convert_overwrite_clear(struct convert_overwrite *overwrite)
{
    free(overwrite->value);
    *overwrite = (struct convert_overwrite){0};
}
