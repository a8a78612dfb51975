# kind: visit
# says: tells which row it is
extends: visit
fields:
  - name: room
    emias: {at: "rooms[main.use=work].main.use"} # wrong
