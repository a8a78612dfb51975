# kind: request
# error: gosuslugi is the field's source, so `owner` has no effect
extends: request
fields:
  - name: comment
    owner: latest # mistake
