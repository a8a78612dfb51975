# kind: visit
# says: identifies the row
extends: visit
fields:
  - name: room
    emias: {at: "rooms[main.use=work].main.use"} # wrong
