# kind: policy
# error: unknown value "emiass" (did you mean "emias"?)
extends: policy
fields:
  - name: phone
    owner: emiass # mistake
