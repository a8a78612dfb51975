# kind: request
# says: which does not show it
extends: request
fields:
  - name: files
    gosuslugi: null
