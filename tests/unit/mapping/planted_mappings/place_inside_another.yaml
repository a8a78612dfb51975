# kind: policy
# says: the place "insurer.code.value" belongs to insurer_code
extends: policy
fields:
  - name: insurer_name
    emias: {at: insurer.code.value} # wrong
