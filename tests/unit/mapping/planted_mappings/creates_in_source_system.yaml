# kind: slot
# error: records cannot be created in the source system: remove emias
extends: slot
creates: [emias, gosuslugi] # mistake
