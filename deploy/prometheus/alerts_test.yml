# Run with `promtool test rules deploy/prometheus/alerts_test.yml`.
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - name: a healthy installation raises no alert, even if a retry is briefly overdue
    interval: 1m
    input_series:
      - {series: 'up{job="medmost",instance="medmost:8800"}', values: 1x60}
      - {series: 'medmost_role{role="deliver"}', values: 1x60}
      - {series: 'medmost_role{role="poll"}', values: 1x60}
      - {series: 'medmost_role{role="schedule"}', values: 1x60}
      - {series: 'medmost_role{role="notify"}', values: 1x60}
      - {series: 'medmost_oldest_due_delivery_seconds{system="emias"}', values: 0x20 3600x2 5x40}
      - {series: 'medmost_freshness_seconds{kind="result"}', values: 200x60}
      - {series: 'medmost_system_reachable{system="emias"}', values: 1x60}
      - {series: 'medmost_deliveries{state="due"}', values: 5000x60}
      - {series: 'medmost_deliveries{state="dead"}', values: 0x60}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[1h])', eval_time: 1h, exp_samples: []}

  - name: all delivery workers disappear, and deliveries become overdue
    interval: 1m
    input_series:
      - {series: 'up{job="medmost",instance="medmost:8800"}', values: 1x60}
      - {series: 'up{job="medmost",instance="deliver:8801"}', values: 1x10 stale}
      - {series: 'medmost_role{role="deliver"}', values: 1x10 stale}
      - {series: 'medmost_role{role="poll"}', values: 1x60}
      - {series: 'medmost_role{role="schedule"}', values: 1x60}
      - {series: 'medmost_role{role="notify"}', values: 1x60}
      - {series: 'medmost_oldest_due_delivery_seconds{system="emias"}', values: 0x10 60+60x50}
    promql_expr_test:
      - {expr: &firing 'count by (alertname, role, system, kind, table) (ALERTS{alertstate="firing"})', eval_time: 14m, exp_samples: []}
      - expr: *firing
        eval_time: 17m
        exp_samples:
          - {labels: '{alertname="MedmostWorkersAbsent",role="deliver"}', value: 1}
      - expr: *firing
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="MedmostWorkersAbsent",role="deliver"}', value: 1}
          - {labels: '{alertname="MedmostDeliveriesOverdue",system="emias"}', value: 1}

  - name: a stalled route raises one alert that names it, until it recovers
    interval: 1m
    input_series:
      - {series: 'medmost_route_stalled{route="remd",system="gosuslugi",code="MM-SYS-DOWN",instance="a"}', values: 1x10 stale}
      - {series: 'medmost_route_stalled{route="remd",system="gosuslugi",code="MM-SYS-DOWN",instance="b"}', values: 1x10 stale}
      - {series: 'medmost_route_stalled{route="scheduled-audit",code="MM-AUDIT-REGISTRY"}', values: 1x10 stale}
    promql_expr_test:
      - expr: &routes 'count by (alertname, route, code, severity) (ALERTS{alertstate="firing",route!=""})'
        eval_time: 2m
        exp_samples:
          - {labels: '{alertname="MedmostRouteStalled",route="remd",code="MM-SYS-DOWN",severity="critical"}', value: 1}
          - {labels: '{alertname="MedmostRouteStalled",route="scheduled-audit",code="MM-AUDIT-REGISTRY",severity="warning"}', value: 1}
      - {expr: *routes, eval_time: 13m, exp_samples: []}

  - name: no process is discovered at all
    interval: 1m
    promql_expr_test:
      - expr: *firing
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="MedmostIsSilent"}', value: 1}
          - {labels: '{alertname="MedmostWorkersAbsent",role="deliver"}', value: 1}
          - {labels: '{alertname="MedmostWorkersAbsent",role="poll"}', value: 1}
          - {labels: '{alertname="MedmostWorkersAbsent",role="schedule"}', value: 1}
          - {labels: '{alertname="MedmostWorkersAbsent",role="notify"}', value: 1}

  - name: each remaining rule fires on its own condition
    interval: 1m
    input_series:
      - {series: 'up{job="medmost",instance="deliver:8801"}', values: 0x120}
      - {series: 'medmost_role{role="deliver"}', values: 1x120}
      - {series: 'medmost_role{role="poll"}', values: 1x120}
      - {series: 'medmost_role{role="schedule"}', values: 1x120}
      - {series: 'medmost_role{role="notify"}', values: 1x120}
      - {series: 'medmost_freshness_seconds{kind="result"}', values: 0+60x120}
      - {series: 'medmost_system_reachable{system="emias"}', values: 0x120}
      - {series: 'medmost_deliveries{state="due"}', values: 10000+100x120}
      - {series: 'medmost_deliveries{state="dead"}', values: 1x120}
      - {series: medmost_outdated_copies, values: 1x120}
      - {series: 'medmost_system_maintenance{system="emias"}', values: 0x120}
      - {series: 'medmost_commits_stalled{code="MM-STATE-STANDBY"}', values: 1x120}
      - {series: medmost_broker_failing, values: 1x120}
      - {series: 'medmost_brakes{code="MM-BRAKE-CHURN"}', values: 1x120}
      - {series: 'medmost_state_bytes{table="journal"}', values: 20000000000+1000000x120}
      - {series: 'medmost_unverified_seconds{kind="result",records="recent"}', values: 0+60x120}
      - {series: 'medmost_unverified_limit_seconds{kind="result",records="recent"}', values: 3600x120}
    promql_expr_test:
      - expr: *firing
        eval_time: 2h
        exp_samples:
          - {labels: '{alertname="MedmostIsSilent"}', value: 1}
          - {labels: '{alertname="MedmostUnverified",kind="result"}', value: 1}
          - {labels: '{alertname="MedmostOutOfDate",kind="result"}', value: 1}
          - {labels: '{alertname="MedmostSystemAway",system="emias"}', value: 1}
          - {labels: '{alertname="MedmostDeadDeliveries"}', value: 1}
          - {labels: '{alertname="MedmostBacklogGrows"}', value: 1}
          - {labels: '{alertname="MedmostOutdatedCopies"}', value: 1}
          - {labels: '{alertname="MedmostBrake"}', value: 1}
          - {labels: '{alertname="MedmostStateGrows",table="journal"}', value: 1}
          - {labels: '{alertname="MedmostCommitsStalled"}', value: 1}
          - {labels: '{alertname="MedmostBrokerFailing"}', value: 1}

  - name: a maintenance window and short outages raise no alert
    interval: 1m
    input_series:
      - {series: 'up{job="medmost",instance="medmost:8800"}', values: 1x100 0x3 1x20}
      - {series: 'medmost_role{role="deliver"}', values: 1x120}
      - {series: 'medmost_role{role="poll"}', values: 1x120}
      - {series: 'medmost_role{role="schedule"}', values: 1x120}
      - {series: 'medmost_role{role="notify"}', values: 1x120}
      - {series: 'medmost_system_maintenance{system="emias"}', values: 1x60 0x60}
      - {series: 'medmost_system_reachable{system="emias"}', values: 0x62 1x20 0x5 1x40}
      - {series: 'medmost_freshness_seconds{kind="result"}', values: 0+60x68 60x60}
      - {series: 'medmost_deliveries{state="due"}', values: 10000+100x60 0x60}
      - {series: 'medmost_commits_stalled{code="MM-STATE-STANDBY"}', values: 0x90 1x3 0x30}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[2h])', eval_time: 2h, exp_samples: []}

  - name: an outdated copy raises an alert only if it stays on display
    interval: 1m
    input_series:
      - {series: medmost_outdated_copies, values: 1x3 0x10 1x20}
    alert_rule_test:
      - {alertname: MedmostOutdatedCopies, eval_time: 20m}
      - alertname: MedmostOutdatedCopies
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: гражданам видны ошибочные или устаревшие записи / citizens see wrong or outdated records

  - name: an outdated copy cannot be retracted during the maintenance of Gosuslugi
    interval: 1m
    input_series:
      - {series: medmost_outdated_copies, values: 1x60}
      - {series: 'medmost_system_maintenance{system="gosuslugi"}', values: 1x30 0x30}
      - {series: 'medmost_system_maintenance{system="emias"}', values: 1x60}
    alert_rule_test:
      - {alertname: MedmostOutdatedCopies, eval_time: 35m}
      - alertname: MedmostOutdatedCopies
        eval_time: 45m
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: гражданам видны ошибочные или устаревшие записи / citizens see wrong or outdated records
