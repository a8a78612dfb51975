# kind: policy
# error: this field identifies a patient
extends: policy
fields:
  - name: snils
    data: none # mistake
