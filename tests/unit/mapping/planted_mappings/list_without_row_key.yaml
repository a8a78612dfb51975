# kind: result
# says: which fields tell a row (row_key)
extends: result
fields:
  - name: observations
    row_key: []
