# kind: policy
# says: a reason (reason: {ru, en}) is required
extends: policy
fields:
  - name: phone
    emias: {reason: {ru: так, en: so}} # wrong
