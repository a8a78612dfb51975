# kind: slot
# says: "version" is a word of the exchange
extends: slot
fields:
  - name: reception_type
    emias: {at: version} # wrong
