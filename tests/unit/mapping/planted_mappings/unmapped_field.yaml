# kind: policy
# error: the field is not mapped in either system
extends: policy
fields:
  - name: blood
    title: {ru: Кровь, en: Blood}
