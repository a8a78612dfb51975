# kind: result
# says: value: the sample has "value", not "result.value"
extends: result
fields:
  - name: observations
    rows:
      - name: value
        emias: {at: result.value} # wrong
