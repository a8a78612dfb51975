# kind: policy
# says: the place "sex" belongs to sex
extends: policy
fields:
  - name: status
    emias: {copies: [{at: sex, reason: {ru: так, en: so}}]} # wrong
