# kind: policy
# says: says why (reason: {ru, en})
extends: policy
fields:
  - name: phone
    emias: {reason: {ru: так, en: so}} # wrong
