# kind: visit
# error: a rejection message can only be written to a text field
extends: visit
on_refused:
  SIM_SLOT_TAKEN: {status: null} # mistake
