# kind: visit
# says: ends_at: "tomorrow" is not a value of this field
extends: visit
on_refused:
  SIM_SLOT_TAKEN: {ends_at: tomorrow} # wrong
