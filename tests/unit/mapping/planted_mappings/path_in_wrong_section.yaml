# kind: policy
# error: the sample has this value at "attachment.lpuOid", not at "insurer.lpuOid"
extends: policy
fields:
  - name: clinic_oid
    emias: {at: insurer.lpuOid} # mistake
