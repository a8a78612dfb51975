# kind: policy
# says: an empty value (emias)
extends: policy
fields:
  - name: sex
    codes:
      female: {emias: " "} # wrong
