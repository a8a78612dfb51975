# kind: slot
# error: the collection name is already used by the data type
extends: slot
collection: policies # mistake
