# kind: policy
# error: contains extra or unusual spaces
extends: policy
fields:
  - name: birth_date
    gosuslugi: {at: "Дата рождения"} # mistake
