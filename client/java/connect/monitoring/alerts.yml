# SPDX-License-Identifier: Apache-2.0
# Alerts for Prometheus, on the metrics of jmx-exporter.yml. In each of these cases the task still says RUNNING.
groups:
  - name: kafka-connect-chxa
    rules:
      - alert: ChxaConnectBlocked
        expr: chxa_connect_blocked_partitions > 0
        for: 1m
        labels: {severity: page}
        annotations: {summary: "a commit of {{ $labels.connector }} is blocked: chxa list --blocked"}
      - alert: ChxaConnectStalled
        expr: chxa_connect_stalled_partitions > chxa_connect_blocked_partitions
        for: 5m
        labels: {severity: page}
        annotations: {summary: "{{ $labels.connector }} waits for chxad or ClickHouse; the worker's log says why"}
      - alert: ChxaConnectDropsRecords
        expr: increase(chxa_connect_failed_records_total[15m]) > 0
        labels: {severity: ticket}
        annotations: {summary: "{{ $labels.connector }} leaves out records that do not fit"}
