# kind: policy
# says: unknown word "requird", perhaps "required"?
extends: policy
fields:
  - name: email
    requird: true # wrong
