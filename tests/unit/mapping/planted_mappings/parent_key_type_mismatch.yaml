# kind: visit
# error: a field of type oid cannot reference the data type "policy"
extends: visit
parents: {organization_oid: policy} # mistake
