# kind: visit
# error: unknown system; allowed: gosuslugi, emias
extends: visit
on_refused:
  slot_taken: {at: clinic, status: rejected} # mistake
