# kind: policy
# error: phone: only gosuslugi has the field
extends: policy
fields:
  - name: phone
    emias: null
    owner: person # mistake
