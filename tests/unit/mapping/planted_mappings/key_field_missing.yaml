# kind: visit
# says: there is no field "policy_nummber", perhaps "policy_number"?
extends: visit
key: [policy_nummber, starts_at] # wrong
