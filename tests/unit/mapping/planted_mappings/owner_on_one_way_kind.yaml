# kind: slot
# error: emias is the field's source, so `owner` has no effect
extends: slot
fields:
  - name: status
    owner: gosuslugi # mistake
