# kind: slot
# error: starts_at: cannot read the sample
# standalone
extends: slot
fields:
  - name: starts_at
    emias: {as: time DD.MM.YYYY} # mistake
