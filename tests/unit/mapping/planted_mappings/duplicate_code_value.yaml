# kind: policy
# error: sex: "M" (emias) is mapped to both "male" and "female"
extends: policy
fields:
  - name: sex
    codes:
      female: {emias: M} # mistake
