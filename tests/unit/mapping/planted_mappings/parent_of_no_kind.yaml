# kind: visit
# says: there is no data type "polisy", perhaps "policy"?
extends: visit
parents: {policy_number: polisy} # wrong
