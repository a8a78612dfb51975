# kind: policy
# says: no format is specified (as)
extends: policy
fields:
  - name: email
    emias: {as: null} # wrong
