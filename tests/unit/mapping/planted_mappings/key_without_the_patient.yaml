# kind: visit
# says: a key of several fields needs the patient
extends: visit
key: [organization_oid, doctor_snils, starts_at] # wrong
