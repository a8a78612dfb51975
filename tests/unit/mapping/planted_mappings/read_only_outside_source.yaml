# kind: slot
# error: a field can be read-only only in its source system
extends: slot
fields:
  - name: ends_at
    gosuslugi: {writes: false, reason: {ru: причина, en: reason}} # mistake
