# kind: policy
# error: sex: emias: "F" is read as "male" instead of "female"
extends: policy
fields:
  - name: sex
    codes:
      male: {emias: F}
      female: {emias: M} # mistake
