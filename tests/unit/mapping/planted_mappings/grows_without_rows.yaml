# kind: slot
# says: style: grow needs rows
extends: slot
fields:
  - name: status
    style: grow
