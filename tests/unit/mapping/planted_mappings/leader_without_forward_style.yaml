# kind: visit
# error: the field named in `leader` must have style: forward
extends: visit
fields:
  - name: cancel_reason
    leader: comment # mistake
