extends: vaccination
sample: null
fields:
  - {name: policy_number, emias: {at: medmost.patient, or: []}}
