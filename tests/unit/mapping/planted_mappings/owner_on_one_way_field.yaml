# kind: request
# says: gosuslugi rules the field (source)
extends: request
fields:
  - name: comment
    owner: latest # wrong
