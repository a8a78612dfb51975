# kind: policy
# says: valid_from: the sample does not fit
extends: policy
fields:
  - name: valid_from
    gosuslugi: {as: date ISO} # wrong
