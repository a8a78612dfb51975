# kind: visit
# says: follows "booked" by a step: name it too
extends: visit
fields:
  - name: status
    order:
      booked: [arrived, cancelled, rejected] # wrong
