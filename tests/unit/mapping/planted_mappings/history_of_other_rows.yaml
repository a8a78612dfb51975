# kind: request
# says: a history row has other fields
extends: request
fields:
  - name: history
    rows:
      - name: colour
        title: {ru: Цвет, en: Colour}
        emias: {at: colour, as: text}
