# kind: slot
# says: there is no FHIR R4 resource "Slott", perhaps "Slot"?
extends: slot
fhir: Slot, Slott # wrong
