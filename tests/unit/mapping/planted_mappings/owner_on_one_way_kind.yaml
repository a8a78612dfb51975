# kind: slot
# says: emias rules the field (source)
extends: slot
fields:
  - name: status
    owner: gosuslugi # wrong
