extends: policy
fields:
  - {name: policy_number, emias: {at: policy, or: []}}
sample: {emias: {policy: "7756410834123459"}}
