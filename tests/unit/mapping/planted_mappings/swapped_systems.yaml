# kind: schedule
# says: but sample.gosuslugi reads as "None"
# whole
extends: schedule
fields:
  - name: room
    gosuslugi: {at: room.number}
    emias: {at: Кабинет} # wrong
