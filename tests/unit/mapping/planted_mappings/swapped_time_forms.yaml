# kind: slot
# says: starts_at: the sample does not fit
extends: slot
fields:
  - name: starts_at
    emias: {as: time DD.MM.YYYY} # wrong
