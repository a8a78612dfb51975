# kind: policy
# says: the number "03": put it in quotes
extends: policy
fields:
  - name: policy_type
    codes:
      single: {emias: 03} # wrong
