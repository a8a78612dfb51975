# kind: request
# error: the field is not mapped in that system
extends: request
fields:
  - name: files
    gosuslugi: null
