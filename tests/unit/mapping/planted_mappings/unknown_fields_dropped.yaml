# kind: policy
# says: allowed: keep
extends: policy
unknown: drop # wrong
