# kind: slot
# error: `key` must list at least one field
extends: slot
key: [] # mistake
