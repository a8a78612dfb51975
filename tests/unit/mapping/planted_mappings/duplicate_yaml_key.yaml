# kind: slot
# error: the key "at" is defined twice
extends: slot
fields:
  - name: status
    emias: {at: status, at: state} # mistake
