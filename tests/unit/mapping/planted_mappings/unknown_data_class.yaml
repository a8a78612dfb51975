# kind: policy
# error: unknown value "secret"
extends: policy
fields:
  - name: snils
    data: secret # mistake
