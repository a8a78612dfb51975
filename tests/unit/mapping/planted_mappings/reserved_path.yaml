# kind: slot
# error: "version" is reserved by the exchange protocol
extends: slot
fields:
  - name: reception_type
    emias: {at: version} # mistake
