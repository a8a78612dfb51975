# kind: visit
# error: "FULFILLED" (emias) matches the name of the code "fulfilled"
extends: visit
fields:
  - name: status
    codes:
      arrived: {emias: FULFILLED} # mistake
      fulfilled: {emias: ARRIVED}
