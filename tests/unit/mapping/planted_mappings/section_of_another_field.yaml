# kind: policy
# says: the sample has "attachment.lpuOid", not "insurer.lpuOid"
extends: policy
fields:
  - name: clinic_oid
    emias: {at: insurer.lpuOid} # wrong
