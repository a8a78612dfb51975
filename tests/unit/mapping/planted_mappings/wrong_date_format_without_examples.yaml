# kind: policy
# error: valid_from: cannot read the sample
# standalone
extends: policy
fields:
  - name: valid_from
    gosuslugi: {as: date ISO} # mistake
