global:
  scrape_interval: 15s
  evaluation_interval: 15s
rule_files: [alerts.yml]
alerting:
  alertmanagers:
    - static_configs:
        - targets: ["alertmanager:9093"]
scrape_configs:
  # List every process. Each one reports its own roles and its own writes.
  - job_name: medmost
    static_configs:
      - targets: ["medmost:8800"]
    dns_sd_configs:
      - {names: [deliver], type: A, port: 8801}
