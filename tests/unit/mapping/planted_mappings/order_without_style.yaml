# kind: visit
# error: `order` requires style: forward
extends: visit
fields:
  - name: status
    style: replace
