# kind: slot
# says: the data type "slots" stands in a file of another name
extends: slot
kind: slots # wrong
