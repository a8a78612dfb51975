# kind: visit
# says: "FULFILLED" (emias) is the value of the code "fulfilled"
extends: visit
fields:
  - name: status
    codes:
      arrived: {emias: FULFILLED} # wrong
      fulfilled: {emias: ARRIVED}
