# kind: slot
# says: "Patient.name" is no element of the data type's resources
extends: slot
fields:
  - name: status
    fhir: Patient.name # wrong
