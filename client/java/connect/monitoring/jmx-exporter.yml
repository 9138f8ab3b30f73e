# SPDX-License-Identifier: Apache-2.0
# Rules for Prometheus's JMX exporter. If your worker has rules already, put these before them.
# If it has a list includeObjectNames or whitelistObjectNames, add "chxa:*" to it, or none of these metrics appears.
rules:
  - pattern: 'chxa<type=sink-task, connector=([^,]+), task=(\d+)(?:, instance=(-?\d+))?><>ReceivedRecords:'
    name: chxa_connect_received_records_total
    type: COUNTER
    labels: {connector: "$1", task: "$2", duplicate: "$3"}
  - pattern: 'chxa<type=sink-task, connector=([^,]+), task=(\d+)(?:, instance=(-?\d+))?><>InsertedRecords:'
    name: chxa_connect_inserted_records_total
    type: COUNTER
    labels: {connector: "$1", task: "$2", duplicate: "$3"}
  - pattern: 'chxa<type=sink-task, connector=([^,]+), task=(\d+)(?:, instance=(-?\d+))?><>InsertedBytes:'
    name: chxa_connect_inserted_bytes_total
    type: COUNTER
    labels: {connector: "$1", task: "$2", duplicate: "$3"}
  - pattern: 'chxa<type=sink-task, connector=([^,]+), task=(\d+)(?:, instance=(-?\d+))?><>FailedRecords:'
    name: chxa_connect_failed_records_total
    type: COUNTER
    labels: {connector: "$1", task: "$2", duplicate: "$3"}
  - pattern: 'chxa<type=sink-task, connector=([^,]+), task=(\d+)(?:, instance=(-?\d+))?><>SkippedRecords:'
    name: chxa_connect_skipped_records_total
    type: COUNTER
    labels: {connector: "$1", task: "$2", duplicate: "$3"}
  - pattern: 'chxa<type=sink-task, connector=([^,]+), task=(\d+)(?:, instance=(-?\d+))?><>Commits:'
    name: chxa_connect_commits_total
    type: COUNTER
    labels: {connector: "$1", task: "$2", duplicate: "$3"}
  - pattern: 'chxa<type=sink-task, connector=([^,]+), task=(\d+)(?:, instance=(-?\d+))?><>CommitMillis:'
    name: chxa_connect_commit_seconds_total
    type: COUNTER
    valueFactor: 0.001
    labels: {connector: "$1", task: "$2", duplicate: "$3"}
  - pattern: 'chxa<type=sink-task, connector=([^,]+), task=(\d+)(?:, instance=(-?\d+))?><>HeuristicCommits:'
    name: chxa_connect_heuristic_commits_total
    type: COUNTER
    labels: {connector: "$1", task: "$2", duplicate: "$3"}
  - pattern: 'chxa<type=sink-task, connector=([^,]+), task=(\d+)(?:, instance=(-?\d+))?><>Retries:'
    name: chxa_connect_retries_total
    type: COUNTER
    labels: {connector: "$1", task: "$2", duplicate: "$3"}
  - pattern: 'chxa<type=sink-task, connector=([^,]+), task=(\d+)(?:, instance=(-?\d+))?><>Partitions:'
    name: chxa_connect_partitions
    type: GAUGE
    labels: {connector: "$1", task: "$2", duplicate: "$3"}
  - pattern: 'chxa<type=sink-task, connector=([^,]+), task=(\d+)(?:, instance=(-?\d+))?><>StalledPartitions:'
    name: chxa_connect_stalled_partitions
    type: GAUGE
    labels: {connector: "$1", task: "$2", duplicate: "$3"}
  - pattern: 'chxa<type=sink-task, connector=([^,]+), task=(\d+)(?:, instance=(-?\d+))?><>BlockedPartitions:'
    name: chxa_connect_blocked_partitions
    type: GAUGE
    labels: {connector: "$1", task: "$2", duplicate: "$3"}
  - pattern: 'chxa<type=sink-task, connector=([^,]+), task=(\d+)(?:, instance=(-?\d+))?><>BufferedBytes:'
    name: chxa_connect_buffered_bytes
    type: GAUGE
    labels: {connector: "$1", task: "$2", duplicate: "$3"}
