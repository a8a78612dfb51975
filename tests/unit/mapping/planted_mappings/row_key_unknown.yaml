# kind: result
# says: there is no row field "codes", perhaps "code"?
extends: result
fields:
  - name: observations
    row_key: [codes] # wrong
