# kind: slot
# says: the field is described twice
extends: slot
fields:
  - name: status
    title: {ru: Состояние, en: Status}
  - name: status # wrong
    title: {ru: Состояние, en: Status}
