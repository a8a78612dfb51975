# kind: policy
# error: unknown keyword "requird" (did you mean "required"?)
extends: policy
fields:
  - name: email
    requird: true # mistake
