# kind: slot
# says: this field is not a time
extends: slot
expires: status # wrong
