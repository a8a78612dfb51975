# kind: slot
# says: emias is the source of the field (source)
extends: slot
fields:
  - name: status
    owner: gosuslugi # wrong
