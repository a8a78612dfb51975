# kind: organization
# error: is read-only: set writes: false
extends: organization
fields:
  - name: active
    emias: {writes: true, reason: null} # mistake
