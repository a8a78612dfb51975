# kind: slot
# error: the field is defined twice
extends: slot
fields:
  - name: status
    title: {ru: Состояние, en: Status}
  - name: status # mistake
    title: {ru: Состояние, en: Status}
