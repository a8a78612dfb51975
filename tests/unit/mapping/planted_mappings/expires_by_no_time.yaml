# kind: slot
# says: this field is no time
extends: slot
expires: status # wrong
