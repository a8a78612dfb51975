# kind: visit
# says: there is no such system; allowed: gosuslugi, emias
extends: visit
on_refused:
  slot_taken: {at: clinic, status: rejected} # wrong
