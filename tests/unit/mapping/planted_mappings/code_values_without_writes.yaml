# kind: policy
# error: specify which one to write
extends: policy
fields:
  - name: policy_type
    codes:
      single: {emias: ["3", "4"]} # mistake
