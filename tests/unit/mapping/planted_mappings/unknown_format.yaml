# kind: policy
# error: unknown format "snils dash" (did you mean "snils dashed"?)
extends: policy
fields:
  - name: snils
    gosuslugi: {as: snils dash} # mistake
