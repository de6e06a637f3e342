# For `promtool test rules`: when the alerts with more than a threshold fire, and when they do not.
rule_files: [../../../../Deploy/prometheus/alerts.yml]
evaluation_interval: 1m
tests:
  - name: an election is no alert, a lasting lack of a leader is
    interval: 1m
    input_series:
      - {series: 'posthouse_leader{job="posthouse", instance="a"}', values: 1 1 0 0 0 0 0 0}
      - {series: 'posthouse_leader{job="posthouse", instance="b"}', values: 0 0 0 1 1 0 0 0}
      - {series: 'posthouse_leader{job="posthouse-2", instance="c"}', values: 1x7}
    alert_rule_test:
      - {eval_time: 2m, alertname: PosthouseNoLeader}
      - {eval_time: 4m, alertname: PosthouseNoLeader}
      - eval_time: 7m
        alertname: PosthouseNoLeader
        exp_alerts:
          - exp_labels: {job: posthouse, severity: critical}
            exp_annotations:
              summary: posthouse has no leader.
              runbook: Docs/Reference/Alerts.md#posthousenoleader

  - name: one crash or one orderly restart is no alert, repeated ones are
    interval: 1m
    input_series:
      - {series: 'posthouse_unclean_starts{job="posthouse", instance="a"}', values: 0 1x9}
      - {series: 'posthouse_unclean_starts{job="posthouse", instance="b"}', values: 0x4 2x5}
      - {series: 'posthouse_start_time_seconds{job="posthouse", instance="a"}', values: 1 2x9}
      - {series: 'posthouse_start_time_seconds{job="posthouse", instance="c"}', values: 1+1x10}
    promql_expr_test:
      - expr: ALERTS{alertname="PosthouseNodeRestarts"}
        eval_time: 3m
        exp_samples: []
      - expr: count by (instance) (ALERTS{alertname="PosthouseNodeRestarts"})
        eval_time: 8m
        exp_samples:
          - {labels: '{instance="b"}', value: 1}
          - {labels: '{instance="c"}', value: 1}

  - name: one node down is a warning, all nodes down are critical
    interval: 1m
    input_series:
      - {series: 'up{job="posthouse", instance="a"}', values: 0x20}
      - {series: 'up{job="posthouse", instance="b"}', values: 1x10 0x9}
      - {series: 'posthouse_ready{job="posthouse", instance="b"}', values: 1x10 stale}
      - {series: 'up{job="other", instance="x"}', values: 0x20}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 9m
        exp_samples: [{labels: '{alertname="PosthouseNodeDown"}', value: 1}]
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 19m
        exp_samples:
          - {labels: '{alertname="PosthouseNodeDown"}', value: 2}
          - {labels: '{alertname="PosthouseTakesNoMail"}', value: 1}

  - name: shares count only with enough mail, and a stall only with due mail
    interval: 1m
    input_series:
      - {series: 'up{job="posthouse"}', values: 1x200}
      - {series: 'posthouse_delivered_total{job="bad"}', values: 0+100x60}
      - {series: 'posthouse_deferred_total{job="bad"}', values: 0+50x60}
      - {series: 'posthouse_failed_total{job="bad"}', values: 0+6x60}
      - {series: 'posthouse_queue_messages{job="bad", state="due"}', values: 2000+10x60}
      - {series: 'posthouse_delivered_total{job="good"}', values: 0+100x60}
      - {series: 'posthouse_deferred_total{job="good"}', values: 0+40x60}
      - {series: 'posthouse_failed_total{job="good"}', values: 0+5x60}
      - {series: 'posthouse_queue_messages{job="good", state="due"}', values: 9000-10x60}
      - {series: 'posthouse_delivered_total{job="quiet"}', values: 0x60}
      - {series: 'posthouse_deferred_total{job="quiet"}', values: 0+1x60}
      - {series: 'posthouse_failed_total{job="quiet"}', values: 0+1x60}
      - {series: 'posthouse_queue_messages{job="quiet", state="due"}', values: 0x60}
      - {series: 'posthouse_delivered_total{job="stalled"}', values: 7x60}
      - {series: 'posthouse_queue_messages{job="stalled", state="due"}', values: 3x60}
      - {series: 'posthouse_mail_flow{job="stalled", state="idle"}', values: 0x60}
      - {series: 'posthouse_delivered_total{job="limited"}', values: 7x60}
      - {series: 'posthouse_queue_messages{job="limited", state="due"}', values: 3x60}
      - {series: 'posthouse_mail_flow{job="limited", state="idle"}', values: 1x60}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 50m
        exp_samples:
          - {labels: '{alertname="PosthouseManyDeferrals", job="bad"}', value: 1}
          - {labels: '{alertname="PosthouseManyFailures", job="bad"}', value: 1}
          - {labels: '{alertname="PosthouseBacklog", job="bad"}', value: 1}
          - {labels: '{alertname="PosthouseNothingDelivered", job="stalled"}', value: 1}

  - name: pauses between probes are one alert, a short pause or one without mail is none
    interval: 1m
    input_series:
      - {series: 'up{job="posthouse"}', values: 1x200}
      - {series: 'posthouse_site_pauses{job="a", site="google"}', values: 0x9 1x12 0 1x20}
      - {series: 'posthouse_site_messages{job="a", site="google"}', values: 151x45}
      - {series: 'posthouse_site_pauses{job="a", site="yahoo"}', values: 0x29 1x3 0x11}
      - {series: 'posthouse_site_messages{job="a", site="yahoo"}', values: 20x45}
      - {series: 'posthouse_site_pauses{job="a", site="apple"}', values: 1x45}
      - {series: 'posthouse_site_messages{job="a", site="apple"}', values: 0x45}
      - {series: 'posthouse_warnings{job="a", kind="site_paused"}', values: 0x9 1x12 0 1x20}
      - {series: 'posthouse_warnings{job="a", kind="pool_missing"}', values: 0x30 1x3 0x10}
      - {series: 'posthouse_warnings{job="b", kind="pool_missing"}', values: 1x45}
      - {series: 'posthouse_warnings{job="b", kind="oauth_failing"}', values: 1x45}
      - {series: 'posthouse_warnings{job="b", kind="proxy_failing"}', values: 1x45}
      - {series: 'posthouse_warnings{job="b", kind="account_reported"}', values: 1x45}
      - {series: 'posthouse_warnings{job="b", kind="key_surge"}', values: 1x45}
      - {series: 'posthouse_warnings{job="b", kind="reports_dropped"}', values: 1x45}
      - {series: 'posthouse_warnings{job="b", kind="copies_held"}', values: 1x45}
      - {series: 'posthouse_held_reports{job="b"}', values: 7x45}
      - {series: 'posthouse_warnings{job="b", kind="source_blocked"}', values: 1x45}
      - {series: 'posthouse_warnings{job="b", kind="host_unusable"}', values: 1x45}
    promql_expr_test:
      - expr: count by (alertname, job, site) (ALERTS{alertstate="firing"})
        eval_time: 34m
        exp_samples:
          - {labels: '{alertname="PosthouseSitePaused", job="a", site="google"}', value: 1}
          - {labels: '{alertname="PosthousePoolMissing", job="b"}', value: 1}
          - {labels: '{alertname="PosthouseOAuthFailing", job="b"}', value: 1}
          - {labels: '{alertname="PosthouseProxyFailing", job="b"}', value: 1}
          - {labels: '{alertname="PosthouseAccountReported", job="b"}', value: 1}
          - {labels: '{alertname="PosthouseKeySurge", job="b"}', value: 1}
          - {labels: '{alertname="PosthouseReportsHeld", job="b"}', value: 1}
          - {labels: '{alertname="PosthouseReportsDropped", job="b"}', value: 1}
          - {labels: '{alertname="PosthouseCopiesHeld", job="b"}', value: 1}
          - {labels: '{alertname="PosthouseSiteRefuses", job="b"}', value: 1}
          - {labels: '{alertname="PosthouseNextHostUnusable", job="b"}', value: 1}

  - name: a zone is at risk with three zones, or with mail in one of two
    interval: 1m
    input_series:
      - {series: 'up{job="posthouse"}', values: 1x200}
      - {series: 'posthouse_zones{job="three"}', values: 3x20}
      - {series: 'posthouse_can_lose_zone{job="three"}', values: 0x20}
      - {series: 'posthouse_zones{job="two"}', values: 2x20}
      - {series: 'posthouse_can_lose_zone{job="two"}', values: 0x20}
      - {series: 'posthouse_zones{job="narrow"}', values: 2x20}
      - {series: 'posthouse_messages_in_one_zone{job="narrow"}', values: 5x20}
      - {series: 'posthouse_zones{job="one"}', values: 1x20}
      - {series: 'posthouse_messages_in_one_zone{job="one"}', values: 5x20}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertstate="firing"})
        eval_time: 18m
        exp_samples:
          - {labels: '{job="three"}', value: 1}
          - {labels: '{job="narrow"}', value: 1}

  - name: a zone is down as the leader sees it, and not for a restart
    interval: 1m
    input_series:
      - {series: 'up{job="posthouse"}', values: 1x200}
      - {series: 'posthouse_leader{job="p", instance="a"}', values: 1x9}
      - {series: 'posthouse_leader{job="p", instance="c"}', values: 0x9}
      - series: 'posthouse_zone_nodes{job="p", instance="a", zone="east", state="reachable"}'
        values: 2 2 2 2 2 2 2 2 0 2
      - series: 'posthouse_zone_nodes{job="p", instance="a", zone="east", state="unreachable"}'
        values: 0 0 0 0 0 0 0 0 2 0
      - series: 'posthouse_zone_nodes{job="p", instance="a", zone="west", state="reachable"}'
        values: 1 1 0x7
      - series: 'posthouse_zone_nodes{job="p", instance="c", zone="east", state="reachable"}'
        values: 2 2 0x7
    promql_expr_test:
      - expr: count by (alertname, zone) (ALERTS{alertstate="firing"})
        eval_time: 8m
        exp_samples:
          - {labels: '{alertname="PosthouseZoneDown", zone="west"}', value: 1}

  - name: one alert names an account, however many nodes show it
    interval: 1m
    input_series:
      - {series: 'up{job="posthouse"}', values: 1x200}
      - {series: 'posthouse_account_paused_by_brake{job="p", instance="a", account="club"}', values: 1x20}
      - {series: 'posthouse_account_paused_by_brake{job="p", instance="b", account="club"}', values: 1x20}
      - {series: 'posthouse_account_paused_by_brake{job="p", instance="a", account="resumed"}', values: 1x10 stale}
      - {series: 'posthouse_account_quota_used_ratio{job="p", account="full"}', values: 0.9x20}
      - {series: 'posthouse_account_quota_used_ratio{job="p", account="burst"}', values: 0.2x12 1x7}
      - {series: 'posthouse_account_webhooks_stalled_seconds{job="p"}', values: 600+60x20}
    promql_expr_test:
      - expr: count by (alertname, account) (ALERTS{alertstate="firing"})
        eval_time: 18m
        exp_samples:
          - {labels: '{alertname="PosthouseAccountBraked", account="club"}', value: 1}
          - {labels: '{alertname="PosthouseAccountQuota", account="full"}', value: 1}
          - {labels: '{alertname="PosthouseAccountWebhooksStalled"}', value: 1}

  - name: the queue's memory alerts once for a cluster, and not for a burst
    interval: 1m
    input_series:
      - {series: 'up{job="posthouse"}', values: 1x200}
      - {series: 'posthouse_queue_memory_used_ratio{job="p", instance="a"}', values: 0.9x10}
      - {series: 'posthouse_queue_memory_used_ratio{job="p", instance="b"}', values: 0.9x10}
      - {series: 'posthouse_queue_memory_used_ratio{job="burst"}', values: 0.2x6 1x3}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 9m
        exp_samples:
          - {labels: '{alertname="PosthouseQueueMemory", job="p"}', value: 1}

  - name: a site's backlog must grow, and its deferrals must be many and the majority
    interval: 1m
    input_series:
      - {series: 'up{job="posthouse"}', values: 1x200}
      - {series: 'posthouse_site_messages{job="p", site="grows"}', values: 2000+100x60}
      - {series: 'posthouse_site_messages{job="p", site="drains"}', values: 90000-1000x60}
      - {series: 'posthouse_site_messages{job="p", site="small"}', values: 0+10x60}
      - {series: 'posthouse_site_recipient_rate{job="p", site="defers", result="deferred"}', values: 2x60}
      - {series: 'posthouse_site_recipient_rate{job="p", site="defers", result="delivered"}', values: 0x60}
      - {series: 'posthouse_site_recipient_rate{job="p", site="busy", result="deferred"}', values: 2x60}
      - {series: 'posthouse_site_recipient_rate{job="p", site="busy", result="delivered"}', values: 50x60}
      - {series: 'posthouse_site_recipient_rate{job="p", site="quiet", result="deferred"}', values: 0.01x60}
      - {series: 'posthouse_site_recipient_rate{job="p", site="quiet", result="delivered"}', values: 0x60}
    promql_expr_test:
      - expr: count by (alertname, site) (ALERTS{alertstate="firing"})
        eval_time: 55m
        exp_samples:
          - {labels: '{alertname="PosthouseSiteBacklog", site="grows"}', value: 1}
          - {labels: '{alertname="PosthouseSiteDefers", site="defers"}', value: 1}

  - name: a healthy release hides nothing of another, and vanished targets are missed
    interval: 1m
    input_series:
      - {series: 'up{job="posthouse", namespace="mail", service="test"}', values: 1x20}
      - {series: 'posthouse_ready{job="posthouse", namespace="mail", service="test"}', values: 1x20}
      - {series: 'up{job="posthouse", namespace="mail", service="live"}', values: 1x20}
      - {series: 'posthouse_ready{job="posthouse", namespace="mail", service="live"}', values: 0x20}
      - {series: 'up{job="posthouse", namespace="gone", service="test"}', values: 1x5 stale}
    promql_expr_test:
      - expr: count by (alertname, namespace, service) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="PosthouseTakesNoMail", namespace="mail", service="live"}', value: 1}
          - {labels: '{alertname="PosthouseVanished", namespace="gone", service="test"}', value: 1}

  - name: no target was ever found
    interval: 1m
    input_series: [{series: 'up{job="other"}', values: 1x9}]
    alert_rule_test:
      - eval_time: 5m
        alertname: PosthouseVanished
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: Prometheus finds no node of Posthouse.
              runbook: Docs/Reference/Alerts.md#posthousevanished

  - name: a node that is cut off does not speak for the cluster, and a dead one is not sick
    interval: 1m
    input_series:
      - {series: 'up{job="posthouse"}', values: 1x9}
      - {series: 'posthouse_mail_flow{job="split", instance="a", state="stopped"}', values: 1x9}
      - {series: 'posthouse_mail_flow{job="split", instance="b", state="idle"}', values: 1x9}
      - {series: 'posthouse_node_symptom{job="split", member="a", kind="voter_unreachable"}', values: 1x9}
      - {series: 'posthouse_mail_flow{job="starting", instance="a", state="stopped"}', values: 1x9}
      - {series: 'posthouse_mail_flow{job="starting", instance="b", state="impaired"}', values: 1x9}
      - {series: 'posthouse_mail_flow{job="down", instance="a", state="stopped"}', values: 1x9}
      - {series: 'posthouse_mail_flow{job="down", instance="a", state="flowing"}', values: 0x9}
      - {series: 'posthouse_node_symptom{job="sick", member="a", kind="node_refusing"}', values: 1x9}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 3m
        exp_samples:
          - {labels: '{alertname="PosthouseMailStopped", job="down"}', value: 1}
          - {labels: '{alertname="PosthouseMailImpaired", job="starting"}', value: 1}
          - {labels: '{alertname="PosthouseNodeSick", job="sick"}', value: 1}
