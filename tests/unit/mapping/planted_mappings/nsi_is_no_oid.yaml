# kind: policy
# says: "11.1040" is not an OID
extends: policy
fields:
  - name: sex
    nsi: "11.1040" # wrong
