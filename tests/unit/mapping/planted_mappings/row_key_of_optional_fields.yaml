# kind: result
# says: a row must have at least one required field
extends: result
fields:
  - name: observations
    row_key: [value] # wrong
