# kind: policy
# error: insurer_code: cannot read the sample (found: object): wrong value type
extends: policy
fields:
  - name: insurer_code
    emias: {at: ehrId.code} # mistake
