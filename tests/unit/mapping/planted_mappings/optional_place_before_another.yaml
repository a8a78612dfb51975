# kind: policy
# says: patronymic would move to its place
extends: policy
fields:
  - name: first_name
    empty: null
    emias: {at: "given[0]"} # wrong
  - name: patronymic
    emias: {at: "given[1]"}
