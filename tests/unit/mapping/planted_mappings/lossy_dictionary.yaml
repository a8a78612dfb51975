# kind: policy
# says: sex: "M" (emias) means both "male" and "female"
extends: policy
fields:
  - name: sex
    codes:
      female: {emias: M} # wrong
