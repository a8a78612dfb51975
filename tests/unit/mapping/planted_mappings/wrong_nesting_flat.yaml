# kind: policy
# says: insurer_code: the example is "77013", but sample.emias reads as "None"
# whole
extends: policy
fields:
  - name: insurer_code
    emias: {at: insurerCode} # wrong
