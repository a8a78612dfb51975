# kind: policy
# error: a field with `codes` cannot have a format
extends: policy
fields:
  - name: sex
    emias: {as: code} # mistake
