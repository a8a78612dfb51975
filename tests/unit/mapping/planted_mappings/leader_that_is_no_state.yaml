# kind: visit
# says: the leading field must have style: forward
extends: visit
fields:
  - name: cancel_reason
    leader: comment # wrong
