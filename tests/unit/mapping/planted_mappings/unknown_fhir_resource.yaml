# kind: slot
# error: unknown FHIR R4 resource "Slott" (did you mean "Slot"?)
extends: slot
fhir: Slot, Slott # mistake
