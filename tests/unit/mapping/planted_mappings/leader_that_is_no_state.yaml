# kind: visit
# says: a leader is a field of style: forward
extends: visit
fields:
  - name: cancel_reason
    leader: comment # wrong
