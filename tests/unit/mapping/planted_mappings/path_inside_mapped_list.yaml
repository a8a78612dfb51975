# kind: result
# error: the path "observations" overlaps with the path of the field conclusion
extends: result
fields:
  - name: conclusion
    emias: {at: "observations[code=1].name"}
  - name: observations
    emias: {at: observations} # mistake
