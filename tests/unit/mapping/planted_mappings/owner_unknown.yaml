# kind: policy
# says: unknown value "emiass", perhaps "emias"?
extends: policy
fields:
  - name: phone
    owner: emiass # wrong
