# kind: slot
# says: "version" is reserved by the exchange protocol
extends: slot
fields:
  - name: reception_type
    emias: {at: version} # wrong
