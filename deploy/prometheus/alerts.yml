# These rules monitor medmost from outside and supplement its own notifications. Tests: alerts_test.yml.
groups:
  - name: medmost
    rules:
      - alert: MedmostIsSilent
        expr: up{job="medmost"} == 0 or absent(up{job="medmost"})
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: medmost не отвечает / medmost is not responding
      # A stopped container disappears from service discovery, so `up == 0` does not match it.
      - alert: MedmostWorkersAbsent
        expr: >-
          absent(medmost_role{role="deliver"}) or absent(medmost_role{role="poll"})
          or absent(medmost_role{role="schedule"}) or absent(medmost_role{role="notify"})
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "нет ни одного процесса с ролью {{ $labels.role }} / no process has the role {{ $labels.role }}"
      - alert: MedmostDeliveriesOverdue
        expr: max by (system) (medmost_oldest_due_delivery_seconds) > 900
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.system }}: изменения ждут отправки больше 15 минут / changes are more than 15 minutes overdue"
      - alert: MedmostUnverified
        expr: max by (kind) (medmost_unverified_seconds > medmost_unverified_limit_seconds)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.kind }}: записи не перечитаны в заявленный срок / records were not verified within the stated time"
      - alert: MedmostOutOfDate
        expr: >-
          max by (kind) (medmost_freshness_seconds) > 1800
          unless on () max_over_time(medmost_system_maintenance[10m]) == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.kind }}: данные не обновлялись больше 30 минут / the data is more than 30 minutes old"
      - alert: MedmostSystemAway
        expr: medmost_system_reachable == 0 unless on (system) medmost_system_maintenance == 1
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.system }} не отвечает / is not responding"
      - alert: MedmostRouteStalled
        expr: max by (route, system, code) (medmost_route_stalled{route!~"ferzl|scheduled-audit|notifications|sign-in"}) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.route }} {{ $labels.system }}, {{ $labels.code }}: длительный сбой / lasting failure"
      - alert: MedmostRouteStalled
        expr: max by (route, system, code) (medmost_route_stalled{route=~"ferzl|scheduled-audit|notifications|sign-in"}) == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.route }} {{ $labels.system }}, {{ $labels.code }}: длительный сбой / lasting failure"
      - alert: MedmostCommitsStalled
        expr: max by (code) (medmost_commits_stalled) == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.code }}: транзакции не фиксируются / commits have stopped"
      - alert: MedmostBrokerFailing
        expr: max(medmost_broker_failing) == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: брокер недоступен, очередь читается из базы данных / the broker is unavailable, workers poll the database
      - alert: MedmostDeadDeliveries
        expr: medmost_deliveries{state="dead"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: есть недоставленные записи, нужен оператор / failed deliveries need an operator
      - alert: MedmostBacklogGrows
        expr: >-
          medmost_deliveries{state="due"} > 10000 and deriv(medmost_deliveries{state="due"}[15m]) > 0
          unless on () medmost_system_maintenance == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: очередь растёт, добавьте процессы deliver / the backlog is growing, add deliver workers
      - alert: MedmostOutdatedCopies
        expr: max(medmost_outdated_copies) > 0 unless on () medmost_system_maintenance{system="gosuslugi"} == 1
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: гражданам видны ошибочные или устаревшие записи / citizens see wrong or outdated records
      - alert: MedmostBrake
        expr: sum(medmost_brakes) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: сработала защитная остановка / a safety stop is active
      - alert: MedmostStateGrows
        expr: predict_linear(medmost_state_bytes[1d], 30 * 86400) > 2 * medmost_state_bytes and medmost_state_bytes > 1e10
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.table }} удвоится за месяц: проверьте keep.* / will double in a month: check keep.*"
