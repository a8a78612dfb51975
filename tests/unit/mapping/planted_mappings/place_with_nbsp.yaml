# kind: policy
# says: contains extra or unusual spaces
extends: policy
fields:
  - name: birth_date
    gosuslugi: {at: "Дата рождения"} # wrong
