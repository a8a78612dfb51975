# kind: visit
# error: unknown value "refused"
extends: visit
on_refused:
  SIM_SLOT_TAKEN: {status: refused} # mistake
