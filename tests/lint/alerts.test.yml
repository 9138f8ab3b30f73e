# SPDX-License-Identifier: Apache-2.0
# For promtool: each alert of deploy/alerts.yml is silent, and then fires. tests/lint/monitoring runs it.
rule_files: [RULES]
evaluation_interval: 1m
tests:
  - interval: 1m
    input_series:
      - {series: 'up{job="chxad", instance="n1"}', values: "1 1 0 0 0"}
    alert_rule_test:
      - {eval_time: 2m, alertname: ChxadDown}
      - eval_time: 3m
        alertname: ChxadDown
        exp_alerts:
          - exp_labels: {severity: page, job: chxad, instance: n1}
            exp_annotations: {summary: "chxad on n1 is down; its transactions wait"}
  - interval: 1m
    input_series:
      - {series: 'chxa_ready{instance="n1"}', values: "1 1 0 0 0"}
    alert_rule_test:
      - {eval_time: 2m, alertname: ChxadNotReady}
      - eval_time: 3m
        alertname: ChxadNotReady
        exp_alerts:
          - exp_labels: {severity: page, instance: n1}
            exp_annotations: {summary: "chxad on n1 has no store, or is still recovering; /readyz says which"}
  - interval: 1m
    input_series:
      - {series: 'chxa_clickhouse_up{instance="n1"}', values: "1 1 0 0 0"}
    alert_rule_test:
      - {eval_time: 2m, alertname: ChxadClickHouseDown}
      - eval_time: 3m
        alertname: ChxadClickHouseDown
        exp_alerts:
          - exp_labels: {severity: page, instance: n1}
            exp_annotations: {summary: "the ClickHouse of n1 does not answer"}
  - interval: 1m
    input_series:
      - {series: 'chxa_transactions_blocked{instance="n1"}', values: "0 0 2 2 2"}
    alert_rule_test:
      - {eval_time: 2m, alertname: ChxaBlocked}
      - eval_time: 3m
        alertname: ChxaBlocked
        exp_alerts:
          - exp_labels: {severity: page, instance: n1}
            exp_annotations: {summary: "2 commits are blocked: chxa list --blocked"}
  - interval: 1m
    input_series:
      - {series: 'chxa_transaction_oldest_seconds{instance="n1", state="Committing"}', values: "0+60x10"}
      - {series: 'chxa_transaction_oldest_seconds{instance="n1", state="Aborting"}', values: "0+60x10"}
    alert_rule_test:
      - {eval_time: 5m, alertname: ChxaCommitHangs}
      - eval_time: 6m
        alertname: ChxaCommitHangs
        exp_alerts:
          - exp_labels: {severity: page, instance: n1, state: Committing}
            exp_annotations: {summary: "a commit was decided 360 s ago and is not done: chxa list --in-doubt"}
  - interval: 1m
    input_series:
      - {series: 'chxa_transaction_oldest_seconds{instance="n1", state="Prepared"}', values: "0+60x70"}
      - {series: 'chxa_transaction_oldest_seconds{instance="n1", state="Initialized"}', values: "0+60x70"}
    alert_rule_test:
      - {eval_time: 60m, alertname: ChxaPreparedForLong}
      - eval_time: 61m
        alertname: ChxaPreparedForLong
        exp_alerts:
          - exp_labels: {severity: ticket, instance: n1, state: Prepared}
            exp_annotations: {summary: "a client prepared 3660 s ago and did not come back: chxa list --in-doubt"}
  - interval: 1m
    input_series:
      - {series: 'chxa_errors_total{instance="n1", code="STORE_UNKNOWN"}', values: "0x5 1+1x20"}
    alert_rule_test:
      - {eval_time: 10m, alertname: ChxaStoreUnknown}
      - eval_time: 12m
        alertname: ChxaStoreUnknown
        exp_alerts:
          - exp_labels: {severity: page, instance: n1, code: STORE_UNKNOWN}
            exp_annotations: {summary: "the store of n1 does not take changes: a full disk, or too much load"}
  - interval: 1m
    input_series:
      - {series: 'chxa_errors_total{instance="n1", code="PARTS_LOST"}', values: "0x5 1x5"}
      - {series: 'chxa_errors_total{instance="n1", code="FENCED"}', values: "0x5 1x5"}
    alert_rule_test:
      - {eval_time: 5m, alertname: ChxaPartsLost}
      - eval_time: 6m
        alertname: ChxaPartsLost
        exp_alerts:
          - exp_labels: {severity: page, instance: n1, code: PARTS_LOST}
            exp_annotations: {summary: "staged files disappear from the disks of n1"}
  - interval: 1m
    input_series:
      - {series: 'chxa_errors_total{instance="n1", code="ROLLBACK_ONLY"}', values: "0x5 1+1x30"}
    alert_rule_test:
      - {eval_time: 20m, alertname: ChxaBatchedLost}
      - eval_time: 22m
        alertname: ChxaBatchedLost
        exp_alerts:
          - exp_labels: {severity: ticket, instance: n1, code: ROLLBACK_ONLY}
            exp_annotations: {summary: "batched rows are refused again and again at n1; chxa show says why"}
  - interval: 1h
    input_series:
      - {series: 'chxa_tls_certificate_expires_seconds{instance="n1"}', values: "700000x30"}
    alert_rule_test:
      - {eval_time: 24h, alertname: ChxadCertificateExpires}
      - eval_time: 27h
        alertname: ChxadCertificateExpires
        exp_alerts:
          - exp_labels: {severity: ticket, instance: n1}
            exp_annotations: {summary: "the TLS certificate of n1 expires in less than 7 days; clients then refuse it"}
  - interval: 1m
    input_series:
      - {series: 'chxa_errors_total{instance="n1", code="INTERNAL"}', values: "0x5 1x5"}
    alert_rule_test:
      - {eval_time: 5m, alertname: ChxadFault}
      - eval_time: 6m
        alertname: ChxadFault
        exp_alerts:
          - exp_labels: {severity: ticket, instance: n1, code: INTERNAL}
            exp_annotations: {summary: "an internal error of chxad on n1; see its log"}
  - interval: 1m
    input_series:
      - {series: 'chxa_errors_total{instance="n1", code="BUSY"}', values: "0x5 120+120x30"}
      - {series: 'chxa_errors_total{instance="n2", code="BUSY"}', values: "0x5 30+30x30"}
    alert_rule_test:
      - {eval_time: 15m, alertname: ChxaBusy}
      - eval_time: 25m
        alertname: ChxaBusy
        exp_alerts:
          - exp_labels: {severity: ticket, instance: n1, code: BUSY}
            exp_annotations: {summary: "chxad on n1 refuses requests: a configured limit is reached"}
  - interval: 1m
    input_series:
      - {series: 'chxa_store_budget_bytes{instance="n1"}', values: "250 250 250"}
      - {series: 'chxa_store_forecast_bytes{instance="n1"}', values: "240 260 0"}
      - {series: 'chxa_store_bytes{instance="n1", store="zookeeper"}', values: "10 10 260"}
      - {series: 'chxa_store_bytes{instance="n2", store="sqlite"}', values: "900 900 900"}
      - {series: 'chxa_store_budget_bytes{instance="n2"}', values: "0 0 0"}
    alert_rule_test:
      - {eval_time: 0m, alertname: ChxaStoreLarge}
      - eval_time: 1m
        alertname: ChxaStoreLarge
        exp_alerts:
          - exp_labels: {severity: ticket, instance: n1}
            exp_annotations: {summary: "n1 finds that the store is outgrowing its budget; see chxa doctor"}
      - eval_time: 2m
        alertname: ChxaStoreLarge
        exp_alerts:
          - exp_labels: {severity: ticket, instance: n1}
            exp_annotations: {summary: "n1 finds that the store is outgrowing its budget; see chxa doctor"}
  - interval: 1m
    input_series:
      - {series: 'chxa_roots_waiting{instance="n1", node="n2"}', values: "0 3 3 0x20"}
      - {series: 'chxa_roots_waiting{instance="n1", node="n3"}', values: "0 1 0 0x20"}
      - {series: 'chxa_errors_total{instance="n1", code="MEMBER_UNAVAILABLE"}', values: "0+10x20"}
      - {series: 'chxa_errors_total{instance="n2", code="MEMBER_UNAVAILABLE"}', values: "0 10x20"}
      - {series: 'chxa_copy_oldest_uncovered_seconds{instance="n2"}', values: "0+60x20"}
    alert_rule_test:
      - {eval_time: 4m, alertname: ChxaCopyWaits}
      - eval_time: 6m
        alertname: ChxaCopyWaits
        exp_alerts:
          - exp_labels: {severity: page, instance: n2}
            exp_annotations: {summary: "the replica of n2 lacks committed rows that it has a copy of: chxa list --branches"}
      - {eval_time: 1m, alertname: ChxaWaitsForShard}
      - eval_time: 2m
        alertname: ChxaWaitsForShard
        exp_alerts:
          - exp_labels: {severity: page, instance: n1, node: n2}
            exp_annotations: {summary: "3 transactions of n1 wait for node n2: chxa nodes"}
      - eval_time: 12m
        alertname: ChxaShardUnavailable
        exp_alerts:
          - exp_labels: {severity: page, instance: n1, code: MEMBER_UNAVAILABLE}
            exp_annotations: {summary: "n1 keeps refusing requests, because it cannot reach a shard: chxa nodes"}
