# kind: slot
# says: "start..time" is not a path
extends: slot
fields:
  - name: starts_at
    emias: {at: start..time} # wrong
