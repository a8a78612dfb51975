# kind: organization
# says: is only read: it needs writes: false
extends: organization
fields:
  - name: active
    emias: {writes: true, reason: null} # wrong
