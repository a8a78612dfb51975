# kind: visit
# error: is mapped to both "booked" and "arrived"
extends: visit
fields:
  - name: status
    codes:
      arrived: {gosuslugi: ЗАПИСАН} # mistake
