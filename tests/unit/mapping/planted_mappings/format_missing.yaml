# kind: policy
# says: no format is named (as)
extends: policy
fields:
  - name: email
    emias: {as: null} # wrong
