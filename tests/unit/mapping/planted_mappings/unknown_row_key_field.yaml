# kind: result
# error: unknown row field "codes" (did you mean "code"?)
extends: result
fields:
  - name: observations
    row_key: [codes] # mistake
