# kind: policy
# error: the format of a copy must have the same value type
extends: policy
fields:
  - name: birth_date
    emias: {copies: [{at: born, as: text, reason: {ru: причина, en: reason}}]} # mistake
