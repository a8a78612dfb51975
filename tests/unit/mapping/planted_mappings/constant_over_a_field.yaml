# kind: policy
# says: the place of the constant "status" belongs to status
extends: policy
constants:
  - {side: emias, at: status, value: ACTIVE, reason: {ru: так, en: so}} # wrong
