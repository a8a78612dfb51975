# kind: policy
# says: Patient.telecom describes the patient
extends: policy
fields:
  - name: phone
    data: none # wrong
