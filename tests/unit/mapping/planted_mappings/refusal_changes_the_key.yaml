# kind: visit
# says: policy_number: a refusal does not change a record's key
extends: visit
on_refused:
  SIM_SLOT_TAKEN: {policy_number: '7756410834123459'} # wrong
