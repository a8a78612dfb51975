# kind: policy
# error: snils: gosuslugi: "000-666-666 25" is read as
extends: policy
fields:
  - name: snils
    gosuslugi: {as: text}
    emias: {as: text}
