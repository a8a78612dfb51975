# kind: visit
# says: a field of sort oid does not name the data type "policy"
extends: visit
parents: {organization_oid: policy} # wrong
