/* SPDX-License-Identifier: Apache-2.0
 *
 * Tells whether an ALTER may have changed which rows a condition selects. Even a type that holds every
 * value can do that: another zone moves toDate(), and a wider integer has another hash. Pure.
 */
#ifndef CHXA_TABLES_SCHEMA_TABLE_OPERANDS_H
#define CHXA_TABLES_SCHEMA_TABLE_OPERANDS_H

/* Compares two schemas (table_schema.h). If the condition depends on a column that has another type
 * now, or on an ALIAS that has another expression, returns that change as a malloc'd phrase. Else
 * NULL. A column that is gone does not count, because ClickHouse then refuses the condition. */
char *table_operands_changed(const char *staged, const char *now, const char *condition);

#endif
