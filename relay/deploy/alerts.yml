# Alert rules for Prometheus. Name this file in `rule_files`. docs/alerts.md has the remedies.
groups:
  - name: gossipstore-relay
    rules:
      - alert: RelayDown
        expr: up == 0 and on (job, instance) max_over_time(gossipstore_relay_build_info[1d])
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "The relay does not answer."
          runbook_url: https://github.com/gossipstore/gossipstore/blob/main/docs/alerts.md#relaydown

      - alert: RelayStorageFailing
        expr: sum without (operation) (increase(gossipstore_relay_storage_errors_total[5m])) > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "Calls to the storage fail."
          runbook_url: https://github.com/gossipstore/gossipstore/blob/main/docs/alerts.md#relaystoragefailing

      - alert: RelayStorageSlow
        expr: |
          histogram_quantile(0.95,
            sum without (operation) (rate(gossipstore_relay_storage_seconds_bucket{operation=~"read|write"}[5m]))) > 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "One in twenty calls to the storage takes over a second."
          runbook_url: https://github.com/gossipstore/gossipstore/blob/main/docs/alerts.md#relaystorageslow

      - alert: RelayRequestsFailing
        expr: |
          sum without (kind, status) (rate(gossipstore_relay_mailbox_requests_total{status=~"50[03]"}[5m]))
          > 0.05 * sum without (kind, status) (rate(gossipstore_relay_mailbox_requests_total[5m]))
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: "The relay fails at over 5 % of the requests to mailboxes."
          runbook_url: https://github.com/gossipstore/gossipstore/blob/main/docs/alerts.md#relayrequestsfailing

      - alert: RelayDiskFilling
        expr: gossipstore_relay_disk_bytes{part="free"} < ignoring (part) 0.1 * gossipstore_relay_disk_bytes{part="all"}
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The relay can fill less than a tenth of its disk."
          runbook_url: https://github.com/gossipstore/gossipstore/blob/main/docs/alerts.md#relaydiskfilling

      - alert: RelayDiskFull
        expr: sum without (kind) (increase(gossipstore_relay_refusals_total{kind="disk_full"}[10m])) > 0
        labels: { severity: critical }
        annotations:
          summary: "Uploads are refused, because the disk is full."
          runbook_url: https://github.com/gossipstore/gossipstore/blob/main/docs/alerts.md#relaydiskfull

      - alert: RelayMailboxesFull
        expr: sum without (kind) (increase(gossipstore_relay_refusals_total{kind="relay_full"}[10m])) > 0
        labels: { severity: critical }
        annotations:
          summary: "Uploads are refused, because the mailboxes have reached their limit."
          runbook_url: https://github.com/gossipstore/gossipstore/blob/main/docs/alerts.md#relaymailboxesfull

      - alert: RelayNearLimit
        expr: |
          0.9 * gossipstore_relay_limit{of="mailbox_bytes"} < ignoring (of) group_left gossipstore_relay_mailbox_bytes
          or 0.9 * gossipstore_relay_limit{of="connections"} < ignoring (of) group_left gossipstore_relay_connections
          or 0.9 * gossipstore_relay_limit{of="reservations"} < ignoring (of) group_left gossipstore_relay_reservations
          or 0.9 * gossipstore_relay_limit{of="circuits"} < ignoring (of) group_left gossipstore_relay_circuits
          or 0.9 * gossipstore_relay_limit{of="registrations"} < ignoring (of) group_left gossipstore_relay_registrations
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The relay has reached 90 % of its limit for {{ $labels.of }}."
          runbook_url: https://github.com/gossipstore/gossipstore/blob/main/docs/alerts.md#relaynearlimit

      - alert: RelayMailboxDamaged
        expr: gossipstore_relay_damaged_mailboxes_total > 0
        labels: { severity: critical }
        annotations:
          summary: "The storage has lost or changed bytes of a mailbox."
          runbook_url: https://github.com/gossipstore/gossipstore/blob/main/docs/alerts.md#relaymailboxdamaged

      - alert: RelayMailboxUnreadable
        expr: gossipstore_relay_unreadable_mailboxes > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The sweep has to skip mailboxes."
          runbook_url: https://github.com/gossipstore/gossipstore/blob/main/docs/alerts.md#relaymailboxunreadable

      - alert: RelayClockJumped
        expr: gossipstore_relay_clock_offset_seconds > 3 * 86400 or gossipstore_relay_clock_offset_seconds < -3600
        labels: { severity: warning }
        annotations:
          summary: "The clock differs from the time that the relay has confirmed."
          runbook_url: https://github.com/gossipstore/gossipstore/blob/main/docs/alerts.md#relayclockjumped

      - alert: RelayManyMailboxesExpired
        expr: sum without (kind) (increase(gossipstore_relay_deletions_total{kind="expired"}[1d])) > 5 + 0.1 * gossipstore_relay_mailboxes
        labels: { severity: warning }
        annotations:
          summary: "Over a tenth of the mailboxes, and more than five, have expired within a day."
          runbook_url: https://github.com/gossipstore/gossipstore/blob/main/docs/alerts.md#relaymanymailboxesexpired

      - alert: RelayCertificateExpiring
        expr: gossipstore_relay_certificate_expiry_seconds - time() < 14 * 86400
        for: 15m
        labels: { severity: critical }
        annotations:
          summary: "The certificate is missing, or ends within two weeks."
          runbook_url: https://github.com/gossipstore/gossipstore/blob/main/docs/alerts.md#relaycertificateexpiring

      - alert: RelayTokensRefused
        expr: |
          sum without (kind) (rate(gossipstore_relay_refusals_total{kind="admission"}[5m]))
          > 0.1 + sum without (kind, status) (rate(gossipstore_relay_mailbox_requests_total{status="200"}[5m]))
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: "More clients are refused than served."
          runbook_url: https://github.com/gossipstore/gossipstore/blob/main/docs/alerts.md#relaytokensrefused
