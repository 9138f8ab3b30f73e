/* SPDX-License-Identifier: Apache-2.0
 *
 * What ClickHouse's own files say about row policies and grants, where its system tables do not.
 */
#ifndef CHXA_VIEWS_READERS_POLICY_FILES_H
#define CHXA_VIEWS_READERS_POLICY_FILES_H

#include <jansson.h>
#include <stdbool.h>

/* The server_path for policy_files_read, in SQL; "" if it is not known. */
#define POLICY_FILES_PATH "ifNull((SELECT any(path) FROM system.disks WHERE name = 'default'), '')"

struct policy_files {
    /* users_without_row_policies_can_read_rows is off: a table with a policy for somebody is empty
     * for those who have none. No system table shows this setting. Also true if the
     * configuration is there, but cannot be parsed. */
    bool are_strict;
    /* All GRANTs and REVOKEs, one a line, each with TO or FROM (malloc'd). NULL: not asked for, or
     * some may be where we cannot read them. */
    char *grants;
    /* The clusters with a secret, each between line breaks (malloc'd). NULL: none is known. */
    char *secretive;
};

/* Reads the configuration files under ClickHouse's data path. The result is empty if server_path is
 * NULL. `grants` is only filled in with wants_grants. Blocks: call it on a worker
 * thread. */
struct policy_files policy_files_read(const char *server_path, bool wants_grants);
void policy_files_clear(struct policy_files *files);

/* Returns a new array of the folders in which ClickHouse may keep what SQL makes, without a final
 * slash: the usual one, and those that its configuration names. Blocks. */
json_t *policy_files_sql_folders(const char *server_path);

/* Tells whether this file of such a folder has one of chxad's own policies. Blocks. */
enum policy_file { POLICY_FILE_GONE, POLICY_FILE_OWN, POLICY_FILE_OTHER };
enum policy_file policy_files_judge(const char *folder, const char *name);

/* True if the files show that the cluster has a <secret>. False if they could not be read. */
bool policy_files_has_secret(const struct policy_files *files, const char *cluster);

#endif
