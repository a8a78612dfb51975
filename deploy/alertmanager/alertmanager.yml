# Replace the three example.ru addresses. Until you do, no alert reaches anyone.
route:
  receiver: operators
  group_by: [alertname]
  repeat_interval: 4h
receivers:
  - name: operators
    email_configs:
      - to: operators@example.ru
        from: medmost@example.ru
        smarthost: smtp.example.ru:587
        # auth_username: medmost
        # auth_password_file: /etc/alertmanager/smtp-password
        send_resolved: true
