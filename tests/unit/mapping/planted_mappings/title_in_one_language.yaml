# kind: policy
# says: the keyword "en" is missing
extends: policy
fields:
  - name: blood
    title: {ru: Кровь} # wrong
    emias: {at: blood, as: text}
