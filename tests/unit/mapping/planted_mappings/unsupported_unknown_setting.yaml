# kind: policy
# error: allowed: keep
extends: policy
unknown: drop # mistake
