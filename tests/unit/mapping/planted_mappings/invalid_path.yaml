# kind: slot
# error: "start..time" is not a valid path
extends: slot
fields:
  - name: starts_at
    emias: {at: start..time} # mistake
