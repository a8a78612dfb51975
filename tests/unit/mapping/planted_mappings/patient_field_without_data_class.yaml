# kind: policy
# error: Patient.telecom describes the patient
extends: policy
fields:
  - name: phone
    data: none # mistake
