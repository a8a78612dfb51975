# kind: policy
# says: the copy's format has a different value type
extends: policy
fields:
  - name: birth_date
    emias: {copies: [{at: born, as: text, reason: {ru: так, en: so}}]} # wrong
