# kind: policy
# says: the copy's format is of another sort
extends: policy
fields:
  - name: birth_date
    emias: {copies: [{at: born, as: text, reason: {ru: так, en: so}}]} # wrong
