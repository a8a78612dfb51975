# kind: schedule
# error: but the value in sample.gosuslugi is "None"
# standalone
extends: schedule
fields:
  - name: room
    gosuslugi: {at: room.number}
    emias: {at: Кабинет} # mistake
