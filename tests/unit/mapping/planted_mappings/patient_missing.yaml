# kind: result
# says: a personal data type must name its patient
extends: result
patient: null
