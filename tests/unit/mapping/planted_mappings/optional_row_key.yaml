# kind: result
# error: `row_key` must include at least one required field
extends: result
fields:
  - name: observations
    row_key: [value] # mistake
