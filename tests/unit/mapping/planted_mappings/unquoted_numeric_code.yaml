# kind: policy
# error: the number "03" must be quoted
extends: policy
fields:
  - name: policy_type
    codes:
      single: {emias: 03} # mistake
