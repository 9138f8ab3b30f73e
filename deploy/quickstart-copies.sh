#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
# shellcheck disable=SC2154 # deploy/quickstart reads this file, and shares its variables
#
# The second part of `deploy/quickstart cluster`: rows that outlive their machine. A third machine has a replica of a
# table on shard 1. It prepares a load with two copies, and its folder is deleted. The machine exists only for this, so
# nobody's data goes with it.

# start_replica ID: the machine, and the table on both
start_replica() {
    local machine
    rm -rf "$cluster/shard3"
    start_shard 3
    for machine in 1 3; do
        ask_shard "$machine" "CREATE DATABASE IF NOT EXISTS $database"
        ask_shard "$machine" "DROP TABLE IF EXISTS $database.replicated SYNC"
        ask_shard "$machine" "CREATE TABLE $database.replicated (name String, version String, section String, size_kb UInt64)
            ENGINE = ReplicatedMergeTree('/$database/$1', 'r$machine') ORDER BY name"
    done
}

# Both fail while the machine's sessions last.
retire_replica() {
    wait_until "$cluster" zookeeper ask_shard 1 "SYSTEM DROP REPLICA 'r3' FROM TABLE $database.replicated"
    wait_until "$cluster" zookeeper "$build/chxa" retire --url "$chxad" --node n3
}

# show_chxa WORD…: runs the tool, which has the nodes in $CHXA_URL
show_chxa() {
    say "  \$ chxa ${*//$work\//}"
    "$build/chxa" "$@" | sed 's/^./  &/'
}

run_with_copies() {
    local rows=$work/packages.tsv id
    local -x CHXA_URL=http://127.0.0.1:${chxad_ports[3]},$chxad
    id=copies-$(date +%y%m%d%H%M%S)-$$
    say "A third machine, n3, has a replica of a table on n1. It prepares the same rows with two copies:"
    step "starting machine 3" start_replica "$id"
    show_chxa load --txn "$id" --copies 2 --prepare-only --no-header -t "$database.replicated" "$rows"
    say
    say "Machine 3 gets kill -9, and its folder is deleted. The client knows both nodes, and commits:"
    kill_shard 3
    rm -rf "$cluster/shard3"
    show_chxa commit --deadline 2m "$id"
    say
    show_chxa show "$id"
    say
    ask_shard 1 "SELECT * FROM $database.replicated FORMAT TSVRaw" | sort > "$work/stored.tsv"
    sort "$rows" | cmp -s - "$work/stored.tsv" || die "the table differs from the file: please report it"
    say "  $database.replicated has each of the $(wc -l < "$work/stored.tsv") rows once."
    step "retiring machine 3" retire_replica
}
