# kind: policy
# says: snils: gosuslugi: the value "11223344596", once written, reads as
extends: policy
fields:
  - name: snils
    example: "11223344596" # wrong
