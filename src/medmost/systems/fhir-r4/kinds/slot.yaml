# A time slot in a doctor's schedule as a FHIR Slot.
extends: slot
constants:
  - {side: emias, at: resourceType, value: Slot, reason: {ru: ресурс FHIR, en: FHIR resource}}
# The connector holds a record with a modifier element that it cannot interpret.
clinical_parts: {emias: {}}
fields:
  - {name: schedule_id, emias: {at: schedule.identifier.value}}
  - {name: starts_at, emias: {at: start}}
  - {name: ends_at, emias: {at: end}}
  - name: status
    emias: {at: status}
    codes: {free: {emias: free}, busy: {emias: busy}, closed: {emias: busy-unavailable}}
    examples: []
  - {name: reception_type, emias: {at: "appointmentType.coding[0].code"}}
sample:
  emias:
    resourceType: Slot
    schedule: {identifier: {value: sch-20417}}
    start: "2026-11-23T10:00:00+03:00"
    end: "2026-11-23T10:12:00+03:00"
    status: free
    appointmentType: {coding: [{code: "1863"}]}
