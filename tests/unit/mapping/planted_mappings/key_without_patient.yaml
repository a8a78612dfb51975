# kind: visit
# error: a composite key must include the `patient` field
extends: visit
key: [organization_oid, doctor_snils, starts_at] # mistake
