# kind: result
# says: a row is known by one required field at least
extends: result
fields:
  - name: observations
    row_key: [value] # wrong
