# kind: policy
# says: holds needless or unusual spaces
extends: policy
fields:
  - name: birth_date
    gosuslugi: {at: "Дата рождения"} # wrong
