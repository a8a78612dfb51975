# kind: slot
# says: nested too deeply
extends: slot
sample: &again {gosuslugi: *again, emias: {}}
