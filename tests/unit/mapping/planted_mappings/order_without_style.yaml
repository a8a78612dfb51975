# kind: visit
# says: order requires style: forward
extends: visit
fields:
  - name: status
    style: replace
