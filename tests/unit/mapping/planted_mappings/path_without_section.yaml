# kind: policy
# error: insurer_code: the example is "77013", but the value in sample.emias is "None"
# standalone
extends: policy
fields:
  - name: insurer_code
    emias: {at: insurerCode} # mistake
