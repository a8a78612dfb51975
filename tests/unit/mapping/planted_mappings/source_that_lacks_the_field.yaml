# kind: request
# says: which does not have it
extends: request
fields:
  - name: files
    gosuslugi: null
