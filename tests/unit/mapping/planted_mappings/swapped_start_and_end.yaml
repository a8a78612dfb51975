# kind: slot
# error: starts_at: the example is
extends: slot
fields:
  - name: starts_at
    emias: {at: endTime} # mistake
  - name: ends_at
    emias: {at: startTime}
