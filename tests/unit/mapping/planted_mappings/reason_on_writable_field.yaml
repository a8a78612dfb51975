# kind: policy
# error: a reason (reason: {ru, en}) is required
extends: policy
fields:
  - name: phone
    emias: {reason: {ru: причина, en: reason}} # mistake
