# kind: request
# error: must have exactly the history fields
extends: request
fields:
  - name: history
    rows:
      - name: color
        title: {ru: Цвет, en: Color}
        emias: {at: color, as: text}
