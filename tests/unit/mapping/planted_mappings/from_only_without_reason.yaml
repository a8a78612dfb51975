# kind: request
# says: says why (reason: {ru, en})
extends: request
fields:
  - name: order_id
    gosuslugi: {reason: null} # wrong
