# kind: visit
# error: follow each other
extends: visit
fields:
  - name: status
    order:
      arrived: [fulfilled, noshow, booked] # mistake
