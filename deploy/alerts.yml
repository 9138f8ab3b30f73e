# SPDX-License-Identifier: Apache-2.0
# Alerts for Prometheus; deploy/docs/metrics.md says what each means.
groups:
  - name: chxad
    rules:
      - alert: ChxadDown
        expr: up{job="chxad"} == 0
        for: 1m
        labels: {severity: page}
        annotations: {summary: "chxad on {{ $labels.instance }} is down; its transactions wait"}
      - alert: ChxadNotReady
        expr: chxa_ready == 0
        for: 1m
        labels: {severity: page}
        annotations: {summary: "chxad on {{ $labels.instance }} has no store, or is still recovering; /readyz says which"}
      - alert: ChxadClickHouseDown
        expr: chxa_clickhouse_up == 0
        for: 1m
        labels: {severity: page}
        annotations: {summary: "the ClickHouse of {{ $labels.instance }} does not answer"}
      - alert: ChxaBlocked
        expr: chxa_transactions_blocked > 0
        for: 1m
        labels: {severity: page}
        annotations: {summary: "{{ $value }} commits are blocked: chxa list --blocked"}
      - alert: ChxaWaitsForShard
        expr: chxa_roots_waiting > 0
        for: 1m
        labels: {severity: page}
        annotations: {summary: "{{ $value }} transactions of {{ $labels.instance }} wait for node {{ $labels.node }}: chxa nodes"}
      - alert: ChxaCopyWaits
        expr: chxa_copy_oldest_uncovered_seconds >= 300
        labels: {severity: page}
        annotations: {summary: "the replica of {{ $labels.instance }} lacks committed rows that it has a copy of: chxa list --branches"}
      - alert: ChxaShardUnavailable
        expr: rate(chxa_errors_total{code="MEMBER_UNAVAILABLE"}[5m]) > 0
        for: 10m
        labels: {severity: page}
        annotations: {summary: "{{ $labels.instance }} keeps refusing requests, because it cannot reach a shard: chxa nodes"}
      - alert: ChxaCommitHangs
        expr: chxa_transaction_oldest_seconds{state="Committing"} > 300
        labels: {severity: page}
        annotations: {summary: "a commit was decided {{ $value }} s ago and is not done: chxa list --in-doubt"}
      - alert: ChxaPreparedForLong
        expr: chxa_transaction_oldest_seconds{state="Prepared"} > 3600
        labels: {severity: ticket}
        annotations: {summary: "a client prepared {{ $value }} s ago and did not come back: chxa list --in-doubt"}
      - alert: ChxaStoreUnknown
        expr: rate(chxa_errors_total{code="STORE_UNKNOWN"}[5m]) > 0
        for: 5m
        labels: {severity: page}
        annotations: {summary: "the store of {{ $labels.instance }} does not take changes: a full disk, or too much load"}
      - alert: ChxaPartsLost
        expr: rate(chxa_errors_total{code="PARTS_LOST"}[5m]) > 0
        labels: {severity: page}
        annotations: {summary: "staged files disappear from the disks of {{ $labels.instance }}"}
      - alert: ChxaBatchedLost
        expr: rate(chxa_errors_total{code="ROLLBACK_ONLY"}[5m]) > 0
        for: 15m
        labels: {severity: ticket}
        annotations: {summary: "batched rows are refused again and again at {{ $labels.instance }}; chxa show says why"}
      - alert: ChxadCertificateExpires
        expr: chxa_tls_certificate_expires_seconds - time() < 7 * 86400
        labels: {severity: ticket}
        annotations: {summary: "the TLS certificate of {{ $labels.instance }} expires in less than 7 days; clients then refuse it"}
      - alert: ChxaStoreLarge
        expr: chxa_store_forecast_bytes > chxa_store_budget_bytes or chxa_store_bytes > ignoring(store) (chxa_store_budget_bytes > 0)
        labels: {severity: ticket}
        annotations: {summary: "{{ $labels.instance }} finds that the store is outgrowing its budget; see chxa doctor"}
      - alert: ChxadFault
        expr: rate(chxa_errors_total{code="INTERNAL"}[5m]) > 0
        labels: {severity: ticket}
        annotations: {summary: "an internal error of chxad on {{ $labels.instance }}; see its log"}
      - alert: ChxaBusy
        expr: rate(chxa_errors_total{code="BUSY"}[5m]) > 1
        for: 10m
        labels: {severity: ticket}
        annotations: {summary: "chxad on {{ $labels.instance }} refuses requests: a configured limit is reached"}
