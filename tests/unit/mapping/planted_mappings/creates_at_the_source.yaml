# kind: slot
# says: nothing is created where the data type is taken from
extends: slot
creates: [emias, gosuslugi] # wrong
