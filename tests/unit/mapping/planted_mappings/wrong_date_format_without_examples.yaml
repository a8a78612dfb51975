# kind: policy
# error: valid_from: cannot read the sample
extends: policy
fields:
  - name: valid_from
    gosuslugi: {as: date ISO} # mistake
