# kind: policy
# says: Patient.telecom tells of the patient
extends: policy
fields:
  - name: phone
    data: none # wrong
