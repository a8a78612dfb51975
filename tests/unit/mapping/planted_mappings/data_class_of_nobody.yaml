# kind: policy
# says: this field identifies a patient
extends: policy
fields:
  - name: snils
    data: none # wrong
