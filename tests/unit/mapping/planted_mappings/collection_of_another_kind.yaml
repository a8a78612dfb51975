# kind: slot
# says: the collection belongs to the data type
extends: slot
collection: policies # wrong
