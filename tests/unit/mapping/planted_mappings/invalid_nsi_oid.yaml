# kind: policy
# error: "11.1040" is not a valid OID
extends: policy
fields:
  - name: sex
    nsi: "11.1040" # mistake
