# kind: policy
# says: the place "lastName" belongs to last_name
extends: policy
fields:
  - name: first_name
    emias: {at: lastName} # wrong
