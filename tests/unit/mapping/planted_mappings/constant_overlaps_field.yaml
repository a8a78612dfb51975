# kind: policy
# error: the constant's path "status" overlaps with the path of status
extends: policy
constants:
  - {side: emias, at: status, value: ACTIVE, reason: {ru: причина, en: reason}} # mistake
