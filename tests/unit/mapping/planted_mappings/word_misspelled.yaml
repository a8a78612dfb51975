# kind: policy
# says: unknown keyword "requird", perhaps "required"?
extends: policy
fields:
  - name: email
    requird: true # wrong
