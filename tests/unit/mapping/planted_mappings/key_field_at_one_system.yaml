# kind: vaccination
# says: a key field must be at both systems
extends: vaccination
fields:
  - name: dose
    gosuslugi: null
