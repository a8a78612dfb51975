# kind: policy
# error: snils: gosuslugi: the value "11223344596" is read back as "<invalid; expected: 11 digits with a valid checksum>"
extends: policy
fields:
  - name: snils
    example: "11223344596" # mistake
