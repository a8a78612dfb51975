# kind: policy
# says: no system shows the field
extends: policy
fields:
  - name: blood
    title: {ru: Кровь, en: Blood}
