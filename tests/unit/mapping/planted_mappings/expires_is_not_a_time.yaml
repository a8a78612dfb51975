# kind: slot
# error: `expires` must refer to a date or time field
extends: slot
expires: status # mistake
