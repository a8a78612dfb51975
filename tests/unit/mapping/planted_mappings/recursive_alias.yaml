# kind: slot
# error: nested too deeply
extends: slot
sample: &again {gosuslugi: *again, emias: {}}
