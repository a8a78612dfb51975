# kind: visit
# error: ends_at: "tomorrow" is not a valid value for this field
extends: visit
on_refused:
  SIM_SLOT_TAKEN: {ends_at: tomorrow} # mistake
