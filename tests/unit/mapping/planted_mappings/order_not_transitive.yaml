# kind: visit
# error: is reachable from "booked" through another state
extends: visit
fields:
  - name: status
    order:
      booked: [arrived, cancelled, rejected] # mistake
