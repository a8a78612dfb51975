# kind: policy
# says: a field with a dictionary has no format
extends: policy
fields:
  - name: sex
    emias: {as: code} # wrong
