# kind: policy
# error: the systems' formats have different value types: date and text
extends: policy
fields:
  - name: valid_to
    emias: {as: text} # mistake
