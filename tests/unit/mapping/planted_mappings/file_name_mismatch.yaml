# kind: slot
# error: the file name does not match the data type "slots"
extends: slot
kind: slots # mistake
