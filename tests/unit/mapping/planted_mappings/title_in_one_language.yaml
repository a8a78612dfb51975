# kind: policy
# error: the required keyword "en" is missing
extends: policy
fields:
  - name: blood
    title: {ru: Кровь} # mistake
    emias: {at: blood, as: text}
