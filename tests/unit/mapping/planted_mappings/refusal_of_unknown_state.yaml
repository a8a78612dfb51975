# kind: visit
# says: there is no value "refused"
extends: visit
on_refused:
  SIM_SLOT_TAKEN: {status: refused} # wrong
