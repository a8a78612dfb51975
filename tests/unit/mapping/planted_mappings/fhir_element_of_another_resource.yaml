# kind: slot
# error: "Patient.name" is not an element of the data type's resources
extends: slot
fields:
  - name: status
    fhir: Patient.name # mistake
