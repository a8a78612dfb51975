# kind: visit
# says: the patient is named by a required field
extends: visit
patient: doctor_snils # wrong
