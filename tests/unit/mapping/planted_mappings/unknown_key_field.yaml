# kind: visit
# error: unknown field "policy_nummber" (did you mean "policy_number"?)
extends: visit
key: [policy_nummber, starts_at] # mistake
