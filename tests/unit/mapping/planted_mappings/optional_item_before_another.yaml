# kind: policy
# error: patronymic will shift to its index
extends: policy
fields:
  - name: first_name
    empty: null
    emias: {at: "given[0]"} # mistake
  - name: patronymic
    emias: {at: "given[1]"}
