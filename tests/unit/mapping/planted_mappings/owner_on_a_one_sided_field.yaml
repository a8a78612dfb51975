# kind: policy
# says: phone: only gosuslugi shows the field
extends: policy
fields:
  - name: phone
    emias: null
    owner: person # wrong
