# kind: policy
# says: the place "omsNumber" belongs to policy_number
extends: policy
fields:
  - name: snils
    emias: {or: [omsNumber]} # wrong
