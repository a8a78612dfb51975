# kind: policy
# says: the field names a person
extends: policy
fields:
  - name: snils
    data: none # wrong
