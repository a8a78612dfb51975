# kind: policy
# says: unknown value "secret"
extends: policy
fields:
  - name: snils
    data: secret # wrong
