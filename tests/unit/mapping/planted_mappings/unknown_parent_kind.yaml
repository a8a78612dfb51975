# kind: visit
# error: unknown data type "polisy" (did you mean "policy"?)
extends: visit
parents: {policy_number: polisy} # mistake
