# kind: policy
# says: the sides' formats are of different sorts: date and text
extends: policy
fields:
  - name: valid_to
    emias: {as: text} # wrong
