# kind: policy
# error: the format is missing: specify `as`
extends: policy
fields:
  - name: email
    emias: {as: null} # mistake
