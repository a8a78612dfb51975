# kind: policy
# error: the path "sex" overlaps with the path of the field sex
extends: policy
fields:
  - name: status
    emias: {copies: [{at: sex, reason: {ru: причина, en: reason}}]} # mistake
