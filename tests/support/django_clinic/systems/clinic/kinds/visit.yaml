extends: visit
sample: null
clinical_parts: {emias: {}}
fields:
  - {name: policy_number, emias: {at: medmost.patient, or: []}}
  - {name: organization_oid, emias: {at: medmost.clinic}}
  - {name: doctor_snils, emias: {at: medmost.doctor}}
  - {name: starts_at, emias: {at: medmost.slot.start}}
  - {name: ends_at, emias: {at: medmost.slot.end}}
  - {name: schedule_id, emias: {at: medmost.slot.doctor, as: code number}}
  - {name: room, emias: null}
  - {name: doctor_name, emias: null}
  - {name: speciality_name, emias: null}
  - {name: status, emias: {at: status}, codes: {booked: {emias: scheduled}, fulfilled: {emias: completed}, noshow: {emias: no_show}, cancelled: {emias: cancelled}}, examples: []}
  - {name: cancel_reason, emias: null}
  - {name: comment, emias: {at: notes}}
  - {name: booked_by, emias: null}
