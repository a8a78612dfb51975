# kind: visit
# says: there is no value "canceled", perhaps "cancelled"?
extends: visit
fields:
  - name: status
    order:
      booked: [arrived, fulfilled, noshow, canceled, rejected] # wrong
