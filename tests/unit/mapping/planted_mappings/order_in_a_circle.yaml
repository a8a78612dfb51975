# kind: visit
# says: follow each other
extends: visit
fields:
  - name: status
    order:
      arrived: [fulfilled, noshow, booked] # wrong
