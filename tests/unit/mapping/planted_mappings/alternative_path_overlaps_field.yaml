# kind: policy
# error: the path "omsNumber" overlaps with the path of the field policy_number
extends: policy
fields:
  - name: snils
    emias: {or: [omsNumber]} # mistake
