# kind: visit
# says: order goes with style: forward
extends: visit
fields:
  - name: status
    style: replace
