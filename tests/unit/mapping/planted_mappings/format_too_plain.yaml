# kind: policy
# says: snils: gosuslugi: "000-666-666 25" reads as
extends: policy
fields:
  - name: snils
    gosuslugi: {as: text}
    emias: {as: text}
