# kind: policy
# says: insurer_code: the sample does not fit: type
extends: policy
fields:
  - name: insurer_code
    emias: {at: ehrId.code} # wrong
