# kind: policy
# error: the sample has this value at "email", not at "Email"
extends: policy
fields:
  - name: email
    emias: {at: Email, as: email} # mistake
