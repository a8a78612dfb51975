# kind: policy
# says: the sample has "email", not "Email"
extends: policy
fields:
  - name: email
    emias: {at: Email, as: email} # wrong
