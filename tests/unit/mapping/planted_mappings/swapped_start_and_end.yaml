# kind: slot
# says: starts_at: the example is
extends: slot
fields:
  - name: starts_at
    emias: {at: endTime} # wrong
  - name: ends_at
    emias: {at: startTime}
