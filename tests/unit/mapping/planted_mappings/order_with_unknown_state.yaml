# kind: visit
# error: unknown value "canceled" (did you mean "cancelled"?)
extends: visit
fields:
  - name: status
    order:
      booked: [arrived, fulfilled, noshow, canceled, rejected] # mistake
