/* SPDX-License-Identifier: Apache-2.0
 *
 * Which DDL may run within a transaction, and what is advised for the rest.
 */
#include "sql/job/harmless_ddl.h"

#include "lib/suite.h"

#include <string.h>

enum verdict { REFUSED, PASSES, DEPENDS };

static const struct {
    const char *text;
    enum verdict verdict, after_a_write;
} statements[] = {
    {"CREATE TABLE t (k UInt8) ORDER BY k", PASSES, PASSES},
    {"create table if not exists d.t on cluster c (k UInt8) engine = ReplicatedMergeTree", PASSES,
     PASSES},
    {"CREATE TABLE {t:Identifier} (engine UInt8) ENGINE MergeTree() ORDER BY engine", PASSES,
     PASSES},
    {"CREATE TABLE t (k UInt8, PROJECTION p (SELECT k ORDER BY k)) ORDER BY k", PASSES, PASSES},
    {"CREATE TABLE t AS u", PASSES, PASSES},
    {"CREATE TABLE t ORDER BY k EMPTY AS SELECT * FROM u", PASSES, PASSES},
    {"CREATE TABLE t ORDER BY k AS SELECT * FROM u LIMIT 0", PASSES, PASSES},
    {"CREATE DATABASE IF NOT EXISTS d", PASSES, PASSES},
    {"CREATE VIEW v AS SELECT * FROM t", PASSES, PASSES},
    {"CREATE TABLE t AS SELECT 1", REFUSED, REFUSED},
    {"CREATE TABLE t AS (SELECT 1)", REFUSED, REFUSED},
    {"CREATE TABLE t AS WITH 1 AS k SELECT k", REFUSED, REFUSED},
    {"CREATE TABLE empty AS SELECT 1", REFUSED, REFUSED},
    {"CREATE TABLE d.empty AS SELECT 1", REFUSED, REFUSED},
    {"CREATE TABLE t ORDER BY empty AS SELECT 1 AS empty", REFUSED, REFUSED},
    {"CREATE TABLE t ORDER BY k AS SELECT count() AS k FROM u WHERE 0", REFUSED, REFUSED},
    {"CREATE TABLE t ORDER BY k AS FROM u SELECT count() AS k WHERE 0", REFUSED, REFUSED},
    {"CREATE TABLE t ORDER BY () AS SELECT * APPLY sum FROM u WHERE 0", REFUSED, REFUSED},
    {"CREATE TABLE t CLONE AS u", REFUSED, REFUSED},
    {"CREATE TABLE t (k UInt8) ENGINE = Kafka", REFUSED, REFUSED},
    {"CREATE TABLE t (k UInt8) ENGINE `S3Queue`('a')", REFUSED, REFUSED},
    {"CREATE DATABASE IF NOT EXISTS d ENGINE = MaterializedPostgreSQL('a')", REFUSED, REFUSED},
    {"CREATE OR REPLACE TABLE t (k UInt8)", REFUSED, REFUSED},
    {"CREATE OR REPLACE VIEW v AS SELECT 1", REFUSED, REFUSED},
    {"CREATE TABLE t (k UInt8) PARALLEL WITH DROP TABLE u", REFUSED, REFUSED},
    {"CREATE TABLE t /* /* */ */ AS SELECT 1", REFUSED, REFUSED},
    {"CREATE USER ann", REFUSED, REFUSED},
    {"CREATE TABLE IF NOT EXISTS t AS SELECT 1", DEPENDS, DEPENDS},
    {"CREATE TABLE IF NOT EXISTS t ON CLUSTER c AS SELECT 1", REFUSED, REFUSED},
    {"CREATE MATERIALIZED VIEW v TO t AS SELECT * FROM u", DEPENDS, REFUSED},
    {"CREATE MATERIALIZED VIEW v TO t AS SELECT * FROM {u:Identifier}", REFUSED, REFUSED},
    {"CREATE MATERIALIZED VIEW v ORDER BY k POPULATE AS SELECT * FROM u", REFUSED, REFUSED},
    {"CREATE MATERIALIZED VIEW v REFRESH EVERY 1 DAY TO t AS SELECT 1", REFUSED, REFUSED},
    {"CREATE MATERIALIZED VIEW IF NOT EXISTS v TO t AS SELECT * FROM u", DEPENDS, DEPENDS},
    {"ALTER TABLE d.t ADD COLUMN IF NOT EXISTS a Map(UInt8, UInt8), ADD COLUMN IF NOT EXISTS b "
     "UInt8",
     DEPENDS, DEPENDS},
    {"ALTER TABLE t ADD COLUMN IF NOT EXISTS a UInt8, DROP COLUMN b", REFUSED, REFUSED},
    {"ALTER TABLE t ADD COLUMN IF NOT EXISTS a UInt8, (DROP COLUMN b)", REFUSED, REFUSED},
    {"ALTER TABLE t ADD COLUMN a UInt8", REFUSED, REFUSED},
    {"DROP TABLE IF EXISTS t", REFUSED, REFUSED},
};

static enum verdict verdict_of(const char *text, size_t len, bool has_changes)
{
    struct buf question = {};
    bool may_pass = harmless_ddl_read(text, len, "d", has_changes, &question);
    enum verdict verdict = question.len ? DEPENDS : may_pass ? PASSES : REFUSED;
    buf_clear(&question);
    return verdict;
}

START_TEST(each_statement_has_its_verdict)
{
    const char *text = statements[_i].text;
    ck_assert_msg(verdict_of(text, strlen(text), false) == statements[_i].verdict, "%s", text);
    ck_assert_msg(verdict_of(text, strlen(text), true) == statements[_i].after_a_write, "%s", text);
    for (size_t len = 0; len < strlen(text); len++) {
        verdict_of(text, len, false);
        harmless_ddl_advice(text, len);
    }
}

int main(void)
{
    return suite_main(0, NULL, NULL, {each_statement_has_its_verdict, ROWS(statements)});
}
