# kind: policy
# says: sex: emias: "F" reads as "male", not "female"
extends: policy
fields:
  - name: sex
    codes:
      male: {emias: F}
      female: {emias: M} # wrong
