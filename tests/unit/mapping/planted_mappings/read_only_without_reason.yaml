# kind: request
# error: a reason (reason: {ru, en}) is required
extends: request
fields:
  - name: order_id
    gosuslugi: {reason: null} # mistake
