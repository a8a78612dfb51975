# kind: policy
# says: the word "en" is missing
extends: policy
fields:
  - name: blood
    title: {ru: Кровь} # wrong
    emias: {at: blood, as: text}
