# kind: visit
# error: points to the value that selects the row
extends: visit
fields:
  - name: room
    emias: {at: "rooms[main.use=work].main.use"} # mistake
