# kind: policy
# error: the path "lastName" overlaps with the path of the field last_name
extends: policy
fields:
  - name: first_name
    emias: {at: lastName} # mistake
