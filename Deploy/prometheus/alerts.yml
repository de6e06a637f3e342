# Alerts for Posthouse. Docs/Reference/Alerts.md says what to do for each alert.
# Each cluster is one Prometheus job, whose name begins with "posthouse". Where clusters share
# a job, as releases of the Helm chart do, the labels namespace and service keep them apart.
groups:
  - name: posthouse
    rules:
      - alert: PosthouseNodeDown
        expr: up{job=~"posthouse.*"} == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot be scraped."
          runbook: Docs/Reference/Alerts.md#posthousenodedown
      - alert: PosthouseTakesNoMail
        expr: |
          max by (job, namespace, service) (posthouse_ready) == 0
          or max by (job, namespace, service) (up{job=~"posthouse.*"}) == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "No node of {{ $labels.job }} takes mail."
          runbook: Docs/Reference/Alerts.md#posthousetakesnomail
      - alert: PosthouseVanished
        expr: |
          max by (job, namespace, service) (max_over_time(up{job=~"posthouse.*"}[1d]))
            unless max by (job, namespace, service) (up{job=~"posthouse.*"})
          or absent_over_time(up{job=~"posthouse.*"}[1d])
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus finds no node of {{ or $labels.job \"Posthouse\" }}."
          runbook: Docs/Reference/Alerts.md#posthousevanished
      # A node that is cut off or starting says "stopped" while the others work.
      - alert: PosthouseMailStopped
        expr: |
          max by (job, namespace, service) (posthouse_mail_flow{state="stopped"}) == 1
          unless max by (job, namespace, service) (posthouse_mail_flow{state!="stopped"}) == 1
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "Mail has stopped in {{ $labels.job }}."
          runbook: Docs/Reference/Alerts.md#posthousemailstopped
      - alert: PosthouseMailImpaired
        expr: max by (job, namespace, service) (posthouse_mail_flow{state="impaired"}) == 1
        for: 15s
        labels: {severity: warning}
        annotations:
          summary: "Much mail of {{ $labels.job }} is refused, late or failing."
          runbook: Docs/Reference/Alerts.md#posthousemailimpaired
      - alert: PosthouseMailLate
        expr: max by (job, namespace, service) (posthouse_warnings{kind="mail_late"}) > 0
        for: 15s
        labels: {severity: warning}
        annotations:
          summary: "Transactional mail of {{ $labels.job }} is late."
          runbook: Docs/Reference/Alerts.md#posthousemaillate
      - alert: PosthouseNodeSick
        expr: |
          max by (job, namespace, service, member, kind) (
            posthouse_node_symptom{
              kind!~"voter_.*|cop.*|certificate_.*|reload_refused|files_differ|host_.*|crash_loop"})
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The node {{ $labels.member }} of {{ $labels.job }} has {{ $labels.kind }}."
          runbook: Docs/Reference/Alerts.md#posthousenodesick
      - alert: PosthouseAccountProblem
        expr: max by (job, namespace, service, account, kind) (posthouse_account_problem)
        for: 5m
        labels: {severity: info}
        annotations:
          summary: "Mail of the account {{ $labels.account }} of {{ $labels.job }} does not flow."
          runbook: Docs/Reference/Alerts.md#posthouseaccountproblem
      - alert: PosthouseCertificateExpired
        expr: max by (job, namespace, service) (posthouse_warnings{kind="certificate_expired"}) > 0
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} uses a certificate that is not valid."
          runbook: Docs/Reference/Alerts.md#posthousecertificateexpired
      - alert: PosthouseKeyExpires
        expr: max by (job, namespace, service) (posthouse_warnings{kind="key_expiring"}) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "An API key of {{ $labels.job }} expires soon."
          runbook: Docs/Reference/Alerts.md#posthousekeyexpires
      - alert: PosthouseReloadRefused
        expr: max by (job, namespace, service) (posthouse_warnings{kind="reload_refused"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A node of {{ $labels.job }} has refused its changed files."
          runbook: Docs/Reference/Alerts.md#posthousereloadrefused
      - alert: PosthouseNoLeader
        expr: max by (job, namespace, service) (posthouse_leader) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} has no leader."
          runbook: Docs/Reference/Alerts.md#posthousenoleader
      - alert: PosthouseNotHealthy
        expr: min by (job, namespace, service) (posthouse_healthy) == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} is not healthy."
          runbook: Docs/Reference/Alerts.md#posthousenothealthy
      # Two zones can never spare the one with most voters, so there only the copies count.
      - alert: PosthouseZoneAtRisk
        expr: |
          max by (job, namespace, service) (posthouse_can_lose_zone) == 0 and max by (job, namespace, service) (posthouse_zones) > 2
          or max by (job, namespace, service) (posthouse_messages_in_one_zone) > 0 and max by (job, namespace, service) (posthouse_zones) > 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} cannot lose a zone."
          runbook: Docs/Reference/Alerts.md#posthousezoneatrisk
      - alert: PosthouseLeaderFlapping
        expr: max by (job, namespace, service) (changes(posthouse_term[15m])) >= 4
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} keeps electing leaders."
          runbook: Docs/Reference/Alerts.md#posthouseleaderflapping
      - alert: PosthouseNodeRestarts
        expr: |
          max_over_time(posthouse_unclean_starts[5m]) >= 2
          or changes(posthouse_start_time_seconds[15m]) >= 4
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} keeps restarting."
          runbook: Docs/Reference/Alerts.md#posthousenoderestarts
      - alert: PosthouseNodeBehind
        expr: posthouse_commit_lag > 10000
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} applies the log too slowly."
          runbook: Docs/Reference/Alerts.md#posthousenodebehind
      - alert: PosthouseDiskSlow
        expr: |
          histogram_quantile(0.99,
            sum by (job, namespace, service, instance, le) (rate(posthouse_journal_sync_seconds_bucket[5m]))) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Syncs on {{ $labels.instance }} take over 100 ms."
          runbook: Docs/Reference/Alerts.md#posthousediskslow
      - alert: PosthouseDiskLow
        expr: posthouse_disk_free_ratio < 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has less than 10 % of its disk free."
          runbook: Docs/Reference/Alerts.md#posthousedisklow
      - alert: PosthouseBodyDamaged
        expr: |
          increase(posthouse_body_copies_lost_total[1h]) > 0
          or increase(posthouse_bodies_lost_total[1h]) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} found stored mail damaged or missing."
          runbook: Docs/Reference/Alerts.md#posthousebodydamaged
      - alert: PosthouseQueueAlmostFull
        expr: max by (job, namespace, service) (posthouse_queue_quota_used_ratio) > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The queue of {{ $labels.job }} is near its limit."
          runbook: Docs/Reference/Alerts.md#posthousequeuealmostfull
      - alert: PosthouseQueueMemory
        expr: max by (job, namespace, service) (posthouse_queue_memory_used_ratio) > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The queue of {{ $labels.job }} is near the memory limit of its smallest node."
          runbook: Docs/Reference/Alerts.md#posthousequeuememory
      - alert: PosthouseBacklog
        expr: |
          max by (job, namespace, service) (posthouse_queue_messages{state="due"}) > 1000
          and max by (job, namespace, service) (deriv(posthouse_queue_messages{state="due"}[15m])) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "Due mail piles up in {{ $labels.job }}."
          runbook: Docs/Reference/Alerts.md#posthousebacklog
      # The flow is idle if the due mail only waits for a rate limit, or for one paused account.
      - alert: PosthouseNothingDelivered
        expr: |
          max by (job, namespace, service) (posthouse_queue_messages{state="due"}) > 0
          and sum by (job, namespace, service) (rate(posthouse_delivered_total[10m])) == 0
          unless min by (job, namespace, service) (posthouse_mail_flow{state="idle"}) == 1
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} has due mail and delivers nothing."
          runbook: Docs/Reference/Alerts.md#posthousenothingdelivered
      - alert: PosthouseOldMail
        expr: max by (job, namespace, service) (posthouse_queue_oldest_seconds) > 2 * 86400
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Mail in {{ $labels.job }} has waited two days."
          runbook: Docs/Reference/Alerts.md#posthouseoldmail
      - alert: PosthouseReportsHeld
        expr: max by (job, namespace, service) (posthouse_held_reports) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Mail of {{ $labels.job }} has failed, and nobody could be told."
          runbook: Docs/Reference/Alerts.md#posthousereportsheld
      - alert: PosthouseReportsDropped
        expr: max by (job, namespace, service) (posthouse_warnings{kind="reports_dropped"}) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} drops failure reports that nobody has read."
          runbook: Docs/Reference/Alerts.md#posthousereportsdropped
      - alert: PosthouseCopiesHeld
        expr: max by (job, namespace, service) (posthouse_warnings{kind="copies_held"}) > 0
        labels: {severity: warning}
        annotations:
          summary: "The archive of {{ $labels.job }} has not taken some mail."
          runbook: Docs/Reference/Alerts.md#posthousecopiesheld
      - alert: PosthouseManyDeferrals
        expr: |
          sum by (job, namespace, service) (rate(posthouse_deferred_total[15m])) > 0.1
          and sum by (job, namespace, service) (rate(posthouse_deferred_total[15m])) > 0.3 * (
            sum by (job, namespace, service) (rate(posthouse_deferred_total[15m]))
            + sum by (job, namespace, service) (rate(posthouse_delivered_total[15m])))
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Over 30 % of the attempts of {{ $labels.job }} are deferred."
          runbook: Docs/Reference/Alerts.md#posthousemanydeferrals
      - alert: PosthouseManyFailures
        expr: |
          sum by (job, namespace, service) (rate(posthouse_failed_total[15m])) > 0.02
          and sum by (job, namespace, service) (rate(posthouse_failed_total[15m])) > 0.05 * (
            sum by (job, namespace, service) (rate(posthouse_failed_total[15m]))
            + sum by (job, namespace, service) (rate(posthouse_delivered_total[15m])))
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Over 5 % of the recipients of {{ $labels.job }} fail."
          runbook: Docs/Reference/Alerts.md#posthousemanyfailures
      - alert: PosthouseBlocked
        expr: sum by (job, namespace, service) (increase(posthouse_refusals_total{class="reputation_block"}[30m])) > 10
        labels: {severity: warning}
        annotations:
          summary: "Providers block mail from {{ $labels.job }}."
          runbook: Docs/Reference/Alerts.md#posthouseblocked
      - alert: PosthousePossibleDuplicates
        expr: max by (job, namespace, service) (increase(posthouse_possible_duplicates_total[15m])) > 0
        labels: {severity: info}
        annotations:
          summary: "{{ $labels.job }} may have delivered mail twice."
          runbook: Docs/Reference/Alerts.md#posthousepossibleduplicates
      - alert: PosthouseFilterFailing
        expr: increase(posthouse_filter_results_total{result="failed"}[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The filter {{ $labels.filter }} on {{ $labels.instance }} fails."
          runbook: Docs/Reference/Alerts.md#posthousefilterfailing
      - alert: PosthousePasswordGuessing
        expr: rate(posthouse_auth_failures_total[5m]) > 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Many sign-ins fail on {{ $labels.instance }}."
          runbook: Docs/Reference/Alerts.md#posthousepasswordguessing
      - alert: PosthouseCertificateExpires
        expr: posthouse_certificate_not_after_seconds - time() < 14 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.file }} on {{ $labels.instance }} expires within 14 days."
          runbook: Docs/Reference/Alerts.md#posthousecertificateexpires
      - alert: PosthouseIdempotencyKeysAlmostFull
        expr: max by (job, namespace, service) (posthouse_idempotency_keys_used_ratio) > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} is near its limit of idempotency keys."
          runbook: Docs/Reference/Alerts.md#posthouseidempotencykeysalmostfull
      - alert: PosthouseHistoryGap
        expr: posthouse_history_gaps > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} lacks events."
          runbook: Docs/Reference/Alerts.md#posthousehistorygap
      - alert: PosthouseWebhookBehind
        expr: max by (job, namespace, service, webhook) (posthouse_webhook_lag_seconds) > 900
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The webhook {{ $labels.webhook }} of {{ $labels.job }} is 15 minutes behind."
          runbook: Docs/Reference/Alerts.md#posthousewebhookbehind
      - alert: PosthouseSettingsOutdated
        expr: posthouse_settings_outdated == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not run with the cluster's newest settings."
          runbook: Docs/Reference/Alerts.md#posthousesettingsoutdated
      # A probe follows each pause, so the gauge is 0 for moments even while nothing goes.
      - alert: PosthouseSitePaused
        expr: |
          max by (job, namespace, service, site) (avg_over_time(posthouse_site_pauses[10m])) > 0.8
          and max by (job, namespace, service, site) (posthouse_site_messages) > 0
          and on (job, namespace, service) max by (job, namespace, service) (max_over_time(posthouse_warnings{kind="site_paused"}[5m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Mail from {{ $labels.job }} to the provider {{ $labels.site }} is paused."
          runbook: Docs/Reference/Alerts.md#posthousesitepaused
      - alert: PosthouseSiteRefuses
        expr: |
          max by (job, namespace, service) (posthouse_warnings{kind="source_blocked"}) > 0
          or max by (job, namespace, service) (posthouse_warnings{kind="source_refused"}) > 0
          or max by (job, namespace, service) (posthouse_warnings{kind="site_alert"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A provider blocks an address or a sender domain of {{ $labels.job }}."
          runbook: Docs/Reference/Alerts.md#posthousesiterefuses
      - alert: PosthouseNextHostUnusable
        expr: |
          max by (job, namespace, service) (posthouse_warnings{kind="host_unusable"}) > 0
          or max by (job, namespace, service) (posthouse_warnings{kind="host_not_found"}) > 0
          or max by (job, namespace, service) (posthouse_warnings{kind="comes_back"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} cannot use the next host of a route."
          runbook: Docs/Reference/Alerts.md#posthousenexthostunusable
      - alert: PosthousePoolMissing
        expr: max by (job, namespace, service) (posthouse_warnings{kind="pool_missing"}) > 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "No delivering node of {{ $labels.job }} has an address of a pool."
          runbook: Docs/Reference/Alerts.md#posthousepoolmissing
      - alert: PosthouseOAuthFailing
        expr: max by (job, namespace, service) (posthouse_warnings{kind="oauth_failing"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A node of {{ $labels.job }} gets no new OAuth token."
          runbook: Docs/Reference/Alerts.md#posthouseoauthfailing
      - alert: PosthouseProxyFailing
        expr: max by (job, namespace, service) (posthouse_warnings{kind="proxy_failing"}) > 0
        for: 20m
        labels: {severity: warning}
        annotations:
          summary: "A node of {{ $labels.job }} cannot send through a proxy."
          runbook: Docs/Reference/Alerts.md#posthouseproxyfailing
      - alert: PosthouseAccountReported
        expr: max by (job, namespace, service) (posthouse_warnings{kind="account_reported"}) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "An account of {{ $labels.job }} has too many bad mailboxes, spam refusals or complaints."
          runbook: Docs/Reference/Alerts.md#posthouseaccountreported
      - alert: PosthouseKeySurge
        expr: max by (job, namespace, service) (posthouse_warnings{kind="key_surge"}) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "An API key of {{ $labels.job }} sends far more than before, and may be stolen."
          runbook: Docs/Reference/Alerts.md#posthousekeysurge
      - alert: PosthouseAccountBraked
        expr: max by (job, namespace, service, account) (max_over_time(posthouse_account_paused_by_brake[2m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "The brake of {{ $labels.job }} has paused the account {{ $labels.account }}."
          runbook: Docs/Reference/Alerts.md#posthouseaccountbraked
      - alert: PosthouseAccountQuota
        expr: max by (job, namespace, service, account) (posthouse_account_quota_used_ratio) > 0.8
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The account {{ $labels.account }} of {{ $labels.job }} is near its quota."
          runbook: Docs/Reference/Alerts.md#posthouseaccountquota
      - alert: PosthouseAccountWebhooksStalled
        expr: max by (job, namespace, service) (posthouse_account_webhooks_stalled_seconds) > 900
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "No account of {{ $labels.job }} gets its events by webhook."
          runbook: Docs/Reference/Alerts.md#posthouseaccountwebhooksstalled
      - alert: PosthouseSiteBacklog
        expr: |
          max by (job, namespace, service, site) (posthouse_site_messages) > 1000
          and max by (job, namespace, service, site) (posthouse_site_messages)
            > max by (job, namespace, service, site) (posthouse_site_messages offset 15m)
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "Mail from {{ $labels.job }} to the provider {{ $labels.site }} piles up."
          runbook: Docs/Reference/Alerts.md#posthousesitebacklog
      # The cluster's own rates hide one provider among many.
      - alert: PosthouseSiteDefers
        expr: |
          max by (job, namespace, service, site) (avg_over_time(posthouse_site_recipient_rate{result="deferred"}[10m]))
            > clamp_min(max by (job, namespace, service, site) (
              avg_over_time(posthouse_site_recipient_rate{result="delivered"}[10m])), 0.1)
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The provider {{ $labels.site }} defers most mail from {{ $labels.job }}."
          runbook: Docs/Reference/Alerts.md#posthousesitedefers
      # Only the leader counts: a node that is cut off reaches none of the other zones.
      - alert: PosthouseZoneDown
        expr: |
          max by (job, namespace, service, zone) (
            posthouse_zone_nodes{state="reachable"} and on (job, namespace, service, instance) posthouse_leader == 1
          ) == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The zone {{ $labels.zone }} of {{ $labels.job }} is down."
          runbook: Docs/Reference/Alerts.md#posthousezonedown
