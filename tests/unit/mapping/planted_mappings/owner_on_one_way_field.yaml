# kind: request
# says: gosuslugi is the source of the field (source)
extends: request
fields:
  - name: comment
    owner: latest # wrong
