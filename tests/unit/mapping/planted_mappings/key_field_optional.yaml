# kind: slot
# says: a key field must be required
extends: slot
fields:
  - name: schedule_id
    required: false
