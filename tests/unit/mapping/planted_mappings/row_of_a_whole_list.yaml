# kind: result
# says: the place "observations" belongs to conclusion
extends: result
fields:
  - name: conclusion
    emias: {at: "observations[code=1].name"}
  - name: observations
    emias: {at: observations} # wrong
