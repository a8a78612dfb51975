extends: result
sample: null
fields:
  - {name: policy_number, emias: {at: medmost.patient, or: []}}
  - {name: document_id, emias: {at: id}}
