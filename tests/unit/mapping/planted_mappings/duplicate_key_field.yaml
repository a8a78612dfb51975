# kind: slot
# error: `key` must list at least one field, without duplicates
extends: slot
key: [schedule_id, schedule_id] # mistake
