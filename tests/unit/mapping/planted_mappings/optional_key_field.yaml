# kind: slot
# error: a key field must have required: true
extends: slot
fields:
  - name: schedule_id
    required: false
