# kind: slot
# says: only the source of a field can be read-only
extends: slot
fields:
  - name: ends_at
    gosuslugi: {writes: false, reason: {ru: так, en: so}} # wrong
