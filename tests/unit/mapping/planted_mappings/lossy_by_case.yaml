# kind: visit
# says: means both "booked" and "arrived"
extends: visit
fields:
  - name: status
    codes:
      arrived: {gosuslugi: ЗАПИСАН} # wrong
