# kind: result
# error: value: the sample has this value at "value", not at "result.value"
extends: result
fields:
  - name: observations
    rows:
      - name: value
        emias: {at: result.value} # mistake
