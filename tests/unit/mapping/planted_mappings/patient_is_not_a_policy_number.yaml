# kind: visit
# error: `patient` must refer to a required field
extends: visit
patient: doctor_snils # mistake
