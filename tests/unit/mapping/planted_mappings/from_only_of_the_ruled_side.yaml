# kind: slot
# says: only the side that rules a field may go unwritten
extends: slot
fields:
  - name: ends_at
    gosuslugi: {writes: false, reason: {ru: так, en: so}} # wrong
