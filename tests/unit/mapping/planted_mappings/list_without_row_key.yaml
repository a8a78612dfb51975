# kind: result
# error: specify the fields that identify a row (row_key)
extends: result
fields:
  - name: observations
    row_key: []
