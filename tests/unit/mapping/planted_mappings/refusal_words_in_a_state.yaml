# kind: visit
# says: a refusal's words go into a text only
extends: visit
on_refused:
  SIM_SLOT_TAKEN: {status: null} # wrong
