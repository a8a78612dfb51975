# kind: policy
# says: declare the one that is written
extends: policy
fields:
  - name: policy_type
    codes:
      single: {emias: ["3", "4"]} # wrong
