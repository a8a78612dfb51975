# kind: visit
# error: policy_number: `on_refused` cannot change a key field
extends: visit
on_refused:
  SIM_SLOT_TAKEN: {policy_number: '7756410834123459'} # mistake
