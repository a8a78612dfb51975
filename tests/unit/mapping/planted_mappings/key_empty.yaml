# kind: slot
# says: a key of distinct fields is mandatory
extends: slot
key: [] # wrong
