# Each alert fires in its situation, and none on a healthy relay: promtool test rules alerts.test.yml
rule_files: [alerts.yml]
tests:
  - name: RelayDown
    interval: 1m
    input_series:
      - { series: 'up{instance="a",job="relay"}', values: 1 1 0x10 }
      - { series: 'gossipstore_relay_build_info{instance="a",job="relay",version="0.1.0"}', values: 1 1 stale }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples: [{ labels: '{alertname="RelayDown"}', value: 1 }]

  - name: RelayStorageFailing
    interval: 1m
    input_series:
      - { series: 'gossipstore_relay_storage_errors_total{instance="a",job="relay",operation="write"}', values: 0+1x10 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 8m
        exp_samples: [{ labels: '{alertname="RelayStorageFailing"}', value: 1 }]

  - name: RelayStorageSlow
    interval: 1m
    input_series:
      - {
          series: 'gossipstore_relay_storage_seconds_bucket{instance="a",job="relay",operation="write",le="1.024"}',
          values: 0+10x20,
        }
      - {
          series: 'gossipstore_relay_storage_seconds_bucket{instance="a",job="relay",operation="write",le="4.096"}',
          values: 0+20x20,
        }
      - {
          series: 'gossipstore_relay_storage_seconds_bucket{instance="a",job="relay",operation="write",le="+Inf"}',
          values: 0+20x20,
        }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{ labels: '{alertname="RelayStorageSlow"}', value: 1 }]

  - name: RelayRequestsFailing
    interval: 1m
    input_series:
      - {
          series: 'gossipstore_relay_mailbox_requests_total{instance="a",job="relay",kind="put",status="503"}',
          values: 0+10x20,
        }
      - {
          series: 'gossipstore_relay_mailbox_requests_total{instance="a",job="relay",kind="list",status="200"}',
          values: 0+100x20,
        }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{ labels: '{alertname="RelayRequestsFailing"}', value: 1 }]

  - name: RelayDiskFilling
    interval: 1m
    input_series:
      - { series: 'gossipstore_relay_disk_bytes{instance="a",job="relay",part="free"}', values: 9x20 }
      - { series: 'gossipstore_relay_disk_bytes{instance="a",job="relay",part="all"}', values: 100x20 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 16m
        exp_samples: [{ labels: '{alertname="RelayDiskFilling"}', value: 1 }]

  - name: RelayDiskFull
    interval: 1m
    input_series:
      - { series: 'gossipstore_relay_refusals_total{instance="a",job="relay",kind="disk_full"}', values: 0 0 1 1 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 3m
        exp_samples: [{ labels: '{alertname="RelayDiskFull"}', value: 1 }]

  - name: RelayMailboxesFull
    interval: 1m
    input_series:
      - { series: 'gossipstore_relay_refusals_total{instance="a",job="relay",kind="relay_full"}', values: 0 0 1 1 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 3m
        exp_samples: [{ labels: '{alertname="RelayMailboxesFull"}', value: 1 }]

  - name: RelayNearLimit
    interval: 1m
    input_series:
      - { series: 'gossipstore_relay_limit{instance="a",job="relay",of="reservations"}', values: 1024x20 }
      - { series: 'gossipstore_relay_reservations{instance="a",job="relay"}', values: 1000x20 }
      - { series: 'gossipstore_relay_limit{instance="a",job="relay",of="circuits"}', values: 8192x20 }
      - { series: 'gossipstore_relay_circuits{instance="a",job="relay"}', values: 1000x20 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 11m
        exp_samples: [{ labels: '{alertname="RelayNearLimit"}', value: 1 }]

  - name: RelayMailboxDamaged
    interval: 1m
    input_series:
      - { series: 'gossipstore_relay_damaged_mailboxes_total{instance="a",job="relay"}', values: 0 1 1 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2m
        exp_samples: [{ labels: '{alertname="RelayMailboxDamaged"}', value: 1 }]

  - name: RelayMailboxUnreadable
    interval: 1m
    input_series:
      - { series: 'gossipstore_relay_unreadable_mailboxes{instance="a",job="relay"}', values: 1x20 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 16m
        exp_samples: [{ labels: '{alertname="RelayMailboxUnreadable"}', value: 1 }]

  - name: RelayClockJumped
    interval: 1m
    input_series:
      - { series: 'gossipstore_relay_clock_offset_seconds{instance="a",job="relay"}', values: 60 10368000 10368000 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2m
        exp_samples: [{ labels: '{alertname="RelayClockJumped"}', value: 1 }]

  - name: RelayManyMailboxesExpired
    interval: 1m
    input_series:
      - { series: 'gossipstore_relay_deletions_total{instance="a",job="relay",kind="expired"}', values: 0 0 500 500 }
      - { series: 'gossipstore_relay_mailboxes{instance="a",job="relay"}', values: 1000 1000 500 500 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 3m
        exp_samples: [{ labels: '{alertname="RelayManyMailboxesExpired"}', value: 1 }]

  - name: RelayCertificateExpiring
    interval: 1m
    input_series:
      - { series: 'gossipstore_relay_certificate_expiry_seconds{instance="a",job="relay"}', values: 1000000x20 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 16m
        exp_samples: [{ labels: '{alertname="RelayCertificateExpiring"}', value: 1 }]

  - name: RelayTokensRefused
    interval: 1m
    input_series:
      - { series: 'gossipstore_relay_refusals_total{instance="a",job="relay",kind="admission"}', values: 0+600x20 }
      - {
          series: 'gossipstore_relay_mailbox_requests_total{instance="a",job="relay",kind="list",status="200"}',
          values: 0+60x20,
        }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{ labels: '{alertname="RelayTokensRefused"}', value: 1 }]

  - name: a healthy relay
    interval: 1m
    input_series:
      - { series: 'up{instance="a",job="relay"}', values: 1x30 }
      - { series: 'gossipstore_relay_build_info{instance="a",job="relay",version="0.1.0"}', values: 1x30 }
      - {
          series: 'gossipstore_relay_storage_errors_total{instance="a",job="relay",operation="write"}',
          values: 0 0 1x28,
        }
      - {
          series: 'gossipstore_relay_storage_seconds_bucket{instance="a",job="relay",operation="write",le="0.064"}',
          values: 0+99x30,
        }
      - {
          series: 'gossipstore_relay_storage_seconds_bucket{instance="a",job="relay",operation="write",le="+Inf"}',
          values: 0+100x30,
        }
      - {
          series: 'gossipstore_relay_mailbox_requests_total{instance="a",job="relay",kind="list",status="200"}',
          values: 0+600x30,
        }
      - {
          series: 'gossipstore_relay_mailbox_requests_total{instance="a",job="relay",kind="put",status="503"}',
          values: 0+1x30,
        }
      - {
          series: 'gossipstore_relay_mailbox_requests_total{instance="a",job="relay",kind="put",status="507"}',
          values: 0+60x30,
        }
      - { series: 'gossipstore_relay_refusals_total{instance="a",job="relay",kind="admission"}', values: 0+60x30 }
      - { series: 'gossipstore_relay_refusals_total{instance="a",job="relay",kind="disk_full"}', values: 7x30 }
      - { series: 'gossipstore_relay_refusals_total{instance="a",job="relay",kind="relay_full"}', values: 0x30 }
      - { series: 'gossipstore_relay_disk_bytes{instance="a",job="relay",part="free"}', values: 50x30 }
      - { series: 'gossipstore_relay_disk_bytes{instance="a",job="relay",part="all"}', values: 100x30 }
      - { series: 'gossipstore_relay_limit{instance="a",job="relay",of="mailbox_bytes"}', values: 100x30 }
      - { series: 'gossipstore_relay_mailbox_bytes{instance="a",job="relay"}', values: 80x30 }
      - { series: 'gossipstore_relay_damaged_mailboxes_total{instance="a",job="relay"}', values: 0x30 }
      - { series: 'gossipstore_relay_unreadable_mailboxes{instance="a",job="relay"}', values: 0 1 0x28 }
      - { series: 'gossipstore_relay_clock_offset_seconds{instance="a",job="relay"}', values: 86400x30 }
      - { series: 'gossipstore_relay_deletions_total{instance="a",job="relay",kind="expired"}', values: 0+1x30 }
      - { series: 'gossipstore_relay_mailboxes{instance="a",job="relay"}', values: 1000x30 }
      - { series: 'gossipstore_relay_certificate_expiry_seconds{instance="a",job="relay"}', values: 5000000x30 }
      - { series: 'up{instance="b",job="another program"}', values: 0x30 }
    promql_expr_test:
      - expr: max_over_time(ALERTS{alertstate="firing"}[30m])
        eval_time: 30m
        exp_samples: []
