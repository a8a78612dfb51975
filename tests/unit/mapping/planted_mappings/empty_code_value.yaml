# kind: policy
# error: the code's value for emias must not be empty
extends: policy
fields:
  - name: sex
    codes:
      female: {emias: " "} # mistake
