# kind: vaccination
# error: a key field must exist in both systems
extends: vaccination
fields:
  - name: dose
    gosuslugi: null
